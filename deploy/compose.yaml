# One Bonghwa with everything in it, a collector in front and Grafana behind.
#   docker compose -f deploy/compose.yaml up --build
# Send OTLP to localhost:4317 or :4318, look at http://localhost:3000, ask http://localhost:7800/api/v1/sql.
# For alarms, set TELEGRAM_CHAT_ID, and TELEGRAM_BOT_TOKEN_FILE to the absolute path of a file that user 10001 can read.
name: bonghwa

services:
  bonghwa:
    image: bonghwa
    build: { context: .., dockerfile: deploy/Dockerfile }
    # Without this, Compose looks for a missing image in a registry before it builds.
    pull_policy: never
    command: [serve, --data-dir=/var/lib/bonghwa, --node-name=bonghwa, --tenancy=single]
    environment:
      BONGHWA_METRICS__SPAN_METRICS__ENABLED: "true"
      BONGHWA_METRICS__SERVICE_GRAPH__ENABLED: "true"
      BONGHWA_RULER__TELEGRAM__CHAT_ID: ${TELEGRAM_CHAT_ID:-}
      BONGHWA_RULER__TELEGRAM__BOT_TOKEN_FILE: ${TELEGRAM_CHAT_ID:+/etc/bonghwa/telegram-token}
    ports: ["127.0.0.1:7800:7800"]
    volumes: ["bonghwa:/var/lib/bonghwa", "${TELEGRAM_BOT_TOKEN_FILE:-/dev/null}:/etc/bonghwa/telegram-token:ro"]
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Heads are flushed in this time.
    stop_grace_period: 2m
    healthcheck:
      test: [CMD, curl, --silent, --fail, "http://127.0.0.1:7800/ready"]
      interval: 5s
      start_period: 2m
    restart: unless-stopped

  collector:
    image: otel/opentelemetry-collector-contrib:0.150.0
    command: ["--config=/etc/otelcol/collector.yaml"]
    environment: { BONGHWA_OTLP: "bonghwa:4317" }
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes: ["./collector/collector.yaml:/etc/otelcol/collector.yaml:ro"]
    depends_on: { bonghwa: { condition: service_healthy } }
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.2.0
    environment:
      # Downloaded when Grafana starts.
      GF_PLUGINS_PREINSTALL: yesoreyeram-infinity-datasource
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Editor
      BONGHWA_API: http://bonghwa:7800
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana
    depends_on: [bonghwa]
    restart: unless-stopped

volumes:
  bonghwa:
  grafana:
