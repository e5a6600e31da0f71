{{- $name := include "quipu.name" . }}
{{- $backup := .Values.backup | default dict }}
{{- if $backup.schedule }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quipu.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  suspend: {{ or (eq (int .Values.replicas) 0) (not (empty $backup.restore)) }}
  jobTemplate:
    spec:
      template:
        metadata:
          # Without `app`, which would add the pod to the Services.
          labels: {{ omit (merge (include "quipu.labels" . | fromYaml) .Values.podLabels) "app" | toJson }}
        spec:
          {{- include "quipu.pod" . | nindent 10 }}
          automountServiceAccountToken: false
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "quipu.container" . | nindent 14 }}
              resources: {limits: {memory: 256Mi}, requests: {cpu: 100m}}
              {{- include "quipu.script" (list .Files "back-up" "/backups" $name ($backup.keep | default 7 | int))
                  | nindent 14 }}
              env:
                - {name: QUIPU_NODE, value: "{{ $name }}.{{ .Release.Namespace }}.svc"}
                - {name: QUIPU_TOKEN_FILE, value: /run/quipu/admin-token}
                {{- if .Values.tls.existingSecret }}
                - {name: QUIPU_TLS_CA, value: /run/quipu/ca.crt}
                {{- end }}
              volumeMounts:
                - {name: client, mountPath: /run/quipu, readOnly: true}
                - {name: backups, mountPath: /backups}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: {{ quote $backup.existingClaim }}}}
            {{- include "quipu.clientVolume" (list . "admin-token") | nindent 12 }}
{{- end }}
