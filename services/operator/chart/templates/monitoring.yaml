{{- $labels := merge (include "effectmq.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: { effectmq.io/cluster: {{ .Release.Name | quote }} }
  endpoints: [{ port: admin, path: /metrics, interval: 15s }]
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{ toJson $labels }}
spec:
  {{- .Files.Get "files/alerts.yaml" | replace "job=~\"effectmq.*\"" (printf "namespace=%q,job=\"%s-nodes\"" .Release.Namespace .Release.Name) | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  labels: {{ merge (dict "grafana_dashboard" "1") $labels | toJson }}
data:
  effectmq.json: {{ .Files.Get "files/grafana-dashboard.json" | fromJson | toJson | quote }}
{{- end }}
