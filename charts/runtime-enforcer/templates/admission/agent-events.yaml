# An agent's Event counts only for the pods of the node in its `source.host`. All agents share one service account, so
# RBAC cannot keep one from naming another node. The token of a pod names its node, and so does the user of a kubelet.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-agent-events
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [events]
  matchConditions:
    # The field selector `source` matches either field.
    - name: of-agent
      expression: >-
        [dyn(object), dyn(oldObject)].exists(event, event != null
        && 'runtime-enforcer-agent' in [event.?source.?component.orValue(''), event.?reportingComponent.orValue('')])
  variables:
    - name: nodes
      expression: >-
        request.userInfo.username.startsWith('system:node:') ? [request.userInfo.username.substring(12)]
        : request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([])
  validations:
    - expression: >-
        variables.nodes.all(node, [dyn(object), dyn(oldObject)].all(event,
        event == null || event.?source.?host.orValue('') == node))
      message: an agent of Runtime Enforcer may write only Events whose source.host is the node on which the agent runs
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-agent-events
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-agent-events
  validationActions: [Deny]
