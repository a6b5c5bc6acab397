# Makes the API server refuse a new or extended temporary monitor mode. Ending one stays possible.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: forbid-temporary-monitor-mode
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies, clusterworkloadpolicies]
  variables:
    - name: key
      expression: "'runtimeenforcer.kubewarden.io/temporary-exceptions'"
    - name: versions # the previous object, and the new one
      expression: "[oldObject == null ? dyn({'metadata': {}, 'spec': {}}) : dyn(oldObject), dyn(object)]"
    - name: entries # of each version, those that set a mode or have an escaped letter
      expression: >-
        variables.versions.map(o, o.metadata.?labels[?variables.key].hasValue()
        ? string(o.metadata.?annotations[?variables.key].orValue('')) : '')
        .map(text, text.replace('[{', '},{').replace('}]', '},{').split('},{')
        .filter(entry, entry.matches(r'"mode"|\\u00[67]')))
    - name: isCopy # of a cluster policy, which only repeats the exceptions of that policy
      expression: object.metadata.?labels[?'runtimeenforcer.kubewarden.io/cluster-policy'].hasValue()
    - name: requests # of each version, what a user with the role on-call has asked for
      expression: >-
        variables.versions.map(o,
        string(o.metadata.?annotations[?'runtimeenforcer.kubewarden.io/pause-request'].orValue('')))
  validations:
    - expression: >-
        variables.requests[1] in ['', variables.requests[0]] || variables.requests[1].split('\n')[2] == 'until='
      message: temporary monitor mode is forbidden in this cluster, also for the role on-call
    - expression: variables.isCopy || variables.entries[1].all(entry, entry in variables.entries[0])
      message: temporary monitor mode is forbidden in this cluster
    - expression: >-
        variables.isCopy || variables.versions[1].spec.?exceptions.orValue([]).all(e, !has(e.until)
        || e.?mode.orValue('') != 'monitor' || e in variables.versions[0].spec.?exceptions.orValue([]))
      message: temporary monitor mode is forbidden in this cluster, also in spec.exceptions
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: forbid-temporary-monitor-mode
spec:
  policyName: forbid-temporary-monitor-mode
  validationActions: [Deny]
