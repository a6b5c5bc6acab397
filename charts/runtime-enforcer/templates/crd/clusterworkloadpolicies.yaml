{{- if include "runtime-enforcer.installsCrds" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterworkloadpolicies.runtimeenforcer.kubewarden.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: runtimeenforcer.kubewarden.io
  scope: Cluster
  names:
    kind: ClusterWorkloadPolicy
    listKind: ClusterWorkloadPolicyList
    plural: clusterworkloadpolicies
    singular: clusterworkloadpolicy
    shortNames:
      - cwp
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
          jsonPath: .status.state
        - name: Namespaces
          type: integer
          jsonPath: .status.selectedNamespaces
        - name: Ready
          type: integer
          jsonPath: .status.readyNamespaces
        - name: Overridden
          type: integer
          jsonPath: .status.overriddenNamespaces
        - name: Active Violations
          type: integer
          jsonPath: .status.activeViolationCount
        - name: Pods
          type: integer
          jsonPath: .status.pods
      schema:
        openAPIV3Schema:
          type: object
          description: >-
            A ClusterWorkloadPolicy decides which programs may start in every container of the namespaces that it
            selects, except in Runtime Enforcer's own pods. It applies in addition to the policies of those namespaces
            and their workloads. The controller copies it into each selected namespace, as the WorkloadPolicy
            cluster-policy, and the violations are in the status of those copies.
          required:
            - spec
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 63
              message: the name must have at most 63 characters, because managed policies carry it in a label
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              description: The rules of the policy, and the namespaces that it applies to.
              required:
                - mode
                - executables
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
                namespaceSelector:
                  type: object
                  description: >-
                    Selects the namespaces by their labels. If the selector is empty or not set, it selects all
                    namespaces. The exceptions are kube-system and the namespaces in the chart value
                    admission.exemptNamespaces. To select one of those, list its name under the label
                    kubernetes.io/metadata.name.
                  x-kubernetes-map-type: atomic
                  properties:
                    matchLabels:
                      type: object
                      description: Labels that the namespace must have.
                      maxProperties: 64
                      x-kubernetes-validations:
                        - rule: >-
                            self.all(key, key.size() <= 317
                            && key.matches('^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$'))
                          message: every key must be the key of a label, such as example.com/team
                      additionalProperties: &labelValue
                        type: string
                        maxLength: 63
                        pattern: '^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$'
                    matchExpressions:
                      type: array
                      description: Requirements on the labels of the namespace, which must all be met.
                      maxItems: 64
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        required:
                          - key
                          - operator
                        x-kubernetes-validations:
                          - rule: "(self.operator in ['In', 'NotIn']) == (has(self.values) && self.values.size() > 0)"
                            message: In and NotIn need at least one value; Exists and DoesNotExist take none
                        properties:
                          key:
                            type: string
                            description: The key of the label.
                            maxLength: 317
                            pattern: '^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$'
                          operator:
                            type: string
                            description: How the label relates to the values.
                            enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                          values:
                            type: array
                            description: The values for In and NotIn.
                            maxItems: 1000
                            x-kubernetes-list-type: atomic
                            items: *labelValue
                priority:
                  type: integer
                  format: int32
                  description: >-
                    Only one cluster policy applies in a namespace. If several select the namespace, the policy with the
                    highest priority applies. If their priorities are equal, the first by name applies.
                  minimum: -1000
                  maximum: 1000
                  default: 0
                executables: {{- include "runtime-enforcer.schema.executables" . | nindent 18 }}
                exceptions: {{- include "runtime-enforcer.schema.clusterExceptions" . | nindent 18 }}
                trial:
                  type: object
                  description: >-
                    New rules to try out while the present rules stay enforced. They are added to executables and
                    exceptions, and only report. Their violations are in the WorkloadPolicy cluster-policy-trial of each
                    namespace. To enforce the new rules, run "kubectl runtime-enforcer protect cluster --mode protect".
                  required:
                    - executables
                  properties:
                    executables: {{- include "runtime-enforcer.schema.executables" . | nindent 22 }}
                    exceptions: {{- include "runtime-enforcer.schema.clusterExceptions" . | nindent 22 }}
            status:
              type: object
              description: The state of the policy, summed up over its namespaces. The controller writes it.
              x-kubernetes-map-type: atomic
              properties:
                observedGeneration:
                  type: integer
                  format: int64
                  description: >-
                    The metadata.generation of the policy that this status describes. If it is lower than the current
                    generation, the status does not include the latest edit yet.
                  minimum: 0
                observedTemporaryExceptions:
                  type: string
                  description: >-
                    A hash of the temporary exceptions that this status describes. They are stored in an annotation, so
                    observedGeneration does not show whether the status includes their latest change.
                  maxLength: 63
                phase:
                  type: string
                  description: >-
                    Failed if the policy has failed in any namespace. Otherwise Transitioning while a change has not
                    reached every namespace and node, and then Ready.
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
                  description: The number of pods that the policy applies to, in all namespaces together.
                  minimum: 0
                selectedNamespaces:
                  type: integer
                  format: int32
                  description: >-
                    The number of namespaces that the policy selects. It is the sum of readyNamespaces,
                    transitioningNamespaces, failedNamespaces and overriddenNamespaces.
                  minimum: 0
                readyNamespaces:
                  type: integer
                  format: int32
                  description: >-
                    The number of namespaces in which the copy of the policy is up to date, and every node has confirmed
                    it.
                  minimum: 0
                transitioningNamespaces:
                  type: integer
                  format: int32
                  description: The number of namespaces in which the current rules have not reached every node yet.
                  minimum: 0
                failedNamespaces:
                  type: integer
                  format: int32
                  description: >-
                    The number of namespaces in which the controller cannot write the copy of the policy, or in which
                    the copy has failed on a node.
                  minimum: 0
                overriddenNamespaces:
                  type: integer
                  format: int32
                  description: >-
                    The number of selected namespaces in which another cluster policy applies instead. See
                    spec.priority.
                  minimum: 0
                namespacesWithIssues:
                  type: array
                  description: >-
                    The namespaces in which the policy has failed, followed by those in which another cluster policy
                    applies. Only the first 20 are listed.
                  maxItems: 20
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - namespace
                      - code
                      - message
                    properties:
                      namespace: &namespace
                        type: string
                        description: The name of the namespace.
                        maxLength: 63
                      code:
                        type: string
                        description: >-
                          Failed if the policy has failed in the namespace, or Overridden if another cluster policy
                          applies there.
                        enum:
                          - Failed
                          - Overridden
                      message:
                        type: string
                        description: Why the policy has failed, or is overridden, in the namespace.
                        maxLength: 1024
                violationCount: &violationCount
                  type: integer
                  format: int64
                  description: How often violations have occurred in total, including repeats.
                  minimum: 0
                activeViolationCount: &activeViolationCount
                  type: integer
                  format: int32
                  description: The number of violations that are neither acknowledged nor allowed.
                  minimum: 0
                topNamespaces:
                  type: array
                  description: The 20 namespaces with the most violations that are neither acknowledged nor allowed.
                  maxItems: 20
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required:
                      - namespace
                      - activeViolationCount
                      - violationCount
                    properties:
                      namespace: *namespace
                      activeViolationCount: *activeViolationCount
                      violationCount: *violationCount
                conditions: {{- include "runtime-enforcer.schema.conditions" . | nindent 18 }}
{{- end }}
