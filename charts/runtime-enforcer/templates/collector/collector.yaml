{{- if eq (include "runtime-enforcer.collectorStrategy" .) "default" }}
{{- $collector := include "runtime-enforcer.values" (list . "otel-collector") | fromJson }}
{{- $restricted := dict "runAsNonRoot" true "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $podSecurity := include "runtime-enforcer.securityContext" (list . $restricted 10001) | fromYaml }}
{{- $name := include "runtime-enforcer.collectorService" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- /* The collector reads its environment variables only in a spelling that Flux's substitution would replace. */}}
  {{- $annotations := dict "kustomize.toolkit.fluxcd.io/substitute" "disabled" }}
  {{- include "runtime-enforcer.metadata" (list . "otel-collector" (dict "annotations" $annotations)) | nindent 2 }}
data:
  config.yaml: |
    {{- include "runtime-enforcer.collectorConfiguration" . | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "otel-collector") | nindent 2 }}
spec:
  # Multiple replicas would each hold partial counts.
  replicas: 1
  selector:
    matchLabels:
      {{- include "runtime-enforcer.selector" (list . "otel-collector") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "runtime-enforcer.podLabels" (list . "otel-collector" $collector) | nindent 8 }}
      annotations:
        checksum/config: {{ include "runtime-enforcer.collectorConfiguration" . | sha256sum }}
        {{- with $collector.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      # The collector does not use the Kubernetes API.
      automountServiceAccountToken: false
      {{- with include "runtime-enforcer.placement" (list . $collector) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      securityContext:
        {{- toYaml $podSecurity | nindent 8 }}
      containers:
        - name: otel-collector
          {{- include "runtime-enforcer.image" (list . $collector.image "otel-collector") | nindent 10 }}
          args:
            - --config=/etc/otel/config.yaml
          {{- include "runtime-enforcer.environment" (list $collector) | nindent 10 }}
          ports:
            - name: otlp-grpc
              containerPort: 4317
            - name: metrics
              containerPort: 9090
            - name: health
              containerPort: 13133
          startupProbe:
            {{- include "runtime-enforcer.startupProbe" "/" | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /
              port: health
            periodSeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml $collector.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: config
              mountPath: /etc/otel
              readOnly: true
            - name: certs
              mountPath: /etc/otel-collector/certs
              readOnly: true
            {{- with $collector.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with $collector.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: config
          configMap:
            name: {{ $name }}
        - name: certs
          {{- include "runtime-enforcer.certificateVolume" (dict
            "context" .
            "part" "collector"
            "dnsNames" (include "runtime-enforcer.collectorDnsNames" . | fromYamlArray)
            "group" $podSecurity.fsGroup
            "needed" true
          ) | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "otel-collector") | nindent 2 }}
spec:
  selector:
    {{- include "runtime-enforcer.selector" (list . "otel-collector") | nindent 4 }}
  ports:
    - name: otlp-grpc
      port: 4317
      targetPort: otlp-grpc
    - name: metrics
      port: 9090
      targetPort: metrics
{{- end }}
