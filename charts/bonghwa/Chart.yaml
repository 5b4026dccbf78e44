apiVersion: v2
name: bonghwa
description: Logs, metrics and traces in one system. OTLP in, open Parquet on object storage, SQL, PromQL and LogQL out.
type: application
version: 0.2.0
# The version of the binary; the image's tag unless image.tag says otherwise.
appVersion: "0.2.0"
# The oldest Kubernetes whose schemas the chart's tests check. `preStop.sleep` needs it too.
kubeVersion: ">=1.30.0-0"
keywords: [observability, opentelemetry, logs, metrics, traces, parquet]
