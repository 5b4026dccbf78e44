# Bonghwa answers PromQL, LogQL, TraceQL, and SQL through the Infinity plugin.
apiVersion: 1
datasources:
  - name: Bonghwa SQL
    uid: bonghwa-sql
    type: yesoreyeram-infinity-datasource
    access: proxy
    url: $BONGHWA_API
    jsonData:
      allowedHosts: [$BONGHWA_API]
    # With auth: jsonData.auth_method: bearerToken, and
    # secureJsonData: { bearerToken: $BONGHWA_TOKEN }
  - name: Bonghwa metrics
    uid: bonghwa-metrics
    type: prometheus
    access: proxy
    url: $BONGHWA_API/prometheus
    isDefault: true
    jsonData:
      httpMethod: POST
      prometheusType: Prometheus
      prometheusVersion: 2.50.1
      # OpenTelemetry SDKs send metrics once a minute by default. Rates need a longer window than that.
      timeInterval: 30s
      # An exemplar opens its trace.
      exemplarTraceIdDestinations:
        - { name: trace_id, datasourceUid: bonghwa-traces }
  - name: Bonghwa logs
    uid: bonghwa-logs
    type: loki
    access: proxy
    url: $BONGHWA_API
    jsonData:
      # A line opens its trace. `$$` keeps Grafana from reading an environment variable.
      derivedFields:
        - name: trace_id
          matcherType: label
          matcherRegex: trace_id
          datasourceUid: bonghwa-traces
          url: $${__value.raw}
  - name: Bonghwa traces
    uid: bonghwa-traces
    type: tempo
    access: proxy
    url: $BONGHWA_API/tempo
    jsonData:
      # The service graph needs metrics.service_graph.enabled.
      serviceMap: { datasourceUid: bonghwa-metrics }
      # A span opens the lines of its trace, in all services. Grafana removes the leading zeros of a 64-bit id.
      tracesToLogsV2: &logs
        datasourceUid: bonghwa-logs
        spanStartTimeShift: -5m
        spanEndTimeShift: 5m
        customQuery: true
        query: '{service_name=~".+"} | trace_id=~"$${__span.traceId}|0000000000000000$${__span.traceId}"'
      # A span opens the span metrics of its service.
      tracesToMetrics:
        datasourceUid: bonghwa-metrics
        spanStartTimeShift: -30m
        spanEndTimeShift: 30m
        tags: [{ key: service.name, value: service }]
        queries:
          - name: Calls and errors
            query: sum by (span_name, status_code) (rate(traces_spanmetrics_calls_total{$$__tags}[5m]))
          - name: Latency, p95
            query: histogram_quantile(0.95, sum by (le, span_name) (rate(traces_spanmetrics_latency_bucket{$$__tags}[5m])))
      nodeGraph: { enabled: true }
  - name: Bonghwa Jaeger
    uid: bonghwa-jaeger
    type: jaeger
    access: proxy
    url: $BONGHWA_API/jaeger
    jsonData:
      tracesToLogsV2: *logs
