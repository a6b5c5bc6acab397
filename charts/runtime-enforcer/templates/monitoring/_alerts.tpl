{{/* The groups of files/alerts.yaml as YAML, with the names of the release and the values of each alert. */}}
{{- define "runtime-enforcer.ruleGroups" -}}
{{- $values := .Values.monitoring.prometheusRule -}}
{{- $agents := include "runtime-enforcer.agentName" . -}}
{{- /* Kubernetes cuts the name of a pod to 58 characters before it appends the suffix. */ -}}
{{- $text := .Files.Get "files/alerts.yaml"
  | replace "AGENT-DAEMONSET-" (printf "%s-" $agents | trunc 58)
  | replace "AGENT-DAEMONSET" $agents
  | replace "COLLECTOR-SERVICE" (include "runtime-enforcer.collectorService" .)
  | replace "namespace: RELEASE-NAMESPACE" (printf "namespace: %q" .Release.Namespace)
  | replace "RELEASE-NAMESPACE" .Release.Namespace -}}
{{- range $name, $_ := $values.alerts }}
{{- if not (contains (printf "- alert: %s\n" $name) $text) }}
{{- fail (printf "monitoring.prometheusRule.alerts: there is no alert %q. Use the full name of one of the chart's alerts, such as RuntimeEnforcerExecutableDenied." $name) }}
{{- end }}
{{- end }}
{{- /* These alerts would fire for ever where the values leave out their source. */ -}}
{{- $monitors := .Values.monitoring.serviceMonitor.enabled -}}
{{- $defaults := dict
  "RuntimeEnforcerNoController" (or $monitors $values.scrapedElsewhere)
  "RuntimeEnforcerNodeMetricsMissing" (or .Values.monitoring.podMonitor.enabled $values.scrapedElsewhere)
  "RuntimeEnforcerCollectorDown" (and $monitors (eq (include "runtime-enforcer.collectorStrategy" .) "default"))
-}}
{{- $groups := list -}}
{{- range $group := (fromYaml $text).groups }}
{{- $rules := list }}
{{- range $rule := $group.rules }}
{{- if $rule.record }}
{{- $rules = append $rules $rule }}
{{- else }}
{{- $own := get ($values.alerts | default dict) $rule.alert | default dict }}
{{- if dig "enabled" (dig $rule.alert true $defaults) $own }}
{{- $labels := mergeOverwrite (deepCopy $rule.labels) ($values.alertLabels | default dict) ($own.labels | default dict) }}
{{- with $own.severity }}{{ $_ := set $labels "severity" . }}{{ end }}
{{- $_ := set $rule "labels" $labels }}
{{- with $.Values.monitoring.runbookUrl }}
{{- $_ := set $rule.annotations "runbook_url" (printf "%s#%s" . (lower $rule.alert)) }}
{{- end }}
{{- $rules = append $rules $rule }}
{{- end }}
{{- end }}
{{- end }}
{{- with $rules }}{{ $groups = append $groups (dict "name" $group.name "rules" .) }}{{ end }}
{{- end }}
{{- toYaml (dict "groups" $groups) }}
{{- end }}

{{/* Warnings that name the installed alerts whose metrics no monitor of the chart collects. */}}
{{- define "runtime-enforcer.alertWarnings" -}}
{{- $monitoring := .Values.monitoring -}}
{{- if and $monitoring.prometheusRule.enabled (not $monitoring.prometheusRule.scrapedElsewhere) }}
{{- $ofController := list }}
{{- $ofAgents := list }}
{{- range (include "runtime-enforcer.ruleGroups" . | fromYaml).groups }}
{{- range .rules }}
{{- if or .record (contains "absent(" .expr) (has .alert (list "RuntimeEnforcerAgentDown" "RuntimeEnforcerNodeWithoutAgent")) }}
{{- else if regexMatch `runtime_enforcer[_:](controller_|violation_|active_violations|exception_|pause_|cluster_policy_|workloads)` .expr }}
{{- $ofController = append $ofController .alert }}
{{- else if contains "runtime_enforcer_certificate_" .expr }}
{{- if not $monitoring.podMonitor.enabled }}{{ $ofController = append $ofController .alert }}{{ end }}
{{- else if contains "runtime_enforcer" .expr }}
{{- $ofAgents = append $ofAgents .alert }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $ofController (not $monitoring.serviceMonitor.enabled) }}

WARNING: these alerts cannot fire, because nothing scrapes the controller. Set monitoring.serviceMonitor.enabled, or
monitoring.prometheusRule.scrapedElsewhere if your own configuration scrapes it:
  {{- join ", " $ofController | wrap 116 | nindent 2 }}
{{- end }}
{{- if and $ofAgents (not $monitoring.podMonitor.enabled) }}

WARNING: these alerts cannot fire, because nothing scrapes the agents. Set monitoring.podMonitor.enabled, or
monitoring.prometheusRule.scrapedElsewhere if your own configuration scrapes them:
  {{- join ", " $ofAgents | wrap 116 | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
