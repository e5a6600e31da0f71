{{- /*
A hook is not part of a revision's manifest, so no upgrade or rollback reverts a changed password. Helm replaces the
object when it runs the hook, so the hook is only rendered if a key is missing.
*/ -}}
{{- if not .Values.existingSecret }}
{{- $name := include "quipu.name" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $data := $existing.data | default dict }}
{{- $generated := dict "password" (randAlphaNum 32) "peers.secret" (randAlphaNum 64)
    "admin-token" (print "quipu-admin." (randAlphaNum 32)) "metrics-token" (print "quipu-metrics." (randAlphaNum 32)) }}
{{- $isComplete := true }}
{{- range $key, $value := $generated }}
{{- if not (get $data $key) }}{{ $isComplete = false }}{{ $_ := set $data $key (b64enc $value) }}{{ end }}
{{- end }}
{{- if not $isComplete }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/resource-policy: keep  # Helm would delete it after an upgrade from 0.5.0, whose manifest has it
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
