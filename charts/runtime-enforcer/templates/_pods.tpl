{{/* The name of an image, without tag and digest. Arguments: (list context image component). */}}
{{- define "runtime-enforcer.imageName" -}}
{{- $image := index . 1 -}}
{{- $registry := (include "runtime-enforcer.global" (index . 0) | fromJson).imageRegistry | default $image.registry -}}
{{- /* Mirrors hold the images at this path, and `--reuse-values` can supply it as the repository. */}}
{{- $mirrored := printf "kubewarden/runtime-enforcer/%s" (index . 2) -}}
{{- $name := $image.repository | default $mirrored -}}
{{- /* As for container runtimes, the first component is a host if it has a dot or a port, or is localhost. */}}
{{- if regexMatch "^([^/]*[.:][^/]*|localhost)/" $name }}{{ $name }}
{{- else if $registry }}{{ trimSuffix "/" $registry }}/{{ $name }}
{{- else if eq $name $mirrored }}localhost/runtime-enforcer/{{ index . 2 }}
{{- /* CRI-O refuses a name without a registry. In the default values, the host would overrule every registry value. */}}
{{- else if eq $name "otel/opentelemetry-collector-contrib" }}docker.io/{{ $name }}
{{- else }}{{ $name }}
{{- end }}
{{- end }}

{{/* The image and pull policy of a container. Arguments: (list context image component). */}}
{{- define "runtime-enforcer.image" -}}
{{- $context := index . 0 -}}
{{- $image := index . 1 -}}
image: {{ include "runtime-enforcer.imageName" . }}:{{ $image.tag | default $context.Chart.AppVersion }}{{ with $image.digest }}@{{ . }}{{ end }}
imagePullPolicy: {{ coalesce $image.pullPolicy (include "runtime-enforcer.global" $context | fromJson).imagePullPolicy "IfNotPresent" }}
{{- end }}

{{/* Scheduling and image pull settings. Arguments: (list context componentValues). */}}
{{- define "runtime-enforcer.placement" -}}
{{- $class := (index . 0).Values.priorityClass -}}
{{- $values := index . 1 -}}
{{- $secrets := list -}}
{{- range $values.imagePullSecrets }}{{ $secrets = append $secrets (kindIs "map" . | ternary . (dict "name" .)) }}{{ end }}
{{- $fields := pick $values "nodeSelector" "affinity" "tolerations" "topologySpreadConstraints" }}
{{- with include "runtime-enforcer.startupTaint" (index . 0) }}
{{- $_ := set $fields "tolerations" (append ($fields.tolerations | default list) (dict "key" . "operator" "Exists")) }}
{{- end }}
{{- $_ := set $fields "imagePullSecrets" (uniq $secrets) }}
{{- $_ = set $fields "priorityClassName" (or $values.priorityClassName (and $class.enabled $class.name)) }}
{{- range $name, $value := $fields }}
{{- if $value }}
{{ toYaml (dict $name $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A security context. OpenShift assigns user and group IDs itself, so the chart's default ID is removed there.
Arguments: (list context securityContext defaultId). */}}
{{- define "runtime-enforcer.securityContext" -}}
{{- $fields := index . 1 | default dict -}}
{{- if include "runtime-enforcer.isOpenShift" (index . 0) }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if eq (int (get $fields .)) (index $ 2) }}{{ $fields = omit $fields . }}{{ end }}
{{- end }}
{{- end }}
{{- toYaml $fields }}
{{- end }}

{{/* `env` and `envFrom`. Only the last variable of a name stays, because server-side apply rejects duplicates.
Arguments: (list componentValues chartVariablesAsYaml...). */}}
{{- define "runtime-enforcer.environment" -}}
{{- $values := first . -}}
{{- $all := concat (rest . | join "\n" | fromYamlArray) ($values.extraEnv | default list) ($values.env | default list) -}}
{{- $last := dict -}}
{{- range $index, $each := $all }}{{ $_ := set $last .name $index }}{{ end }}
{{- with $all -}}
env:
  {{- range $index, $each := . }}
  {{- if eq $index (get $last .name) }}{{ list . | toYaml | nindent 2 }}{{ end }}
  {{- end }}
{{- end }}
{{- with $values.extraEnvFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The ServiceAccount of a component. Arguments: (list context component). */}}
{{- define "runtime-enforcer.serviceAccount" -}}
{{- $values := include "runtime-enforcer.values" . | fromJson -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "runtime-enforcer.fullname" (index . 0) }}-{{ index . 1 }}
  namespace: {{ (index . 0).Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (append . $values.serviceAccount) | nindent 2 }}
{{- end }}

{{/* Container arguments. A user's flag replaces the chart's flag of the same name. Empty arguments are dropped, because
the programs reject them. Arguments: (list chartArgs userArgs). */}}
{{- define "runtime-enforcer.args" -}}
{{- $given := compact (index . 1 | default list) -}}
{{- $names := list -}}
{{- range $given }}{{ $names = append $names (splitList "=" . | first) }}{{ end -}}
{{- $args := list -}}
{{- range index . 0 }}
{{- if not (has (splitList "=" . | first) $names) }}{{ $args = append $args . }}{{ end }}
{{- end }}
{{- toYaml (concat $args $given) }}
{{- end }}

{{/* Environment variables that identify the pod. */}}
{{- define "runtime-enforcer.podEnvironment" -}}
- name: NODE_NAME
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: POD_UID
  valueFrom:
    fieldRef:
      fieldPath: metadata.uid
{{- end }}

{{/* A startup probe for the given path on the `health` port. It allows five minutes, because a node that starts all its
pods at once is slow and restarts add to the load. */}}
{{- define "runtime-enforcer.startupProbe" -}}
httpGet:
  path: {{ . }}
  port: health
periodSeconds: 2
timeoutSeconds: 5
failureThreshold: 150
{{- end }}

{{/* A probe of the agent. Arguments: (list path values periodSeconds failureThreshold). The numbers apply if the values
lack them, as after `helm upgrade --reuse-values`. */}}
{{- define "runtime-enforcer.agentProbe" -}}
{{- $probe := dict "periodSeconds" (index . 2) "timeoutSeconds" 60 "failureThreshold" (index . 3) -}}
{{- $_ := set $probe "httpGet" (dict "path" (index . 0) "port" "health") -}}
{{- toYaml (mergeOverwrite $probe (index . 1 | default dict)) }}
{{- end }}
