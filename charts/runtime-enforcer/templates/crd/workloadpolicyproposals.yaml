{{- if include "runtime-enforcer.installsCrds" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloadpolicyproposals.runtimeenforcer.kubewarden.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: runtimeenforcer.kubewarden.io
  scope: Namespaced
  names:
    kind: WorkloadPolicyProposal
    listKind: WorkloadPolicyProposalList
    plural: workloadpolicyproposals
    singular: workloadpolicyproposal
    shortNames:
      - wpp
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      schema:
        openAPIV3Schema:
          type: object
          description: A WorkloadPolicyProposal lists the executables learned from a workload. Promote it to create a policy.
          required:
            - spec
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                rulesByContainer: {{- include "runtime-enforcer.schema.rulesByContainer" . | nindent 18 }}
            status:
              type: object
              # The controller is the only writer, so per-field ownership is not tracked.
              x-kubernetes-map-type: atomic
              properties:
                observations:
                  type: array
                  description: The evidence for each learned path.
                  maxItems: 100
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - containerName
                    - executablePath
                  items:
                    type: object
                    required:
                      - containerName
                      - executablePath
                      - count
                      - firstSeen
                      - lastSeen
                    properties:
                      containerName:
                        type: string
                        maxLength: 63
                        pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
                      executablePath: {{- include "runtime-enforcer.schema.path" . | nindent 24 }}
                      count:
                        type: integer
                        description: The number of observed execs.
                        format: int64
                        minimum: 1
                      firstSeen:
                        type: string
                        format: date-time
                      lastSeen:
                        type: string
                        format: date-time
                      origins:
                        type: array
                        description: The origins of the execs.
                        maxItems: 5
                        x-kubernetes-list-type: set
                        items:
                          type: string
                          enum:
                            - entrypoint
                            - exec
                            - probe
                            - snapshot
                            - unknown
                      images:
                        type: array
                        description: The latest images of the container in which the executable was observed.
                        maxItems: 3
                        x-kubernetes-list-type: atomic
                        items:
                          type: string
                          maxLength: 512
                      firstProcess:
                        type: boolean
                        description: It ran as the first process of a container whose start was observed.
                      foreignRoot:
                        type: boolean
                        description: It is a file of the host. Its path starts with /proc/1/root.
                      pods:
                        type: array
                        description: The first pods in which the executable was observed.
                        maxItems: 10
                        x-kubernetes-list-type: set
                        items:
                          type: string
                          maxLength: 253
                      nodes:
                        type: array
                        description: The first nodes on which the executable was observed.
                        maxItems: 10
                        x-kubernetes-list-type: set
                        items:
                          type: string
                          maxLength: 253
                hookCommands:
                  type: array
                  description: The programs of exec probes and lifecycle hooks, as resolved in a running container.
                  maxItems: 64
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - containerName
                      - commands
                    properties:
                      containerName:
                        type: string
                        maxLength: 63
                        pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
                      commands:
                        type: array
                        maxItems: 16
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required:
                            - command
                          properties:
                            command:
                              type: string
                              maxLength: 256
                            executablePath:
                              type: string
                              description: Missing if the command could not be resolved.
                              maxLength: 256
                conditions: {{- include "runtime-enforcer.schema.conditions" . | nindent 18 }}
                mergedFrom: {{- include "runtime-enforcer.schema.mergedFrom" . | nindent 18 }}
{{- end }}
