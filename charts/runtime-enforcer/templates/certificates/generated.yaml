{{- if eq .Values.certificates.mode "generated" }}
{{- $fullname := include "runtime-enforcer.fullname" . }}
{{- $secrets := list (printf "%s-ca" $fullname) }}
{{- range list "agent" "controller" "webhook" "debugger" "collector" }}
{{- $secrets = append $secrets (include "runtime-enforcer.certificateSecret" (list $ .)) }}
{{- end }}
{{- range $secrets }}
# The controller populates and renews this Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list $ "") | nindent 2 }}
type: Opaque
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $fullname }}-certificates
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
rules:
  - apiGroups: ['']
    resources: [secrets]
    resourceNames:
      {{- toYaml $secrets | nindent 6 }}
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $fullname }}-certificates
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $fullname }}-certificates
subjects:
  - kind: ServiceAccount
    name: {{ include "runtime-enforcer.controllerName" . }}
    namespace: {{ .Release.Namespace }}
---
# Inject the CA bundle into the product's webhooks.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-certificates
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [{{ $fullname }}-mutating-webhook-configuration]
    verbs: [get, update]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [{{ $fullname }}-validating-webhook-configuration]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $fullname }}-certificates
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $fullname }}-certificates
subjects:
  - kind: ServiceAccount
    name: {{ include "runtime-enforcer.controllerName" . }}
    namespace: {{ .Release.Namespace }}
---
# RBAC cannot limit an update to one field. With other rules, a webhook could read and change every object of the cluster.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $fullname }}-certificates
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  matchConditions:
    - name: controller
      expression: >-
        request.userInfo.username
        == 'system:serviceaccount:{{ .Release.Namespace }}:{{ include "runtime-enforcer.controllerName" . }}'
  variables:
    - name: before
      expression: dyn(oldObject)
    - name: after
      expression: dyn(object)
  validations:
    # Compares every field, also those of later Kubernetes versions. The API server maintains generation and managedFields.
    - expression: >-
        [variables.before, variables.after].all(configuration, configuration.metadata.all(f,
        f in ['generation', 'managedFields'] || variables.after.metadata[?f] == variables.before.metadata[?f]))
        && variables.after.?webhooks.orValue([]).map(w, w.name) == variables.before.webhooks.map(w, w.name)
        && variables.after.webhooks.all(next, variables.before.webhooks.all(previous, previous.name != next.name
        || [previous, next].all(w, w.all(f, f == 'clientConfig' || next[?f] == previous[?f])
        && w.clientConfig.all(f, f == 'caBundle' || next.clientConfig[?f] == previous.clientConfig[?f]))))
      message: the controller may change only the caBundle of its webhooks
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $fullname }}-certificates
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ $fullname }}-certificates
  validationActions: [Deny]
{{- end }}
