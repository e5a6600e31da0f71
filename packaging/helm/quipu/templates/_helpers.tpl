{{/* The names of a release "quipu" are those of the manifest in Quipu 0.4.0, so that it can take over the volumes. */}}
{{- define "quipu.name" -}}
{{- contains "quipu" .Release.Name | ternary .Release.Name (printf "%s-quipu" .Release.Name) -}}
{{- end -}}

{{/* The part of a node ID after the pod's name. */}}
{{- define "quipu.domain" -}}
{{ include "quipu.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* The names of the StatefulSets, one for each shard, separated by spaces. */}}
{{- define "quipu.statefulSets" -}}
{{- $name := include "quipu.name" . -}}
{{- if eq (int .Values.shards) 1 -}}
{{ $name }}
{{- else -}}
{{ range $shard := until (int .Values.shards) }}{{ if $shard }} {{ end }}{{ $name }}-shard{{ $shard }}{{ end }}
{{- end -}}
{{- end -}}

{{/* The range of slots for a list of a shard's index and the number of shards. */}}
{{- define "quipu.slots" -}}
{{ div (mul (first .) 16384) (last .) }}-{{ sub (div (mul (add1 (first .)) 16384) (last .)) 1 }}
{{- end -}}

{{- define "quipu.secret" -}}
{{ .Values.existingSecret | default (include "quipu.name" .) }}
{{- end -}}

{{- define "quipu.labels" -}}
app: {{ include "quipu.name" . }}
app.kubernetes.io/name: quipu
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The fields that all containers share. */}}
{{- define "quipu.container" -}}
{{- $repository := required "set image.repository to an image built from the Containerfile" .Values.image.repository -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
image: {{ printf "%s:%s" $repository (include "quipu.text" $tag) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end -}}

{{/* A command that runs a script, for a list of the chart's files, the script's name and its arguments. */}}
{{- define "quipu.script" -}}
command:
  - sh
  - -c
  - |
    {{- (first .).Get (printf "files/%s.sh" (index . 1)) | trim | nindent 4 }}
  {{- range rest . }}
  - {{ quote . }}
  {{- end }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{/* The fields that all pods share. */}}
{{- define "quipu.pod" -}}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* The volume with a client's credential and the CA, for a list of the root context and a key of the Secret. */}}
{{- define "quipu.clientVolume" -}}
- name: client
  projected:
    sources:
      - secret: {name: {{ include "quipu.secret" (first .) | quote }}, items: [{key: {{ last . }}, path: {{ last . }}}]}
      {{- with (first .).Values.tls.existingSecret }}
      - secret: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
      {{- end }}
{{- end -}}

{{/* A value as text. Helm would print a large number with an exponent. */}}
{{- define "quipu.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if kindIs "slice" . }}{{ join "," . }}{{ else }}{{ toJson . }}{{ end -}}
{{- end -}}
