# The bundled OpenTelemetry Collector receives events from the agents and the controller, and exports their totals to
# Prometheus. Environment variables override the addresses and the certificate directory.
extensions:
  health_check:
    endpoint: ${env:HEALTH_ADDRESS:-0.0.0.0:13133}

receivers:
  otlp:
    protocols:
      grpc:
        endpoint: ${env:OTLP_ADDRESS:-0.0.0.0:4317}
        max_recv_msg_size_mib: 4
        tls:
          cert_file: ${env:CERTIFICATES:-/etc/otel-collector/certs}/tls.crt
          key_file: ${env:CERTIFICATES:-/etc/otel-collector/certs}/tls.key
          # Clients need a certificate from the product's CA.
          client_ca_file: ${env:CERTIFICATES:-/etc/otel-collector/certs}/ca.crt
          client_ca_file_reload: true
          reload_interval: 1m
          min_version: '1.3'

connectors:
  signal_to_metrics:
    # Skip an invalid record without dropping the rest of its batch.
    error_mode: ignore
    logs:
      # The `count` attribute is the number of violations in the record.
      - name: runtime_enforcer_violations
        description: The number of times that a container ran, or tried to run, a program that its policy does not allow.
        conditions:
          - log.body == "policy_violation"
        include_resource_attributes: &none
          - key: runtime_enforcer.none
            optional: true
        attributes: &labels
          - key: policy.name
          - key: k8s.namespace.name
          - key: action
          - key: node.name
        sum:
          value: Int(log.attributes["count"])
          monotonic: true
      - name: runtime_enforcer_acknowledge
        description: The number of violations that users have acknowledged.
        conditions:
          - log.body == "policy_violation_acknowledged"
        include_resource_attributes: *none
        attributes: *labels
        sum:
          value: '1'
          monotonic: true

processors:
  memory_limiter:
    check_interval: 1s
    limit_percentage: 80
    spike_limit_percentage: 20
  deltatocumulative:
    max_stale: 24h
    max_streams: 50000

exporters:
  # Logs one line per event.
  debug:
    verbosity: normal
  prometheus:
    endpoint: ${env:METRICS_ADDRESS:-0.0.0.0:9090}
    metric_expiration: 24h
    without_scope_info: true

service:
  extensions: [health_check]
  pipelines:
    logs:
      receivers: [otlp]
      processors: [memory_limiter]
      exporters: [signal_to_metrics, debug]
    metrics:
      receivers: [otlp, signal_to_metrics]
      processors: [memory_limiter, deltatocumulative]
      exporters: [prometheus]
  telemetry:
    metrics:
      level: none
