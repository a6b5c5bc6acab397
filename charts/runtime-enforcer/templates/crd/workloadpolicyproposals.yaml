{{- if include "runtime-enforcer.installsCrds" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloadpolicyproposals.runtimeenforcer.kubewarden.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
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
          description: >-
            A WorkloadPolicyProposal lists the programs that the agents have seen a workload start while it had no
            policy of its own. A proposal enforces nothing. To turn it into a policy, run "kubectl runtime-enforcer
            promote".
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
              description: The rules that the policy gets when you promote the proposal. You can edit them.
              properties:
                rulesByContainer: {{- include "runtime-enforcer.schema.rulesByContainer" . | nindent 18 }}
            status:
              type: object
              description: What the agents have observed, which helps you to review the proposal.
              # The controller is the only writer, so per-field ownership is not tracked.
              x-kubernetes-map-type: atomic
              properties:
                observations:
                  type: array
                  description: >-
                    When, how often and by whom each learned program was started. There is one entry for each container
                    and path.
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
                        description: The name of the container that started the program.
                        maxLength: 63
                        pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
                      executablePath: {{- include "runtime-enforcer.schema.path" . | nindent 24 }}
                      count:
                        type: integer
                        description: How often the agents have seen the program start.
                        format: int64
                        minimum: 1
                      firstSeen:
                        type: string
                        description: When the agents first saw the program.
                        format: date-time
                      lastSeen:
                        type: string
                        description: When the agents last saw the program.
                        format: date-time
                      origins:
                        type: array
                        description: >-
                          Where the processes that started the program came from. entrypoint is the container's
                          entrypoint and everything that it starts. probe is a command that matches a probe or a hook in
                          the pod's spec. exec is any other command from outside, such as kubectl exec. snapshot means
                          that an agent found the program already running.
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
                        description: The latest images that the container had when the program ran.
                        maxItems: 3
                        x-kubernetes-list-type: atomic
                        items:
                          type: string
                          maxLength: 512
                      firstProcess:
                        type: boolean
                        description: True if an agent saw the container start, and this program was its first process.
                      foreignRoot:
                        type: boolean
                        description: True if the program is a file of the node. Its path then starts with /proc/1/root.
                      callers:
                        type: array
                        description: >-
                          Who started the program. "promote --restrict" derives its rules from this list. The list is
                          absent if the program was only found running, or if an earlier version of Runtime Enforcer
                          learned it.
                        maxItems: 16
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required:
                            - caller
                          properties:
                            caller:
                              type: string
                              description: >-
                                The path of the calling program, FirstProgram for the entrypoint, or Runtime for a
                                probe, a hook or kubectl exec. If a calling program has no usable path, or there are too
                                many, the single value Unknown replaces all paths.
                              maxLength: 240
                            outside:
                              type: boolean
                              description: >-
                                True if the caller is a probe, a hook or kubectl exec, or was started by one of them.
                            commands:
                              type: array
                              description: >-
                                The commands with which this caller started the program, each as a list of arguments.
                                They are stored only if the agents record commands (the chart value learning.commands),
                                and if every command had the form "PROGRAM -c COMMAND" or "SHELL -s NAME".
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
                              description: >-
                                True if the shell commands of this caller were not kept, because they differ from each
                                other or cannot be listed.
                            scripts:
                              type: array
                              description: >-
                                The scripts that the caller was running when it started the program. The path of the
                                caller itself means that it was running no script.
                              maxItems: 4
                              x-kubernetes-list-type: atomic
                              items:
                                type: string
                                maxLength: 240
                      shellStarts:
                        type: array
                        description: >-
                          If the program is a shell, or a wrapper such as env, this lists how the application started
                          it. Of shell commands that differ only in their values, the first 6 are kept. A further
                          command is kept only if those do not cover it.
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
                              description: The path of the program that started the shell.
                              maxLength: 240
                            command:
                              type: array
                              description: >-
                                The arguments of the shell. They are stored only if the agents record commands (the
                                chart value learning.commands), and if they are not too long.
                              maxItems: 4
                              x-kubernetes-list-type: atomic
                              items:
                                type: string
                                maxLength: 506
                            count:
                              type: integer
                              description: The shell was started in this way at least this many times.
                              format: int64
                              minimum: 1
                            firstSeen:
                              type: string
                              description: When the shell was first started in this way.
                              format: date-time
                            lastSeen:
                              type: string
                              description: When the shell was last started in this way.
                              format: date-time
                      fileState: {{- include "runtime-enforcer.schema.fileState" . | nindent 24 }}
                      readOnlyVolume:
                        type: boolean
                        description: True if the file is on a volume that the container cannot write.
                      initFile: {{- include "runtime-enforcer.schema.initFile" . | nindent 24 }}
                      loads:
                        type: object
                        description: >-
                          The libraries, memfd files and interpreters that the container has loaded, and that are not
                          from its image. "promote --deny-drift" uses them to keep those files allowed.
                        properties:
                          fromStart:
                            type: boolean
                            description: >-
                              True if an agent has watched these loads since the start of a container. Otherwise the
                              files that were loaded at start-up may be missing.
                          incomplete:
                            type: boolean
                            description: >-
                              True if some loaded files are missing from the list, because there were too many, or
                              because a policy cannot list their paths.
                          files:
                            type: array
                            description: >-
                              The loaded files. Files whose paths differ only in a generated part, such as a random
                              suffix, share one entry.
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
                                  description: The path of the file, with unprintable bytes written as \xHH.
                                  maxLength: 240
                                loadedAs:
                                  type: string
                                  description: >-
                                    Interpreter if the first line of a script names the file, or Library if the file was
                                    mapped as executable.
                                  enum:
                                    - Interpreter
                                    - Library
                                fileState: {{- include "runtime-enforcer.schema.fileState" . | nindent 34 }}
                                readOnlyVolume:
                                  type: boolean
                                  description: True if the file is on a volume that the container cannot write.
                                initFile: {{- include "runtime-enforcer.schema.initFile" . | nindent 34 }}
                                sharedMapping:
                                  type: boolean
                                  description: True if the file is a memfd file that was mapped with MAP_SHARED.
                      processes:
                        type: array
                        description: >-
                          If the program was the entrypoint of a container, this lists the programs that kept running in
                          that container. "promote --restrict" uses the list to distinguish the application from its
                          start-up scripts.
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
                              description: >-
                                The path of the running program. For a script, this is the path of its interpreter.
                              maxLength: 240
                            time:
                              type: string
                              description: When an agent last noticed that the program had begun to run, or had ended.
                              format: date-time
                            exited:
                              type: boolean
                              description: True if the program ended while another program kept running.
                      pods:
                        type: array
                        description: The first pods in which the agents saw the program.
                        maxItems: 10
                        x-kubernetes-list-type: set
                        items:
                          type: string
                          maxLength: 253
                      nodes:
                        type: array
                        description: The first nodes on which the agents saw the program.
                        maxItems: 10
                        x-kubernetes-list-type: set
                        items:
                          type: string
                          maxLength: 253
                hookCommands:
                  type: array
                  description: >-
                    The programs that the exec probes and lifecycle hooks of each container name. The agent looks up
                    their paths in a running container. "promote --hook-commands" adds those that have not run yet.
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
                        description: The name of the container.
                        maxLength: 63
                        pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
                      commands:
                        type: array
                        description: The programs that the probes and hooks of this container name.
                        maxItems: 16
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required:
                            - command
                          properties:
                            command:
                              type: string
                              description: The program as the probe or hook names it.
                              maxLength: 256
                            executablePath:
                              type: string
                              description: >-
                                The path of the program, with all symbolic links resolved. It is absent if the agent
                                could not find the program.
                              maxLength: 256
                conditions: {{- include "runtime-enforcer.schema.conditions" . | nindent 18 }}
                lastFullTimestamp:
                  type: string
                  format: date-time
                  description: >-
                    When a program last did not fit into the proposal. The condition Full is removed when the proposal
                    has room, and every container has started since this time.
                mergedFrom: {{- include "runtime-enforcer.schema.mergedFrom" . | nindent 18 }}
{{- end }}
