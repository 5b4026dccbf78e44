# Bonghwa answers PromQL, LogQL, TraceQL, and SQL through the Infinity plugin.
apiVersion: 1
datasources:
  - name: Bonghwa SQL
    uid: bonghwa-sql
    type: yesoreyeram-infinity-datasource
    access: proxy
    url: $BONGHWA_API
    isDefault: true
    jsonData:
      allowedHosts: [$BONGHWA_API]
    # With auth: jsonData.auth_method: bearerToken, and
    # secureJsonData: { bearerToken: $BONGHWA_TOKEN }
  - name: Bonghwa metrics
    uid: bonghwa-metrics
    type: prometheus
    access: proxy
    url: $BONGHWA_API/prometheus
    jsonData:
      httpMethod: POST
      prometheusType: Prometheus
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
      # A span opens the lines of its trace, in all services.
      tracesToLogsV2:
        datasourceUid: bonghwa-logs
        spanStartTimeShift: -5m
        spanEndTimeShift: 5m
        customQuery: true
        query: '{service_name=~".+"} | trace_id="$${__span.traceId}"'
