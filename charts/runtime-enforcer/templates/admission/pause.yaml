# Guards the annotation with which a user asks the controller for temporary monitor mode. RBAC cannot limit `patch` to
# one field, so this policy keeps a user with the verb `pause`, but without `update`, from changing anything else.
# It does not depend on rbac.userRoles, because the controller trusts the annotation whichever roles exist.
{{- $maxPause := .Values.rbac.maxPause | default "4h" }}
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
    {{- range $name, $verb := dict "mayUpdate" "update" "mayPause" "pause" "mayPatch" "patch" }}
    - name: {{ $name }}
      expression: authorizer.requestResource.check('{{ $verb }}').allowed()
    {{- end }}
    - name: changesOnlyRequest
      expression: >-
        [variables.before, variables.after].all(o,
        o.all(f, f == 'metadata' || variables.after[?f] == variables.before[?f])
        && o.metadata.all(f, f == 'annotations' || variables.after.metadata[?f] == variables.before.metadata[?f])
        && o.metadata.?annotations.orValue({}).all(key, key == variables.key
        || variables.after.metadata.?annotations[?key] == variables.before.metadata.?annotations[?key]))
  validations:
    # `patch` is checked again because a role binding can end while its user's request is under way. That user would then
    # look like one who has `patch` without `pause`.
    - expression: >-
        request.operation == 'CREATE' || variables.mayUpdate || (!variables.mayPause && variables.mayPatch)
        || variables.changesOnlyRequest
      message: >-
        you may pause this policy but not update it, so you can change only the annotation
        runtimeenforcer.kubewarden.io/pause-request. To write that annotation, run "kubectl runtime-enforcer unprotect" with --for
      reason: Forbidden
    - expression: '!variables.isNewRequest || variables.mayPause'
      message: >-
        the annotation runtimeenforcer.kubewarden.io/pause-request needs the verb pause on workloadpolicies, which is in
        the ClusterRole {{ include "runtime-enforcer.fullname" . }}-on-call
      reason: Forbidden
    - expression: "!variables.isNewRequest || variables.lines[0] == 'user=' + request.userInfo.username"
      message: the first line of the annotation runtimeenforcer.kubewarden.io/pause-request must name the user who writes it
      reason: Forbidden
    # CEL has no clock. The controller's webhook checks that the line time= has the present time.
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
