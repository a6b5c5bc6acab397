{{- if .Values.monitoring.prometheusRule.enabled }}
{{- $rules := .Files.Get "files/alerts.yaml" | replace "AGENT-DAEMONSET" (include "runtime-enforcer.agentName" .) | replace "RELEASE-NAMESPACE" .Release.Namespace | fromYaml }}
{{- $isScraped := or .Values.monitoring.serviceMonitor.enabled .Values.monitoring.prometheusRule.scrapedElsewhere }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "" .Values.monitoring.prometheusRule) | nindent 2 }}
spec:
  groups:
    {{- range $rules.groups }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- if or $isScraped (not (contains "absent(" .expr)) }}
        {{- $runbook := dict "runbook_url" (printf "%s#%s" $.Values.monitoring.runbookUrl (lower .alert)) }}
        {{- if not $.Values.monitoring.runbookUrl }}{{ $runbook = dict }}{{ end }}
        - {{ toYaml (set . "annotations" (merge $runbook .annotations)) | nindent 10 | trim }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- end }}
