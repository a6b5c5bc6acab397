{{- $controller := include "runtime-enforcer.values" (list . "controller") | fromJson }}
{{- $podSecurity := include "runtime-enforcer.securityContext" (list . $controller.podSecurityContext 1000) | fromYaml }}
{{- $certificates := .Values.certificates }}
{{- $webhookPort := int (($controller.webhook).port | default 10250) }}
{{- range $controller.args }}
{{- if hasPrefix "--webhook-bind-address=" . }}{{ $webhookPort = splitList ":" . | last | int }}{{ end }}
{{- end }}
{{- if and $controller.hostNetwork (eq $webhookPort 10250) }}
{{- fail "controller.webhook.port: with controller.hostNetwork, the webhooks cannot use port 10250, because the kubelet already listens on it. Set another port, such as 9443." }}
{{- end }}
{{- $metricsPort := int ($controller.metricsPort | default 8443) }}
{{- $healthPort := int ($controller.healthPort | default 8081) }}
{{- $shutdownDelay := int (dig "webhook" "shutdownDelaySeconds" 5 $controller) }}
{{- $affinity := $controller.affinity | default dict }}
{{- if not (hasKey $affinity "podAntiAffinity") }}
{{- $replicas := dict "matchLabels" (include "runtime-enforcer.selector" (list . "controller") | fromYaml) }}
{{- $spread := dict "weight" 100 "podAffinityTerm" (dict "labelSelector" $replicas "topologyKey" "kubernetes.io/hostname") }}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $spread)) }}
{{- $_ = set $controller "affinity" $affinity }}
{{- end }}
{{- $args := list
  (printf "--log-level=%s" $controller.logLevel)
  "--leader-elect"
  (printf "--metrics-bind-address=:%d" $metricsPort)
  (printf "--health-probe-bind-address=:%d" $healthPort)
  (printf "--webhook-bind-address=:%d" $webhookPort)
  (printf "--webhook-shutdown-delay=%ds" $shutdownDelay)
  (printf "--admission-unknown-policy=%s" .Values.admission.unknownPolicy)
  (printf "--max-pause=%s" (include "runtime-enforcer.maxPause" .))
  (printf "--wp-status-reconciler-update-interval=%s" $controller.wpStatusUpdateInterval)
  (printf "--wp-status-reconciler-agent-grpc-port=%d" (int .Values.agent.grpcExporterPort))
  (printf "--wp-status-reconciler-agent-label-selector=%s" (include "runtime-enforcer.agentSelectorText" .))
  (printf "--agent-placement=%s" (include "runtime-enforcer.agentPlacement" .))
  "--wp-status-reconciler-agent-grpc-mtls-cert-dir=/etc/runtime-enforcer/certs"
  "--webhook-cert-path=/tmp/k8s-webhook-server/serving-certs"
}}
{{- with .Values.admission.exemptNamespaces }}
{{- $args = append $args (printf "--exempt-namespaces=%s" (join "," .)) }}
{{- end }}
{{- with include "runtime-enforcer.startupTaint" . }}
{{- $args = append $args (printf "--startup-taint=%s" .) }}
{{- end }}
{{- if include "runtime-enforcer.waitsForAgent" . }}
{{- $args = append $args "--admission-wait-for-agent" }}
{{- end }}
{{- if .Values.admission.recordSessions }}
{{- $args = append $args (printf "--session-config-map=%s" (include "runtime-enforcer.sessionsName" .)) }}
{{- end }}
{{- if (.Values.openReports).enabled }}
{{- $args = append $args (printf "--open-reports-managed-by=%s" (.Values.openReports.managedBy | default "runtime-enforcer")) }}
{{- end }}
{{- with .Values.workloadKinds }}
{{- $args = append $args (printf "--workload-kinds=%s" (toJson .)) }}
{{- end }}
{{- if eq $certificates.mode "cert-manager-csi" }}
{{- $args = append $args "--report-missing-csi-driver" }}
{{- else }}
{{- $args = append $args (printf "--wp-status-reconciler-agent-grpc-server-name=%s" (include "runtime-enforcer.agentName" .)) }}
{{- end }}
{{- if eq $certificates.mode "generated" }}
{{- $args = concat $args (list
  (printf "--generated-certificates-release=%s" (include "runtime-enforcer.fullname" .))
  (printf "--generated-certificates-cluster-domain=%s" .Values.kubernetesClusterDomain)
  (printf "--generated-certificates-authority-lifetime=%s" $certificates.generated.authorityLifetime)
  (printf "--generated-certificates-lifetime=%s" $certificates.generated.lifetime)
) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "runtime-enforcer.controllerName" . }}-manager
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
spec:
  replicas: {{ $controller.replicas }}
  {{- if $controller.hostNetwork }}
  # A new replica may need the ports of the one that it replaces.
  strategy:
    rollingUpdate:
      maxUnavailable: 1
  {{- end }}
  selector:
    matchLabels:
      {{- include "runtime-enforcer.selector" (list . "controller") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "runtime-enforcer.podLabels" (list . "controller" $controller) | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: controller
        {{- with $controller.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "runtime-enforcer.controllerName" . }}
      {{- with include "runtime-enforcer.placement" (list . $controller) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- if $controller.hostNetwork }}
      hostNetwork: true
      {{- end }}
      {{- with or $controller.dnsPolicy (and $controller.hostNetwork "ClusterFirstWithHostNet") }}
      dnsPolicy: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add $shutdownDelay 10 }}
      securityContext:
        {{- toYaml $podSecurity | nindent 8 }}
      containers:
        - name: controller
          {{- include "runtime-enforcer.image" (list . $controller.image "controller") | nindent 10 }}
          args:
            {{- include "runtime-enforcer.args" (list $args $controller.args) | nindent 12 }}
          {{- include "runtime-enforcer.environment" (list $controller (include "runtime-enforcer.podEnvironment" .) (include "runtime-enforcer.telemetryEnvironment" (list . "controller"))) | nindent 10 }}
          ports:
            - name: webhook
              containerPort: {{ $webhookPort }}
            - name: metrics
              containerPort: {{ $metricsPort }}
            - name: health
              containerPort: {{ $healthPort }}
          startupProbe:
            {{- include "runtime-enforcer.startupProbe" "/healthz" | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            {{- toYaml $controller.resources | nindent 12 }}
          securityContext:
            {{- include "runtime-enforcer.securityContext" (list . $controller.containerSecurityContext 1000) | nindent 12 }}
          volumeMounts:
            - name: grpc-certs
              mountPath: /etc/runtime-enforcer/certs
              readOnly: {{ ne $certificates.mode "generated" }}
            - name: webhook-certs
              mountPath: /tmp/k8s-webhook-server/serving-certs
              readOnly: {{ ne $certificates.mode "generated" }}
            {{- with include "runtime-enforcer.telemetryMounts" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with $controller.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with $controller.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if eq $certificates.mode "generated" }}
        # The controller writes its own certificates here, to avoid waiting for kubelet to sync a Secret volume.
        {{- range list "grpc-certs" "webhook-certs" }}
        - name: {{ . }}
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        {{- end }}
        {{- else }}
        - name: grpc-certs
          {{- include "runtime-enforcer.certificateVolume" (dict
            "context" .
            "part" "controller"
            "dnsNames" (list (include "runtime-enforcer.controllerName" .))
            "group" $podSecurity.fsGroup
            "needed" true
          ) | nindent 10 }}
        - name: webhook-certs
          {{- include "runtime-enforcer.certificateVolume" (dict
            "context" .
            "part" "webhook"
            "dnsNames" (include "runtime-enforcer.webhookDnsNames" . | fromYamlArray)
            "group" $podSecurity.fsGroup
            "needed" true
          ) | nindent 10 }}
        {{- end }}
        {{- with include "runtime-enforcer.telemetryVolumes" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
