# A container is bound when it starts, so the policy and mode labels of a pod must not change. The status subresource
# can change labels too.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-pod-policy-validation
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods, pods/status, pods/ephemeralcontainers, pods/resize]
  variables:
    - name: before
      expression: >-
        has(oldObject.metadata.labels) && 'runtimeenforcer.kubewarden.io/policy' in oldObject.metadata.labels
        ? oldObject.metadata.labels['runtimeenforcer.kubewarden.io/policy'] : null
    - name: after
      expression: >-
        has(object.metadata.labels) && 'runtimeenforcer.kubewarden.io/policy' in object.metadata.labels
        ? object.metadata.labels['runtimeenforcer.kubewarden.io/policy'] : null
  validations:
    - expression: variables.before == variables.after
      message: >-
        The label `runtimeenforcer.kubewarden.io/policy` is immutable. You cannot add, remove, or change its value:
        create a new pod instead. If an operator copies this label to running pods, undo the change of the label in the
        operator's resource, because the operator cannot update those pods until then.
      reason: Forbidden
    - expression: >-
        object.metadata.?labels[?'runtimeenforcer.kubewarden.io/mode'].orValue('')
        == oldObject.metadata.?labels[?'runtimeenforcer.kubewarden.io/mode'].orValue('')
      message: >-
        The label `runtimeenforcer.kubewarden.io/mode` is immutable. You cannot add, remove, or change its value:
        create a new pod instead.
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-pod-policy-validation-binding
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-pod-policy-validation
  validationActions: [Deny]
