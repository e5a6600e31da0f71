{{- $shards := int .Values.shards }}
{{- if gt $shards 1 }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quipu.name" . }}-shards
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
data:
  shards: |
    {{- range $shard, $set := include "quipu.statefulSets" . | splitList " " }}
    {{ div (mul $shard 16384) $shards }}-{{ sub (div (mul (add1 $shard) 16384) $shards) 1 }}
      {{- range until (int $.Values.replicas) }} {{ $set }}-{{ . }}.{{ include "quipu.domain" $ }}:8000{{ end }}
    {{- end }}
{{- end }}
