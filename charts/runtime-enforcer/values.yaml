# The default values of the chart. README.md also lists the values that have no default, and explains how the
# values under global, under common and under each component are combined.
# npm run generate writes the comments from values.schema.json.

# Overrides the chart name in labels and object names.
nameOverride: ''

# Replaces the prefix of all object names. Only the first 40 characters are used. Do not change it after the
# installation, because the agents remove enforcement when their DaemonSet is replaced. helm upgrade refuses
# the change.
fullnameOverride: ''

# DNS domain of the cluster.
kubernetesClusterDomain: cluster.local

# A name for this cluster. Each exported log record carries it, as the resource attribute k8s.cluster.name.
clusterName: ''

# Image pull Secrets, as names or as objects with a name.
imagePullSecrets: []

# Additional labels for the objects and pods of this chart. This value has the same effect as common.labels.
commonLabels: {}

# Additional annotations for the objects of this chart, except the CRDs. This value has the same effect as
# common.annotations.
commonAnnotations: {}

# Custom kinds of workload whose pods are learned and can be bound to a policy, such as Argo Rollouts. Each
# item has the keys apiVersion, kind and resource. The optional key prefix sets how the names of its proposals
# begin, and defaults to the kind in lower case.
workloadKinds: []

# Additional manifests to install, as objects or as strings. Helm renders them as templates. A policy in this
# list makes the first helm install fail, because its CRD does not exist yet. So add policies with a later
# helm upgrade, or put them into another release.
extraObjects: []

# Values for all components, which a parent chart can share with this chart. Unknown keys are ignored. A known
# key whose value has an unexpected type or format is ignored too, and the notes that Helm prints warn of it.
# Keys: imageRegistry, imagePullPolicy, logLevel, podLabels, podAnnotations, nodeSelector, affinity,
# tolerations, serviceAccount, labels, annotations, priorityClassName, topologySpreadConstraints,
# imagePullSecrets, extraEnv, extraEnvFrom, extraVolumes, extraVolumeMounts, otel.
global: {}

# Values for all components of this chart. They take precedence over global, and the values of a component
# take precedence over them. Keys: logLevel, podLabels, podAnnotations, nodeSelector, affinity, tolerations,
# serviceAccount, labels, annotations, priorityClassName, topologySpreadConstraints, imagePullSecrets,
# extraEnv, extraEnvFrom, extraVolumes, extraVolumeMounts.
common: {}

# The CustomResourceDefinitions.
crds:
  # Install and upgrade the CRDs with this chart. Helm keeps them when you uninstall the chart.
  enabled: true

# Settings for OpenShift.
openshift:
  # Whether the cluster is OpenShift. If it is, the chart lets OpenShift assign the user and group IDs of the
  # pods. With auto, the chart checks whether the cluster serves the API security.openshift.io/v1. One of
  # `auto`, `true`, `false`.
  enabled: auto
  # On OpenShift, create SecurityContextConstraints for the agent.
  securityContextConstraints: true

# The agent runs on every node. It loads the policies into the kernel, and reports violations.
agent:
  # Image of the agent.
  image:
    # The registry of the image. global.imageRegistry takes precedence over this value.
    registry: ''
    # The repository of the image. If it begins with the host name of a registry, image.registry and
    # global.imageRegistry are ignored. If it is empty, the chart uses kubewarden/runtime-enforcer/agent in
    # the registry that you set, or localhost/runtime-enforcer/agent if you set none.
    repository: ''
    # The tag of the image. If it is empty, the chart's appVersion is used.
    tag: ''
    # The digest of the image. If it is set, it takes precedence over the tag.
    digest: ''
    # The pull policy of the image. If it is empty, global.imagePullPolicy applies, or else IfNotPresent. One
    # of `Always`, `IfNotPresent`, `Never`.
    pullPolicy: ''
  # Additional command-line flags for the agent's container. If the chart sets a flag of the same name, yours
  # replaces it.
  args: []
  # Additional environment variables for the agent's container. They are applied after extraEnv, so they
  # replace its variables of the same name.
  env: []
  # Additional environment variables for the agent's container. If the chart sets a variable of the same name,
  # yours replaces it.
  extraEnv: []
  # ConfigMaps and Secrets from which the agent's container takes additional environment variables.
  extraEnvFrom: []
  # Additional volumes for the agent's pods.
  extraVolumes: []
  # Additional volume mounts for the agent's container.
  extraVolumeMounts: []
  # The minimum log level. If it is empty, common.logLevel or global.logLevel applies, or else info. One of
  # `debug`, `info`, `warn`, `error`.
  logLevel: ''
  # The port of the agent's gRPC server, to which the controller and the debugger connect.
  grpcExporterPort: 50051
  # The port on which the agent serves its metrics, over TLS.
  metricsPort: 8080
  # The port on which the agent answers the kubelet's probes.
  healthPort: 8081
  # The timing of the agent's startup probe. If the probe fails, the kubelet restarts the agent.
  startupProbe:
    periodSeconds: 2
    timeoutSeconds: 60
    failureThreshold: 150
  # The timing of the agent's liveness probe. If the probe fails, the kubelet restarts the agent.
  livenessProbe:
    periodSeconds: 20
    timeoutSeconds: 60
    failureThreshold: 3
  # Timing of the readiness probe.
  readinessProbe:
    periodSeconds: 5
    timeoutSeconds: 60
    failureThreshold: 3
  # Run the agent in the node's PID namespace. Without that, the agent cannot find the processes of
  # containers, or the node's cgroups.
  hostPID: true
  # Whether a privileged init container mounts the BPF file system at `/sys/fs/bpf` if the node has none. The
  # agent needs that file system, and nodes that are themselves containers can lack it. With auto, the init
  # container is added only if Helm is connected to a cluster that the tool kind created. One of `auto`,
  # `true`, `false`.
  mountBpfFs: auto
  # The directory on the node that contains the NRI socket of the container runtime.
  nriSocketPath: /var/run/nri/
  # What happens to a new container if the agent cannot apply its policy, for example because the policy is
  # missing or cannot be loaded. With false, the agent prevents the container from starting. With true, the
  # container starts, and that policy does not check its programs. A policy that the pod's label does not name
  # never prevents the start of a static pod or a pod on the host network, and prevents no start if its mode
  # is monitor.
  nriFailopen: false
  # The gate is a small second container in the agent's pod. While no agent answers the container runtime, the
  # gate keeps containers with a policy in protect mode from starting. Setting nriFailopen to true lets them
  # start.
  gate:
    # How long the gate keeps containers waiting, counted from the first one that it refuses on a node. After
    # that time they start unchecked until an agent works again, and they are reported. With none, they wait
    # without a limit, so a cluster whose agents depend on a protected pod cannot recover by itself.
    maxWait: 10m
    # Copy the gate to /opt/nri/plugins on each node, from where the container runtime starts it before any
    # pod. Without that file, containers can start unchecked after a reboot or a restart of the runtime. With
    # false, the pod does not mount the node's /opt, and an existing file is removed.
    installOnHost: true
    # Replaces the requests and limits of the gate's container, for example to satisfy a LimitRange. By
    # default, the gate requests 1m and 4Mi, with limits of 500m and 32Mi. If the agent's requests equal its
    # limits, both are 100m and 32Mi.
    resources: {}
  # The error that a process gets when its exec is denied. With auto, a program whose file is named like node,
  # nodejs, node22 or node-22 gets EACCES, because EPERM can end a Node.js server, and every other program
  # gets EPERM. One of `auto`, `EPERM`, `EACCES`.
  denialError: auto
  # The directory on each node in which the agent keeps its log of violations, from which the controller
  # collects them.
  stateDir: /var/lib/runtime-enforcer
  # The agent can also write violations to a file on its node, as JSON Lines. The file is rotated at 10 MiB,
  # and five files are kept.
  violationsFile:
    # Write the violations to the file violations.jsonl.
    enabled: false
    # The directory on the node for these files.
    directory: /var/log/runtime-enforcer
  # During an upgrade, the number or percentage of nodes on which the new agent starts while the previous
  # agent is still running. If the new agent does not become ready, the upgrade reaches no further nodes while
  # the previous agent stays ready. On a full node, the second agent can evict pods of lower priority. To
  # avoid that, set this value to 0.
  maxSurge: 10%
  # During an upgrade, the number or percentage of nodes on which the previous agent stops before the new
  # agent starts. If maxSurge is 0, the chart uses at least 1.
  maxUnavailable: 0
  # The CPU and memory requests and limits of the agent's container.
  resources:
    limits:
      cpu: '2'
      memory: 256Mi
    requests:
      cpu: 100m
      memory: 128Mi
  # Additional labels for the agent's pods.
  podLabels: {}
  # Additional annotations for the agent's pods.
  podAnnotations: {}
  # The node selector of the agent's pods. No policy is enforced on a node that it leaves out.
  nodeSelector:
    kubernetes.io/os: linux
  # The affinity of the agent's pods. In addition to your rules, the chart keeps the agent off Fargate nodes
  # and virtual kubelets.
  affinity: {}
  # The tolerations of the agent's pods. By default they tolerate all taints, because no policy is enforced on
  # a node without an agent.
  tolerations:
    - operator: Exists
  # Service account of the agent.
  serviceAccount:
    # Annotations of the service account.
    annotations: {}
  # The security context of the agent's pods.
  podSecurityContext:
    runAsNonRoot: false
    appArmorProfile:
      type: Unconfined
    seLinuxOptions:
      type: spc_t
    seccompProfile:
      type: RuntimeDefault
  # The security context of the agent's container. The agent needs the capability BPF to load its eBPF
  # programs, PERFMON to attach them, SYS_RESOURCE to lock memory for their maps, and SYS_PTRACE to see which
  # program a container runs.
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

# The controller promotes proposals, copies cluster policies into namespaces, writes the status of policies,
# and answers the admission webhooks.
controller:
  # Image of the controller.
  image:
    # The registry of the image. global.imageRegistry takes precedence over this value.
    registry: ''
    # The repository of the image. If it begins with the host name of a registry, image.registry and
    # global.imageRegistry are ignored. If it is empty, the chart uses kubewarden/runtime-enforcer/controller
    # in the registry that you set, or localhost/runtime-enforcer/controller if you set none.
    repository: ''
    # The tag of the image. If it is empty, the chart's appVersion is used.
    tag: ''
    # The digest of the image. If it is set, it takes precedence over the tag.
    digest: ''
    # The pull policy of the image. If it is empty, global.imagePullPolicy applies, or else IfNotPresent. One
    # of `Always`, `IfNotPresent`, `Never`.
    pullPolicy: ''
  # Additional command-line flags for the controller's container. If the chart sets a flag of the same name,
  # yours replaces it.
  args: []
  # Additional environment variables for the controller's container. They are applied after extraEnv, so they
  # replace its variables of the same name.
  env: []
  # Additional environment variables for the controller's container. If the chart sets a variable of the same
  # name, yours replaces it.
  extraEnv: []
  # ConfigMaps and Secrets from which the controller's container takes additional environment variables.
  extraEnvFrom: []
  # Additional volumes for the controller's pods.
  extraVolumes: []
  # Additional volume mounts for the controller's container.
  extraVolumeMounts: []
  # The minimum log level. If it is empty, common.logLevel or global.logLevel applies, or else info. One of
  # `debug`, `info`, `warn`, `error`.
  logLevel: ''
  # The number of controller pods. All of them answer the admission webhooks, and an elected leader does the
  # other work.
  replicas: 1
  # The interval of the regular updates of each policy's status, which bring the counts of violations up to
  # date. An edit of the policy or a new violation normally appears sooner.
  wpStatusUpdateInterval: 30s
  # The admission webhooks, which the controller answers.
  webhook:
    # The port on which the controller's pod serves the webhooks. The API server must be able to reach it. By
    # default, the firewall of a private GKE cluster allows only 443 and 10250.
    port: 10250
    # How many seconds the API server waits for a webhook to answer. The chart limits some webhooks to 2, 3 or
    # 5 seconds, even if this value is higher.
    timeoutSeconds: 10
    # How many seconds a controller pod keeps answering the webhooks after it was asked to stop.
    shutdownDelaySeconds: 5
  # The port on which the controller's pod serves its metrics.
  metricsPort: 8443
  # The port on which the controller answers the kubelet's probes.
  healthPort: 8081
  # Run the controller in the node's network. Use this if the API server cannot reach the addresses of pods.
  # You must then change controller.webhook.port too, because the kubelet already listens on 10250.
  hostNetwork: false
  # The PodDisruptionBudget of the controller. The chart creates it if you set any of these values, and then
  # ignores controller.pdb. Keys: minAvailable, maxUnavailable, unhealthyPodEvictionPolicy.
  podDisruptionBudget: {}
  # The controller's PodDisruptionBudget, in the form that Kubewarden's chart uses. It is ignored if you set
  # controller.podDisruptionBudget.
  pdb:
    # Create the PodDisruptionBudget.
    enabled: false
    # Number or percentage of replicas that must remain available.
    minAvailable: 1
  # The CPU and memory requests and limits of the controller's container. The default is enough for 200 nodes.
  # For 1,000 nodes, set 768Mi and 500m. For 5,000 nodes, set 2048Mi and 2 CPUs.
  resources:
    limits:
      cpu: 250m
      memory: 256Mi
    requests:
      cpu: 250m
      memory: 256Mi
  # Additional labels for the controller's pods.
  podLabels: {}
  # Additional annotations for the controller's pods.
  podAnnotations: {}
  # Node selector of the controller's pods.
  nodeSelector:
    kubernetes.io/os: linux
  # The affinity of the controller's pods. Unless you set a podAntiAffinity, the chart adds one that prefers a
  # different node for each replica.
  affinity: {}
  # Tolerations of the controller's pods.
  tolerations: []
  # Service account of the controller.
  serviceAccount:
    # Annotations of the service account.
    annotations: {}
  # The security context of the controller's pods.
  podSecurityContext:
    runAsNonRoot: true
    fsGroup: 1000
    seccompProfile:
      type: RuntimeDefault
  # The security context of the controller's container.
  containerSecurityContext:
    runAsUser: 1000
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop:
        - ALL

# The optional debugger regularly compares the API server, the agents and the kernels, and reports where they
# disagree.
debugger:
  # Deploy the debugger.
  enabled: false
  # Image of the debugger.
  image:
    # The registry of the image. global.imageRegistry takes precedence over this value.
    registry: ''
    # The repository of the image. If it begins with the host name of a registry, image.registry and
    # global.imageRegistry are ignored. If it is empty, the chart uses kubewarden/runtime-enforcer/debugger in
    # the registry that you set, or localhost/runtime-enforcer/debugger if you set none.
    repository: ''
    # The tag of the image. If it is empty, the chart's appVersion is used.
    tag: ''
    # The digest of the image. If it is set, it takes precedence over the tag.
    digest: ''
    # The pull policy of the image. If it is empty, global.imagePullPolicy applies, or else IfNotPresent. One
    # of `Always`, `IfNotPresent`, `Never`.
    pullPolicy: ''
  # Additional command-line flags for the debugger's container. If the chart sets a flag of the same name,
  # yours replaces it.
  args: []
  # Additional environment variables for the debugger's container. They are applied after extraEnv, so they
  # replace its variables of the same name.
  env: []
  # Additional environment variables for the debugger's container. If the chart sets a variable of the same
  # name, yours replaces it.
  extraEnv: []
  # ConfigMaps and Secrets from which the debugger's container takes additional environment variables.
  extraEnvFrom: []
  # Additional volumes for the debugger's pods.
  extraVolumes: []
  # Additional volume mounts for the debugger's container.
  extraVolumeMounts: []
  # How often the debugger makes its comparison.
  interval: 30s
  # The CPU and memory requests and limits of the debugger's container.
  resources:
    limits:
      cpu: 250m
      memory: 256Mi
    requests:
      cpu: 250m
      memory: 256Mi
  # Additional labels for the debugger's pods.
  podLabels: {}
  # Additional annotations for the debugger's pods.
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
  # The security context of the debugger's pods.
  podSecurityContext:
    runAsNonRoot: true
    fsGroup: 1000
    seccompProfile:
      type: RuntimeDefault
  # The security context of the debugger's container.
  containerSecurityContext:
    runAsUser: 1000
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop:
        - ALL

# While a workload has no policy of its own, the agents can learn which programs it starts, and write them
# into a proposal.
learning:
  # Turn learning on. Learning is also off if namespaceSelector is null.
  enabled: true
  # Also record the shell commands that applications run, so that --restrict can allow exactly those commands.
  # They are stored in proposals and in the violations of a trial. Shell commands can contain secrets, and
  # everybody who can read those objects sees them.
  commands: false
  # A label selector for the namespaces in which workloads are learned. Helm merges your selector with the
  # default. So if you want only your matchLabels to apply, also set matchExpressions to null.
  namespaceSelector:
    matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: Exists

# What the API server checks or changes when pods and policies are created.
admission:
  # Whether new pods get the policy label automatically if their workload's policy sets binding.autoBind. This
  # needs a cluster with MutatingAdmissionPolicies. If the cluster lacks them, auto installs the chart without
  # this feature, and required makes the installation fail. One of `auto`, `required`, `never`.
  autoBind: auto
  # Make the container runtime refuse to create the containers of a pod that has a policy while no agent is
  # connected on that node. Without this setting, and for a container that is already created, only the gate
  # holds the container back. The setting covers only pods that are created afterwards. Static pods, pods on
  # the host network, and pods in kube-system or in exemptNamespaces are covered only if their label names a
  # policy. The setting needs MutatingAdmissionPolicies, and containerd 2.2 or CRI-O 1.35 with the NRI
  # validator enabled.
  requireNriPlugin: false
  # What happens when a new pod names a policy that does not exist. With warn, the API server creates the pod
  # and returns a warning, and by default the agent then prevents its containers from starting. With deny, the
  # API server refuses the pod. While no controller is running, the API server creates the pod without a
  # warning, whichever value you set. One of `warn`, `deny`.
  unknownPolicy: warn
  # Keep the scheduler from placing a pod with a policy in protect mode on a new node until the agent of that
  # node is ready. The wait ends three minutes after the node first became ready. No pod waits while no
  # controller is running, or if agent.nriFailopen is true. Pods on the host network, pods in kube-system or
  # in exemptNamespaces, pods of DaemonSets, and pods of other schedulers than kube-scheduler never wait.
  waitForAgent: true
  # Record who runs kubectl exec and kubectl debug, so that a violation can name the user who probably caused
  # it. The webhook that records this never refuses a request.
  recordSessions: true
  # Namespaces that are treated like kube-system. A ClusterWorkloadPolicy applies there only if its selector
  # lists them by name, and the label runtimeenforcer.kubewarden.io/require-policy has no effect on them.
  exemptNamespaces:
    - cert-manager
  # In a namespace that requires policies, a pod with the label
  # runtimeenforcer.kubewarden.io/require-policy=exempt needs no policy. These lists limit who may create or
  # edit pods and workloads with that label. If both lists are empty, everybody may.
  exemptLabel:
    # The users who may use the label, such as system:serviceaccount:argocd:argocd-application-controller.
    users: []
    # The groups who may use the label, such as system:masters.
    groups: []

# A startup taint keeps pods off a new node for as long as its agent is not ready, without the time limit of
# admission.waitForAgent. To use it, configure your node pools to put a taint on each new node. The controller
# removes the taint once the node's agent enforces the policies. A pod that tolerates the taint, as many
# DaemonSets do, can still start before the agent.
startupTaint:
  # Let the controller remove the taint, and let all components of this chart tolerate it. The chart does not
  # put the taint on any node.
  enabled: false
  # The key of the taint. It must not be a key that Kubernetes manages itself, such as
  # node.kubernetes.io/not-ready.
  key: runtimeenforcer.kubewarden.io/agent-not-ready

# TLS certificates of the agents, controller, webhooks, debugger and collector.
certificates:
  # Where the certificates come from. With cert-manager-csi, cert-manager issues them, so cert-manager and its
  # CSI driver must be installed. With generated, the controller issues and renews them. With secret, you
  # provide them in Secrets. One of `cert-manager-csi`, `generated`, `secret`.
  mode: cert-manager-csi
  # These values apply only if certificates.mode is generated.
  generated:
    # How long the CA certificate is valid.
    authorityLifetime: 8736h
    # How long the certificate of each component is valid. It may be at most a quarter of authorityLifetime.
    lifetime: 720h
  # These values apply only if certificates.mode is secret. Each Secret must have the keys tls.crt, tls.key
  # and ca.crt, and each certificate must be valid for both server and client authentication. In the DNS names
  # below, FULLNAME is the prefix of the chart's object names, and NAMESPACE is the namespace of the release.
  secret:
    # The name of the Secret for the agents. Its certificate must have the DNS name FULLNAME-agent.
    agent: ''
    # The name of the Secret with which the controller connects to the agents and the collector. Its
    # certificate must have the DNS name FULLNAME-controller.
    controller: ''
    # The name of the Secret for the admission webhooks. Its certificate must have the DNS name
    # FULLNAME-controller-webhook.NAMESPACE.svc.
    webhook: ''
    # The name of the Secret for the debugger, which is required if the debugger is enabled. Its certificate
    # must have the DNS name FULLNAME-debugger.
    debugger: ''
    # The name of the Secret for the bundled collector, which is required if you use that collector. Its
    # certificate must have the DNS name FULLNAME-otel-collector.NAMESPACE.svc, followed by the cluster's
    # domain.
    collector: ''
    # The CA certificate, in PEM format, with which the API server verifies the certificate of the webhooks.
    webhookAuthority: ''

# The agents and the controller can export violations and other events to an OpenTelemetry Collector, as log
# records.
telemetry:
  # Where the log records go. With default, the chart deploys the bundled collector. With external, they go to
  # your own collector, which you name in telemetry.externalCollector. With none, nothing is exported. One of
  # `none`, `default`, `external`.
  collectorStrategy: default
  # The bundled OpenTelemetry Collector.
  defaultCollector:
    # Image of the collector.
    image:
      # The registry of the image. global.imageRegistry takes precedence over this value.
      registry: ''
      # The repository of the image. If it begins with the host name of a registry, image.registry and
      # global.imageRegistry are ignored.
      repository: otel/opentelemetry-collector-contrib
      # The tag of the collector's image.
      tag: 0.166.0
      # The digest of the image. If it is set, it takes precedence over the tag.
      digest: ''
      # The pull policy of the image. If it is empty, global.imagePullPolicy applies, or else IfNotPresent.
      # One of `Always`, `IfNotPresent`, `Never`.
      pullPolicy: ''
    # The CPU and memory requests and limits of the collector's container.
    resources:
      limits:
        cpu: 250m
        memory: 128Mi
      requests:
        cpu: 10m
        memory: 64Mi
    # Additional labels for the collector's pods.
    podLabels: {}
    # Additional annotations for the collector's pods.
    podAnnotations: {}
    # Node selector of the collector's pods.
    nodeSelector:
      kubernetes.io/os: linux
    # Affinity of the collector's pods.
    affinity: {}
    # Tolerations of the collector's pods.
    tolerations: []
    # Additional exporters for the bundled collector, written as in the collector's own configuration. The key
    # is the name of the exporter, such as otlphttp/siem. Each exporter receives every log record.
    exporters: {}
  # Your own OpenTelemetry Collector. These values apply if collectorStrategy is external, or if
  # global.otel.endpoint is set.
  externalCollector:
    # The address of your collector, as a URL. For the protocol grpc, HOST:PORT works too. Port 443 turns on
    # TLS, unless the URL starts with http://.
    endpoint: ''
    # The OTLP protocol that your collector accepts. One of `grpc`, `http/protobuf`.
    protocol: grpc
    # Headers to send with each request to your collector. Everybody who can read the pods' spec sees them, so
    # use headersSecret for credentials.
    headers: {}
    # The name of a Secret with the headers to send to your collector. Its key `headers` holds NAME=VALUE
    # pairs, separated by commas. You cannot set both this value and headers.
    headersSecret: ''
    # The name of a Secret whose key ca.crt holds the CA certificate of your collector. Without this Secret,
    # the connection is encrypted and verified only if the endpoint is an https URL or has port 443.
    otelCollectorCertificateSecret: ''
    # The name of a Secret whose keys tls.crt and tls.key hold the client certificate for your collector.
    otelCollectorClientCertificateSecret: ''

# Objects for Prometheus and Grafana. All of them except the dashboard need the CRDs of the Prometheus
# operator.
monitoring:
  # ServiceMonitors with which the Prometheus operator scrapes the controller and the bundled collector.
  serviceMonitor:
    # Create the ServiceMonitors.
    enabled: false
    # How often Prometheus scrapes the metrics.
    interval: 30s
    # Labels for the ServiceMonitors. Prometheus ignores a monitor that lacks the labels which it is
    # configured to select.
    labels: {}
    # Additional relabeling rules that Prometheus applies to the targets before it scrapes them.
    relabelings: []
    # Relabeling rules that Prometheus applies to the samples before it stores them.
    metricRelabelings: []
    # The name of a Secret whose key `token` holds a token that may read the controller's metrics. If it is
    # empty, the chart creates such a Secret.
    tokenSecret: ''
  # A PodMonitor with which the Prometheus operator scrapes the agents.
  podMonitor:
    # Create the PodMonitor.
    enabled: false
    # How often Prometheus scrapes the metrics.
    interval: 30s
    # Labels for the PodMonitor. Prometheus ignores a monitor that lacks the labels which it is configured to
    # select.
    labels: {}
    # Additional relabeling rules that Prometheus applies to the targets before it scrapes them.
    relabelings: []
    # Relabeling rules that Prometheus applies to the samples before it stores them.
    metricRelabelings: []
  # A PrometheusRule with the alerts of Runtime Enforcer.
  prometheusRule:
    # Create the PrometheusRule.
    enabled: false
    # Labels for the PrometheusRule. Prometheus ignores rules that lack the labels which it is configured to
    # select.
    labels: {}
    # Set this to true if your own Prometheus configuration scrapes the controller and the agents, instead of
    # the chart's monitors. The chart then still installs the alerts that fire when those metrics are missing.
    scrapedElsewhere: false
    # Additional labels for every alert.
    alertLabels: {}
    # Changes to single alerts. The key is the name of an alert, such as RuntimeEnforcerExecutableDenied. Its
    # value can set `enabled`, `severity` and additional `labels`.
    alerts: {}
  # A Grafana dashboard, in a ConfigMap that Grafana's sidecar loads.
  dashboard:
    # Create the ConfigMap with the dashboard.
    enabled: false
    # Labels with which the Grafana sidecar selects the ConfigMap.
    labels:
      grafana_dashboard: '1'
    # Annotations of the ConfigMap, such as the Grafana folder.
    annotations: {}
  # The URL at which you publish the runbooks (docs/runbooks.md). Each alert then gets the annotation
  # runbook_url, with the alert's name as the anchor. If this value is empty, the alerts have no such
  # annotation.
  runbookUrl: ''

# NetworkPolicies that limit the incoming traffic of each component.
networkPolicy:
  # Create the NetworkPolicies.
  enabled: true
  # The sources that may connect to the metrics ports, written like the `from` list of a NetworkPolicy. If the
  # list is empty, every source may connect. With controller.hostNetwork, most network plugins do not apply
  # this limit to the controller.
  metricsFrom: []

# The controller can also publish violations as Report objects of the API group openreports.io, which tools
# such as Policy Reporter read.
openReports:
  # Keep a Report for each workload. This has no effect unless the cluster has the CRD reports.openreports.io.
  enabled: true
  # The value of the label app.kubernetes.io/managed-by on the Reports. Kubewarden's UI counts only Reports
  # with the value kubewarden. However, Kubewarden's audit scanner deletes such Reports at each scan, which
  # can repeat notifications.
  managedBy: runtime-enforcer

# ClusterRoles for the people who use Runtime Enforcer.
rbac:
  # Create the ClusterRoles for viewers, people on call, operators and policy writers. Everybody who has
  # Kubernetes' role view also gets the viewer's permissions. You must bind the other roles yourself.
  userRoles: true
  # The longest temporary monitor mode that a user with the role on-call can ask for at once, such as 90m or
  # 8h.
  maxPause: 4h

# Gives the agents' read requests a priority level of their own in the API server (API Priority and Fairness).
flowControl:
  # Create the FlowSchema and its priority level. This is meant for clusters of 1,000 nodes or more.
  enabled: false
  # The share of the API server's concurrent requests that this priority level gets. Raise it if the agents'
  # requests have to queue.
  nominalConcurrencyShares: 20

# The PriorityClass that the chart creates for the collector and the debugger. If you change any of these
# values other than description, they also apply to the agent and the controller, which otherwise have the
# class system-cluster-critical.
priorityClass:
  # Create the PriorityClass. To give the agent and the controller a class that the cluster already has, set
  # this to false, and set name to that class.
  enabled: true
  # Name of the PriorityClass.
  name: runtime-enforcer-priorityclass
  # The priority of the class. Pods with a higher priority are scheduled first.
  value: 1000000
  # Make this class the default for every pod in the cluster that has no priorityClassName.
  globalDefault: false
  # Description of the PriorityClass.
  description: Schedules Runtime Enforcer ahead of the workloads that it protects.
