{{- if .Values.cluster.enabled }}
{{- $cluster := .Values.cluster }}
{{- $spec := omit $cluster "enabled" "limitMemory" "separateRoles" "nodes" "meta" "journals" "externalKafka" "backup" "restore" "ipFamilies" }}
{{- range ternary (list "meta" "journals") (list "nodes") $cluster.separateRoles }}
{{- $_ := set $spec . (get $cluster .) }}
{{- end }}
{{- $_ := set $spec "brokers" (set (deepCopy $cluster.brokers) "replicas" (include "effectmq.brokerReplicas" . | int)) }}
{{- $limitsMemory := include "effectmq.limitsMemory" . }}
{{- if $limitsMemory }}
{{- range $name, $pool := pick $spec "nodes" "meta" "journals" "brokers" }}
{{- $request := dig "resources" "requests" "memory" "" $pool }}
{{- if $request }}
{{- $_ := set $spec $name (merge (deepCopy $pool) (dict "resources" (dict "limits" (dict "memory" $request)))) }}
{{- end }}
{{- end }}
{{- end }}
{{- $_ := set $spec "image" (include "effectmq.image" .) }}
{{- with .Values.image.pullSecrets }}{{ $_ := set $spec "imagePullSecrets" . }}{{ end }}
{{- range $name := list "externalKafka" "backup" "restore" "ipFamilies" }}
{{- with get $cluster $name }}{{ $_ := set $spec $name . }}{{ end }}
{{- end }}
apiVersion: effectmq.io/v1alpha1
kind: EffectMQCluster
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "effectmq.labels" . | nindent 4 }}
  {{- if $limitsMemory }}
  annotations: { effectmq.io/limit-memory: "true" }
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
{{- if .Values.adminUser.enabled }}
---
apiVersion: effectmq.io/v1alpha1
kind: User
metadata:
  name: {{ .Release.Name }}-admin
  labels: {{- include "effectmq.labels" . | nindent 4 }}
spec:
  cluster: {{ .Release.Name | quote }}
  name: {{ .Values.adminUser.name | quote }}
  superuser: true
  role: administrator
  {{- /* With Delete, a finalizer holds the user, which only the hook before uninstall can release. */}}
  deletionPolicy: {{ $cluster.deletionPolicy }}
{{- end }}
{{- if .Values.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "effectmq.labels" . | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: effectmq.io/v1alpha1, kind: EffectMQCluster, name: {{ .Release.Name | quote }} }
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: AverageValue, averageValue: {{ .Values.autoscaling.cpuAverage | quote }} }
  # A broker that leaves disconnects its clients.
  behavior:
    scaleDown:
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
{{- end }}
{{- end }}
