{{- if not .Values.existingSecret }}
{{- $name := include "quipu.name" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $generated := dict "password" (randAlphaNum 32) "peers.secret" (randAlphaNum 64)
    "admin-token" (print "quipu-admin." (randAlphaNum 32)) "metrics-token" (print "quipu-metrics." (randAlphaNum 32)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}  # like the volumes
data:
  {{- range $key, $value := $generated }}{{ $_ := set $data $key (get $data $key | default (b64enc $value)) }}{{ end }}
  {{- toYaml $data | nindent 2 }}
{{- end }}
