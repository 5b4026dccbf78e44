# The built-in rules. pack.rs fills in each @NAME@, and takes the annotations that end in _ko for Korean.
# A series that a Collector's prometheus exporter serves has a prefix, and names its service in exported_job.
# A rule with a `watcher` is evaluated by code: see watch/mod.rs. Only older rulers use its `expr`.
groups:
  - name: logs
    language: sql
    interval: 1s
    rules:
      - alert: ErrorLogs
        expr: >-
          SELECT service_name AS service, count(*) AS value FROM logs
          WHERE severity_number >= 17 AND time > now() - INTERVAL '@ERROR_SECONDS@ seconds' GROUP BY service_name
        labels: { severity: critical }
        annotations:
          watcher: errors
          investigate: errors
          title: Error logs
          title_ko: 오류 로그

  - name: availability
    interval: 5s
    rules:
      - alert: ServiceDown
        expr: >-
          max by (job) (up{bonghwa_source="otlp"}) == 0
          or (
            group by (exported_job) (
              last_over_time(target_info{exported_job!=""}[1h]) and on (job, instance) up == 1
              or last_over_time(@PREFIX@target_info{exported_job!=""}[1h]) and on (job, instance) up == 1)
            unless group by (exported_job) (target_info{exported_job!=""} or @PREFIX@target_info{exported_job!=""}))
        labels:
          severity: critical
          service: &service '{{ or $labels.exported_job $labels.job | reReplaceAll "^[^/]*/" "" }}'
        annotations:
          watcher: services
          title: Service down
          title_ko: 서비스 중단
      - alert: InstanceLost
        expr: &nothing vector(0) > 0
        labels: { severity: warning }
        annotations: { watcher: services, title: Instance lost, title_ko: 인스턴스 중단 }
      - alert: CrashLoop
        expr: *nothing
        labels: { severity: critical }
        annotations: { watcher: services, title: Crash loop, title_ko: 반복 재시작 }
      - alert: ServiceDown
        expr: up{bonghwa_source=""} == 0
        for: 30s
        keep_firing_for: 30s
        labels: { severity: critical, service: *service }
        annotations:
          title: Service down
          title_ko: 서비스 중단
          summary: The instance cannot be scraped
          summary_ko: 인스턴스의 메트릭을 수집할 수 없습니다
      - alert: ProbeFailed
        expr: probe_success == 0
        for: 20s
        keep_firing_for: 30s
        labels: { severity: critical }
        annotations:
          title: Probe failed
          title_ko: 접속 확인 실패
          summary: The address gives no good answer
          summary_ko: 주소가 정상적으로 응답하지 않습니다

  - name: performance
    interval: @EIGHTH_WINDOW@
    rules:
      - alert: FailedRequests
        expr: *nothing
        keep_firing_for: @WINDOW@
        labels: { severity: critical }
        annotations: { watcher: requests, investigate: failures, title: Failed requests, title_ko: 요청 실패 }
      - alert: RequestsStopped
        expr: *nothing
        labels: { severity: warning }
        annotations: { watcher: requests, title: Requests stopped, title_ko: 요청 중단 }
      - alert: HighLatency
        expr: >-
          histogram_quantile(0.95, sum by (le, service, span_name) (
            rate(traces_spanmetrics_latency_bucket{span_kind="SPAN_KIND_SERVER"}[2m]))) > @LATENCY@
          and sum by (service, span_name) (
            increase(traces_spanmetrics_latency_count{span_kind="SPAN_KIND_SERVER"}[2m])) >= 10
        for: @HALF_WINDOW@
        keep_firing_for: @WINDOW@
        labels: { severity: warning }
        annotations:
          watcher: requests
          investigate: latency
          title: High latency
          title_ko: 응답 지연
      - alert: HighCpu
        expr: >-
          ((max by (@INSTANCE@) (jvm_cpu_recent_utilization_ratio or @PREFIX@jvm_cpu_recent_utilization_ratio))
          * on (@INSTANCE@) group_left (@IDENTITY@) (@RESOURCES@
            or on (@INSTANCE@) group by (@INSTANCE@) (jvm_cpu_recent_utilization_ratio or @PREFIX@jvm_cpu_recent_utilization_ratio))
          or 1 - avg by (job, instance) (rate(node_cpu_seconds_total{mode="idle"}[3m]))) > @CPU@
        for: 5m
        keep_firing_for: 2m
        labels: { severity: warning, service: *service }
        annotations: { title: High CPU, title_ko: CPU 사용량 높음 }
      - alert: HighMemory
        expr: >-
          ((sum by (@INSTANCE@) (
            jvm_memory_used_bytes{jvm_memory_type="heap"} or @PREFIX@jvm_memory_used_bytes{jvm_memory_type="heap"})
          / sum by (@INSTANCE@) (
            jvm_memory_limit_bytes{jvm_memory_type="heap"} or @PREFIX@jvm_memory_limit_bytes{jvm_memory_type="heap"}))
          * on (@INSTANCE@) group_left (@IDENTITY@) (@RESOURCES@
            or on (@INSTANCE@) group by (@INSTANCE@) (jvm_memory_limit_bytes or @PREFIX@jvm_memory_limit_bytes))
          or 1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes) > @MEMORY@
        for: 5m
        keep_firing_for: 2m
        labels: { severity: warning, service: *service }
        annotations: { title: High memory, title_ko: 메모리 사용량 높음 }
      - alert: CertificateExpiring
        expr: floor((probe_ssl_earliest_cert_expiry - time()) / 86400) < 14
        labels: { severity: warning }
        annotations:
          title: Certificate expiring
          title_ko: 인증서 만료 임박
          summary: 'Days until the certificate ends: {{ $value }}'
          summary_ko: 인증서 만료까지 {{ $value }}일 남았습니다
