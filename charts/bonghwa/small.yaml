# A cluster that fits two cores and 4 GiB. Name this file before your own values:
#   helm install bonghwa charts/bonghwa -f charts/bonghwa/small.yaml -f my-values.yaml
preset: cluster
meta:
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }
ingester:
  resources:
    requests: { cpu: 150m, memory: 384Mi }
    limits: { memory: 1Gi }
distributor:
  resources:
    requests: { cpu: 100m, memory: 192Mi }
    limits: { memory: 512Mi }
querier:
  resources:
    requests: { cpu: 100m, memory: 384Mi }
    limits: { memory: 1Gi }
compactor:
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 1Gi }
scraper:
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }
ruler:
  resources:
    requests: { cpu: 50m, memory: 192Mi }
    limits: { memory: 512Mi }
