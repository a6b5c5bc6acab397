{{- if include "runtime-enforcer.installsCrds" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterworkloadpolicies.runtimeenforcer.kubewarden.io
  annotations:
    helm.sh/resource-policy: keep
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
            A ClusterWorkloadPolicy applies to every container in the namespaces that it selects, in addition to their
            own policies. The controller keeps a managed WorkloadPolicy in each of them.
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
              required:
                - mode
                - executables
              properties:
                mode:
                  type: string
                  description: monitor reports executables that are not allowed; protect also denies them with EPERM.
                  enum:
                    - monitor
                    - protect
                namespaceSelector:
                  type: object
                  description: >-
                    Selects namespaces by their labels. Empty or missing means all. kube-system and the chart's
                    admission.exemptNamespaces are selected only if the selector lists them under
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
                      description: Conditions that must all hold.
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
                  description: Of several policies that select a namespace, the highest applies, then the first by name.
                  minimum: -1000
                  maximum: 1000
                  default: 0
                executables: {{- include "runtime-enforcer.schema.executables" . | nindent 18 }}
                exceptions: {{- include "runtime-enforcer.schema.clusterExceptions" . | nindent 18 }}
                trial:
                  type: object
                  description: >-
                    Additions to executables and exceptions that are checked beside the enforced rules, and only report.
                    Their violations are those of the managed policy cluster-policy-trial.
                  required:
                    - executables
                  properties:
                    executables: {{- include "runtime-enforcer.schema.executables" . | nindent 22 }}
                    exceptions: {{- include "runtime-enforcer.schema.clusterExceptions" . | nindent 22 }}
            status:
              type: object
              x-kubernetes-map-type: atomic
              properties:
                observedGeneration:
                  type: integer
                  format: int64
                  description: The generation of the spec that this status describes.
                  minimum: 0
                observedTemporaryExceptions:
                  type: string
                  description: The digest of the temporary exceptions that this status describes. They change no generation.
                  maxLength: 63
                phase:
                  type: string
                  description: Failed if a namespace has failed, Transitioning while one is changing, otherwise Ready.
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
                  description: The sum of the pods of its managed policies.
                  minimum: 0
                selectedNamespaces:
                  type: integer
                  format: int32
                  description: The namespaces that the policy selects. The next four fields add up to it.
                  minimum: 0
                readyNamespaces:
                  type: integer
                  format: int32
                  description: Namespaces whose managed policy is current and enforced by every node.
                  minimum: 0
                transitioningNamespaces:
                  type: integer
                  format: int32
                  description: Namespaces whose managed policy has not reached every node yet.
                  minimum: 0
                failedNamespaces:
                  type: integer
                  format: int32
                  description: Namespaces whose managed policy cannot be written, or fails on a node.
                  minimum: 0
                overriddenNamespaces:
                  type: integer
                  format: int32
                  description: Namespaces in which another cluster policy applies.
                  minimum: 0
                namespacesWithIssues:
                  type: array
                  description: The first 20 of the failed namespaces, followed by the overridden ones.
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
                        description: The state of the namespace.
                        enum:
                          - Failed
                          - Overridden
                      message:
                        type: string
                        description: The cause.
                        maxLength: 1024
                violationCount: &violationCount
                  type: integer
                  format: int64
                  description: The total number of reported occurrences.
                  minimum: 0
                activeViolationCount: &activeViolationCount
                  type: integer
                  format: int32
                  description: Violations that are neither acknowledged nor allowed.
                  minimum: 0
                topNamespaces:
                  type: array
                  description: The 20 namespaces with the most active violations.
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
