{{/* The resources of the gate's container. Argument: the agent's values. The default CPU limit is generous, because the
runtime drops a plugin that answers late. If the agent's requests equal its limits, so do the gate's, or the pod would
lose the class Guaranteed. */}}
{{- define "runtime-enforcer.gateResources" -}}
{{- $limits := dict "cpu" "100m" "memory" "32Mi" -}}
{{- $agent := .resources | default dict -}}
{{- $isGuaranteed := and ($agent.limits).cpu ($agent.limits).memory -}}
{{- range $name := list "cpu" "memory" }}
{{- $request := get ($agent.requests | default dict) $name }}
{{- if and $request (ne (toString $request) (toString (get ($agent.limits | default dict) $name))) }}{{ $isGuaranteed = false }}{{ end }}
{{- end }}
{{- if (.gate).resources }}
{{- toYaml .gate.resources }}
{{- else if $isGuaranteed }}
{{- toYaml (dict "limits" $limits "requests" $limits) }}
{{- else }}
{{- toYaml (dict "limits" (set $limits "cpu" "500m") "requests" (dict "cpu" "1m" "memory" "4Mi")) }}
{{- end }}
{{- end }}

{{/* The security context of the gate's container. Argument: the agent's values. The gate shares the agent's files, so it
takes the agent's user and SELinux label. It needs KILL to stop a container whose refusal CRI-O ignores, and SYS_RESOURCE
to lower its OOM score. */}}
{{- define "runtime-enforcer.gateSecurityContext" -}}
{{- $shared := pick (.containerSecurityContext | default dict) "runAsUser" "runAsGroup" "runAsNonRoot" "seLinuxOptions" "appArmorProfile" "seccompProfile" -}}
{{- $capabilities := dict "add" (list "KILL" "SYS_RESOURCE") "drop" (list "ALL") -}}
{{- toYaml (merge (dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" $capabilities) $shared) }}
{{- end }}
