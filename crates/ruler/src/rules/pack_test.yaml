rule_files: [pack.yaml]
tests:
  - input_series:
      - { series: 'up{job="collector"}', values: 1x10 }
      - { series: 'app_target_info{job="collector", exported_job="shop/gone"}', values: 1 1 stale }
      - { series: 'app_target_info{job="collector", exported_job="well"}', values: 1x10 }
      - { series: 'up{job="dead-collector"}', values: 1 0x9 }
      - { series: 'target_info{job="dead-collector", exported_job="unknown"}', values: 1 stale }
      - { series: 'up{job="silent", bonghwa_source="otlp"}', values: 1 0x9 }
      - { series: 'up{job="well", instance="old", bonghwa_source="otlp"}', values: 1 0x9 }
      - { series: 'up{job="well", instance="new", bonghwa_source="otlp"}', values: 1x10 }
      - { series: 'app_jvm_cpu_recent_utilization_ratio{job="collector", exported_job="busy"}', values: 0.95x10 }
      - { series: 'node_cpu_seconds_total{job="well", mode="idle"}', values: 0+30x10 }
      - { series: 'target_info{job="full", cluster="a"}', values: 1x10 }
      - { series: 'jvm_memory_used_bytes{job="full", jvm_memory_type="heap"}', values: 95x10 }
      - { series: 'jvm_memory_limit_bytes{job="full", jvm_memory_type="heap"}', values: 100x10 }
      - { series: 'traces_spanmetrics_latency_bucket{service="slow", span_kind="SPAN_KIND_SERVER", le="4"}', values: 0+9x10 }
      - { series: 'traces_spanmetrics_latency_bucket{service="slow", span_kind="SPAN_KIND_SERVER", le="+Inf"}', values: 0+9x10 }
      - { series: 'traces_spanmetrics_latency_count{service="slow", span_kind="SPAN_KIND_SERVER"}', values: 0+9x10 }
      - { series: probe_success, values: 0x10 }
      - { series: probe_ssl_earliest_cert_expiry, values: 500000x10 }
    promql_expr_test:
      - expr: count by (alertname, service, cluster) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { value: 1, labels: '{alertname="ServiceDown", service="gone"}' }
          - { value: 1, labels: '{alertname="ServiceDown", service="dead-collector"}' }
          - { value: 1, labels: '{alertname="ServiceDown", service="silent"}' }
          - { value: 1, labels: '{alertname="HighCpu", service="busy"}' }
          - { value: 1, labels: '{alertname="HighMemory", service="full", cluster="a"}' }
          - { value: 1, labels: '{alertname="HighLatency", service="slow"}' }
          - { value: 1, labels: '{alertname="ProbeFailed"}' }
          - { value: 1, labels: '{alertname="CertificateExpiring"}' }
