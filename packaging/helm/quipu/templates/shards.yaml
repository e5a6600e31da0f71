{{- $name := include "quipu.name" . -}}
# Records the number of shards at installation. Each pod compares it with its own before it starts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-shard-count
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
immutable: true
data: {shards: {{ int .Values.shards | quote }}}
{{- if gt (int .Values.shards) 1 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-shards
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
data:
  shards: |
    {{- range $shard, $set := include "quipu.statefulSets" . | splitList " " }}
    {{ include "quipu.slots" (list $shard $.Values.shards) }}
      {{- range until (max 1 $.Values.replicas | int) }} {{ $set }}-{{ . }}.{{ include "quipu.domain" $ }}:8000{{ end }}
    {{- end }}
{{- end }}
