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
                      callers:
                        type: array
                        description: Who started the executable. Missing if it was only found running, or was learned by an earlier version.
                        maxItems: 16
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required:
                            - caller
                          properties:
                            caller:
                              type: string
                              description: The file that the calling process ran, FirstProgram or Runtime. Unknown replaces all files if one has no usable path, or if they exceed a limit.
                              maxLength: 240
                            outside:
                              type: boolean
                              description: The exec descends from a probe, a hook or kubectl exec.
                            commands:
                              type: array
                              description: The arguments of all its execs, if each was PROGRAM -c COMMAND or SHELL -s NAME, and the agents record commands.
                              maxItems: 8
                              x-kubernetes-list-type: atomic
                              items:
                                type: array
                                maxItems: 4
                                x-kubernetes-list-type: atomic
                                items:
                                  type: string
                                  maxLength: 506
                            textVaries:
                              type: boolean
                              description: Its shell commands differ or cannot be listed, and were dropped.
                            scripts:
                              type: array
                              description: The scripts that the caller ran at the time. Its own path stands for none.
                              maxItems: 4
                              x-kubernetes-list-type: atomic
                              items:
                                type: string
                                maxLength: 240
                      shellStarts:
                        type: array
                        description: How the application started this shell or wrapper. Of shell commands that differ only in values, the first 6 are kept, and each further one that they do not cover.
                        maxItems: 64
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required:
                            - caller
                            - count
                            - firstSeen
                            - lastSeen
                          properties:
                            caller:
                              type: string
                              description: The file that the calling process ran.
                              maxLength: 240
                            command:
                              type: array
                              description: The arguments, if the agents record commands and they are within the limits.
                              maxItems: 4
                              x-kubernetes-list-type: atomic
                              items:
                                type: string
                                maxLength: 506
                            count:
                              type: integer
                              description: It started at least this many times.
                              format: int64
                              minimum: 1
                            firstSeen:
                              type: string
                              description: When it first started.
                              format: date-time
                            lastSeen:
                              type: string
                              description: When it last started.
                              format: date-time
                      fileState: {{- include "runtime-enforcer.schema.fileState" . | nindent 24 }}
                      readOnlyVolume:
                        type: boolean
                        description: The file is on a volume that the container cannot write.
                      initFile: {{- include "runtime-enforcer.schema.initFile" . | nindent 24 }}
                      loads:
                        type: object
                        description: The libraries, memory files and interpreters of the container that are not from its image.
                        properties:
                          fromStart:
                            type: boolean
                            description: An agent has watched them since the start of a container.
                          incomplete:
                            type: boolean
                            description: There were more than fit, or some that no list can hold.
                          files:
                            type: array
                            description: One file for each path or generated name.
                            maxItems: 32
                            x-kubernetes-list-type: atomic
                            items:
                              type: object
                              required:
                                - path
                                - loadedAs
                                - fileState
                              properties:
                                path:
                                  type: string
                                  description: The path in display form.
                                  maxLength: 240
                                loadedAs:
                                  type: string
                                  description: How the file was executed.
                                  enum:
                                    - Interpreter
                                    - Library
                                fileState: {{- include "runtime-enforcer.schema.fileState" . | nindent 34 }}
                                readOnlyVolume:
                                  type: boolean
                                  description: The file is on a volume that the container cannot write.
                                initFile: {{- include "runtime-enforcer.schema.initFile" . | nindent 34 }}
                                sharedMapping:
                                  type: boolean
                                  description: A memfd file is mapped with MAP_SHARED.
                      processes:
                        type: array
                        description: The files that kept running in the containers of which the executable was the first program.
                        maxItems: 16
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required:
                            - executablePath
                            - time
                          properties:
                            executablePath:
                              type: string
                              description: For a script, its interpreter.
                              maxLength: 240
                            time:
                              type: string
                              description: When an agent last found that it had begun, or ceased, to run.
                              format: date-time
                            exited:
                              type: boolean
                              description: It ended while another program kept running.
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
