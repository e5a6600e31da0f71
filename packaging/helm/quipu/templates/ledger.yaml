{{- /* `helm upgrade --reuse-values` from an earlier chart brings none of the defaults in values.yaml. */ -}}
{{- $name := include "quipu.name" . }}
{{- $ledger := .Values.ledger | default dict }}
{{- if or $ledger.existingSecret $ledger.existingClaim }}
{{- $selector := dict "app.kubernetes.io/name" "quipu" "app.kubernetes.io/instance" .Release.Name
    "app.kubernetes.io/component" "ledger" }}
{{- $resources := dict "limits" (dict "memory" "256Mi") "requests" (dict "cpu" "100m") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-ledger
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
spec:
  # It pauses during a restore, until the operator has checked the data.
  replicas: {{ or (eq (int .Values.replicas) 0) (not (empty (.Values.backup | default dict).restore)) | ternary 0 1 }}
  strategy: {type: Recreate}  # the claim may allow only one pod
  selector: {matchLabels: {{ toJson $selector }}}
  template:
    metadata:
      # Without `app`, which would add the pod to the Services.
      labels: {{ omit (merge dict $selector .Values.podLabels) "app" | toJson }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: ledger
          {{- include "quipu.container" . | nindent 10 }}
          resources: {{ $ledger.resources | default $resources | toJson }}
          args: [ledger, export, --follow{{ if $ledger.takeOver }}, --take-over{{ end }}]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: QUIPU_LEDGER_DATABASE
              {{- with $ledger.existingSecret }}
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: {{ $ledger.secretKey | default "url" | quote }}}}
              {{- else }}
              value: /ledger/ledger.db
              {{- end }}
            - {name: QUIPU_NODE, value: "{{ $name }}.{{ .Release.Namespace }}.svc"}
            - {name: QUIPU_TOKEN_FILE, value: /run/quipu/admin-token}
            {{- if .Values.tls.existingSecret }}
            - {name: QUIPU_TLS_CA, value: /run/quipu/ca.crt}
            {{- end }}
          volumeMounts:
            - {name: client, mountPath: /run/quipu, readOnly: true}
            {{- if $ledger.existingSecret }}
            - {name: database, mountPath: /run/database, readOnly: true}
            {{- else }}
            - {name: database, mountPath: /ledger}
            - {name: tmp, mountPath: /tmp}  # for SQLite's temporary tables
            {{- end }}
      volumes:
        {{- with $ledger.existingSecret }}
        - {name: database, secret: {secretName: {{ quote . }}, defaultMode: 0440}}  # as libpq demands for sslkey
        {{- else }}
        - {name: database, persistentVolumeClaim: {claimName: {{ quote $ledger.existingClaim }}}}
        - {name: tmp, emptyDir: {}}
        {{- end }}
        {{- include "quipu.clientVolume" (list . "admin-token") | nindent 8 }}
{{- end }}
