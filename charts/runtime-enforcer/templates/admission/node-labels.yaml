# A kubelet may set most labels of its node. One that took the node out of the agents' selection would remove the agent,
# and the node would then pass for one that cannot have an agent.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-node-labels
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      # An update of the status can change labels too.
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [nodes, nodes/status]
  matchConditions:
    - name: kubelet
      expression: request.userInfo.username.startsWith('system:node:')
    - name: changed-labels
      expression: dyn(object).metadata.?labels != dyn(oldObject).metadata.?labels
  variables:
    # For the previous node, then for the new one.
    - name: isSelected
      expression: >-
        [dyn(oldObject), dyn(object)].map(node, node.metadata.?labels.orValue({})).map(labels,
        {{ include "runtime-enforcer.agentPlacementCel" . }})
  validations:
    - expression: '!variables.isSelected[0] || variables.isSelected[1]'
      message: a kubelet may not change the labels of its node in a way that removes the agent of Runtime Enforcer from the node. An administrator can set such labels with kubectl label node
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-node-labels
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-node-labels
  validationActions: [Deny]
