{{- $users := (.Values.admission.exemptLabel).users | default list }}
{{- $groups := (.Values.admission.exemptLabel).groups | default list }}
{{- if or $users $groups }}
{{- $controllers := list "system:kube-controller-manager" }}
{{- range list "cronjob" "daemon-set" "deployment" "job" "replicaset" "replication" "statefulset" }}
{{- $controllers = append $controllers (printf "system:serviceaccount:kube-system:%s-controller" .) }}
{{- end }}
# Limits who may exempt pods from require-policy. Kubernetes' controllers create the pods of a workload, so the author
# of its pod template is checked instead.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-exempt-label
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, replicationcontrollers]
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [daemonsets, deployments, replicasets, statefulsets]
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [cronjobs, jobs]
  matchConditions:
    - name: not-allowed-user
      expression: >-
        !(request.userInfo.username in {{ concat $users $controllers | toJson }})
        && !request.userInfo.?groups.orValue([]).exists(group, group in {{ append $groups "system:nodes" | toJson }})
    - name: not-exempt-namespace
      expression: >-
        !(request.namespace in {{ prepend (.Values.admission.exemptNamespaces | default list) "kube-system" | toJson }})
  variables:
    # The pod or pod template of the new object, then that of the previous one.
    - name: pods
      expression: >-
        (request.operation == 'CREATE' ? [dyn(object)] : [dyn(object), dyn(oldObject)]).map(o,
        request.kind.kind == 'Pod' ? o : request.kind.kind == 'CronJob' ? o.spec.jobTemplate.spec.template : o.spec.template)
    - name: isExempt
      expression: >-
        variables.pods.map(pod,
        pod.?metadata.?labels[?'runtimeenforcer.kubewarden.io/require-policy'].orValue('') == 'exempt')
  validations:
    # An edit of an exempt template decides what runs without a policy.
    - expression: >-
        !variables.isExempt[0] || (request.operation == 'UPDATE' && variables.isExempt[1]
        && (request.kind.kind == 'Pod' || variables.pods[0] == variables.pods[1]))
      messageExpression: >-
        'user "' + request.userInfo.username + '" may not create or edit pods with the label'
        + ' runtimeenforcer.kubewarden.io/require-policy=exempt. Name a WorkloadPolicy in the label'
        + ' runtimeenforcer.kubewarden.io/policy instead, or ask an administrator'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-exempt-label
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" . }}-exempt-label
  validationActions: [Deny]
{{- end }}
