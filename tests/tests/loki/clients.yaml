# The requests of Loki's clients. replay.rs describes the format.
push:
  default:
    - stream: { app: shop, env: prod }
      values:
        - ["<10>", &a "level=info took=12ms size=2KB status=200", { order: A1 }]
        - ["<20>", &b "level=error took=1.5s size=3KB status=500", { order: B2 }]
        - ["<70>", &c "level=info took=30ms size=2KB status=200"]
    - stream: { app: shop, env: dev }
      values: [["<30>", &j '{"level":"warn","user":{"id":7},"ok":true,"load":0.5}']]
    - stream: { job: mail }
      values:
        - ["<1>", &m1 INFO sent mail 101 to the relay]
        - ["<2>", &m2 INFO sent mail 202 to the relay]
        - ["<61>", &m3 INFO sent mail 303 to the relay]
  a: [{ stream: { app: shop }, values: [["<1>", of a]] }]
  b: [{ stream: { app: shop }, values: [["<2>", of b]] }]
  traced:
    - stream: { app: web }
      values: [["<1>", begin, &trace { trace_id: 0123456789abcdef0123456789abcdef }], ["<3>", other], ["<5>", end, *trace]]
    - stream: { app: db }
      values: [["<2>", unrelated], ["<4>", failed, *trace]]

cases:
  # Grafana's data source: the health check and the query editor.
  - ask: query?direction=backward&query=vector(1)+vector(1)&time=4000000000
    /status: success
    /data/resultType: vector
    /data/result: [{ metric: {}, value: [4000000000, "2"] }]
  - { ask: status/buildinfo, /version: 3.6.0 }
  - { ask: labels, body: { status: success, data: [app, env, job, service_name] } }
  - { ask: 'labels?query={job="mail"}', /data: [job, service_name] }
  - { ask: "labels?since=1h", /data: [] }
  - { ask: "label/env/values?start=<65>&end=<120>", /data: [prod] }
  - { ask: label/service_name/values, body: { status: success, data: [mail, shop] } }
  - { ask: 'label/env/values?query={app="shop", env!="dev"}', /data: [prod] }
  - { ask: label/order/values, /data: [] }
  - ask: series?match[]={app="shop"}&match[]={env="prod"}&match[]={job=~"m.*"}
    /status: success
    /data: &series
      - &prod { app: shop, env: prod, service_name: shop }
      - &dev { app: shop, env: dev, service_name: shop }
      - &mail { job: mail, service_name: mail }
  - { ask: 'index/stats?query={app="shop"}', /streams: 2, /entries: 4, /bytes: 174, positive: [/chunks] }
  - { ask: 'index/stats?query={app="none"}', body: { streams: 0, chunks: 0, entries: 0, bytes: 0 } }
  - { ask: 'format_query?query={foo= "bar"}|="a"|json', body: { status: success, data: '{foo="bar"} |= "a" | json' } }

  # Explore: lines, log volume, and the context of a line.
  - ask: query_range?direction=backward&limit=1000&query={env="prod"} |= ``&step=1000ms
    headers: &categorize { X-Loki-Response-Encoding-Flags: categorize-labels }
    /status: success
    /data/resultType: streams
    /data/encodingFlags: [categorize-labels]
    /data/result:
      - stream: *prod
        values:
          - ["<70>", *c, { structuredMetadata: { detected_level: info } }]
          - ["<20>", *b, { structuredMetadata: { detected_level: error, order: B2 } }]
          - ["<10>", *a, { structuredMetadata: { detected_level: info, order: A1 } }]
    /data/stats/summary/totalEntriesReturned: 3
    /data/stats/summary/totalPostFilterLines: 3
    positive:
      - /data/stats/summary/totalLinesProcessed
      - /data/stats/summary/totalBytesProcessed
      - /data/stats/summary/bytesProcessedPerSecond
      - /data/stats/summary/linesProcessedPerSecond
      - /data/stats/summary/execTime
  - ask: query_range?query={app="shop"} | order="B2" | logfmt status
    /data/encodingFlags: null
    /data/result:
      - stream: { app: shop, env: prod, service_name: shop, detected_level: error, order: B2, status: "500" }
        values: [["<20>", *b]]
  - { ask: 'query_range?query={app="none"}', /data/resultType: streams, /data/result: [] }
  - ask: query_range?query=sum by (level, detected_level) (count_over_time({app="shop"} |= `` | drop __error__[1m]))&step=60000ms
    headers: *categorize
    /data/resultType: matrix
    /data/result:
      - { metric: { detected_level: info }, values: [[<60s>, "1"], [<120s>, "1"]] }
      - { metric: { detected_level: warn }, values: [[<60s>, "1"]] }
      - { metric: { detected_level: error }, values: [[<60s>, "1"]] }
  - { ask: 'query_range?direction=backward&query={app="shop",env="prod",service_name="shop"}&start=<0>&end=<20>', lines: [*a] }
  - { ask: 'query_range?direction=forward&query={app="shop",env="prod",service_name="shop"}&start=<20>&end=<120>', lines: [*b, *c] }
  # The form of this request is from grafana/grafana#70852.
  - ask: query?direction=backward&limit=1000&query=sum  (count_over_time({env="dev"} | json |level="warn"[21600s]))&time=<60s>095000000
    /data/result: [{ metric: {}, value: [<60s>.095, "1"] }]
    positive: [/data/stats/summary/totalLinesProcessed]

  # Logs Drilldown. See grafana/logs-drilldown#1640 and metrico/gigapipe#611.
  - { ask: drilldown-limits, /limits/volume_enabled: true, /limits/discover_log_levels: true, /pattern_ingester_enabled: true }
  - ask: index/volume?query={service_name=~`.+`}&start=<hour>:00:00.000Z&end=<hour>:02:00.300Z&limit=5000
    /status: success
    /data/resultType: vector
    /data/result/0: { metric: { service_name: shop }, value: [<120s>.3, "174"] }
    /data/result/1: { metric: { service_name: mail }, value: [<120s>.3, "93"] }
    /data/result/2: null
  - ask: index/volume?query={app="shop", env=~".+"}&limit=1
    /data/result: [{ metric: { app: shop, env: prod }, value: [<120s>, "121"] }]
  - ask: index/volume?query={service_name=~".+"}&targetLabels=env
    /data/result: [{ metric: { env: prod }, value: [<120s>, "121"] }, { metric: { env: dev }, value: [<120s>, "53"] }]
  - ask: index/volume?query={app="shop"}&targetLabels=app,env&aggregateBy=labels
    /data/result: [{ metric: { app: "" }, value: [<120s>, "174"] }, { metric: { env: "" }, value: [<120s>, "174"] }]
  - ask: index/volume_range?query={job="mail"}&step=60
    /data/resultType: matrix
    /data/result: [{ metric: { job: mail }, values: [[<60s>, "62"], [<120s>, "31"]] }]
  - ask: detected_labels?query={service_name="shop"}
    body:
      detectedLabels: [{ label: app, cardinality: 1 }, { label: env, cardinality: 2 }, { label: service_name, cardinality: 1 }]
  - ask: 'detected_fields?query={env="prod"}     | json  | logfmt | drop __error__, __error_details__ '
    /fields:
      - { label: detected_level, type: string, cardinality: 2, parsers: null }
      - { label: order, type: string, cardinality: 2, parsers: null }
      - { label: level, type: string, cardinality: 2, parsers: [logfmt] }
      - { label: took, type: duration, cardinality: 3, parsers: [logfmt] }
      - { label: size, type: bytes, cardinality: 2, parsers: [logfmt] }
      - { label: status, type: int, cardinality: 2, parsers: [logfmt] }
  - ask: detected_fields?query={env="dev"}&limit=50
    /limit: 50
    /fields:
      - { label: detected_level, type: string, cardinality: 1, parsers: null }
      - { label: level, type: string, cardinality: 1, parsers: [json], jsonPath: [level] }
      - { label: user_id, type: int, cardinality: 1, parsers: [json], jsonPath: [user, id] }
      - { label: ok, type: boolean, cardinality: 1, parsers: [json], jsonPath: [ok] }
      - { label: load, type: float, cardinality: 1, parsers: [json], jsonPath: [load] }
  - { ask: 'detected_fields?query={env="dev"}&limit=1', /fields/0/cardinality: 1, /fields/1: null }
  - { ask: 'detected_field/status/values?query={app="shop"}', /values: ["200", "500"] }
  - { ask: 'detected_field/detected_level/values?query={app="shop"}', /values: [error, info, warn] }
  - { ask: 'detected_field/took/values?query={app="shop"}&line_limit=1', /values: [30ms] }
  - ask: patterns?query={service_name="mail"}&step=60s
    body:
      status: success
      data: [{ pattern: INFO sent mail <_> to the relay, level: info, samples: [[<0s>, 2], [<60s>, 1]] }]
  - { ask: 'query_range?query={service_name=~".+"} |> `INFO sent mail <_> to the relay`', lines: [*m1, *m2, *m3] }
  - { ask: 'query_range?query={service_name=~".+"} !> `INFO sent mail <_> to the relay`', lines: [*a, *b, *j, *c] }
  - ask: query_range?query={service_name=`shop`} | detected_level="warn" | json | logfmt | drop __error__, __error_details__
    headers: *categorize
    /data/result:
      - stream: *dev
        values:
          - ["<30>", *j, { structuredMetadata: { detected_level: warn }, parsed: { level: warn, user_id: "7", ok: "true", load: "0.5" } }]
  - { ask: 'query_range?query={service_name="shop"} | detected_level="warn" or detected_level="error"', lines: [*b, *j] }
  - ask: query_range?query={service_name=~"(?i).*SH.*"} |~ "(?i)TOOK" | json | logfmt | drop __error__, __error_details__ | took>20ms | size<=2KB
    lines: [*c]
  - ask: query_range?query={service_name="shop"} | json user_id="[\"user\"][\"id\"]" | drop __error__, __error_details__ | user_id="7"
    lines: [*j]
  - ask: query_range?query=sum(count_over_time({service_name="shop" , env != ""} [2m])) by (env)&step=2m
    /data/result: [{ metric: { env: prod }, values: [[<120s>, "3"]] }, { metric: { env: dev }, values: [[<120s>, "1"]] }]
  - ask: query_range?query=sum by (status) (count_over_time({service_name="shop"} | json | logfmt | drop __error__, __error_details__ | status!="" [2m]))&step=2m
    /data/result: [{ metric: { status: "200" }, values: [[<120s>, "2"]] }, { metric: { status: "500" }, values: [[<120s>, "1"]] }]
  - ask: query_range?query=avg_over_time({service_name="shop"} | logfmt | unwrap bytes(size) | __error__="" [1m]) by ()&step=1m
    /data/result: [{ metric: {}, values: [[<60s>, "2500"], [<120s>, "2000"]] }]
  - { ask: 'label/__stream_shard__/values?query={service_name="shop"}', /data: [] }
  - { ask: 'query_range?query={env="dev", __stream_shard__=""}', lines: [*j] }

  # logcli.
  - ask: query_range?direction=FORWARD&limit=2&query={job="mail"}
    /data/result/0/values: [["<1>", *m1], ["<2>", *m2]]
  - ask: query_range?direction=BACKWARD&limit=2&query={job="mail"}
    /data/result/0/values: [["<61>", *m3], ["<2>", *m2]]
  - { ask: 'query_range?limit=2&query={app="shop"}', lines: [*j, *c] }
  - { ask: 'query_range?direction=FORWARD&interval=10.000000&query={job="mail"}', lines: [*m1, *m3] }
  - { ask: 'query_range?interval=10s&query={job="mail"}', lines: [*m2, *m3] }
  - { ask: 'query?limit=1&query={job="mail"}&time=<3>', lines: [*m2] }
  - { ask: "series?match={}", /data: *series }
  - { ask: 'series?match={job="mail"}', /data: [*mail] }
  # The default step is one second, as in grafana/loki#7104.
  - ask: query_range?query=sum(count_over_time({job="mail"}[2s]))&start=<0>&end=<60>
    /data/result/0/values: [[<1s>, "1"], [<2s>, "2"], [<3s>, "1"]]

  # Spellings of time. A range includes its start, but not its end.
  - { ask: 'query_range?query={app="shop"}&start=<20s>&end=<70s>', lines: [*b, *j] }
  - { ask: 'query_range?query={app="shop"}&start=<20s>.001&end=<70s>.5', lines: [*j, *c] }
  - { ask: 'query_range?query={app="shop"}&start=<hour>:00:20.000000001Z&end=<hour>:31:10+00:30', lines: [*j] }
  - { ask: 'query_range?query={app="shop"}&since=45s&end=<60>', lines: [*b, *j] }
  - { ask: 'query_range?query={app="shop"}&since=1d', lines: [*a, *b, *j, *c] }
  - { ask: 'query_range?query={app="shop"}&since=1h', lines: [] }

  # Tenants.
  - { ask: 'query_range?query={app="shop"}', headers: { X-Scope-OrgID: a }, lines: [of a] }
  - { ask: labels, headers: { X-Scope-OrgID: nobody }, /data: [] }
  - ask: query_range?query={app="shop"}
    headers: &both { X-Scope-OrgID: a|b }
    /data/result:
      - { stream: { __tenant_id__: a, app: shop, service_name: shop, detected_level: unknown }, values: [["<1>", of a]] }
      - { stream: { __tenant_id__: b, app: shop, service_name: shop, detected_level: unknown }, values: [["<2>", of b]] }
  - { ask: 'query_range?query={app="shop", __tenant_id__=~"b|default"}', headers: *both, lines: [of b] }
  - { ask: label/__tenant_id__/values, headers: *both, /data: [a, b] }
  - ask: query?query=sum by (__tenant_id__) (count_over_time({app="shop"}[1m]))&time=<60>
    headers: *both
    /data/result: [{ metric: { __tenant_id__: a }, value: [<60s>, "1"] }, { metric: { __tenant_id__: b }, value: [<60s>, "1"] }]

  # Our own endpoint: the lines of the same trace, or else of the same stream.
  - { ask: 'context?query={app="db"} |= "failed"', headers: { X-Scope-OrgID: traced }, lines: [begin, failed, end] }
  - { ask: 'context?query={app="shop"} |= "error"', lines: [*a, *b, *c] }
  - { ask: 'context?query={app="shop"} |= "12ms"&limit=1', lines: [*a, *b] }
  - { ask: 'context?query={app="shop"} |= "absent"', lines: [] }
