{{- if (.Values.flowControl).enabled }}
# A starting container waits for the agent's reads, so they do not queue behind other service accounts.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: {{ include "runtime-enforcer.agentName" . }}
  {{- include "runtime-enforcer.metadata" (list . "agent") | nindent 2 }}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: {{ int .Values.flowControl.nominalConcurrencyShares }}
    lendablePercent: 50
    limitResponse:
      type: Queue
      # An edit can make every node ask for the same policy. The queues of one namespace hold 6,000 requests.
      queuing:
        queues: 128
        handSize: 6
        queueLengthLimit: 1000
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ include "runtime-enforcer.agentName" . }}
  {{- include "runtime-enforcer.metadata" (list . "agent") | nindent 2 }}
spec:
  priorityLevelConfiguration:
    name: {{ include "runtime-enforcer.agentName" . }}
  # Before the schema service-accounts, which has 9000.
  matchingPrecedence: 8500
  # All agents are one user. Each namespace gets a flow of its own, and the lists of a rollout get another.
  distinguisherMethod:
    type: ByNamespace
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: {{ include "runtime-enforcer.agentName" . }}
            namespace: {{ .Release.Namespace }}
      resourceRules:
        - apiGroups: ['*']
          resources: ['*']
          verbs: [get, list, watch]
          namespaces: ['*']
          clusterScope: true
{{- end }}
