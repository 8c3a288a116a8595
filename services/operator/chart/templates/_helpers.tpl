{{- define "effectmq.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "effectmq.labels" -}}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: effectmq
{{- end }}

{{/* An upgrade keeps the number that the autoscaler has chosen. */}}
{{- define "effectmq.brokerReplicas" -}}
{{- if .Values.autoscaling.enabled -}}
{{- $now := 0 -}}
{{- if .Release.IsUpgrade -}}
{{- $now = lookup "effectmq.io/v1alpha1" "EffectMQCluster" .Release.Namespace .Release.Name | dig "spec" "brokers" "replicas" 0 -}}
{{- end -}}
{{ $now | default .Values.autoscaling.minReplicas }}
{{- else -}}
{{ dig "replicas" (ternary 2 0 .Values.cluster.separateRoles) .Values.cluster.brokers }}
{{- end -}}
{{- end }}

{{/*
Not empty if the pools get memory limits. Unless cluster.limitMemory decides, a new cluster gets them, and a running one stays as it is.
`helm template` cannot tell the two apart. Its lookup returns no list at all, so it adds no limits.
A lookup fails if the API server does not serve the kind, as right after the first installation has created its definition.
A cluster is then new if it has no Service.
*/}}
{{- define "effectmq.limitsMemory" -}}
{{- if kindIs "bool" .Values.cluster.limitMemory -}}
{{- ternary "true" "" .Values.cluster.limitMemory -}}
{{- else if not (.Capabilities.APIVersions.Has "effectmq.io/v1alpha1/EffectMQCluster") -}}
{{- if hasKey (lookup "v1" "Service" .Release.Namespace "") "items" -}}
{{- if not (lookup "v1" "Service" .Release.Namespace .Release.Name) }}true{{ end -}}
{{- end -}}
{{- else if hasKey (lookup "effectmq.io/v1alpha1" "EffectMQCluster" .Release.Namespace "") "items" -}}
{{- $running := lookup "effectmq.io/v1alpha1" "EffectMQCluster" .Release.Namespace .Release.Name -}}
{{- if $running }}{{ dig "metadata" "annotations" "effectmq.io/limit-memory" "" $running }}{{ else }}true{{ end -}}
{{- end -}}
{{- end }}
