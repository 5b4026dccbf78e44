{{- if and (eq .Values.preset "cluster") .Values.ingester.drain.enabled -}}
# An ingester or a meta node that is told to stop asks whether its StatefulSet still wants it: nothing more is allowed.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "bonghwa.fullname" . }}-ingester
  labels:
    {{- include "bonghwa.labels" (list . "ingester") | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames:
      - {{ include "bonghwa.fullname" . }}-meta
      {{- range include "bonghwa.ingesterSets" . | fromJsonArray }}
      - {{ .name }}
      {{- end }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "bonghwa.fullname" . }}-ingester
  labels:
    {{- include "bonghwa.labels" (list . "ingester") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "bonghwa.fullname" . }}-ingester
subjects:
  - kind: ServiceAccount
    name: {{ include "bonghwa.serviceAccountName" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
{{- if and .Values.scrape.config .Values.scrape.kubernetes }}
---
# What kubernetes_sd_configs looks at, in all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ include "bonghwa.fullname" . }}-scraper
  labels:
    {{- include "bonghwa.labels" (list . "scraper") | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes, pods, services, endpoints]
    verbs: [get, list, watch]
  # The kubelet's own metrics.
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ include "bonghwa.fullname" . }}-scraper
  labels:
    {{- include "bonghwa.labels" (list . "scraper") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ .Release.Namespace }}-{{ include "bonghwa.fullname" . }}-scraper
subjects:
  - kind: ServiceAccount
    name: {{ include "bonghwa.serviceAccountName" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
