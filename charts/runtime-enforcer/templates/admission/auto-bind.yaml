{{- $custom := include "runtime-enforcer.customPrefixes" . | fromJson }}
{{- $label := "runtimeenforcer.kubewarden.io/policy" }}
{{- $version := include "runtime-enforcer.mutatingPolicyVersion" . }}
{{- if eq .Values.admission.autoBind "required" }}
{{- $version = include "runtime-enforcer.requiredMutatingPolicyVersion" (list . "admission.autoBind") }}
{{- end }}
{{- if and $version (ne .Values.admission.autoBind "never") }}
# Adds the policy label to new pods of a workload whose policy sets binding.autoBind. The policy names the workload in
# binding.workload, or is named after it as in learning. An existing label is kept, even if it is empty.
apiVersion: {{ $version }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-auto-bind
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  # A failed policy lookup must not block pods. A namespace that requires policies still rejects them.
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  paramKind:
    apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
    kind: WorkloadPolicy
  matchConstraints:
    resourceRules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    objectSelector:
      matchExpressions:
        - key: runtimeenforcer.kubewarden.io/policy
          operator: DoesNotExist
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [{{ .Release.Namespace }}]
  matchConditions:
    {{- include "runtime-enforcer.autoBindConditions" . | nindent 4 }}
  variables:
    {{- include "runtime-enforcer.autoBindVariables" . | nindent 4 }}
    # Deployments and Argo Rollouts name their ReplicaSets NAME-HASH, and put the hash into a label.
    {{- $hashLabels := list (dict "label" "pod-template-hash" "prefix" "deploy") }}
    {{- with get $custom "Rollout.argoproj.io" }}
    {{- $hashLabels = append $hashLabels (dict "label" "rollouts-pod-template-hash" "prefix" .) }}
    {{- end }}
    - name: parents
      expression: >-
        {{ toJson $hashLabels }}
        .filter(each, variables.kind == 'ReplicaSet' && each.label in variables.labels
        && variables.name.endsWith('-' + variables.labels[each.label]))
        .map(each, each.prefix + '-'
        + variables.name.substring(0, size(variables.name) - size(variables.labels[each.label]) - 1))
    - name: workload
      expression: 'size(variables.parents) > 0 ? variables.parents[0] : variables.owner'
  # ApplyConfiguration would fail for a pod that has a key twice in a list, such as a variable.
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          variables.target != variables.workload || '{{ $label }}' in variables.labels ? []
          : has(object.metadata.labels)
          ? [JSONPatch{op: 'add', path: '/metadata/labels/{{ $label | replace "/" "~1" }}', value: params.metadata.name}]
          : [JSONPatch{op: 'add', path: '/metadata/labels', value: {'{{ $label }}': params.metadata.name}}]
---
# A pod does not name the owner of its Job or ReplicaSet, so these get the label in their pod template when a CronJob
# or a custom workload creates them.
apiVersion: {{ $version }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-auto-bind-template
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  paramKind:
    apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
    kind: WorkloadPolicy
  matchConstraints:
    resourceRules:
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [jobs]
      {{- if $custom }}
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [replicasets]
      {{- end }}
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [{{ .Release.Namespace }}]
  matchConditions:
    {{- include "runtime-enforcer.autoBindConditions" . | nindent 4 }}
  variables:
    {{- include "runtime-enforcer.autoBindVariables" . | nindent 4 }}
    # Deployments and Argo Rollouts compare the template with their own. The policy above binds their pods.
    - name: mayChange
      expression: >-
        (variables.kind == 'CronJob' || variables.kind.contains('.'))
        && !object.spec.template.?metadata.?labels.orValue({}).exists(key,
        key in ['runtimeenforcer.kubewarden.io/policy', 'rollouts-pod-template-hash'])
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          variables.target != variables.owner || !variables.mayChange ? []
          : object.spec.template.?metadata.?labels.hasValue()
          ? [JSONPatch{op: 'add', path: '/spec/template/metadata/labels/{{ $label | replace "/" "~1" }}', value: params.metadata.name}]
          : [JSONPatch{op: 'add', path: '/spec/template/metadata/labels', value: {'{{ $label }}': params.metadata.name}}]
{{- range list "auto-bind" "auto-bind-template" }}
---
apiVersion: {{ $version }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" $ }}-{{ . }}
  {{- include "runtime-enforcer.metadata" (list $ "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" $ }}-{{ . }}
  paramRef:
    # The policies of the object's own namespace.
    selector: {}
    parameterNotFoundAction: Allow
{{- end }}
{{- else }}
# Auto-binding is unavailable. Warn about policies that request it, because their pods would run unbound.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-no-auto-bind
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies]
  validations:
    - expression: >-
        !(has(object.spec.binding) && has(object.spec.binding.autoBind) && object.spec.binding.autoBind)
      messageExpression: >-
        'binding.autoBind has no effect because the chart is installed without its MutatingAdmissionPolicies.'
        + ' Instead, write the label runtimeenforcer.kubewarden.io/policy: ' + object.metadata.name + ' into the template of the pods.'
        + ' Do not let an operator add the label to running pods: admission refuses that, and the operator can stop working.'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-no-auto-bind
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-no-auto-bind
  validationActions: [Warn]
{{- end }}
