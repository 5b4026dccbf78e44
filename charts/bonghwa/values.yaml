# Values of the chart, with their defaults. `values.schema.json` refuses what is not listed here.
# README.md explains the procedures: zones, scale-out, scale-in, upgrades, from single to cluster.

# single: one pod that runs every role, on one volume.
# cluster: meta, ingesters, distributors, queriers and a compactor as pods of their own.
preset: single

# In place of the chart's name, and of release and chart together.
nameOverride: ""
fullnameOverride: ""

# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# Listen on [::] and advertise IPv6 addresses: for clusters whose pods have IPv6 addresses only.
ipv6: false

image:
  # deploy/Dockerfile builds it; name the registry that you push it to.
  repository: bonghwa
  # Empty: the chart's appVersion.
  tag: ""
  # sha256:...; wins over the tag.
  digest: ""
  pullPolicy: IfNotPresent

imagePullSecrets: []

# Where the blocks lie.
objectStore:
  # s3://bucket/prefix. Empty: on the pod's volume, only for the preset `single`.
  url: ""
  # URL of an S3-compatible server. Empty: AWS.
  endpoint: ""
  # Empty: from the environment, else us-east-1.
  region: ""
  # A secret with the S3 credentials. Empty: from the environment, as with IRSA or an instance's role.
  existingSecret: ""
  # Its keys.
  accessKeyIdKey: access-key-id
  secretAccessKeyKey: secret-access-key

# Ingesters that keep each partition. The preset `single` keeps one copy.
replicationFactor: 3

# Bearer tokens and basic auth, bound to tenants and rights.
auth:
  enabled: false
  # A secret with the YAML file of callers. Needed where auth is enabled.
  existingSecret: ""
  # Its key.
  key: auth.yaml
  # Where auth is enabled: a secret with a bearer token that may administrate. Draining ingesters
  # and `helm test` use it.
  tokenSecret: ""
  # Its key.
  tokenKey: token

# Mutual TLS between roles, on port 7801. The APIs' TLS is the ingress' or the load balancer's.
tls:
  enabled: false
  # A secret as cert-manager writes it. Needed where TLS is enabled.
  existingSecret: ""
  certKey: tls.crt
  keyKey: tls.key
  caKey: ca.crt
  # The DNS name that the certificate bears. Pods share one certificate, so it is checked
  # instead of the address by which a pod is reached. Empty: FULLNAME.NAMESPACE.svc.
  serverName: ""

# More keys of bonghwa.yaml, by section: `bonghwa config show` lists them. Keys that the chart
# itself sets (addresses, object store, TLS, the file of callers) are values of their own.
config: {}
#   ingester: { flush_age: 5m, head_bytes: 1GiB }
#   limits: { named: { shuffle_shard: 3 }, overrides: { shop: { logs_rate: 10e6 } } }
#   telemetry: { log: info, log_format: json }

# Environment variables for every pod, as in a pod's `env` and `envFrom`. Variables that begin with
# BONGHWA_ must be keys of the configuration: BONGHWA_INGESTER__FLUSH_AGE.
extraEnv: []
extraEnvFrom: []
# Volumes for every pod, for example the CA of an S3 server.
extraVolumes: []
extraVolumeMounts: []

serviceAccount:
  create: true
  # Empty: the full name, or `default` where none is created.
  name: ""
  # For example eks.amazonaws.com/role-arn.
  annotations: {}

# The two addresses that clients use. Their names are the same in both presets.
services:
  # FULLNAME-otlp: 4317 (OTLP over gRPC) and 4318 (OTLP over HTTP).
  otlp:
    type: ClusterIP
    annotations: {}
    loadBalancerSourceRanges: []
  # FULLNAME-api: 7800 (SQL, PromQL, LogQL, traces, operator pages).
  api:
    type: ClusterIP
    annotations: {}
    loadBalancerSourceRanges: []

# HTTP from outside: the API, and OTLP over HTTP below /v1. Turn on auth first.
ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: []
  #  - bonghwa.example.com
  tls: []
  #  - secretName: bonghwa-tls
  #    hosts: [bonghwa.example.com]

# Port 7801 takes only this release's pods. The other ports take everyone, unless peers are listed.
networkPolicy:
  enabled: true
  # Who may send, as NetworkPolicyPeers. Empty: everyone.
  otlpFrom: []
  # Who may query and read metrics, as NetworkPolicyPeers. Empty: everyone.
  apiFrom: []
  egress:
    # Restricts what pods may reach to DNS, each other and `rules`.
    enabled: false
    # NetworkPolicyEgressRules: the object store, and, for draining, the Kubernetes API.
    rules: []

# Rules and notifications: by the pod of the preset `single`, by rulers of the preset `cluster`. Changes of rules and
# receivers are taken without a restart.
alarms:
  enabled: false
  # Rule files by name, each in Prometheus' format: `shop: { groups: [...] }`.
  rules: {}
  # Routing and receivers in Alertmanager's format. It lies in a ConfigMap, so name secrets as files.
  alertmanager: {}
  # A Secret whose keys become files in /etc/bonghwa/secrets.
  existingSecret: ""

# Scraping, as Prometheus does it: by the pod of the preset `single`, by scrapers of the preset `cluster`.
scrape:
  # Prometheus' own format: `global` and `scrape_configs`. Empty: nothing is scraped. A change is taken without a
  # restart.
  config: {}
  #  global: { scrape_interval: 30s }
  #  scrape_configs:
  #    - job_name: pods
  #      kubernetes_sd_configs: [{ role: pod }]
  #      relabel_configs:
  #        - { source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape], regex: "true", action: keep }
  # For kubernetes_sd_configs: they may list and watch nodes, pods, services, endpoints and ingresses of the cluster.
  kubernetes: false

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  # As your Prometheus' serviceMonitorSelector asks.
  labels: {}
  interval: 30s
  scrapeTimeout: 10s

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# How long distributors and queriers serve on after Kubernetes took them off the services, in
# seconds: load balancers notice late.
preStopSeconds: 10

# Every role below takes: resources, podLabels, podAnnotations, nodeSelector, tolerations, affinity,
# priorityClassName, extraEnv, terminationGracePeriodSeconds, and topologySpreadConstraints (null:
# the chart's own, over zones and hosts; a list replaces them).

# Preset single: everything in one pod.
single:
  resources:
    requests: { cpu: "1", memory: 2Gi }
    limits: { memory: 4Gi }
  persistence:
    size: 50Gi
    # Empty: the cluster's default class.
    storageClass: ""
  terminationGracePeriodSeconds: 120
  topologySpreadConstraints: null

# Preset cluster: the control plane.
meta:
  # 1, 3 or 5. An upgrade may change it.
  replicas: 3
  # Before its first start, bring the catalog back from the object store: that of a single node that becomes a
  # cluster, or of a cluster whose meta is lost. Turn it off once the cluster runs.
  restore: false
  # Like `restore`, but it reads every block's footer. It also works on a store of release 0.1.0.
  rebuild: false
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 2Gi }
  persistence:
    size: 10Gi
    storageClass: ""
  podDisruptionBudget:
    maxUnavailable: 1
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints: null

# Preset cluster: the ingesters. They hold what is acked and not yet in the object store.
ingester:
  # Over all zones; at least replicationFactor.
  replicas: 3
  zones:
    # How an ingester knows its failure domain, so that the replicas of a partition lie in distinct ones.
    # none: it does not; pods are spread over hosts and zones as well as the scheduler can.
    # podLabel: from the pod's label topology.kubernetes.io/zone, which Kubernetes sets from 1.35 on.
    # statefulSets: one StatefulSet per zone of `list`, as in Mimir's and Loki's zone-aware replication.
    mode: none
    # For statefulSets. `name` is the zone's name; `nodeZone` the value of the nodes' label
    # topology.kubernetes.io/zone (the name, if empty); `storageClass` that zone's class.
    list: []
    #  - { name: a, nodeZone: eu-west-1a }
    #  - { name: b, nodeZone: eu-west-1b }
    #  - { name: c, nodeZone: eu-west-1c }
    # For statefulSets: pods of one zone that are restarted at once, where the rollout-operator does it.
    maxUnavailable: 1
  # What an ingester or a meta node does before it ends.
  drain:
    # Before a pod ends, it asks the Kubernetes API whether its StatefulSet still wants it. If not, it
    # drains: its partitions are replaced, sealed and flushed. A restart never drains. It waits until the other
    # replicas can do without the pod.
    enabled: true
    # How long this may take; the pod's log and volume stay where it was not enough.
    timeoutSeconds: 900
  autoscaling:
    # none, hpa or keda.
    kind: none
    minReplicas: 3
    maxReplicas: 12
    # Of the CPU request, in percent; 0: not by CPU.
    cpu: 60
    # By a metric of the pods. hpa: the name under which a metrics adapter offers it.
    # keda: the query's result per pod.
    ingest: { metric: "", perPod: "20e6", prometheus: "", query: "" }
    # Whether the autoscaler may also remove ingesters; each one drains first.
    scaleIn: false
    # autoscaling/v2 behaviour in place of the chart's.
    behavior: {}
  resources:
    requests: { cpu: "1", memory: 2Gi }
    limits: { memory: 4Gi }
  persistence:
    size: 50Gi
    storageClass: ""
  podDisruptionBudget:
    maxUnavailable: 1
  # Where draining is enabled, the pod also gets drain.timeoutSeconds.
  terminationGracePeriodSeconds: 120
  topologySpreadConstraints: null

# Preset cluster: receive OTLP. No state.
distributor:
  replicas: 2
  autoscaling:
    kind: none
    minReplicas: 2
    maxReplicas: 10
    cpu: 70
    ingest: { metric: "", perPod: "50e6", prometheus: "", query: "" }
    behavior: {}
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 2Gi }
  podDisruptionBudget:
    maxUnavailable: 1
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints: null

# Preset cluster: answer queries. No state but caches.
querier:
  replicas: 2
  autoscaling:
    kind: none
    minReplicas: 2
    maxReplicas: 10
    cpu: 70
    behavior: {}
  resources:
    requests: { cpu: "1", memory: 2Gi }
    limits: { memory: 4Gi }
  podDisruptionBudget:
    maxUnavailable: 1
  # At least the longest query: it may finish.
  terminationGracePeriodSeconds: 180
  topologySpreadConstraints: null

# Preset cluster: merge blocks, apply retention. No state; several share the work.
compactor:
  replicas: 1
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 4Gi }
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints: null

# Preset cluster, where `scrape.config` has jobs: scrape. No state; several share the targets.
scraper:
  replicas: 1
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 2Gi }
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints: null

# Preset cluster, with `alarms.enabled`: evaluate rules and notify. No state; each takes over from the other.
ruler:
  replicas: 2
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 2Gi }
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints: null
