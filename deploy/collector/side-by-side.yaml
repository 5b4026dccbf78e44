# A Collector that sends logs to Loki and Bonghwa, and traces to Tempo and Bonghwa. See ../moving-in.md.
# Add your metrics pipeline unchanged. Prometheus forwards the metrics, so a second exporter would double them.
receivers:
  otlp:
    protocols:
      grpc: { endpoint: "${env:LISTEN_GRPC:-127.0.0.1:4317}" }
      http: { endpoint: "${env:LISTEN_HTTP:-127.0.0.1:4318}" }
processors:
  # This processor also hides a full queue from the senders. Their retries would reach the healthy system twice.
  batch: { timeout: 1s, send_batch_size: 2048, send_batch_max_size: 2048 }
# Each exporter has its own queue, and retries for five minutes. An outage of one system does not delay the others.
exporters:
  otlp_http/loki:
    endpoint: ${env:LOKI_OTLP}
  otlp_grpc/tempo:
    endpoint: ${env:TEMPO_OTLP}
    tls: { insecure: true }
  otlp_grpc/bonghwa:
    endpoint: ${env:BONGHWA_OTLP}
    tls: { insecure: true }
service:
  pipelines:
    logs: { receivers: [otlp], processors: [batch], exporters: [otlp_http/loki, otlp_grpc/bonghwa] }
    traces: { receivers: [otlp], processors: [batch], exporters: [otlp_grpc/tempo, otlp_grpc/bonghwa] }
