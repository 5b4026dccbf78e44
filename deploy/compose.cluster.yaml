# A cluster in three zones: three meta nodes, three ingesters, two distributors, two queriers, a
# compactor, and an S3 server for the blocks. To try failures with: `docker compose kill ingester-a`.
#   docker compose -f deploy/compose.cluster.yaml up --build
# Send OTLP to localhost:4317 or :4318, look at http://localhost:3000, ask http://localhost:7800/api/v1/sql.
name: bonghwa-cluster

x-node: &node
  # Only meta-a builds the image. Parallel builds of one tag can fail with "image already exists".
  image: bonghwa
  pull_policy: never
  environment: &environment
    BONGHWA_OBJECT_STORE: s3://telemetry/blocks
    BONGHWA_S3__ENDPOINT: http://s3:7070
    BONGHWA_S3__ACCESS_KEY_ID: bonghwa
    BONGHWA_S3__SECRET_ACCESS_KEY: bonghwa-secret
    BONGHWA_METRICS__SPAN_METRICS__ENABLED: "true"
    BONGHWA_METRICS__SERVICE_GRAPH__ENABLED: "true"
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 2m
  healthcheck:
    test: [CMD, curl, --silent, --fail, "http://127.0.0.1:7800/ready"]
    interval: 5s
    start_period: 2m
  # Compose builds before it creates any container. With meta-a here, `up ONE_NODE` builds the image too.
  # Do not wait until meta-a is healthy: it needs a second meta node for that.
  depends_on: [s3, meta-a]
  restart: unless-stopped

x-meta: &meta
  <<: *node
  environment: &meta-environment
    <<: *environment
    BONGHWA_TARGET: meta
    BONGHWA_META_PEERS: meta-a:7801,meta-b:7801,meta-c:7801

x-ingester: &ingester
  <<: *node
  environment: &ingester-environment
    <<: *environment
    BONGHWA_TARGET: ingester
    BONGHWA_JOIN: &join meta-a:7801,meta-b:7801,meta-c:7801

services:
  # A bucket is a directory: the volume's.
  s3:
    image: versity/versitygw:v1.8.0
    command: ["--port=:7070", "--quiet", posix, /data]
    environment: { ROOT_ACCESS_KEY: bonghwa, ROOT_SECRET_KEY: bonghwa-secret }
    volumes: ["objects:/data/telemetry"]
    restart: unless-stopped

  meta-a:
    <<: *meta
    build: { context: .., dockerfile: deploy/Dockerfile }
    depends_on: [s3]
    environment: { <<: *meta-environment, BONGHWA_NODE_NAME: meta-a, BONGHWA_ZONE: a, BONGHWA_ADVERTISE: "meta-a:7801" }
    volumes: ["meta-a:/var/lib/bonghwa"]
  meta-b:
    <<: *meta
    environment: { <<: *meta-environment, BONGHWA_NODE_NAME: meta-b, BONGHWA_ZONE: b, BONGHWA_ADVERTISE: "meta-b:7801" }
    volumes: ["meta-b:/var/lib/bonghwa"]
  meta-c:
    <<: *meta
    environment: { <<: *meta-environment, BONGHWA_NODE_NAME: meta-c, BONGHWA_ZONE: c, BONGHWA_ADVERTISE: "meta-c:7801" }
    volumes: ["meta-c:/var/lib/bonghwa"]

  ingester-a:
    <<: *ingester
    environment: { <<: *ingester-environment, BONGHWA_NODE_NAME: ingester-a, BONGHWA_ZONE: a, BONGHWA_ADVERTISE: "ingester-a:7801" }
    volumes: ["ingester-a:/var/lib/bonghwa"]
  ingester-b:
    <<: *ingester
    environment: { <<: *ingester-environment, BONGHWA_NODE_NAME: ingester-b, BONGHWA_ZONE: b, BONGHWA_ADVERTISE: "ingester-b:7801" }
    volumes: ["ingester-b:/var/lib/bonghwa"]
  ingester-c:
    <<: *ingester
    environment: { <<: *ingester-environment, BONGHWA_NODE_NAME: ingester-c, BONGHWA_ZONE: c, BONGHWA_ADVERTISE: "ingester-c:7801" }
    volumes: ["ingester-c:/var/lib/bonghwa"]

  # Roles without state keep what they need in a volume that goes with the container. `distributors` and
  # `queriers` stand for both of their kind.
  distributor-a:
    <<: *node
    environment: { <<: *environment, BONGHWA_TARGET: distributor, BONGHWA_JOIN: *join, BONGHWA_NODE_NAME: distributor-a, BONGHWA_ZONE: a, BONGHWA_ADVERTISE: "distributor-a:7801" }
    networks: { default: { aliases: [distributors] } }
  distributor-b:
    <<: *node
    environment: { <<: *environment, BONGHWA_TARGET: distributor, BONGHWA_JOIN: *join, BONGHWA_NODE_NAME: distributor-b, BONGHWA_ZONE: b, BONGHWA_ADVERTISE: "distributor-b:7801" }
    networks: { default: { aliases: [distributors] } }

  querier-a:
    <<: *node
    environment: { <<: *environment, BONGHWA_TARGET: querier, BONGHWA_JOIN: *join, BONGHWA_NODE_NAME: querier-a, BONGHWA_ZONE: a, BONGHWA_ADVERTISE: "querier-a:7801" }
    ports: ["127.0.0.1:7800:7800"]
    networks: { default: { aliases: [queriers] } }
  querier-b:
    <<: *node
    environment: { <<: *environment, BONGHWA_TARGET: querier, BONGHWA_JOIN: *join, BONGHWA_NODE_NAME: querier-b, BONGHWA_ZONE: b, BONGHWA_ADVERTISE: "querier-b:7801" }
    networks: { default: { aliases: [queriers] } }

  compactor:
    <<: *node
    environment: { <<: *environment, BONGHWA_TARGET: compactor, BONGHWA_JOIN: *join, BONGHWA_NODE_NAME: compactor, BONGHWA_ADVERTISE: "compactor:7801" }

  collector:
    image: otel/opentelemetry-collector-contrib:0.150.0
    command: ["--config=/etc/otelcol/collector.yaml"]
    # Every address behind the name takes its part.
    environment: { BONGHWA_OTLP: "dns:///distributors:4317" }
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes: ["./collector/collector.yaml:/etc/otelcol/collector.yaml:ro"]
    depends_on: [distributor-a, distributor-b]
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.2.0
    environment:
      # Downloaded when Grafana starts.
      GF_PLUGINS_PREINSTALL: yesoreyeram-infinity-datasource
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Editor
      BONGHWA_API: http://queriers:7800
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana
    depends_on: [querier-a, querier-b]
    restart: unless-stopped

volumes:
  objects:
  meta-a:
  meta-b:
  meta-c:
  ingester-a:
  ingester-b:
  ingester-c:
  grafana:
