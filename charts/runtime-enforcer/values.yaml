# The defaults of the chart. README.md also lists the values without a default, and says how layers combine.
# npm run generate writes the comments from values.schema.json.

# Overrides the chart name in labels and object names.
nameOverride: ''

# Overrides the prefix of all object names. Truncated to 40 characters.
fullnameOverride: ''

# DNS domain of the cluster.
kubernetesClusterDomain: cluster.local

# Exported with each record as the resource attribute k8s.cluster.name.
clusterName: ''

# Image pull Secrets, as names or as objects with a name.
imagePullSecrets: []

# Like common.labels.
commonLabels: {}

# Like common.annotations.
commonAnnotations: {}

# Custom workloads to learn and bind. Each has apiVersion, kind, resource and an optional prefix for its
# proposals.
workloadKinds: []

# Additional manifests, as objects or strings. They are rendered as templates. A policy here fails the first
# helm install, because its CRD does not exist yet: add it with an upgrade, or to another release.
extraObjects: []

# Values for all components, shared with a parent chart. Unknown keys are ignored. So is a value of another
# form, which the notes report. Keys: imageRegistry, imagePullPolicy, logLevel, podLabels, podAnnotations,
# nodeSelector, affinity, tolerations, serviceAccount, labels, annotations, priorityClassName,
# topologySpreadConstraints, imagePullSecrets, extraEnv, extraEnvFrom, extraVolumes, extraVolumeMounts, otel.
global: {}

# Values for all components of this chart. Keys: logLevel, podLabels, podAnnotations, nodeSelector, affinity,
# tolerations, serviceAccount, labels, annotations, priorityClassName, topologySpreadConstraints,
# imagePullSecrets, extraEnv, extraEnvFrom, extraVolumes, extraVolumeMounts.
common: {}

# The CustomResourceDefinitions.
crds:
  # Install and upgrade the CRDs. Helm never deletes them.
  enabled: true

# Settings for OpenShift.
openshift:
  # Let OpenShift assign user and group IDs. auto checks for the API security.openshift.io/v1. One of `auto`,
  # `true`, `false`.
  enabled: auto
  # On OpenShift, create SecurityContextConstraints for the agent.
  securityContextConstraints: true

# The agent runs on every node.
agent:
  # Image of the agent.
  image:
    # Image registry.
    registry: ''
    # Image repository. If it begins with a registry's host, no other registry applies. If empty:
    # localhost/runtime-enforcer/COMPONENT, or kubewarden/runtime-enforcer/COMPONENT in the registry that is
    # set.
    repository: ''
    # Image tag. If empty, the chart's appVersion is used.
    tag: ''
    # Image digest. It takes precedence over the tag.
    digest: ''
    # Image pull policy. If empty: global.imagePullPolicy, or IfNotPresent. One of `Always`, `IfNotPresent`,
    # `Never`.
    pullPolicy: ''
  # Additional arguments. A flag replaces the chart's flag of the same name.
  args: []
  # Like extraEnv, and applied after it.
  env: []
  # Additional environment variables. Each replaces the chart's variable of the same name.
  extraEnv: []
  # ConfigMaps and Secrets with environment variables.
  extraEnvFrom: []
  # Additional volumes.
  extraVolumes: []
  # Additional volume mounts.
  extraVolumeMounts: []
  # Minimum log level. If no layer sets one, it is info. One of `debug`, `info`, `warn`, `error`.
  logLevel: ''
  # Port of the gRPC server for the controller and the debugger.
  grpcExporterPort: 50051
  # Port of the metrics endpoint, served over TLS.
  metricsPort: 8080
  # Port of the health probes.
  healthPort: 8081
  # Timing of the startup probe. The kubelet restarts an agent that fails it.
  startupProbe:
    periodSeconds: 2
    timeoutSeconds: 60
    failureThreshold: 150
  # Timing of the liveness probe. The kubelet restarts an agent that fails it.
  livenessProbe:
    periodSeconds: 20
    timeoutSeconds: 60
    failureThreshold: 3
  # Timing of the readiness probe.
  readinessProbe:
    periodSeconds: 5
    timeoutSeconds: 60
    failureThreshold: 3
  # Use the host PID namespace. Required to find container processes and the node's cgroups.
  hostPID: true
  # Mount a BPF file system at `/sys/fs/bpf` on nodes that have none, with a privileged init container. Nodes
  # that are containers can lack one. auto does this if Helm is connected to a cluster of kind. One of `auto`,
  # `true`, `false`.
  mountBpfFs: auto
  # Host directory that contains the container runtime's NRI socket.
  nriSocketPath: /var/run/nri/
  # Let containers start unchecked if they cannot be bound to their policy.
  nriFailopen: false
  # The error of a denied call. Node.js throws EPERM, which can end a server, and passes EACCES to the
  # callback. One of `EPERM`, `EACCES`.
  denialError: EPERM
  # Host directory for the violation log.
  stateDir: /var/lib/runtime-enforcer
  # Violations as JSON Lines on each node, rotated at 10 MiB into five files.
  violationsFile:
    # Write violations.jsonl.
    enabled: false
    # Host directory of the files.
    directory: /var/log/runtime-enforcer
  # Number or percentage of nodes on which a new agent starts next to the previous one during an upgrade. On a
  # full node it can evict other pods; 0 avoids this.
  maxSurge: 100%
  # Number or percentage of nodes on which the previous agent stops first. At least 1 if maxSurge is 0.
  maxUnavailable: 0
  # CPU and memory requests and limits.
  resources:
    limits:
      cpu: '2'
      memory: 256Mi
    requests:
      cpu: 100m
      memory: 128Mi
  # Additional labels of the agent's pods.
  podLabels: {}
  # Additional annotations of the agent's pods.
  podAnnotations: {}
  # Node selector of the agent's pods. Pods on other nodes are not enforceable.
  nodeSelector:
    kubernetes.io/os: linux
  # Affinity of the agent's pods. The chart adds that nodes of Fargate and of virtual kubelets get no agent.
  affinity: {}
  # Tolerations of the agent's pods. The default tolerates all taints, because a node without an agent has no
  # enforcement.
  tolerations:
    - operator: Exists
  # Service account of the agent.
  serviceAccount:
    # Annotations of the service account.
    annotations: {}
  # Security context of the pod.
  podSecurityContext:
    runAsNonRoot: false
    appArmorProfile:
      type: Unconfined
    seLinuxOptions:
      type: spc_t
    seccompProfile:
      type: RuntimeDefault
  # Security context of the container. BPF loads programs, PERFMON attaches them, SYS_RESOURCE locks memory
  # for maps, SYS_PTRACE reads which program a container runs.
  containerSecurityContext:
    privileged: false
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      add:
        - BPF
        - PERFMON
        - SYS_RESOURCE
        - SYS_PTRACE
      drop:
        - ALL

# The controller promotes proposals, writes statuses and serves the webhooks.
controller:
  # Image of the controller.
  image:
    # Image registry.
    registry: ''
    # Image repository. If it begins with a registry's host, no other registry applies. If empty:
    # localhost/runtime-enforcer/COMPONENT, or kubewarden/runtime-enforcer/COMPONENT in the registry that is
    # set.
    repository: ''
    # Image tag. If empty, the chart's appVersion is used.
    tag: ''
    # Image digest. It takes precedence over the tag.
    digest: ''
    # Image pull policy. If empty: global.imagePullPolicy, or IfNotPresent. One of `Always`, `IfNotPresent`,
    # `Never`.
    pullPolicy: ''
  # Additional arguments. A flag replaces the chart's flag of the same name.
  args: []
  # Like extraEnv, and applied after it.
  env: []
  # Additional environment variables. Each replaces the chart's variable of the same name.
  extraEnv: []
  # ConfigMaps and Secrets with environment variables.
  extraEnvFrom: []
  # Additional volumes.
  extraVolumes: []
  # Additional volume mounts.
  extraVolumeMounts: []
  # Minimum log level. If no layer sets one, it is info. One of `debug`, `info`, `warn`, `error`.
  logLevel: ''
  # Number of replicas. One is the leader; all serve the webhooks.
  replicas: 1
  # Minimum interval between status updates of a policy.
  wpStatusUpdateInterval: 30s
  # The admission webhooks.
  webhook:
    # Port in the pod. Private GKE clusters allow only 443 and 10250 by default.
    port: 10250
    # Timeout of the API server. Webhooks whose failure is ignored get at most 2.
    timeoutSeconds: 10
    # How long a terminating replica continues to serve.
    shutdownDelaySeconds: 5
  # Port of the metrics endpoint in the pod.
  metricsPort: 8443
  # Port of the health probes.
  healthPort: 8081
  # Use the host network, for a control plane that cannot reach pods. Needs another webhook.port.
  hostNetwork: false
  # PodDisruptionBudget of the controllers, created if a field is set. It replaces pdb. Keys: minAvailable,
  # maxUnavailable, unhealthyPodEvictionPolicy.
  podDisruptionBudget: {}
  # PodDisruptionBudget of the controllers.
  pdb:
    # Create this resource.
    enabled: false
    # Number or percentage of replicas that must remain available.
    minAvailable: 1
  # CPU and memory requests and limits. The default suits 200 nodes. Set 768Mi and 500m for 1,000 nodes, and
  # 2048Mi and 2 CPUs for 5,000.
  resources:
    limits:
      cpu: 250m
      memory: 256Mi
    requests:
      cpu: 250m
      memory: 256Mi
  # Additional labels of the controller's pods.
  podLabels: {}
  # Additional annotations of the controller's pods.
  podAnnotations: {}
  # Node selector of the controller's pods.
  nodeSelector:
    kubernetes.io/os: linux
  # Affinity of the controller's pods. Without a podAntiAffinity, replicas prefer different nodes.
  affinity: {}
  # Tolerations of the controller's pods.
  tolerations: []
  # Service account of the controller.
  serviceAccount:
    # Annotations of the service account.
    annotations: {}
  # Security context of the pod.
  podSecurityContext:
    runAsNonRoot: true
    fsGroup: 1000
    seccompProfile:
      type: RuntimeDefault
  # Security context of the container.
  containerSecurityContext:
    runAsUser: 1000
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop:
        - ALL

# The debugger compares the state of the API server, the agents and the kernels.
debugger:
  # Deploy the debugger.
  enabled: false
  # Image of the debugger.
  image:
    # Image registry.
    registry: ''
    # Image repository. If it begins with a registry's host, no other registry applies. If empty:
    # localhost/runtime-enforcer/COMPONENT, or kubewarden/runtime-enforcer/COMPONENT in the registry that is
    # set.
    repository: ''
    # Image tag. If empty, the chart's appVersion is used.
    tag: ''
    # Image digest. It takes precedence over the tag.
    digest: ''
    # Image pull policy. If empty: global.imagePullPolicy, or IfNotPresent. One of `Always`, `IfNotPresent`,
    # `Never`.
    pullPolicy: ''
  # Additional arguments. A flag replaces the chart's flag of the same name.
  args: []
  # Like extraEnv, and applied after it.
  env: []
  # Additional environment variables. Each replaces the chart's variable of the same name.
  extraEnv: []
  # ConfigMaps and Secrets with environment variables.
  extraEnvFrom: []
  # Additional volumes.
  extraVolumes: []
  # Additional volume mounts.
  extraVolumeMounts: []
  # Interval between comparisons.
  interval: 30s
  # CPU and memory requests and limits.
  resources:
    limits:
      cpu: 250m
      memory: 256Mi
    requests:
      cpu: 250m
      memory: 256Mi
  # Additional labels of the debugger's pods.
  podLabels: {}
  # Additional annotations of the debugger's pods.
  podAnnotations: {}
  # Node selector of the debugger's pods.
  nodeSelector:
    kubernetes.io/os: linux
  # Affinity of the debugger's pods.
  affinity: {}
  # Tolerations of the debugger's pods.
  tolerations: []
  # Service account of the debugger.
  serviceAccount:
    # Annotations of the service account.
    annotations: {}
  # Security context of the pod.
  podSecurityContext:
    runAsNonRoot: true
    fsGroup: 1000
    seccompProfile:
      type: RuntimeDefault
  # Security context of the container.
  containerSecurityContext:
    runAsUser: 1000
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop:
        - ALL

# Learning records the executables of containers without a policy.
learning:
  # Enable learning. A null namespaceSelector also disables it.
  enabled: true
  # Record the commands with which applications start a shell, for --restrict. They are stored in proposals
  # and in the violations of a trial, and can hold secrets.
  commands: false
  # Namespaces in which to learn. Helm merges this with the default: to choose by labels alone, set
  # matchExpressions to null.
  namespaceSelector:
    matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: Exists

# Admission checks and mutations.
admission:
  # Label new pods of workloads whose policy sets binding.autoBind. Needs MutatingAdmissionPolicies: without
  # them, auto skips the feature and required fails the installation. One of `auto`, `required`, `never`.
  autoBind: auto
  # Make the runtime refuse to create containers of pods under a policy while no agent is connected. A
  # container that it has already created still starts, and runs unchecked until an agent connects. Needs
  # containerd 2.2 or CRI-O 1.35 with the NRI validator enabled.
  requireNriPlugin: false
  # How to treat a new pod whose policy does not exist. The agent refuses its containers in either case. One
  # of `warn`, `deny`.
  unknownPolicy: warn
  # Record who runs kubectl exec and kubectl debug, so that violations can name the user. The webhook never
  # refuses a request.
  recordSessions: true
  # Namespaces besides kube-system in which the label require-policy has no effect, and which a
  # ClusterWorkloadPolicy selects only by name.
  exemptNamespaces:
    - cert-manager
  # Who may create or edit pods and workloads with the label require-policy=exempt. If both lists are empty,
  # everybody may.
  exemptLabel:
    # User names, such as system:serviceaccount:argocd:argocd-application-controller.
    users: []
    # Group names, such as system:masters.
    groups: []

# A taint that keeps workloads off a new node until its agent enforces. Your node pools set it.
startupTaint:
  # Let the controller remove the taint, and all components tolerate it.
  enabled: false
  # Key of the taint. It must not be one of Kubernetes' own.
  key: runtimeenforcer.kubewarden.io/agent-not-ready

# TLS certificates of the agents, controller, webhooks, debugger and collector.
certificates:
  # Certificate source. cert-manager-csi needs cert-manager and its CSI driver. With generated, the controller
  # issues and renews certificates. With secret, you provide them. One of `cert-manager-csi`, `generated`,
  # `secret`.
  mode: cert-manager-csi
  # Used only in generated mode.
  generated:
    # Lifetime of the CA.
    authorityLifetime: 8736h
    # Lifetime of component certificates, at most a quarter of authorityLifetime.
    lifetime: 720h
  # Used only in secret mode. Each Secret holds tls.crt, tls.key and ca.crt. Certificates must be valid for
  # server and client use.
  secret:
    # Secret of the agents, for the DNS name FULLNAME-agent.
    agent: ''
    # Secret of the controller as a client of agents and collector, for FULLNAME-controller.
    controller: ''
    # Secret of the webhooks, for FULLNAME-controller-webhook.NAMESPACE.svc.
    webhook: ''
    # Secret of the debugger, for FULLNAME-debugger. Required if the debugger is enabled.
    debugger: ''
    # Secret of the bundled collector, for FULLNAME-otel-collector.NAMESPACE.svc.CLUSTER-DOMAIN. Required if
    # that collector is used.
    collector: ''
    # PEM-encoded CA with which the API server verifies the webhook certificate.
    webhookAuthority: ''

# Export of events to an OpenTelemetry Collector.
telemetry:
  # Export destination: default deploys the bundled collector, external uses your own, and none disables
  # export. One of `none`, `default`, `external`.
  collectorStrategy: default
  # Export user.id as a number and container.image.name with its tag and digest, as 0.3.0 did.
  legacyAttributes: false
  # The bundled OpenTelemetry Collector.
  defaultCollector:
    # Image of the collector.
    image:
      # Image registry.
      registry: ''
      # Image repository. If it begins with a registry's host, no other registry applies.
      repository: otel/opentelemetry-collector-contrib
      # Image tag. If empty, the chart's appVersion is used.
      tag: 0.161.0
      # Image digest. It takes precedence over the tag.
      digest: ''
      # Image pull policy. If empty: global.imagePullPolicy, or IfNotPresent. One of `Always`, `IfNotPresent`,
      # `Never`.
      pullPolicy: ''
    # CPU and memory requests and limits.
    resources:
      limits:
        cpu: 250m
        memory: 128Mi
      requests:
        cpu: 10m
        memory: 64Mi
    # Additional labels of the collector's pods.
    podLabels: {}
    # Additional annotations of the collector's pods.
    podAnnotations: {}
    # Node selector of the collector's pods.
    nodeSelector:
      kubernetes.io/os: linux
    # Affinity of the collector's pods.
    affinity: {}
    # Tolerations of the collector's pods.
    tolerations: []
    # Further exporters of the OpenTelemetry Collector, by name, such as otlphttp/siem. Each receives every
    # log record.
    exporters: {}
  # Used with the external strategy and with global.otel.endpoint.
  externalCollector:
    # A URL, or host:port for grpc. Port 443 selects TLS, unless the URL starts with http://.
    endpoint: ''
    # OTLP protocol. One of `grpc`, `http/protobuf`.
    protocol: grpc
    # Headers of each request. They are visible in the pod spec.
    headers: {}
    # Instead of headers: a Secret whose key `headers` holds NAME=VALUE pairs, separated by commas.
    headersSecret: ''
    # Secret with the collector's CA in ca.crt. Without it, the connection is neither encrypted nor verified,
    # unless the endpoint is an https URL or has port 443.
    otelCollectorCertificateSecret: ''
    # Secret with the client certificate in tls.crt and tls.key.
    otelCollectorClientCertificateSecret: ''

# Objects for Prometheus and Grafana. All except the dashboard need the Prometheus operator's CRDs.
monitoring:
  # ServiceMonitors of the Prometheus operator for controller and collector.
  serviceMonitor:
    # Create this resource.
    enabled: false
    # Scrape interval.
    interval: 30s
    # Labels with which Prometheus selects the resource.
    labels: {}
    # Additional relabelings of targets.
    relabelings: []
    # Relabelings of samples.
    metricRelabelings: []
    # Secret whose key `token` may read the controller's metrics. If empty, the chart creates one.
    tokenSecret: ''
  # PodMonitor of the Prometheus operator for agents.
  podMonitor:
    # Create this resource.
    enabled: false
    # Scrape interval.
    interval: 30s
    # Labels with which Prometheus selects the resource.
    labels: {}
    # Additional relabelings of targets.
    relabelings: []
    # Relabelings of samples.
    metricRelabelings: []
  # Alerts, as a PrometheusRule.
  prometheusRule:
    # Create this resource.
    enabled: false
    # Labels with which Prometheus selects the resource.
    labels: {}
    # Your own configuration scrapes the controller and the agents. Alerts report missing metrics even without
    # the chart's monitors.
    scrapedElsewhere: false
    # Further labels of every alert.
    alertLabels: {}
    # Settings by the name of an alert: `enabled`, `severity` and further `labels`.
    alerts: {}
  # A dashboard, as a ConfigMap for Grafana's sidecar.
  dashboard:
    # Create this resource.
    enabled: false
    # Labels with which the Grafana sidecar selects the ConfigMap.
    labels:
      grafana_dashboard: '1'
    # Annotations of the ConfigMap, such as the Grafana folder.
    annotations: {}
  # URL of the runbooks. The alert name is appended as an anchor. If empty, alerts have no runbook_url.
  runbookUrl: ''

# An ingress NetworkPolicy for each component.
networkPolicy:
  # Create the NetworkPolicies.
  enabled: true
  # NetworkPolicy peers that may reach the metrics ports. If empty, all sources may.
  metricsFrom: []

# Reports of openreports.io, for Policy Reporter and similar tools.
openReports:
  # Keep a Report for each workload, if the cluster has that resource.
  enabled: true
  # The label app.kubernetes.io/managed-by of the reports. Kubewarden's UI counts only kubewarden, but its
  # audit scanner deletes such reports at each scan.
  managedBy: runtime-enforcer

# Roles for users.
rbac:
  # Create the viewer, operator and policy-writer ClusterRoles. The viewer is aggregated into the view role;
  # bind the others yourself.
  userRoles: true

# API Priority and Fairness for the reads of the agents.
flowControl:
  # Create a FlowSchema and a priority level. Meant for clusters of 1,000 nodes or more.
  enabled: false
  # The level's share of the API server's concurrent requests.
  nominalConcurrencyShares: 20

# PriorityClass of all components.
priorityClass:
  # Create and use the PriorityClass.
  enabled: true
  # Name of the PriorityClass.
  name: runtime-enforcer-priorityclass
  # Priority value.
  value: 1000000
  # Use this class for all pods without a priorityClassName.
  globalDefault: false
  # Description of the PriorityClass.
  description: Schedules Runtime Enforcer ahead of the workloads that it protects.
