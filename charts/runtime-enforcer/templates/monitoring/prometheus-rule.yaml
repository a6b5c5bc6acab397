{{- if .Values.monitoring.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "" .Values.monitoring.prometheusRule) | nindent 2 }}
spec:
  {{- include "runtime-enforcer.ruleGroups" . | nindent 2 }}
{{- end }}
