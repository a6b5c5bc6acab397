{{/* The agent's affinity, as JSON. The agent tolerates every taint, and nodes of Fargate and of virtual kubelets are
labelled as Linux. So each term of the required node affinity also excludes them. */}}
{{- define "runtime-enforcer.agentAffinity" -}}
{{- $affinity := (include "runtime-enforcer.values" (list . "agent") | fromJson).affinity | default dict -}}
{{- $nodeAffinity := $affinity.nodeAffinity | default dict -}}
{{- $platforms := list
  (dict "key" "eks.amazonaws.com/compute-type" "operator" "NotIn" "values" (list "fargate"))
  (dict "key" "type" "operator" "NotIn" "values" (list "virtual-kubelet"))
-}}
{{- $terms := list -}}
{{- range ($nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution).nodeSelectorTerms }}
{{- /* An empty term matches no node, and must stay so. */}}
{{- if or .matchExpressions .matchFields }}
{{- $_ := set . "matchExpressions" (concat (.matchExpressions | default list) $platforms) }}
{{- end }}
{{- $terms = append $terms . }}
{{- end }}
{{- $terms = $terms | default (list (dict "matchExpressions" $platforms)) -}}
{{- $_ := set $nodeAffinity "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" $terms) -}}
{{- toJson (set $affinity "nodeAffinity" $nodeAffinity) }}
{{- end }}

{{/* The nodes that get an agent, as JSON with `nodeSelector` and `nodeSelectorTerms`. */}}
{{- define "runtime-enforcer.agentPlacement" -}}
{{- $selector := dict -}}
{{- range $key, $value := (include "runtime-enforcer.values" (list . "agent") | fromJson).nodeSelector }}
{{- /* The API server reads null as the empty value. */}}
{{- $_ := set $selector $key ($value | default "" | toString) }}
{{- end }}
{{- $required := (include "runtime-enforcer.agentAffinity" . | fromJson).nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution -}}
{{- toJson (dict "nodeSelector" $selector "nodeSelectorTerms" $required.nodeSelectorTerms) }}
{{- end }}

{{/* A CEL expression: whether the DaemonSet selects a node with the map `labels`, and the name of the request. */}}
{{- define "runtime-enforcer.agentPlacementCel" -}}
{{- $placement := include "runtime-enforcer.agentPlacement" . | fromJson -}}
{{- $all := list -}}
{{- range $key, $value := $placement.nodeSelector }}
{{- $all = append $all (include "runtime-enforcer.requirementCel" (list "labels" (dict "key" $key "operator" "In" "values" (list $value)))) }}
{{- end }}
{{- $terms := list -}}
{{- range $placement.nodeSelectorTerms }}
{{- $parts := list }}
{{- range .matchExpressions }}{{ $parts = append $parts (include "runtime-enforcer.requirementCel" (list "labels" .)) }}{{ end }}
{{- range .matchFields }}{{ $parts = append $parts (include "runtime-enforcer.requirementCel" (list "{'metadata.name': request.name}" .)) }}{{ end }}
{{- $terms = append $terms (join " && " $parts | default "false") }}
{{- end }}
{{- append $all (printf "(%s)" (join " || " $terms)) | join " && " }}
{{- end }}

{{/* One requirement of a node selector in CEL. Arguments: (list celMap requirement). */}}
{{- define "runtime-enforcer.requirementCel" -}}
{{- $requirement := index . 1 -}}
{{- $values := get $requirement "values" | default list -}}
{{- $has := printf "%q in %s" $requirement.key (index . 0) -}}
{{- $value := printf "%s[%q]" (index . 0) $requirement.key -}}
{{- $isListed := printf "%s && %s in %s" $has $value (toJson $values) -}}
{{- $isNumber := printf "%s && %s.matches('^[0-9]{1,18}$')" $has $value -}}
{{- $limit := first $values | int64 -}}
{{- get (dict
  "In" (printf "(%s)" $isListed)
  "NotIn" (printf "!(%s)" $isListed)
  "Exists" (printf "(%s)" $has)
  "DoesNotExist" (printf "!(%s)" $has)
  "Gt" (printf "(%s && int(%s) > %d)" $isNumber $value $limit)
  "Lt" (printf "(%s && int(%s) < %d)" $isNumber $value $limit)
) $requirement.operator }}
{{- end }}
