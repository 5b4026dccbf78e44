# How OTLP records look in LogQL. replay.rs describes the format.
otlp:
  resourceLogs:
    - resource:
        attributes:
          - { key: service.name, value: { stringValue: shop } }
          - { key: k8s.pod.name, value: { stringValue: shop-0 } }
          - { key: deployment.environment.name, value: { stringValue: prod } }
          - { key: host.name, value: { stringValue: h1 } }
      scopeLogs:
        - scope: { name: cart, version: "1.2", attributes: [{ key: lib.kind, value: { stringValue: web } }] }
          logRecords:
            - timeUnixNano: "<1>"
              observedTimeUnixNano: "<2>"
              severityNumber: 17
              severityText: Error
              traceId: 0123456789abcdef0123456789abcdef
              spanId: 0123456789abcdef
              flags: 1
              eventName: cart.paid
              body: { stringValue: paid }
              attributes:
                - { key: http.status-code, value: { intValue: "503" } }
                - { key: load, value: { doubleValue: 0.25 } }
                - { key: ok, value: { boolValue: true } }
                - { key: tags, value: { arrayValue: { values: [{ stringValue: a }, { intValue: "1" }] } } }
                - key: user
                  value: &map
                    kvlistValue:
                      values: [{ key: home, value: { kvlistValue: { values: [{ key: zip, value: { intValue: "7" } }] } } }]
    - scopeLogs:
        - logRecords:
            - { timeUnixNano: "<1>", body: *map }
            - { timeUnixNano: "<2>", body: { bytesValue: /wD+gA== } }
            - { timeUnixNano: "<3>", body: { intValue: "42" } }
            - { timeUnixNano: "<4>" }
            - { observedTimeUnixNano: "<5>", body: { stringValue: "zero \0 byte" } }
    - resource: { attributes: [{ key: service.name, value: { stringValue: levels } }] }
      scopeLogs:
        - logRecords:
            - timeUnixNano: "<1>"
              severityText: INFO
              attributes: [{ key: detected_level, value: { stringValue: critical } }]
            - { timeUnixNano: "<2>", severityNumber: 9, attributes: [{ key: level, value: { stringValue: DEBUG } }] }
            - { timeUnixNano: "<3>", severityNumber: 9, severityText: Warning }
            - { timeUnixNano: "<4>", severityNumber: 4, body: { stringValue: level=error } }
            - { timeUnixNano: "<5>", severityNumber: 21 }
            - { timeUnixNano: "<6>", body: { stringValue: '{"msg":"ERROR x","log":{"level":"info"}}' } }
            - { timeUnixNano: "<7>", body: { stringValue: msg=ERROR lvl=debug } }
            - { timeUnixNano: "<8>", body: { stringValue: "[error] failed" } }
            - { timeUnixNano: "<9>", body: { stringValue: hello } }
push:
  pushed: [{ stream: { app: shop, level: warn }, values: [["<1>", level=error, { severity: info }]] }]

cases:
  - ask: query_range?query={k8s_pod_name="shop-0"}
    headers: { X-Loki-Response-Encoding-Flags: categorize-labels }
    /data/result/0/stream: { service_name: shop, k8s_pod_name: shop-0, deployment_environment_name: prod }
    /data/result/0/values:
      - - "<1>"
        - paid
        - structuredMetadata:
            detected_level: error
            event_name: cart.paid
            flags: "1"
            host_name: h1
            http_status_code: "503"
            lib_kind: web
            load: "0.25"
            observed_timestamp: "<2>"
            ok: "true"
            scope_name: cart
            scope_version: "1.2"
            severity_number: "17"
            severity_text: Error
            span_id: 0123456789abcdef
            tags: '["a",1]'
            trace_id: 0123456789abcdef0123456789abcdef
            user_home_zip: "7"
  - { ask: labels, /data: [deployment_environment_name, k8s_pod_name, service_name] }
  - { ask: label/service_name/values, /data: [levels, shop, unknown_service] }
  - { ask: 'query_range?query={service_name=~".+"} | http_status_code="503" | load="0.25" | ok="true"', lines: [paid] }
  - { ask: 'query_range?query={service_name=~".+"} | http_status_code>=500 | load<0.5 | severity_number>16', lines: [paid] }
  - { ask: 'query_range?query={service_name=~".+"} | user_home_zip="7"', lines: [paid] }
  - { ask: 'query_range?query={service_name=~".+"} | tags=`["a",1]`', lines: [paid] }
  - { ask: 'query_range?query={service_name=~".+"} | host_name="h1" | scope_name="cart" | lib_kind="web"', lines: [paid] }
  - { ask: 'query_range?query={service_name=~".+"} | trace_id="0123456789abcdef0123456789abcdef"', lines: [paid] }
  - ask: query?query=sum by (user_home_zip, host_name) (sum_over_time({service_name="shop"} | unwrap load [1m]))&time=<60>
    /data/result: [{ metric: { user_home_zip: "7", host_name: h1 }, value: [<60s>, "0.25"] }]

  # Bodies that are not text look as in SQL.
  - ask: query_range?query={service_name="unknown_service"}
    lines: [&json '{"home":{"zip":7}}', &bytes '{"bytesValue":"/wD+gA=="}', "42", "", "zero \0 byte"]
  - { ask: 'query_range?query={service_name="unknown_service"} |= "zip" | json | home_zip=7', lines: [*json] }
  - { ask: 'query_range?query={service_name="unknown_service"} |= "/wD+gA=="', lines: [*bytes] }

  # The level comes from an existing value, a label, metadata, the severity number, or the line, in this order.
  - ask: query_range?query={service_name="levels"} | line_format "{{.detected_level}}"
    lines: [critical, debug, warn, trace, fatal, info, debug, error, unknown]
  - { ask: 'query_range?query={service_name="levels"} | detected_level="debug"', lines: ["", msg=ERROR lvl=debug] }
  - ask: query?query=topk(1, sum by (detected_level) (count_over_time({service_name="levels"}[1m])))&time=<60>
    /data/result: [{ metric: { detected_level: debug }, value: [<60s>, "2"] }]
  - { ask: 'query_range?query={app="shop"} | line_format "{{.detected_level}}"', headers: { X-Scope-OrgID: pushed }, lines: [warn] }
