# {{ if include "runtime-enforcer.installsCrds" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloadpolicies.runtimeenforcer.kubewarden.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: runtimeenforcer.kubewarden.io
  scope: Namespaced
  names:
    kind: WorkloadPolicy
    listKind: WorkloadPolicyList
    plural: workloadpolicies
    singular: workloadpolicy
    shortNames:
      - wp
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Mode
          type: string
          jsonPath: .spec.mode
        - name: Status
          type: string
          jsonPath: .status.phase
        - name: Active Violations
          type: string
          jsonPath: .status.activeViolationCount
        - name: Total Violations
          type: string
          jsonPath: .status.violationCount
      schema:
        openAPIV3Schema:
          type: object
          description: A WorkloadPolicy defines the executables that the containers of bound pods may run.
          required:
            - spec
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 63
              message: the name must have at most 63 characters, because pods name their policy in a label
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              required:
                - mode
              properties:
                mode:
                  type: string
                  description: >-
                    monitor reports executables that are not on the allow-list; protect also denies them with EPERM. A
                    change applies to the next exec, without a restart.
                  enum:
                    - monitor
                    - protect
                unlistedContainers:
                  type: string
                  description: >-
                    How to treat containers that are not in rulesByContainer, such as ephemeral containers. allow
                    permits every executable; deny permits none.
                  enum:
                    - allow
                    - deny
                  default: allow
                allowPodMonitorUntil:
                  type: string
                  format: date-time
                  description: >-
                    Until this time, pods with the label runtimeenforcer.kubewarden.io/mode=monitor are in monitor mode.
                binding:
                  type: object
                  properties:
                    workload:
                      type: object
                      description: The workload that autoBind binds. Missing means the one that the policy is named after.
                      required:
                        - kind
                        - name
                      properties:
                        kind:
                          type: string
                          description: A kind of Kubernetes, or a custom kind with its group, such as Rollout.argoproj.io.
                          maxLength: 317
                          pattern: '^(Deployment|ReplicaSet|DaemonSet|StatefulSet|CronJob|Job|[A-Z][A-Za-z0-9]*([.][a-z0-9-]+){2,})$'
                        name:
                          type: string
                          maxLength: 253
                    autoBind:
                      type: boolean
                      description: Whether to add the policy label to new pods of the workload.
                      default: false
                    namespaceDefault:
                      type: boolean
                      description: >-
                        Whether the policy applies to the pods of its namespace that name no policy, and to containers
                        for which their pod's policy has no rules. Of several such policies, the oldest applies.
                rulesByContainer:
                  type: object
                  description: >-
                    Allow-lists by container name. Applies to init, sidecar, regular and ephemeral containers.
                  maxProperties: 64
                  x-kubernetes-validations:
                    - rule: self.all(name, name.size() <= 63 && name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))
                      message: >-
                        every key must be the name of a container: at most 63 lower-case letters, digits and "-", starting and ending
                        with a letter or digit
                  additionalProperties:
                    type: object
                    properties: &containerRules
                      mode:
                        type: string
                        description: Overrides the mode of the policy for this container.
                        enum:
                          - monitor
                          - protect
                      executables:
                        type: object
                        properties:
                          allowed:
                            type: array
                            description: The executables that may be started. Empty or missing means none.
                            maxItems: 1000
                            x-kubernetes-list-type: set
                            items:
                              type: string
                              description: >-
                                An absolute path of 2 to 4,095 bytes from the container's root, with symbolic links
                                resolved. Write bytes that are not printable UTF-8 as \xHH and a backslash as \\; do not
                                escape other printable ASCII. The path must not contain "//" or a "." or ".." component.
                                The schema counts characters; the agent also rejects paths over 4,095 bytes.
                              maxLength: 16380
                              # Patterns are used because a CEL rule would exceed the API server's cost limit.
                              pattern: '^(/([^./]|\.[^./]|\.\.[^/])[^/]*)+$'
                              allOf:
                                - pattern: '^([^\\\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}\p{Zs}]| |\\\\|\\x(0[1-9a-fA-F]|1[0-9a-fA-F]|7[fF]|[89a-fA-F][0-9a-fA-F]))*$'
                              # An escaped byte takes four characters.
                              anyOf:
                                - maxLength: 4095
                                - pattern: '\\'
                              x-kubernetes-validations:
                                - rule: self.startsWith('/')
                                  message: must start with "/"; write the full path from the root of the container, such as /usr/bin/ls
                                - rule: "!self.endsWith('/')"
                                  message: must not end with "/"; name one executable, because directories are not matched
                                - rule: "!self.startsWith('/memfd:')"
                                  message: must not start with "/memfd:"; remove it, because a file that exists only in memory can never be allowed
                                - rule: "!self.endsWith(' (deleted)')"
                                  message: must not end with " (deleted)"; remove it, because a deleted file can never be allowed
                          allowedPatterns:
                            type: array
                            description: Patterns for further executables that may be started.
                            maxItems: 1000
                            x-kubernetes-list-type: set
                            items:
                              type: string
                              description: >-
                                A path of at most 505 bytes with one or two wildcards. "*" matches any characters within
                                one component, and a final "/**" matches everything below a directory. The controller's
                                webhook checks the limits.
                              maxLength: 2020
                          drift:
                            type: string
                            description: >-
                              Deny forbids files that were changed or created in the container, even if they are
                              listed. Missing means Allow.
                            enum:
                              - Allow
                              - Deny
                          imageFiles:
                            type: string
                            description: >-
                              All permits every unchanged file of the image without listing it. Missing means Listed.
                            enum:
                              - Listed
                              - All
                          libraries:
                            type: string
                            description: >-
                              Deny forbids mapping a file as executable unless it is from the image, is a listed file
                              on a volume, or matches allowedLibraries. Missing means the value of drift.
                            enum:
                              - Allow
                              - Deny
                          allowedLibraries:
                            type: array
                            description: Paths and patterns of at most 240 bytes that may be mapped although libraries is Deny.
                            maxItems: 1000
                            x-kubernetes-list-type: set
                            items:
                              type: string
                              maxLength: 960
                          memoryFiles:
                            type: string
                            description: >-
                              Deny forbids mapping a memfd file as executable. Missing means the value of libraries.
                            enum:
                              - Allow
                              - Deny
                          foreignRoot:
                            type: string
                            description: >-
                              Allow permits every file of the host, started through /proc/1/root or in the host's mount
                              namespace. Missing means Deny.
                            enum:
                              - Allow
                              - Deny
                          otherMountNamespaces:
                            type: string
                            description: >-
                              How to treat an exec outside the container's mount namespace, where any file can appear
                              under any path. deny treats it as a violation regardless of its path; unchecked skips the
                              check.
                            enum:
                              - deny
                              - unchecked
                            default: deny
                defaultRules:
                  type: object
                  description: The rules of containers that are not in rulesByContainer. Overrides unlistedContainers.
                  properties: *containerRules
            status:
              type: object
              # The controller is the only writer, so per-field ownership is not tracked.
              x-kubernetes-map-type: atomic
              properties:
                observedGeneration:
                  type: integer
                  format: int64
                  minimum: 0
                phase:
                  type: string
                  enum:
                    - Ready
                    - Failed
                    - Transitioning
                totalNodes:
                  type: integer
                  format: int32
                  minimum: 0
                successfulNodes:
                  type: integer
                  format: int32
                  minimum: 0
                failedNodes:
                  type: integer
                  format: int32
                  minimum: 0
                transitioningNodes:
                  type: integer
                  format: int32
                  minimum: 0
                nodesWithIssues:
                  type: object
                  description: Nodes with issues, by name. If the map is truncated, its 20th entry is "...".
                  maxProperties: 20
                  # Atomic, so that the API server does not track ownership of each entry.
                  x-kubernetes-map-type: atomic
                  additionalProperties:
                    type: object
                    required:
                      - code
                    properties:
                      code:
                        type: string
                        enum:
                          - ''
                          - Ready
                          - Missing
                          - Failed
                          - Transitioning
                      message:
                        type: string
                        maxLength: 1024
                      since:
                        type: string
                        description: The time at which the node's code last changed.
                        format: date-time
                nodesTransitioning:
                  type: array
                  description: Transitioning nodes, sorted by name. If the list is truncated, its 20th entry is "...".
                  maxItems: 20
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - nodeName
                      - code
                    properties:
                      nodeName:
                        type: string
                        maxLength: 253
                      code:
                        type: string
                        enum:
                          - ''
                          - Ready
                          - Missing
                          - Failed
                          - Transitioning
                      message:
                        type: string
                        maxLength: 1024
                      since:
                        type: string
                        description: The time at which the node's code last changed.
                        format: date-time
                violationCount:
                  type: integer
                  format: int64
                  minimum: 0
                  description: The total number of reported occurrences, including those of removed records.
                  default: 0
                activeViolationCount:
                  type: integer
                  format: int32
                  minimum: 0
                  default: 0
                violations:
                  type: array
                  description: Active violations, newest first.
                  maxItems: 100
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - id
                  items:
                    type: object
                    required:
                      - id
                      - lastObservedTimestamp
                      - podName
                      - containerName
                      - executablePath
                      - nodeName
                      - action
                    properties:
                      id:
                        type: integer
                        format: int64
                        description: The ID of the violation, unique within the policy.
                        minimum: 0
                      lastObservedTimestamp:
                        type: string
                        format: date-time
                      firstObservedTimestamp:
                        type: string
                        format: date-time
                      occurrences:
                        type: integer
                        format: int64
                        minimum: 0
                        default: 1
                      podName:
                        type: string
                        maxLength: 253
                      containerName:
                        type: string
                        maxLength: 253
                      executablePath:
                        type: string
                        description: >-
                          The path in display form. It can be "/memfd:NAME" or "PATH (deleted)", which cannot be
                          allowed.
                        maxLength: 16396
                      nodeName:
                        type: string
                        maxLength: 253
                      action:
                        type: string
                        enum:
                          - monitor
                          - protect
                      reason:
                        type: string
                        description: The reason why the exec is a violation.
                        enum:
                          - Unlisted
                          - UnlistedContainer
                          - Unresolved
                          - TooLong
                          - Unlinked
                          - Memfd
                          - ForeignMount
                          - OtherMountNamespace
                          - NoScratch
                          - NoPolicy
                          - Changed
                          - Denied
                      readOnlyVolume:
                        type: boolean
                        description: >-
                          The file is on a volume that the container cannot write, which readOnlyVolumes can allow.
                      fileState:
                        type: string
                        description: >-
                          How the file relates to the image. Modified includes chmod and chown, unless the overlay
                          uses metacopy.
                        enum:
                          - Image
                          - Volume
                          - Created
                          - Modified
                          - Metadata
                      loadedAs:
                        type: string
                        description: >-
                          How the file was executed.
                        enum:
                          - Program
                          - Interpreter
                          - Library
                          - Script
                      foreignRoot:
                        type: boolean
                        description: The executable is a file of the host.
                      origin:
                        type: string
                        description: >-
                          The origin of the latest occurrence: the container's process tree, a command run from outside,
                          or a probe or lifecycle hook.
                        enum:
                          - entrypoint
                          - exec
                          - probe
                          - snapshot
                          - unknown
                      workloadName:
                        type: string
                        maxLength: 253
                      workloadKind:
                        type: string
                        maxLength: 63
                      pid:
                        type: integer
                        format: int64
                        description: The process ID of the latest occurrence, in the node's PID namespace.
                        minimum: 0
                        maximum: 4194304
                      uid:
                        type: integer
                        format: int64
                        minimum: 0
                        maximum: 4294967295
                      parentName:
                        type: string
                        description: The command name of the parent process. The workload controls this value.
                        maxLength: 64
                      containerId:
                        type: string
                        maxLength: 253
                      image:
                        type: string
                        maxLength: 1024
                acknowledgedViolations:
                  type: array
                  description: Acknowledged violations, most recently acknowledged first.
                  maxItems: 100
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - violation
                      - reason
                      - acknowledgedAt
                    properties:
                      violation:
                        type: object
                        required:
                          - id
                          - lastObservedTimestamp
                          - podName
                          - containerName
                          - executablePath
                          - nodeName
                          - action
                        properties:
                          id:
                            type: integer
                            format: int64
                            description: The ID of the violation, unique within the policy.
                            minimum: 0
                          lastObservedTimestamp:
                            type: string
                            format: date-time
                          firstObservedTimestamp:
                            type: string
                            format: date-time
                          occurrences:
                            type: integer
                            format: int64
                            minimum: 0
                            default: 1
                          podName:
                            type: string
                            maxLength: 253
                          containerName:
                            type: string
                            maxLength: 253
                          executablePath:
                            type: string
                            description: >-
                              The path in display form. It can be "/memfd:NAME" or "PATH (deleted)", which cannot be
                              allowed.
                            maxLength: 16396
                          nodeName:
                            type: string
                            maxLength: 253
                          action:
                            type: string
                            enum:
                              - monitor
                              - protect
                          reason:
                            type: string
                            description: The reason why the exec is a violation.
                            enum:
                              - Unlisted
                              - UnlistedContainer
                              - Unresolved
                              - TooLong
                              - Unlinked
                              - Memfd
                              - ForeignMount
                              - OtherMountNamespace
                              - NoScratch
                              - NoPolicy
                              - Changed
                              - Denied
                          readOnlyVolume:
                            type: boolean
                            description: >-
                              The file is on a volume that the container cannot write, which readOnlyVolumes can allow.
                          fileState:
                            type: string
                            description: >-
                              How the file relates to the image. Modified includes chmod and chown, unless the overlay
                              uses metacopy.
                            enum:
                              - Image
                              - Volume
                              - Created
                              - Modified
                              - Metadata
                          loadedAs:
                            type: string
                            description: >-
                              How the file was executed.
                            enum:
                              - Program
                              - Interpreter
                              - Library
                              - Script
                          foreignRoot:
                            type: boolean
                            description: The executable is a file of the host.
                          origin:
                            type: string
                            description: >-
                              The origin of the latest occurrence: the container's process tree, a command run from
                              outside, or a probe or lifecycle hook.
                            enum:
                              - entrypoint
                              - exec
                              - probe
                              - snapshot
                              - unknown
                          workloadName:
                            type: string
                            maxLength: 253
                          workloadKind:
                            type: string
                            maxLength: 63
                          pid:
                            type: integer
                            format: int64
                            description: The process ID of the latest occurrence, in the node's PID namespace.
                            minimum: 0
                            maximum: 4194304
                          uid:
                            type: integer
                            format: int64
                            minimum: 0
                            maximum: 4294967295
                          parentName:
                            type: string
                            description: The command name of the parent process. The workload controls this value.
                            maxLength: 64
                          containerId:
                            type: string
                            maxLength: 253
                          image:
                            type: string
                            maxLength: 1024
                      reason:
                        type: string
                        maxLength: 1024
                      acknowledgedAt:
                        type: string
                        format: date-time
                conditions:
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - type
                  items:
                    type: object
                    required:
                      - type
                      - status
                      - reason
                      - message
                      - lastTransitionTime
                    properties:
                      type:
                        type: string
                        maxLength: 316
                        pattern: '^[A-Za-z]([A-Za-z0-9_.-]*[A-Za-z0-9])?$'
                      status:
                        type: string
                        enum:
                          - 'True'
                          - 'False'
                          - Unknown
                      reason:
                        type: string
                        maxLength: 256
                        pattern: '^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$'
                      message:
                        type: string
                        maxLength: 1024
                      lastTransitionTime:
                        type: string
                        format: date-time
                      observedGeneration:
                        type: integer
                        format: int64
                        minimum: 0
                mergedFrom:
                  type: array
                  description: >-
                    For each agent, the cursor of the last entry that this status includes. Internal to the controller.
                  maxItems: 5000
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - nodeName
                      - incarnation
                      - sequence
                    properties:
                      nodeName:
                        type: string
                        maxLength: 253
                      incarnation:
                        type: string
                        maxLength: 128
                      sequence:
                        type: integer
                        format: int64
                        minimum: 0
# {{ end }}
