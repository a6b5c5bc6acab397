{{/* The webhooks' CA bundle in secret mode. In the other modes, cert-manager or the controller injects it. */}}
{{- define "runtime-enforcer.webhookAuthority" -}}
{{- if eq .Values.certificates.mode "secret" -}}
caBundle: {{ required "certificates.secret.webhookAuthority is required, because certificates.mode is secret. Set it to the CA certificate, in PEM format, that issued the certificate of the webhooks, or choose another certificates.mode." .Values.certificates.secret.webhookAuthority | b64enc }}
{{- end }}
{{- end }}

{{/* The clientConfig of a webhook. Takes (list ROOT PATH). */}}
{{- define "runtime-enforcer.webhookClient" -}}
{{- $root := index . 0 -}}
clientConfig:
  {{- with include "runtime-enforcer.webhookAuthority" $root }}
  {{- . | nindent 2 }}
  {{- end }}
  service:
    name: {{ include "runtime-enforcer.webhookService" $root }}
    namespace: {{ $root.Release.Namespace }}
    path: {{ index . 1 }}
    port: 443
{{- end }}

{{/* Limits a webhook to policies that users write. An admission policy guards the managed ones. */}}
{{- define "runtime-enforcer.unmanagedPolicies" -}}
objectSelector:
  matchExpressions:
    - key: runtimeenforcer.kubewarden.io/cluster-policy
      operator: DoesNotExist
{{- end }}

{{/* The prefixes of proposal names as JSON, by the kind of the workload. A custom kind includes its group. */}}
{{- define "runtime-enforcer.workloadPrefixes" -}}
{{- $builtIn := dict "Deployment" "deploy" "ReplicaSet" "rs" "DaemonSet" "ds" "StatefulSet" "sts" "CronJob" "cronjob" "Job" "job" -}}
{{- include "runtime-enforcer.customPrefixes" . | fromJson | merge $builtIn | toJson }}
{{- end }}

{{/* The match condition that the auto-binding policies share. The API server runs a mutation once for each
WorkloadPolicy of the namespace, and even an empty patch makes it encode and decode the whole object. So this condition
skips every WorkloadPolicy whose workload cannot own the object, and the mutation decides exactly among the others.
The name of a ReplicaSet only begins with the name of its Deployment, so the condition compares the beginning.

Some operators, such as Spark's, add the owner of a pod in a webhook. The API server repeats a mutation after the
webhooks only if it matched before them, so an object without a controller matches every WorkloadPolicy with autoBind.
If a webhook replaces the controller of an object, the policy of the new controller has not matched and does not bind. */}}
{{- define "runtime-enforcer.autoBindConditions" -}}
{{- $prefixes := include "runtime-enforcer.workloadPrefixes" . | fromJson | values | sortAlpha -}}
- name: may-bind-the-owner
  expression: >-
    params.spec.?binding.?autoBind.orValue(false)
    && (!object.metadata.?ownerReferences.orValue([]).exists(o, o.?controller.orValue(false))
    || object.metadata.ownerReferences.exists(o, has(params.spec.binding.workload)
    ? (o.name + '-').startsWith(params.spec.binding.workload.name + '-')
    : {{ toJson $prefixes }}.exists(prefix, params.metadata.name.startsWith(prefix)
    && (prefix + '-' + o.name + '-').startsWith(params.metadata.name + '-'))))
{{- end }}

{{/* The CEL variables that the auto-binding policies share. `target` is the proposal name of the workload that the
WorkloadPolicy binds; `kind` and `name` identify the object's controller. A custom kind includes its group. */}}
{{- define "runtime-enforcer.autoBindVariables" -}}
- name: prefixes
  expression: {{ include "runtime-enforcer.workloadPrefixes" . | squote }}
- name: target
  expression: >-
    has(params.spec.binding) && has(params.spec.binding.workload)
    ? variables.prefixes[?params.spec.binding.workload.kind].orValue('') + '-' + params.spec.binding.workload.name
    : params.metadata.name
- name: labels
  expression: 'has(object.metadata.labels) ? object.metadata.labels : {}'
- name: owners
  expression: >-
    has(object.metadata.ownerReferences)
    ? object.metadata.ownerReferences.filter(o, has(o.controller) && o.controller) : []
- name: kind
  expression: >-
    size(variables.owners) != 1 ? ''
    : variables.owners[0].apiVersion in ['apps/v1', 'batch/v1'] ? string(variables.owners[0].kind)
    : variables.owners[0].kind + '.' + variables.owners[0].apiVersion.split('/')[0]
- name: name
  expression: "size(variables.owners) == 1 ? variables.owners[0].name : ''"
- name: owner
  expression: "variables.kind in variables.prefixes ? variables.prefixes[variables.kind] + '-' + variables.name : ''"
{{- end }}

{{/* The longest pause that a user can request. The admission policy `pause` and the controller both enforce it. */}}
{{- define "runtime-enforcer.maxPause" -}}
{{ .Values.rbac.maxPause | default "4h" }}
{{- end }}

{{/* The CEL variable that lists the labels and annotations that are set together with a new request for a pause. The
controller's webhook removes them, so they can remain only if another webhook has had the last word. Two admission
policies refuse such a write, and the API server reports only one refusal, so both policies must name the cause. */}}
{{- define "runtime-enforcer.pauseAdditions" -}}
- name: pauseAdditions
  expression: >-
    request.operation != 'UPDATE'
    || variables.after.metadata.?annotations[?'runtimeenforcer.kubewarden.io/pause-request'].orValue('')
    in ['', variables.before.metadata.?annotations[?'runtimeenforcer.kubewarden.io/pause-request'].orValue('')] ? []
    : variables.after.metadata.?labels.orValue({}).filter(key, !key.startsWith('runtimeenforcer.kubewarden.io/')
    && variables.after.metadata.labels[?key] != variables.before.metadata.?labels[?key]).map(key, 'the label ' + key)
    + variables.after.metadata.annotations.filter(key, !key.startsWith('runtimeenforcer.kubewarden.io/')
    && variables.after.metadata.annotations[?key] != variables.before.metadata.?annotations[?key])
    .map(key, 'the annotation ' + key)
{{- end }}

{{- define "runtime-enforcer.pauseAdditionsRefusal" -}}
messageExpression: >-
  'a request for a pause must change nothing else, but this write also sets ' + variables.pauseAdditions.join(' and ')
  + '. If a mutating webhook does that, ask an administrator to leave WorkloadPolicies out of its rule.'
  + ' Until then, only a user who may update the policy can pause it'
reason: Forbidden
{{- end }}
