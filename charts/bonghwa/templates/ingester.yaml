{{- if eq .Values.preset "cluster" -}}
{{- $name := printf "%s-ingester" (include "bonghwa.fullname" .) -}}
{{- $role := .Values.ingester -}}
{{- $drain := $role.drain -}}
{{- $perZone := eq $role.zones.mode "statefulSets" -}}
{{- $stop := include "bonghwa.carefulStop" (list . $role) | fromJson -}}
{{ include "bonghwa.headless" (dict "root" . "component" "ingester") }}
---
# One budget for all zones: two ingesters of different zones may hold the same partition.
{{ include "bonghwa.pdb" (dict "root" . "component" "ingester") }}
{{- range $set := include "bonghwa.ingesterSets" . | fromJsonArray }}
{{- $labels := dict }}
{{- if $perZone }}
{{- /* `name` and `rollout-group` are what the rollout-operator goes by. */}}
{{- $labels = dict "name" $set.name "rollout-group" $name "zone" $set.zone }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  labels:
    {{- include "bonghwa.labels" (list $ "ingester") | nindent 4 }}
    {{- with $labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- if $perZone }}
  annotations:
    rollout-max-unavailable: {{ $role.zones.maxUnavailable | int | quote }}
  {{- end }}
spec:
  serviceName: {{ $name }}
  {{- if eq $role.autoscaling.kind "none" }}
  replicas: {{ $set.replicas }}
  {{- else }}
  {{- include "bonghwa.runningReplicas" (list $ "StatefulSet" $set.name) }}
  {{- end }}
  # New ones need not wait for each other. An update still restarts one pod after the other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    # Kubernetes would update the zones' StatefulSets at once, and with them all replicas of a partition.
    type: {{ $perZone | ternary "OnDelete" "RollingUpdate" }}
  # A volume outlives its pod: whatever did not leave it is still there when the pod comes back.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "bonghwa.selectorLabels" (list $ "ingester") | nindent 6 }}
      {{- if $perZone }}
      zone: {{ $set.zone | quote }}
      {{- end }}
  template:
    {{- include "bonghwa.podTemplate" (dict
      "root" $
      "component" "ingester"
      "args" (list "--target=ingester" (printf "--join=%s:7801" (include "bonghwa.domain" (list $ "meta"))))
      "claim" true
      "zone" (eq $role.zones.mode "podLabel" | ternary "label" $set.zone)
      "nodeZone" $set.nodeZone
      "labels" $labels
      "apart" (list (eq $role.zones.mode "podLabel" | ternary "topology.kubernetes.io/zone" "kubernetes.io/hostname"))
      "grace" $stop.grace
      "preStop" $stop.preStop
      "token" $drain.enabled
    ) | nindent 4 }}
  volumeClaimTemplates:
    {{- include "bonghwa.claim" (list $role.persistence $set.storageClass (include "bonghwa.selectorLabels" (list $ "ingester"))) | nindent 4 }}
{{- end }}
{{- end }}
