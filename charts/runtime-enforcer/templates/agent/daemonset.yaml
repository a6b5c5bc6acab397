{{- include "runtime-enforcer.refuseRenaming" . }}
{{- $agent := include "runtime-enforcer.values" (list . "agent") | fromJson }}
{{- $_ := set $agent "affinity" (include "runtime-enforcer.agentAffinity" . | fromJson) }}
{{- $args := list
  (printf "--log-level=%s" $agent.logLevel)
  "--nri-socket-path=/var/run/nri/nri.sock"
  "--journal-dir=/var/lib/runtime-enforcer/journal"
  (printf "--health-probe-bind-address=:%d" (int $agent.healthPort))
  (printf "--metrics-bind-address=:%d" (int $agent.metricsPort))
  (printf "--grpc-port=%d" (int $agent.grpcExporterPort))
  "--grpc-mtls-cert-dir=/etc/runtime-enforcer/certs"
  (printf "--grpc-controller-name=%s" (include "runtime-enforcer.controllerName" .))
  (printf "--grpc-debugger-name=%s" (include "runtime-enforcer.debuggerName" .))
}}
{{- if and .Values.learning.enabled .Values.learning.namespaceSelector }}
{{- $args = append $args (printf "--learning-namespace-selector=%s" (toJson .Values.learning.namespaceSelector)) }}
{{- if .Values.learning.commands }}
{{- $args = append $args "--learn-commands" }}
{{- end }}
{{- end }}
{{- with .Values.workloadKinds }}
{{- $args = append $args (printf "--workload-kinds=%s" (toJson .)) }}
{{- end }}
{{- if has $agent.denialError (list "EPERM" "EACCES") }}
{{- $args = append $args (printf "--denial-error=%s" $agent.denialError) }}
{{- end }}
{{- if ($agent.violationsFile).enabled }}
{{- $args = append $args "--violations-file=/var/log/runtime-enforcer/violations.jsonl" }}
{{- end }}
{{- $gate := $agent.gate | default dict }}
{{- $isGateOnHost := dig "installOnHost" true $gate }}
{{- $args = append $args (printf "--gate-max-wait=%s" ($gate.maxWait | default "10m")) }}
{{- if $isGateOnHost }}
{{- $args = append $args "--gate-on-host" }}
{{- end }}
{{- with .Values.admission.exemptNamespaces }}
{{- $args = append $args (printf "--gate-exempt-namespaces=%s" (join "," .)) }}
{{- end }}
{{- $failOpen := list (dict "name" "NRI_FAILOPEN" "value" (toString $agent.nriFailopen)) }}
{{- if kindIs "bool" $agent.policyFailopen }}
{{- $failOpen = append $failOpen (dict "name" "POLICY_FAILOPEN" "value" (toString $agent.policyFailopen)) }}
{{- end }}
{{- $hasSurge := not (has (toString $agent.maxSurge) (list "0" "0%")) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "runtime-enforcer.agentName" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "agent") | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "runtime-enforcer.selector" (list . "agent") | nindent 6 }}
  # With a surge, the new agent connects to the container runtime before the previous agent hands the node over.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: {{ $agent.maxSurge }}
      {{- /* Kubernetes rejects a rollout in which both are zero. */}}
      maxUnavailable: {{ $agent.maxUnavailable | default ($hasSurge | ternary 0 1) }}
  template:
    metadata:
      labels:
        {{- include "runtime-enforcer.podLabels" (list . "agent" $agent) | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: agent
        {{- with $agent.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "runtime-enforcer.agentName" . }}
      {{- with include "runtime-enforcer.placement" (list . $agent) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      hostPID: {{ $agent.hostPID }}
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- toYaml $agent.podSecurityContext | nindent 8 }}
      {{- if include "runtime-enforcer.mountsBpfFs" $agent }}
      initContainers:
        - name: mount-bpf-fs
          {{- include "runtime-enforcer.image" (list . $agent.image "agent") | nindent 10 }}
          args: [mount]
          resources:
            {{- toYaml $agent.resources | nindent 12 }}
          # Only a privileged container can propagate a mount to the node.
          securityContext:
            privileged: true
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: bpf
              mountPath: /sys/fs/bpf
              mountPropagation: Bidirectional
      {{- end }}
      containers:
        - name: agent
          {{- include "runtime-enforcer.image" (list . $agent.image "agent") | nindent 10 }}
          args:
            {{- include "runtime-enforcer.args" (list $args $agent.args) | nindent 12 }}
          {{- include "runtime-enforcer.environment" (list $agent (include "runtime-enforcer.podEnvironment" .) (toYaml $failOpen) (include "runtime-enforcer.telemetryEnvironment" (list . "agent"))) | nindent 10 }}
          ports:
            - name: grpc
              containerPort: {{ $agent.grpcExporterPort }}
            - name: metrics
              containerPort: {{ $agent.metricsPort }}
            - name: health
              containerPort: {{ $agent.healthPort }}
          # Do not probe readiness here: an agent that is released or cannot reach the API server must not be restarted.
          {{- /* A starved node answers late, and a failed agent answers 503 at once. So the timeouts are long, and the thresholds low. */}}
          startupProbe:
            {{- include "runtime-enforcer.agentProbe" (list "/healthz" $agent.startupProbe 2 150) | nindent 12 }}
          livenessProbe:
            {{- include "runtime-enforcer.agentProbe" (list "/healthz" $agent.livenessProbe 20 3) | nindent 12 }}
          readinessProbe:
            {{- include "runtime-enforcer.agentProbe" (list "/readyz" $agent.readinessProbe 5 3) | nindent 12 }}
          resources:
            {{- toYaml $agent.resources | nindent 12 }}
          securityContext:
            {{- toYaml $agent.containerSecurityContext | nindent 12 }}
          volumeMounts:
            - name: nri-socket
              mountPath: /var/run/nri/
              readOnly: true
              mountPropagation: HostToContainer
            - name: bpf
              mountPath: /sys/fs/bpf
              mountPropagation: HostToContainer
            - name: run
              mountPath: /run/runtime-enforcer
            - name: state
              mountPath: /var/lib/runtime-enforcer
            - name: gate-list
              mountPath: /var/lib/runtime-enforcer/gate
            {{- if ($agent.violationsFile).enabled }}
            - name: violations
              mountPath: /var/log/runtime-enforcer
            {{- end }}
            - name: container-logs
              mountPath: /var/log/containers
              readOnly: true
              mountPropagation: HostToContainer
            - name: grpc-certs
              mountPath: /etc/runtime-enforcer/certs
              readOnly: true
            {{- with include "runtime-enforcer.telemetryMounts" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with $agent.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        # Keeps protected containers from starting while no agent answers the container runtime. It has no probes,
        # because during an upgrade Kubernetes deletes a pod that is not ready, even if its agent is still needed.
        - name: gate
          {{- include "runtime-enforcer.image" (list . $agent.image "agent") | nindent 10 }}
          command: [/opt/runtime-enforcer/gate]
          {{- if $agent.nriFailopen }}
          args: [--fail-open]
          {{- end }}
          env:
            {{- include "runtime-enforcer.podEnvironment" . | nindent 12 }}
          lifecycle:
            preStop:
              exec:
                command: [/opt/runtime-enforcer/gate, {{ $hasSurge | ternary "--leave" "--leave-soon" }}]
          resources:
            {{- include "runtime-enforcer.gateResources" $agent | nindent 12 }}
          securityContext:
            {{- include "runtime-enforcer.gateSecurityContext" $agent | nindent 12 }}
          volumeMounts:
            - name: nri-socket
              mountPath: /var/run/nri/
              readOnly: true
              mountPropagation: HostToContainer
            - name: run
              mountPath: /run/runtime-enforcer
            - name: gate-list
              mountPath: /var/lib/runtime-enforcer/gate
            {{- if $isGateOnHost }}
            - name: host-opt
              mountPath: /host/opt
            {{- end }}
      volumes:
        {{- with $agent.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: nri-socket
          hostPath:
            path: {{ $agent.nriSocketPath }}
            type: DirectoryOrCreate
        # Pinned programs and maps, which outlive the agent.
        - name: bpf
          hostPath:
            path: /sys/fs/bpf
            type: Directory
        # The owner lock and the release marker.
        - name: run
          hostPath:
            path: /run/runtime-enforcer
            type: DirectoryOrCreate
        # The violation log.
        - name: state
          hostPath:
            path: {{ $agent.stateDir }}
            type: DirectoryOrCreate
        # The list of the containers that must wait for the agent. The runtime passes no arguments to the gate that it
        # launches, so this path does not depend on stateDir.
        - name: gate-list
          hostPath:
            path: /var/lib/runtime-enforcer/gate
            type: DirectoryOrCreate
        {{- if $isGateOnHost }}
        # The gate copies itself to /opt/nri/plugins. Mounting that directory would fail the pod where /opt is read-only.
        - name: host-opt
          hostPath:
            path: /opt
        {{- end }}
        {{- if ($agent.violationsFile).enabled }}
        - name: violations
          hostPath:
            path: {{ $agent.violationsFile.directory | default "/var/log/runtime-enforcer" }}
            type: DirectoryOrCreate
        {{- end }}
        # The names of kubelet's links identify containers that start without an NRI event. No log is read.
        - name: container-logs
          hostPath:
            path: /var/log/containers
            type: DirectoryOrCreate
        - name: grpc-certs
          {{- /* The CSI driver expands the two variables. With braces, Flux's substitution would empty them first. */}}
          {{- include "runtime-enforcer.certificateVolume" (dict
            "context" .
            "part" "agent"
            "dnsNames" (list "$POD_NAME.$POD_NAMESPACE" (include "runtime-enforcer.agentName" .))
          ) | nindent 10 }}
        {{- with include "runtime-enforcer.telemetryVolumes" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
