# Keeps an exception from being wider than it looks. The API server checks this by itself, so it also holds while no
# controller runs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-exceptions
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies, clusterworkloadpolicies]
  variables:
    - name: before
      expression: dyn(oldObject)
    - name: after
      expression: dyn(object)
    - name: key
      expression: "'runtimeenforcer.kubewarden.io/temporary-exceptions'"
  validations:
    # Agents get a policy again when the label changes.
    - expression: >-
        request.operation == 'CREATE' || !variables.after.metadata.?labels[?variables.key].hasValue()
        || variables.after.metadata.?labels[?variables.key] != variables.before.metadata.?labels[?variables.key]
        || variables.after.metadata.?annotations[?variables.key] == variables.before.metadata.?annotations[?variables.key]
      message: >-
        the annotation runtimeenforcer.kubewarden.io/temporary-exceptions must change together with the label of the same
        name, which holds a digest of the annotation. Change temporary exceptions with kubectl runtime-enforcer, or remove
        the label first
      reason: Invalid
    # A template leaves null behind for a missing value. Without the field, the exception would cover more.
    - expression: >-
        [variables.after.spec.?exceptions.orValue([]), variables.after.spec.?trial.?exceptions.orValue([])].all(entries,
        entries.all(entry, ['namespace', 'workload', 'image', 'container', 'until'].all(field,
        !(field in entry) || entry[field] != null)))
      message: >-
        an exception has null in its field namespace, workload, image, container or until, and would therefore cover more
        than intended. Give the field a value, or remove the field
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-exceptions
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-exceptions
  validationActions: [Deny]
