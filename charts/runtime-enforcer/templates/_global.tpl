{{/* A parent chart passes its `global` values to every subchart, in the forms of its own choice. The schema therefore
accepts any value there, and templates read only the values that have one of these forms:

- a string is a regular expression for a string;
- a list holds the forms that an element can have;
- a map holds the form of each key, with `*` for the other keys;
- true stands for any value. */}}
{{- define "runtime-enforcer.globalForms" -}}
imageRegistry: ''
imagePullPolicy: ^(Always|IfNotPresent|Never)$
imagePullSecrets: ['.', {name: '.'}]
logLevel: ^(debug|info|warn|error)$
priorityClassName: ''
labels: {'*': ''}
annotations: {'*': ''}
podLabels: {'*': ''}
podAnnotations: {'*': ''}
nodeSelector: {'*': ''}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution: &objects [{'*': true}]
    requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: *objects}
  podAffinity: &podAffinity
    preferredDuringSchedulingIgnoredDuringExecution: *objects
    requiredDuringSchedulingIgnoredDuringExecution: *objects
  podAntiAffinity: *podAffinity
tolerations: [{key: '', operator: '', value: '', effect: '', tolerationSeconds: true}]
topologySpreadConstraints: *objects
extraEnv: [{name: '.', value: '', valueFrom: {'*': true}}]
extraEnvFrom: *objects
extraVolumes: *objects
extraVolumeMounts: *objects
serviceAccount: {annotations: {'*': ''}, '*': true}
otel: {endpoint: '', caSecretName: '', clientCertificateSecretName: '', '*': true}
{{- end }}

{{/* Not empty if a value differs from a form. Arguments: (list value form). */}}
{{- define "runtime-enforcer.differsFromForm" -}}
{{- $value := index . 0 -}}
{{- $form := index . 1 -}}
{{- if kindIs "bool" $form }}
{{- else if ne (kindOf $value) (kindOf $form) }}true
{{- else if kindIs "string" $form }}{{ if not (regexMatch $form $value) }}true{{ end }}
{{- else if kindIs "map" $form }}
{{- range $key, $each := $value }}
{{- include "runtime-enforcer.differsFromForm" (list $each (index $form (hasKey $form $key | ternary $key "*"))) }}
{{- end }}
{{- else }}
{{- range $each := $value }}
{{- $result := "true" }}
{{- range $form }}{{ if not (include "runtime-enforcer.differsFromForm" (list $each .)) }}{{ $result = "" }}{{ end }}{{ end }}
{{- $result }}
{{- end }}
{{- end }}
{{- end }}

{{/* The `global` values that this chart uses, as JSON. `ignored` lists the known keys whose value has another form. */}}
{{- define "runtime-enforcer.global" -}}
{{- $used := dict "ignored" list -}}
{{- with $global := .Values.global }}
{{- range $key, $form := include "runtime-enforcer.globalForms" . | fromYaml }}
{{- with get $global $key }}
{{- if include "runtime-enforcer.differsFromForm" (list . $form) }}
{{- $_ := set $used "ignored" (append $used.ignored $key) }}
{{- else }}
{{- $_ := set $used $key . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $used }}
{{- end }}
