{{- if include "runtime-enforcer.installsCrds" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloadpolicies.runtimeenforcer.kubewarden.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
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
          description: >-
            A WorkloadPolicy decides which programs the containers of some pods in its namespace may start. It applies
            to the pods that name it in the label runtimeenforcer.kubewarden.io/policy. With spec.binding, it can also
            apply to other pods.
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
              description: The rules of the policy, and the pods that it applies to.
              required:
                - mode
              properties:
                mode:
                  type: string
                  description: >-
                    In monitor mode, the policy reports the execs that it does not allow, and lets them run. In protect
                    mode, it also denies them, usually with the error EPERM. A change applies to the next exec,
                    restarts no pod, and stops no running program.
                  enum:
                    - monitor
                    - protect
                unlistedContainers:
                  type: string
                  description: >-
                    What applies to a container that is not in rulesByContainer, such as one from kubectl debug. With
                    deny, the container may start no program. With allow, this policy does not restrict the container,
                    but the default policy of the namespace and the policies for all pods still do. This field has no
                    effect if defaultRules is set.
                  enum:
                    - allow
                    - deny
                  default: allow
                allowPodMonitorUntil:
                  type: string
                  format: date-time
                  description: >-
                    Until this time, the pods with the label runtimeenforcer.kubewarden.io/mode=monitor run in monitor
                    mode, while the other pods stay protected. Use it to try a new image in a canary pod. It has no
                    effect if binding.allPods is true.
                binding:
                  type: object
                  description: >-
                    Applies the policy to pods whose manifest does not have the label
                    runtimeenforcer.kubewarden.io/policy.
                  properties:
                    workload:
                      type: object
                      description: >-
                        The workload whose pods autoBind labels. If it is not set, the name of the policy decides. For
                        example, the policy deploy-web belongs to the Deployment web.
                      required:
                        - kind
                        - name
                      properties:
                        kind:
                          type: string
                          description: >-
                            The kind of the workload, such as Deployment. Write a custom kind with its API group, such
                            as Rollout.argoproj.io.
                          maxLength: 317
                          pattern: '^(Deployment|ReplicaSet|DaemonSet|StatefulSet|CronJob|Job|[A-Z][A-Za-z0-9]*([.][a-z0-9-]+){2,})$'
                        name:
                          type: string
                          description: The name of the workload.
                          maxLength: 253
                    autoBind:
                      type: boolean
                      description: >-
                        If true, each new pod of the workload gets the policy label automatically, unless it already has
                        that label. Pods that already exist are not changed, and neither are pods in Runtime Enforcer's
                        own namespace. The cluster must support MutatingAdmissionPolicies.
                      default: false
                    allPods:
                      type: boolean
                      description: >-
                        If true, the policy applies to every pod of its namespace, in addition to the pod's other
                        policies. No label on a pod can weaken it. Only Runtime Enforcer's own pods are exempt. If
                        several policies of a namespace set this field, only the oldest applies. The copy of a cluster
                        policy does not count among them.
                    trial:
                      type: boolean
                      description: >-
                        The controller sets this field in the WorkloadPolicy cluster-policy-trial, which holds the trial
                        of a cluster policy. Do not set it yourself.
                    namespaceDefault:
                      type: boolean
                      description: >-
                        If true, the policy applies to the pods of its namespace that name no policy, and to the
                        containers for which the pod's own policy has no rules. The author of a pod can avoid it by
                        naming a weaker policy, so prefer allPods. If several policies of a namespace set this field,
                        only the oldest applies.
                rulesByContainer: {{- include "runtime-enforcer.schema.rulesByContainer" . | nindent 18 }}
                defaultRules:
                  type: object
                  nullable: true
                  description: >-
                    The rules for every container that is not in rulesByContainer. If this field is set,
                    unlistedContainers has no effect.
                  properties: {{- include "runtime-enforcer.schema.containerRules" . | nindent 20 }}
                exceptions:
                  type: array
                  description: >-
                    Exceptions change the rules for some containers only. An exception covers the containers that match
                    all of its fields workload, image and container. Its lists are added to the lists of the container,
                    and its other settings replace those of the container.
                  maxItems: 1000
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    properties: {{- include "runtime-enforcer.schema.exceptionFields" . | nindent 22 }}
            status:
              type: object
              description: The state of the policy on the nodes, and its violations. The controller writes it.
              # The controller is the only writer, so per-field ownership is not tracked.
              x-kubernetes-map-type: atomic
              properties:
                observedGeneration:
                  type: integer
                  description: >-
                    The metadata.generation of the policy that this status describes. If it is lower than the current
                    generation, the status does not include the latest edit yet.
                  format: int64
                  minimum: 0
                rulesSince:
                  type: string
                  format: date-time
                  description: >-
                    When an edit last made the rules stricter. A pod that started earlier does not show that its
                    workload can start under the present rules.
                observedRules:
                  type: object
                  description: >-
                    A summary of the rules that this status describes, for the controller and the plugin. After an edit
                    of one exception, it shows them that the rules of all other workloads are unchanged, and so are
                    still confirmed.
                  x-kubernetes-map-type: atomic
                  required:
                    - generation
                    - digest
                    - exceptions
                  properties:
                    generation:
                      type: integer
                      description: The metadata.generation of the policy that the summary describes.
                      format: int64
                      minimum: 0
                    digest:
                      type: string
                      description: A hash of the spec without its exceptions.
                      maxLength: 63
                    exceptions:
                      type: array
                      description: >-
                        The exceptions of the policy in their order, each with a hash and the containers that it covers.
                      maxItems: 100
                      x-kubernetes-list-type: atomic
                      items: &observedException
                        type: object
                        required:
                          - digest
                        properties:
                          digest:
                            type: string
                            description: A hash of the exception.
                            maxLength: 63
                          workload:
                            type: object
                            description: The workload that the exception is limited to.
                            required:
                              - kind
                              - name
                            properties:
                              kind:
                                type: string
                                description: The kind of the workload.
                                maxLength: 63
                              name:
                                type: string
                                description: The name of the workload.
                                maxLength: 253
                          image:
                            type: string
                            description: The image that the exception is limited to.
                            maxLength: 255
                          container:
                            type: string
                            description: The name of the container that the exception is limited to.
                            maxLength: 63
                    previousExceptions:
                      type: array
                      description: >-
                        The earlier exceptions that some nodes still enforce. nodesTransitioning lists those nodes with
                        the reason PreviousExceptions.
                      maxItems: 100
                      x-kubernetes-list-type: atomic
                      items: *observedException
                observedTemporaryExceptions:
                  type: string
                  description: >-
                    A hash of the temporary exceptions that this status describes. They are stored in an annotation, so
                    observedGeneration does not show whether the status includes their latest change.
                  maxLength: 63
                phase:
                  type: string
                  description: >-
                    Failed if any node has the code Failed or Missing. Otherwise Transitioning while a node has not
                    confirmed the current rules, or while there is no node, and then Ready.
                  enum:
                    - Ready
                    - Failed
                    - Transitioning
                state:
                  type: string
                  description: The same as phase, except that a Ready policy that no pod uses is Unused.
                  enum:
                    - Ready
                    - Failed
                    - Transitioning
                    - Unused
                pods:
                  type: integer
                  format: int32
                  description: >-
                    The number of pods that name the policy or that it applies to. Pods that have finished, or that have
                    no node yet, are not counted.
                  minimum: 0
                totalNodes:
                  type: integer
                  description: The number of nodes that have an agent, or that run pods of the policy.
                  format: int32
                  minimum: 0
                successfulNodes:
                  type: integer
                  description: The number of nodes that have confirmed the current rules and the current mode.
                  format: int32
                  minimum: 0
                failedNodes:
                  type: integer
                  description: The number of nodes with the code Failed or Missing. nodesWithIssues has the causes.
                  format: int32
                  minimum: 0
                transitioningNodes:
                  type: integer
                  description: >-
                    The number of nodes that have not confirmed the current rules and the current mode yet.
                  format: int32
                  minimum: 0
                nodesWithIssues:
                  type: object
                  description: >-
                    The nodes that have a problem with the policy, by node name. If there are too many, the 20th entry
                    is "...".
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
                        description: >-
                          The state of the policy on the node. Ready: the node has confirmed the policy. Transitioning:
                          it has not confirmed the policy yet. Missing: it lacks the policy, or has had no ready agent
                          for five minutes. Failed: it cannot load the policy, or does not enforce it as written.
                        enum:
                          - ''
                          - Ready
                          - Missing
                          - Failed
                          - Transitioning
                      reason:
                        type: string
                        description: >-
                          The cause as one word for programs, such as Detached, OverrideOff or OverrideMonitor. Some
                          causes have only a message.
                        maxLength: 63
                      message:
                        type: string
                        description: The cause, in words for people.
                        maxLength: 1024
                      since:
                        type: string
                        description: The time at which the node's code last changed.
                        format: date-time
                nodesTransitioning:
                  type: array
                  description: >-
                    The nodes that have not confirmed the current rules yet, sorted by name. If there are too many, the
                    20th entry is "...".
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
                        description: The name of the node.
                        maxLength: 253
                      code:
                        type: string
                        description: >-
                          The state of the policy on the node. Ready: the node has confirmed the policy. Transitioning:
                          it has not confirmed the policy yet. Missing: it lacks the policy, or has had no ready agent
                          for five minutes. Failed: it cannot load the policy, or does not enforce it as written.
                        enum:
                          - ''
                          - Ready
                          - Missing
                          - Failed
                          - Transitioning
                      reason:
                        type: string
                        description: >-
                          The cause as one word for programs, such as Loading, PreviousExceptions or Unreachable. Some
                          causes have only a message.
                        maxLength: 63
                      message:
                        type: string
                        description: The cause, in words for people.
                        maxLength: 1024
                      since:
                        type: string
                        description: The time at which the node's code last changed.
                        format: date-time
                excludedNodes:
                  type: integer
                  description: >-
                    The number of nodes that run pods of the policy, but cannot have an agent, such as Windows nodes.
                    They are not counted in totalNodes.
                  format: int32
                  minimum: 0
                nodesExcluded:
                  type: array
                  description: >-
                    The nodes that run pods of the policy, but cannot have an agent, grouped by the reason. The policy
                    cannot be enforced for the pods on those nodes. Only the first 250 nodes are listed.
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
                        description: >-
                          Why the nodes cannot have an agent. Windows, Fargate and VirtualKubelet are types of node.
                          NodeSelector and Affinity mean that the agent's own node selector or affinity leaves the nodes
                          out.
                        maxLength: 63
                      nodeNames:
                        type: array
                        description: The names of the nodes.
                        maxItems: 250
                        x-kubernetes-list-type: atomic
                        items:
                          type: string
                          maxLength: 253
                podNodes:
                  type: string
                  description: >-
                    For the controller and the plugin only. It lists the nodes that run pods of the policy, in a compact
                    encoding.
                  maxLength: 32768
                violationCount:
                  type: integer
                  format: int64
                  minimum: 0
                  description: >-
                    How often violations have occurred in total, including repeats, and including the violations that
                    are no longer listed.
                  default: 0
                activeViolationCount:
                  type: integer
                  description: The number of records in the field violations.
                  format: int32
                  minimum: 0
                  default: 0
                violations:
                  type: array
                  description: The violations that are neither acknowledged nor allowed, newest first.
                  maxItems: 100
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - id
                  items: {{- include "runtime-enforcer.schema.violation" . | nindent 20 }}
                displacedViolations:
                  type: array
                  description: >-
                    Counts the recent violations that are not listed because the field violations was full. There is one
                    entry for each severity. The field is absent if every violation had room.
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
                        description: >-
                          The severity that alerts for these violations would have if the policy were not a trial.
                        enum:
                          - critical
                          - warning
                      count:
                        type: integer
                        format: int64
                        minimum: 0
                        description: >-
                          The number of alerts that these violations would raise. The count starts again after an hour
                          without such a violation.
                      lastObservedTimestamp:
                        type: string
                        format: date-time
                        description: When the latest of these violations occurred.
                lostEvidence:
                  type: array
                  description: >-
                    The workloads for which the listed violations may not show everything that protect mode would deny.
                    That happens if a violation was lost, for example because the list was full, or if the rules became
                    stricter. "protect --ready-after" counts the time for which a workload has been monitored from
                    lostAt. An entry without workload, image and container concerns the whole namespace.
                  maxItems: 500
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - lostAt
                    properties:
                      workload:
                        type: object
                        description: The workload that the entry concerns.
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
                        description: >-
                          The image that the entry concerns, without its tag, instead of a workload. If container is set
                          too, the entry concerns only Jobs and pods without an owner.
                      container:
                        type: string
                        maxLength: 253
                        description: The name of the containers that the entry concerns, instead of a workload.
                      lostAt:
                        type: string
                        format: date-time
                        description: When a violation was last lost, or the rules last became stricter.
                      shellsUnaffected:
                        type: boolean
                        description: True if the entry only notes a stricter rule that has nothing to do with shells, so that no shell command was lost. If the field is absent, shell commands may have been lost.
                acknowledgedViolations:
                  type: array
                  description: >-
                    The violations that a user has acknowledged, most recently acknowledged first. An acknowledgement
                    allows nothing.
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
                        description: The reason that the user gave for the acknowledgement.
                        maxLength: 1024
                      acknowledgedBy:
                        type: string
                        description: >-
                          The Kubernetes user who acknowledged the violation, as the admission webhook recorded it.
                        maxLength: 253
                      harmless:
                        type: boolean
                        description: True if the user declared that the violation was not an attack.
                      declaredHarmless:
                        type: object
                        description: Set if the violation was declared harmless only after its acknowledgement.
                        required:
                          - reason
                          - time
                        properties:
                          reason:
                            type: string
                            description: The reason given.
                            maxLength: 1024
                          user:
                            type: string
                            description: The user who declared it.
                            maxLength: 253
                          time:
                            type: string
                            description: When it was declared.
                            format: date-time
                      acknowledgedAt:
                        type: string
                        description: When the violation was acknowledged.
                        format: date-time
                conditions: {{- include "runtime-enforcer.schema.conditions" . | nindent 18 }}
                mergedFrom: {{- include "runtime-enforcer.schema.mergedFrom" . | nindent 18 }}
                mergedFromPacked:
                  type: string
                  description: >-
                    For the controller's own use. It replaces mergedFrom with a compact encoding if that list would have
                    more than 200 entries.
                  maxLength: 131072
{{- end }}
