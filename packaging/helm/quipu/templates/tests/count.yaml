{{- $name := include "quipu.name" . -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ quote .Release.Namespace }}
  annotations: {helm.sh/hook: test, helm.sh/hook-delete-policy: before-hook-creation}
spec:
  {{- include "quipu.pod" . | nindent 2 }}
  automountServiceAccountToken: false
  restartPolicy: Never
  containers:
    - name: test
      {{- include "quipu.container" . | nindent 6 }}
      resources: {limits: {cpu: 500m, memory: 128Mi}, requests: {cpu: 10m}}
      command:
        - sh
        - -exc
        - |
          retry() { for _ in $(seq 15); do "$@" && return; sleep 1; done; return 1; }
          has_counted() { [ "$(quipu get "$key")" = 3 ]; }
          retry quipu status --check
          key=helm-test:$(date +%s%N)
          quipu incr "$key" 1 --ttl 1m
          quipu incr "$key" 2
          retry has_counted
          quipu del "$key"
      env:
        - {name: QUIPU_NODE, value: "{{ $name }}.{{ .Release.Namespace }}.svc"}
        - {name: QUIPU_PASSWORD_FILE, value: /run/quipu/password}
        {{- if .Values.tls.existingSecret }}
        - {name: QUIPU_TLS_CA, value: /run/quipu/ca.crt}
        {{- end }}
      volumeMounts: [{name: client, mountPath: /run/quipu, readOnly: true}]
  volumes:
    {{- include "quipu.clientVolume" (list . "password") | nindent 4 }}
