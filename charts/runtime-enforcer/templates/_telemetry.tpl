{{/* The collector strategy. `global.otel.endpoint` replaces the bundled collector. */}}
{{- define "runtime-enforcer.collectorStrategy" -}}
{{- $strategy := .Values.telemetry.collectorStrategy -}}
{{- if and (eq $strategy "default") ((include "runtime-enforcer.global" . | fromJson).otel).endpoint }}external{{ else }}{{ $strategy }}{{ end }}
{{- end }}

{{/* The configuration of the bundled collector, with the user's exporters in its pipeline of logs. */}}
{{- define "runtime-enforcer.collectorConfiguration" -}}
{{- $text := .Files.Get "files/otel-collector.yaml" -}}
{{- with .Values.telemetry.defaultCollector.exporters }}
{{- $config := fromYaml $text }}
{{- $logs := $config.service.pipelines.logs }}
{{- range $id, $settings := . }}
{{- if or (hasKey $config.exporters $id) (hasKey $config.connectors $id) }}
{{- fail (printf "telemetry.defaultCollector.exporters: the chart's own configuration of the collector already uses the name %s. Give your exporter a name with a suffix, such as %s/mine." $id $id) }}
{{- end }}
{{- $_ := set $config.exporters $id $settings }}
{{- $_ := set $logs "exporters" (append $logs.exporters $id) }}
{{- end }}
{{- $text = toYaml $config }}
{{- end }}
{{- $text }}
{{- end }}

{{/* `telemetry.externalCollector`, with its empty fields taken from `global.otel`, as JSON. */}}
{{- define "runtime-enforcer.externalCollector" -}}
{{- $otel := (include "runtime-enforcer.global" . | fromJson).otel | default dict -}}
{{- $external := deepCopy .Values.telemetry.externalCollector -}}
{{- range $name, $value := dict
  "endpoint" $otel.endpoint
  "otelCollectorCertificateSecret" $otel.caSecretName
  "otelCollectorClientCertificateSecret" $otel.clientCertificateSecretName
}}
{{- $_ := set $external $name (get $external $name | default $value) }}
{{- end }}
{{- toJson $external }}
{{- end }}

{{/* A map in the format of OpenTelemetry's variables: KEY=VALUE,… with percent-encoded values. */}}
{{- define "runtime-enforcer.otelPairs" -}}
{{- $pairs := list -}}
{{- range $key, $value := . }}{{ $pairs = append $pairs (printf "%s=%s" $key (urlquery $value | replace "+" "%20")) }}{{ end }}
{{- join "," $pairs | quote }}
{{- end }}

{{/* Fails for settings of an external collector with which no record would arrive. kubelet expands $(NAME) later. */}}
{{- define "runtime-enforcer.checkExternalCollector" -}}
{{- $host := `(\[[0-9a-fA-F:.]+\]|[^\s:/\[\]]+)` -}}
{{- $port := `:([1-9]\d{0,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])` -}}
{{- $where := printf "telemetry.externalCollector.endpoint or global.otel.endpoint: %q is not a valid address for the protocol %s" .endpoint .protocol -}}
{{- if or (not .endpoint) (contains "$(" .endpoint) }}
{{- else if eq .protocol "grpc" }}
{{- if not (regexMatch (printf `^(https?://%s(%s)?|%s%s)/?$` $host $port $host $port) .endpoint) }}
{{- fail (printf "%s. Write HOST:PORT, or a URL without a path. If your collector accepts OTLP over HTTP, set telemetry.externalCollector.protocol to http/protobuf instead." $where) }}
{{- end }}
{{- else if not (regexMatch (printf `^((?i:https?)://([^/@]*@)?%s(%s)?([/?].*)?|%s:443/?)$` $host $port $host) .endpoint) }}
{{- fail (printf "%s. Write a URL, such as https://collector:4318" $where) }}
{{- end }}
{{- end }}

{{/* Warnings for the headers that the programs ignore. Earlier releases accepted them, so they must not fail an upgrade. */}}
{{- define "runtime-enforcer.headerWarnings" -}}
{{- range $name, $value := .Values.telemetry.externalCollector.headers }}
{{- if or (not (regexMatch `^[\w.-]+$` $name)) (hasSuffix "-bin" (lower $name)) (not (regexMatch `^[ -~]*$` $value)) }}

WARNING: telemetry.externalCollector.headers: {{ quote $name }} is not sent, because its name or value is invalid.
A name may contain only letters, digits, "_", "." and "-", and must not end with -bin. A value must be one line of ASCII.
{{- end }}
{{- end }}
{{- end }}

{{/* Environment variables for OTLP export. Arguments: (list context component). */}}
{{- define "runtime-enforcer.telemetryEnvironment" -}}
{{- $context := index . 0 -}}
{{- $strategy := include "runtime-enforcer.collectorStrategy" $context -}}
{{- if eq $strategy "default" -}}
{{- /* The bundled collector adds up, so it must not receive a record twice. */ -}}
- name: RUNTIME_ENFORCER_OTLP_DELIVERY
  value: at-most-once
- name: OTEL_EXPORTER_OTLP_ENDPOINT
  value: https://{{ include "runtime-enforcer.collectorService" $context }}.{{ $context.Release.Namespace }}.svc.{{ $context.Values.kubernetesClusterDomain }}:4317
- name: OTEL_EXPORTER_OTLP_PROTOCOL
  value: grpc
- name: OTEL_EXPORTER_OTLP_CERTIFICATE
  value: /etc/runtime-enforcer/certs/ca.crt
{{- /* The agent uses the client certificate in this directory by default. */}}
{{- if eq (index . 1) "controller" }}
- name: OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE
  value: /etc/runtime-enforcer/certs/tls.crt
- name: OTEL_EXPORTER_OTLP_CLIENT_KEY
  value: /etc/runtime-enforcer/certs/tls.key
{{- end }}
{{- else if eq $strategy "external" -}}
{{- $external := include "runtime-enforcer.externalCollector" $context | fromJson -}}
{{- include "runtime-enforcer.checkExternalCollector" $external -}}
- name: OTEL_EXPORTER_OTLP_ENDPOINT
  value: {{ required "telemetry.externalCollector.endpoint is required, because telemetry.collectorStrategy is external. Set it to the address of your collector, as HOST:PORT for grpc or as a URL for http/protobuf, or choose another telemetry.collectorStrategy." $external.endpoint | quote }}
- name: OTEL_EXPORTER_OTLP_PROTOCOL
  value: {{ $external.protocol }}
{{- /* The variable above is a base URL. This value's path is used as it is. */}}
{{- if and (ne $external.protocol "grpc") (regexMatch "^([a-z]+://[^/]+/.|[^/]+/[^/])" $context.Values.telemetry.externalCollector.endpoint) }}
- name: OTEL_EXPORTER_OTLP_LOGS_ENDPOINT
  value: {{ $external.endpoint | quote }}
{{- end }}
{{- if and $external.headers $external.headersSecret }}
{{- fail "telemetry.externalCollector: headers and headersSecret are both set, but the chart can use only one of them. Move all headers into the Secret, or remove headersSecret." }}
{{- else if $external.headers }}
- name: OTEL_EXPORTER_OTLP_HEADERS
  value: {{ include "runtime-enforcer.otelPairs" $external.headers }}
{{- else if $external.headersSecret }}
- name: OTEL_EXPORTER_OTLP_HEADERS
  valueFrom:
    secretKeyRef:
      name: {{ $external.headersSecret | quote }}
      key: headers
      optional: true
{{- end }}
{{- if $external.otelCollectorCertificateSecret }}
- name: OTEL_EXPORTER_OTLP_CERTIFICATE
  value: /tmp/otel-collector-certs/ca.crt
{{- end }}
{{- if $external.otelCollectorClientCertificateSecret }}
- name: OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE
  value: /tmp/otel-collector-client-certs/tls.crt
- name: OTEL_EXPORTER_OTLP_CLIENT_KEY
  value: /tmp/otel-collector-client-certs/tls.key
{{- end }}
{{- end }}
{{- with $context.Values.clusterName }}
- name: OTEL_RESOURCE_ATTRIBUTES
  value: {{ include "runtime-enforcer.otelPairs" (dict "k8s.cluster.name" .) }}
{{- end }}
{{- end }}

{{/* The Secrets of an external collector, as a YAML map by volume name. Used for both volumes and mounts. */}}
{{- define "runtime-enforcer.telemetrySecrets" -}}
{{- $secrets := dict -}}
{{- if eq (include "runtime-enforcer.collectorStrategy" .) "external" -}}
{{- $external := include "runtime-enforcer.externalCollector" . | fromJson -}}
{{- with $external.otelCollectorCertificateSecret }}
{{- $_ := set $secrets "otel-collector-certs" (dict "secret" . "path" "/tmp/otel-collector-certs" "keys" (list "ca.crt")) }}
{{- end }}
{{- with $external.otelCollectorClientCertificateSecret }}
{{- $_ := set $secrets "otel-collector-client-certs" (dict "secret" . "path" "/tmp/otel-collector-client-certs" "keys" (list "tls.crt" "tls.key")) }}
{{- end }}
{{- end -}}
{{- toYaml $secrets }}
{{- end }}

{{- define "runtime-enforcer.telemetryMounts" -}}
{{- range $name, $secret := include "runtime-enforcer.telemetrySecrets" . | fromYaml }}
- name: {{ $name }}
  mountPath: {{ $secret.path }}
  readOnly: true
{{- end }}
{{- end }}

{{- define "runtime-enforcer.telemetryVolumes" -}}
{{- range $name, $secret := include "runtime-enforcer.telemetrySecrets" . | fromYaml }}
- name: {{ $name }}
  secret:
    secretName: {{ $secret.secret }}
    # A missing Secret must not keep an agent from starting.
    optional: true
    defaultMode: 288 # 0440, which YAML 1.2 would not read as an octal number
    items:
      {{- range $secret.keys }}
      - key: {{ . }}
        path: {{ . }}
      {{- end }}
{{- end }}
{{- end }}
