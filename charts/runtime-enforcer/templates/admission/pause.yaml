# Guards the annotation with which a user asks the controller for temporary monitor mode. RBAC cannot limit `patch` to
# one field, so this policy keeps a user who has neither `update` nor `create` from changing anything else. That must
# hold even without the verb `pause`, because a user with `admin` and the role on-call can pass on `patch` alone.
# It does not depend on rbac.userRoles, because the controller trusts the annotation whichever roles exist.
{{- $maxPause := include "runtime-enforcer.maxPause" . }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-pause
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies]
  matchConditions:
    - name: not-controller
      expression: >-
        request.userInfo.username
        != 'system:serviceaccount:{{ .Release.Namespace }}:{{ include "runtime-enforcer.controllerName" . }}'
  variables:
    - name: before
      expression: "oldObject == null ? dyn({'metadata': {}}) : dyn(oldObject)"
    - name: after
      expression: dyn(object)
    - name: key
      expression: "'runtimeenforcer.kubewarden.io/pause-request'"
    - name: isNewRequest
      expression: >-
        variables.after.metadata.?annotations[?variables.key].hasValue()
        && variables.after.metadata.?annotations[?variables.key] != variables.before.metadata.?annotations[?variables.key]
    # The first three lines are user=NAME, time=TIME and until=TIME. A request to end a pause has no time after until=.
    - name: lines
      expression: string(variables.after.metadata.annotations[variables.key]).split('\n', 4)
    # Tools that apply manifests often have `create` and `patch`, but not `update`.
    - name: mayEdit
      expression: >-
        authorizer.requestResource.check('update').allowed() || authorizer.requestResource.check('create').allowed()
    - name: mayPause
      expression: authorizer.requestResource.check('pause').allowed()
    - name: changesOnlyRequest
      expression: >-
        [variables.before, variables.after].all(o,
        o.all(f, f == 'metadata' || variables.after[?f] == variables.before[?f])
        && o.metadata.all(f, f in ['annotations', 'managedFields']
        || variables.after.metadata[?f] == variables.before.metadata[?f])
        && o.metadata.?annotations.orValue({}).all(key, key == variables.key
        || variables.after.metadata.?annotations[?key] == variables.before.metadata.?annotations[?key]))
    # The owners of a field decide whether a sync from git can remove the field, so they must not change. The controller's
    # webhook restores `managedFields`. If that webhook is deleted, the entry for the plugin's request is the only new one.
    - name: manager
      expression: "'runtime-enforcer-pause'"
    - name: entries
      expression: '[variables.before, variables.after].map(o, o.metadata.?managedFields.orValue([]))'
    - name: keepsOwners
      expression: >-
        variables.entries[0] == variables.entries[1]
        || (variables.entries[0].filter(e, e.?manager.orValue('') != variables.manager)
        == variables.entries[1].filter(e, e.?manager.orValue('') != variables.manager
        || e.operation != 'Update' || e.?subresource.hasValue() || e.apiVersion != 'runtimeenforcer.kubewarden.io/v1alpha1'
        || !(e.fieldsV1 in [{'f:metadata': {'f:annotations': {'f:' + variables.key: {}}}},
        {'f:metadata': {'f:annotations': {'.': {}, 'f:' + variables.key: {}}}}])))
    {{- include "runtime-enforcer.pauseAdditions" . | nindent 4 }}
  validations:
    - expression: request.operation == 'CREATE' || variables.mayEdit || variables.mayPause
      message: >-
        the verb patch alone does not let you change a WorkloadPolicy. You also need the verb update or create on
        workloadpolicies, which are in the ClusterRole {{ include "runtime-enforcer.fullname" . }}-operator
      reason: Forbidden
    - expression: size(variables.pauseAdditions) == 0 || variables.mayEdit
      {{- include "runtime-enforcer.pauseAdditionsRefusal" . | nindent 6 }}
    - expression: >-
        request.operation == 'CREATE' || variables.mayEdit || (variables.changesOnlyRequest && variables.keepsOwners)
      message: >-
        you may pause this policy but not update it, so you can change only the annotation
        runtimeenforcer.kubewarden.io/pause-request. For any other change, ask a user who may update the policy
      reason: Forbidden
    - expression: '!variables.isNewRequest || variables.mayPause'
      message: >-
        the annotation runtimeenforcer.kubewarden.io/pause-request needs the verb pause on workloadpolicies, which is in
        the ClusterRole {{ include "runtime-enforcer.fullname" . }}-on-call
      reason: Forbidden
    - expression: "!variables.isNewRequest || variables.lines[0] == 'user=' + request.userInfo.username"
      message: the first line of the annotation runtimeenforcer.kubewarden.io/pause-request must name the user who writes it
      reason: Forbidden
    # CEL has no clock. The controller checks that the line time= has the present time.
    - expression: >-
        !variables.isNewRequest || variables.lines[2] == 'until='
        || timestamp(variables.lines[2].substring(6))
        <= timestamp(variables.lines[1].substring(5)) + duration('{{ $maxPause }}')
      message: >-
        your role can switch to monitor mode for at most {{ $maxPause }} at a time. Choose a shorter time, and
        repeat the command if you need longer
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-pause
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-pause
  validationActions: [Deny]
