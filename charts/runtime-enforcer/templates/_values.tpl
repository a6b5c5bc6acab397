{{/* `helm upgrade --reuse-values` keeps the defaults of the installed chart. Templates therefore tolerate the absence of
values that the first release does not have. */}}

{{/* A component's values after applying the layers `global` and `common`, as JSON. Arguments: (list context component). */}}
{{- define "runtime-enforcer.values" -}}
{{- $all := (index . 0).Values -}}
{{- $own := eq (index . 1) "otel-collector" | ternary $all.telemetry.defaultCollector (get $all (index . 1)) | default dict -}}
{{- $top := dict "labels" $all.commonLabels "annotations" $all.commonAnnotations "imagePullSecrets" $all.imagePullSecrets -}}
{{- $layered := dict "logLevel" "info" -}}
{{- /* The kubelet evicts no pod of a critical class. A user who has changed the chart's own class gets that class. */}}
{{- $defaultClass := dict "enabled" true "name" "runtime-enforcer-priorityclass" "value" 1000000 "globalDefault" false -}}
{{- $class := omit ($all.priorityClass | default dict) "description" -}}
{{- if not (has (index . 1) (list "agent" "controller")) }}
{{- else if eq (toJson $class) (toJson $defaultClass) }}
{{- $_ := set $layered "priorityClassName" "system-cluster-critical" }}
{{- else if and $class.name (ne $class.name $defaultClass.name) }}
{{- /* If the chart does not create this class, the cluster already has it. */}}
{{- $_ := set $layered "priorityClassName" $class.name }}
{{- end }}
{{- range $layer := compact (list (include "runtime-enforcer.global" (index . 0) | fromJson) $top $all.common $own) }}
{{- range $key, $value := $layer }}
{{- if not $value }}
{{- else if has $key (list "logLevel" "priorityClassName" "tolerations" "topologySpreadConstraints" "extraEnvFrom") }}
{{- $_ := set $layered $key $value }}
{{- else if has $key (list "labels" "annotations" "podLabels" "podAnnotations" "nodeSelector" "affinity" "serviceAccount") }}
{{- $_ := set $layered $key (mergeOverwrite (get $layered $key | default dict) (deepCopy $value)) }}
{{- else if has $key (list "imagePullSecrets" "extraEnv" "extraVolumes" "extraVolumeMounts") }}
{{- $_ := set $layered $key (concat (get $layered $key | default list) $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $key, $value := $own }}
{{- if not (hasKey $layered $key) }}{{ $_ := set $layered $key $value }}{{ end }}
{{- end }}
{{- toJson $layered }}
{{- end }}

{{/* Not empty if the chart installs the CRDs. */}}
{{- define "runtime-enforcer.installsCrds" -}}
{{- if dig "enabled" true (.Values.crds | default dict) }}true{{ end }}
{{- end }}

{{/* The prefix of proposal names by KIND.GROUP of each custom workload, as JSON. */}}
{{- define "runtime-enforcer.customPrefixes" -}}
{{- $prefixes := dict -}}
{{- range $index, $each := .Values.workloadKinds }}
{{- $prefix := .prefix | default (lower .kind) }}
{{- if has $prefix (concat (list "deploy" "rs" "ds" "sts" "cronjob" "job" "pod") (values $prefixes)) }}
{{- fail (printf "workloadKinds[%d].prefix: another kind of workload already uses the prefix %s for the names of its proposals. Set a different prefix for this kind." $index $prefix) }}
{{- end }}
{{- $_ := set $prefixes (printf "%s.%s" .kind (dir .apiVersion)) $prefix }}
{{- end }}
{{- toJson $prefixes }}
{{- end }}

{{/* The RBAC rules for reading custom workloads. */}}
{{- define "runtime-enforcer.customWorkloadRules" -}}
{{- range .Values.workloadKinds }}
- apiGroups: [{{ dir .apiVersion }}]
  resources: [{{ .resource }}]
  verbs: [get]
{{- end }}
{{- end }}

{{/* The key of the startup taint; empty if the feature is off. */}}
{{- define "runtime-enforcer.startupTaint" -}}
{{- if (.Values.startupTaint).enabled }}
{{- $key := .Values.startupTaint.key | default "runtimeenforcer.kubewarden.io/agent-not-ready" }}
{{- if regexMatch `^node(-role|\.cloudprovider)?\.kubernetes\.io/` $key }}
{{- fail (printf "startupTaint.key: Kubernetes itself manages the taint %s, so the controller must not remove it. Choose a key of your own, such as runtimeenforcer.kubewarden.io/agent-not-ready." $key) }}
{{- end }}
{{- $key }}
{{- end }}
{{- end }}

{{/* Not empty if protected pods wait for the agent of a new node. */}}
{{- define "runtime-enforcer.waitsForAgent" -}}
{{- if and (dig "waitForAgent" true .Values.admission) (not .Values.agent.nriFailopen) }}true{{ end }}
{{- end }}
