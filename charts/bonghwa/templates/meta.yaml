{{- if eq .Values.preset "cluster" -}}
{{- $name := printf "%s-meta" (include "bonghwa.fullname" .) -}}
{{- $role := .Values.meta -}}
{{- $stop := include "bonghwa.carefulStop" (list . $role) | fromJson -}}
{{ include "bonghwa.headless" (dict "root" . "component" "meta") }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "bonghwa.labels" (list . "meta") | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ int $role.replicas }}
  # The first node is ready only when a quorum runs: waiting for it, the others would never start.
  # An update still restarts one pod after the other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "bonghwa.selectorLabels" (list . "meta") | nindent 6 }}
  template:
    {{- include "bonghwa.podTemplate" (dict
      "root" .
      "component" "meta"
      "args" (list "--target=meta" (printf "--meta-peers=%s" (include "bonghwa.metaPeers" .)))
      "claim" true
      "restore" (or $role.restore $role.rebuild)
      "grace" $stop.grace
      "preStop" $stop.preStop
      "token" .Values.ingester.drain.enabled
      "apart" (list "kubernetes.io/hostname")
    ) | nindent 4 }}
  volumeClaimTemplates:
    {{- include "bonghwa.claim" (list $role.persistence $role.persistence.storageClass (include "bonghwa.selectorLabels" (list . "meta"))) | nindent 4 }}
---
{{ include "bonghwa.pdb" (dict "root" . "component" "meta") }}
{{- end }}
