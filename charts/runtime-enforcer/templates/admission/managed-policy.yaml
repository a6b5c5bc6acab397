# Only the controller writes the WorkloadPolicies of a ClusterWorkloadPolicy. The API server checks this by itself, so
# it also holds while no controller runs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-managed-policy
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [workloadpolicies, workloadpolicies/status]
    # Matches if the previous or the new object has the label.
    objectSelector:
      matchExpressions:
        - key: runtimeenforcer.kubewarden.io/cluster-policy
          operator: Exists
  matchConditions:
    - name: not-controller
      expression: >-
        request.userInfo.username
        != 'system:serviceaccount:{{ .Release.Namespace }}:{{ include "runtime-enforcer.controllerName" . }}'
  variables:
    - name: before
      expression: dyn(oldObject)
    - name: after
      expression: dyn(object)
    - name: isManaged
      expression: >-
        request.operation != 'CREATE'
        && variables.before.metadata.?labels[?'runtimeenforcer.kubewarden.io/cluster-policy'].hasValue()
    # Users acknowledge violations and request pauses through annotations. The admission policy `pause` checks a request.
    - name: isRequest
      expression: >-
        request.operation == 'UPDATE'
        && ['spec', 'status'].all(f, variables.after[?f] == variables.before[?f])
        && ['labels', 'finalizers', 'ownerReferences'].all(f, variables.after.metadata[?f] == variables.before.metadata[?f])
        && [variables.before, variables.after].all(o, o.metadata.?annotations.orValue({}).all(key,
        key.startsWith('runtimeenforcer.kubewarden.io/acknowledge-')
        || key.startsWith('runtimeenforcer.kubewarden.io/harmless-')
        || key.startsWith('runtimeenforcer.kubewarden.io/acknowledged-by-')
        || key == 'runtimeenforcer.kubewarden.io/pause-request'
        || variables.after.metadata.?annotations[?key] == variables.before.metadata.?annotations[?key]))
    # All annotations of an object share 256 KiB. Half of that stays free for the temporary exceptions of the cluster policy.
    - name: leavesRoom
      expression: >-
        [variables.after.metadata.?annotations.orValue({})].all(annotations,
        annotations.all(key, annotations[?key] == variables.before.metadata.?annotations[?key])
        || (size(annotations) <= 400 && annotations.map(key, key == 'runtimeenforcer.kubewarden.io/temporary-exceptions'
        ? 0 : size(key) + size(bytes(string(annotations[key])))).sum() <= 120000))
    - name: mayChangeClusterPolicy
      expression: >-
        authorizer.group('runtimeenforcer.kubewarden.io').resource('clusterworkloadpolicies')
        .name(variables.before.metadata.labels['runtimeenforcer.kubewarden.io/cluster-policy']).check('update').allowed()
    # Break glass must work without a controller. A user who may change the cluster policy may copy its temporary exceptions.
    - name: isCopyOfExceptions
      expression: >-
        request.operation == 'UPDATE'
        && ['spec', 'status'].all(f, variables.after[?f] == variables.before[?f])
        && ['finalizers', 'ownerReferences'].all(f, variables.after.metadata[?f] == variables.before.metadata[?f])
        && ['labels', 'annotations'].all(f, [variables.before, variables.after].all(o, o.metadata[?f].orValue({}).all(key,
        key == 'runtimeenforcer.kubewarden.io/temporary-exceptions'
        || variables.after.metadata[?f][?key] == variables.before.metadata[?f][?key])))
        && variables.mayChangeClusterPolicy
    # The arguments of an acknowledged violation can contain a credential, so a user who may change the cluster policy
    # may delete the acknowledged violations. A tenant must not delete them, because they are evidence.
    - name: isRemovalOfAcknowledged
      expression: >-
        request.?subResource.orValue('') == 'status'
        && size(variables.after.?status.?acknowledgedViolations.orValue([])) == 0
        && [variables.before, variables.after].all(o, o.?status.orValue({}).all(key,
        key == 'acknowledgedViolations' || variables.after.?status[?key] == variables.before.?status[?key]))
        && variables.mayChangeClusterPolicy
    # The namespace controller has this permission. A tenant must not remove the policy ahead of the pods.
    - name: isNamespaceDeletion
      expression: >-
        request.operation == 'DELETE' && has(dyn(namespaceObject).metadata.deletionTimestamp)
        && authorizer.group('').resource('namespaces').subresource('finalize').check('update').allowed()
    {{- include "runtime-enforcer.pauseAdditions" . | nindent 4 }}
  validations:
    - expression: variables.isManaged
      message: only the controller sets the label runtimeenforcer.kubewarden.io/cluster-policy, which marks the copies of a cluster policy. Remove the label
      reason: Forbidden
    - expression: size(variables.pauseAdditions) == 0
      {{- include "runtime-enforcer.pauseAdditionsRefusal" . | nindent 6 }}
    - expression: >-
        !variables.isManaged || variables.isRequest || variables.isCopyOfExceptions
        || variables.isRemovalOfAcknowledged || variables.isNamespaceDeletion
      messageExpression: >-
        'this policy is managed by ClusterWorkloadPolicy "'
        + variables.before.metadata.labels['runtimeenforcer.kubewarden.io/cluster-policy']
        + '", so it cannot be changed directly. Change the ClusterWorkloadPolicy, or ask its administrator for an exception'
      reason: Forbidden
    - expression: '!variables.isManaged || !variables.isRequest || variables.leavesRoom'
      message: >-
        the copy of a cluster policy may have at most 400 annotations, with 120000 bytes in total. Each pending
        acknowledgement takes annotations, so shorten the reasons, or wait until the
        controller has stored the pending acknowledgements
      reason: Invalid
    # Once a suspected attack is declared harmless, the plugin adds the workload's shell commands to the cluster policy
    # again. So a tenant, who may only acknowledge violations, must not declare that.
    - expression: >-
        !variables.isManaged || request.operation == 'DELETE'
        || variables.after.metadata.?annotations.orValue({}).all(key, !key.startsWith('runtimeenforcer.kubewarden.io/harmless-')
        || variables.after.metadata.annotations[?key] == variables.before.metadata.?annotations[?key])
        || variables.mayChangeClusterPolicy
      messageExpression: >-
        'only a user who may update ClusterWorkloadPolicy "'
        + variables.before.metadata.labels['runtimeenforcer.kubewarden.io/cluster-policy']
        + '" can declare a violation harmless. Ask its administrator, or acknowledge the violation without --harmless'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-managed-policy
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-managed-policy
  validationActions: [Deny]
