{{- if include "runtime-enforcer.installsCrds" . }}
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
        - name: Pods
          type: integer
          jsonPath: .status.pods
        - name: State
          type: string
          jsonPath: .status.state
        # Agents watch these columns, and the mode, in place of whole policies.
        - name: All Pods
          type: boolean
          jsonPath: .spec.binding.allPods
          priority: 1
        - name: Default
          type: boolean
          jsonPath: .spec.binding.namespaceDefault
          priority: 1
        - name: Cluster Policy
          type: string
          jsonPath: .metadata.labels.runtimeenforcer\.kubewarden\.io/cluster-policy
          priority: 1
        - name: Promoted From
          type: string
          jsonPath: .metadata.labels.runtimeenforcer\.kubewarden\.io/promoted-from
          priority: 1
        - name: Generation
          type: integer
          jsonPath: .metadata.generation
          priority: 1
        - name: Namespace
          type: string
          jsonPath: .metadata.namespace
          priority: 1
        - name: UID
          type: string
          jsonPath: .metadata.uid
          priority: 1
        - name: Temporary Exceptions
          type: string
          jsonPath: .metadata.labels.runtimeenforcer\.kubewarden\.io/temporary-exceptions
          priority: 1
        - name: Created
          type: string
          jsonPath: .metadata.creationTimestamp
          priority: 1
        - name: Trial
          type: boolean
          jsonPath: .spec.binding.trial
          priority: 1
        - name: Workload
          type: string
          jsonPath: .spec.binding.workload.name
          priority: 1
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
                    leaves them to the namespace default and to policies for all pods; deny permits no executable.
                  enum:
                    - allow
                    - deny
                  default: allow
                allowPodMonitorUntil:
                  type: string
                  format: date-time
                  description: >-
                    Until this time, pods with the label runtimeenforcer.kubewarden.io/mode=monitor are in monitor mode.
                    It has no effect with binding.allPods.
                binding:
                  type: object
                  description: How the policy reaches pods that do not name it.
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
                    allPods:
                      type: boolean
                      description: >-
                        Whether the policy applies to every pod of its namespace, in addition to the pod's own policy or
                        the namespace default. No label of a pod weakens it. Of several such policies, the oldest applies.
                    trial:
                      type: boolean
                      description: Set by the controller in the managed policy that holds the trial of a cluster policy.
                    namespaceDefault:
                      type: boolean
                      description: >-
                        Whether the policy applies to the pods of its namespace that name no policy, and to containers
                        for which their pod's policy has no rules. Of several such policies, the oldest applies.
                rulesByContainer: {{- include "runtime-enforcer.schema.rulesByContainer" . | nindent 18 }}
                defaultRules:
                  type: object
                  description: The rules of containers that are not in rulesByContainer. Overrides unlistedContainers.
                  properties: {{- include "runtime-enforcer.schema.containerRules" . | nindent 20 }}
                exceptions:
                  type: array
                  description: >-
                    Additions to the rules of the containers that fit all fields of an entry. Lists are joined, and other
                    settings replaced.
                  maxItems: 1000
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    properties: {{- include "runtime-enforcer.schema.exceptionFields" . | nindent 22 }}
            status:
              type: object
              # The controller is the only writer, so per-field ownership is not tracked.
              x-kubernetes-map-type: atomic
              properties:
                observedGeneration:
                  type: integer
                  description: The generation of the policy that this status describes.
                  format: int64
                  minimum: 0
                observedRules:
                  type: object
                  description: A summary of the rules that this status describes. With it, an edit of one exception leaves other workloads confirmed.
                  x-kubernetes-map-type: atomic
                  required:
                    - generation
                    - digest
                    - exceptions
                  properties:
                    generation:
                      type: integer
                      format: int64
                      minimum: 0
                    digest:
                      type: string
                      description: Covers the spec without its exceptions.
                      maxLength: 63
                    exceptions:
                      type: array
                      description: The digest and the scope of each exception, in order.
                      maxItems: 100
                      x-kubernetes-list-type: atomic
                      items: &observedException
                        type: object
                        required:
                          - digest
                        properties:
                          digest:
                            type: string
                            maxLength: 63
                          workload:
                            type: object
                            required:
                              - kind
                              - name
                            properties:
                              kind:
                                type: string
                                maxLength: 63
                              name:
                                type: string
                                maxLength: 253
                          image:
                            type: string
                            maxLength: 255
                          container:
                            type: string
                            maxLength: 63
                    previousExceptions:
                      type: array
                      description: The exceptions that nodes with the reason PreviousExceptions still have.
                      maxItems: 100
                      x-kubernetes-list-type: atomic
                      items: *observedException
                observedTemporaryExceptions:
                  type: string
                  description: The digest of the temporary exceptions that this status describes. They change no generation.
                  maxLength: 63
                phase:
                  type: string
                  description: Failed if a node has failed, Transitioning while one has other rules or there is no node, and otherwise Ready.
                  enum:
                    - Ready
                    - Failed
                    - Transitioning
                state:
                  type: string
                  description: The phase, or Unused if the phase is Ready and no pod uses the policy.
                  enum:
                    - Ready
                    - Failed
                    - Transitioning
                    - Unused
                pods:
                  type: integer
                  format: int32
                  description: Unfinished pods on nodes that name the policy, or to which it applies.
                  minimum: 0
                totalNodes:
                  type: integer
                  description: The nodes with an agent, or with pods of the policy.
                  format: int32
                  minimum: 0
                successfulNodes:
                  type: integer
                  description: The nodes whose kernel holds the current rules and mode.
                  format: int32
                  minimum: 0
                failedNodes:
                  type: integer
                  description: The nodes with the code Failed or Missing.
                  format: int32
                  minimum: 0
                transitioningNodes:
                  type: integer
                  description: The nodes that still hold other rules or another mode. At least 20 if nodesTransitioning is truncated.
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
                      reason:
                        type: string
                        description: The cause for programs, such as Detached, OverrideOff or OverrideMonitor. Other causes have only a message.
                        maxLength: 63
                      message:
                        type: string
                        maxLength: 1024
                      since:
                        type: string
                        description: The time at which the node's code last changed.
                        format: date-time
                nodesTransitioning:
                  type: array
                  description: Transitioning nodes, and for older plugins the excluded nodes, sorted by name. If the list is truncated, its 20th entry is "...".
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
                      reason:
                        type: string
                        description: The cause for programs, such as PreviousExceptions, AgentTooOld, Unreachable or Excluded. Other causes have only a message.
                        maxLength: 63
                      message:
                        type: string
                        maxLength: 1024
                      since:
                        type: string
                        description: The time at which the node's code last changed.
                        format: date-time
                excludedNodes:
                  type: integer
                  description: The nodes that run pods of the policy and cannot have an agent. They are not part of totalNodes.
                  format: int32
                  minimum: 0
                nodesExcluded:
                  type: array
                  description: The first 250 excluded nodes, by reason. Their pods are not enforceable.
                  maxItems: 20
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - reason
                      - nodeNames
                    properties:
                      reason:
                        type: string
                        description: Windows, Fargate, VirtualKubelet, NodeSelector or Affinity.
                        maxLength: 63
                      nodeNames:
                        type: array
                        maxItems: 250
                        x-kubernetes-list-type: atomic
                        items:
                          type: string
                          maxLength: 253
                podNodes:
                  type: string
                  description: The nodes that run pods of the policy, in a compact form. Internal to the controller and the plugin.
                  maxLength: 32768
                violationCount:
                  type: integer
                  format: int64
                  minimum: 0
                  description: The total number of reported occurrences, including those of removed records.
                  default: 0
                activeViolationCount:
                  type: integer
                  description: The number of records in violations.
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
                  items: {{- include "runtime-enforcer.schema.violation" . | nindent 20 }}
                displacedViolations:
                  type: array
                  description: Counts the recent violations for which violations had no room. Absent if there are none.
                  maxItems: 2
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - severity
                      - count
                      - lastObservedTimestamp
                    properties:
                      severity:
                        type: string
                        description: The severity that their alerts would have outside a trial.
                        enum:
                          - critical
                          - warning
                      count:
                        type: integer
                        format: int64
                        minimum: 0
                        description: The number of alerts that they would raise. It starts again after an hour without one.
                      lastObservedTimestamp:
                        type: string
                        format: date-time
                        description: The last occurrence of any of them.
                lostEvidence:
                  type: array
                  description: The workloads of which the status lost a violation that the rules do not allow, or whose rules have narrowed. An entry with only a time concerns the whole namespace.
                  maxItems: 500
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - lostAt
                    properties:
                      workload:
                        type: object
                        description: The workload of the violation.
                        required:
                          - kind
                          - name
                        properties:
                          kind:
                            type: string
                            maxLength: 63
                            description: The kind of the workload.
                          name:
                            type: string
                            maxLength: 253
                            description: The name of the workload.
                      image:
                        type: string
                        maxLength: 1024
                        description: The repository of an image, in place of workload. With container, it concerns only Jobs and bare pods.
                      container:
                        type: string
                        maxLength: 253
                        description: The name of a container, in place of workload.
                      lostAt:
                        type: string
                        format: date-time
                        description: The time of the latest loss.
                      shellsUnaffected:
                        type: boolean
                        description: True if the entry only notes a stricter rule that has nothing to do with shells, so that no shell command was lost. If the field is absent, shell commands may have been lost.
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
                      violation: {{- include "runtime-enforcer.schema.violation" . | nindent 24 }}
                      reason:
                        type: string
                        maxLength: 1024
                      acknowledgedBy:
                        type: string
                        description: The Kubernetes user who asked for the acknowledgement, as admission recorded it.
                        maxLength: 253
                      acknowledgedAt:
                        type: string
                        format: date-time
                conditions: {{- include "runtime-enforcer.schema.conditions" . | nindent 18 }}
                mergedFrom: {{- include "runtime-enforcer.schema.mergedFrom" . | nindent 18 }}
                mergedFromPacked:
                  type: string
                  description: Replaces mergedFrom when that would have more than 200 entries. Internal to the controller.
                  maxLength: 131072
{{- end }}
