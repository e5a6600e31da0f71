{{- /* The pod template must not depend on `replicas`, or scaling down would also restart the remaining pods. */ -}}
{{- $name := include "quipu.name" . }}
{{- $domain := include "quipu.domain" . }}
{{- $isSharded := gt (int .Values.shards) 1 }}
{{- $tls := .Values.tls }}
{{- $scheme := and $tls.existingSecret $tls.required | empty | ternary "HTTP" "HTTPS" }}
{{- $isStrict := eq (get (.Values.settings | default dict) "consistency" | include "quipu.choice") "strict" }}
{{- /* Releases up to 0.6 have no /readyz/strict. A tag that is not a version is taken to be newer. */}}
{{- $isOldImage := .Values.image.tag | default "" | include "quipu.text" | regexMatch `^v?0\.[0-6]\b` }}
{{- $readiness := $isStrict | ternary ($isOldImage | ternary "/readyz/synced" "/readyz/strict") "/readyz" }}
{{- $backup := .Values.backup | default dict }}
{{- range $shard, $set := include "quipu.statefulSets" . | splitList " " }}
{{- with $ }}
{{- $selector := dict "app" $name }}
{{- if $isSharded }}{{ $_ := set $selector "shard" (toString $shard) }}{{ end }}
{{- $labels := merge (include "quipu.labels" . | fromYaml) $selector }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $set }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ toJson $selector }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ toJson $selector }}}
  template:
    metadata:
      labels: {{ merge dict $labels .Values.podLabels | toJson }}
      annotations: {{ merge (dict "kubectl.kubernetes.io/default-container" "quipu") .Values.podAnnotations | toJson }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 120  # a removed pod may have to wait for a remaining one that is restarting
      priorityClassName: {{ quote .Values.priorityClassName }}
      affinity: {{ toJson .Values.affinity }}
      topologySpreadConstraints:
        {{- range .Values.spreadOver }}
        - maxSkew: 1
          topologyKey: {{ quote . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ toJson $selector }}}
        {{- end }}
      initContainers:
        - name: check-shards
          {{- include "quipu.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          {{- include "quipu.script" (list .Files "check-shards" "$(INSTALLED)" "/run/quipu/shards/shards")
              | nindent 10 }}
          env: [{name: INSTALLED, valueFrom: {configMapKeyRef: {name: {{ $name }}-shard-count, key: shards}}}]
          {{- if $isSharded }}
          volumeMounts: [{name: shards, mountPath: /run/quipu/shards, readOnly: true}]
          {{- end }}
        {{- with $backup.restore }}
        {{- $arguments := list (print "/backups/" .) "/var/lib/quipu" }}
        {{- if $isSharded }}
        {{- $arguments = append $arguments (include "quipu.slots" (list $shard $.Values.shards)) }}
        {{- end }}
        - name: restore
          {{- include "quipu.container" $ | nindent 10 }}
          resources: {{ toJson $.Values.resources }}
          {{- include "quipu.script" (concat (list $.Files "restore") $arguments) | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quipu}
            - {name: backups, mountPath: /backups, readOnly: true}
        {{- end }}
        - name: users
          {{- include "quipu.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          {{- include "quipu.script" (list .Files "write-users" "/run/quipu/secret" "/run/quipu/users/users")
              | nindent 10 }}
          volumeMounts:
            - {name: secret, mountPath: /run/quipu/secret, readOnly: true}
            - {name: users, mountPath: /run/quipu/users}
      containers:
        - name: quipu
          {{- include "quipu.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          args:
            - serve
            {{- include "quipu.flags" . | trim | nindent 12 }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NODE_ID, value: "$(POD).{{ $domain }}"}
            {{- if $isSharded }}
            - {name: QUIPU_SHARDS_FILE, value: /run/quipu/shards/shards}
            {{- else }}
            - {name: PEERS, value: "{{ $set }}-0.{{ $domain }},{{ $domain }}"}
            {{- end }}
            - {name: QUIPU_KUBERNETES_ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount}
            - {name: QUIPU_USERS_FILE, value: /run/quipu/users/users}
            - {name: QUIPU_PEER_SECRET_FILE, value: /run/quipu/secret/peers.secret}
            - {name: QUIPU_TOKEN_FILE, value: /run/quipu/secret/admin-token}  # for kubectl exec
            {{- if $tls.existingSecret }}
            - {name: QUIPU_TLS_CERT, value: /run/quipu/tls/tls.crt}
            - {name: QUIPU_TLS_KEY, value: /run/quipu/tls/tls.key}
            {{- if $tls.required }}
            - {name: QUIPU_TLS_CA, value: /run/quipu/tls/ca.crt}
            - {name: QUIPU_TLS_ONLY, value: "on"}
            {{- else }}
            - {name: QUIPU_TLS, value: "0"}  # for kubectl exec
            {{- end }}
            {{- end }}
          ports: [{name: quipu, containerPort: 8000}]
          livenessProbe: {httpGet: {path: /livez, port: quipu, scheme: {{ $scheme }}}, timeoutSeconds: 5}
          readinessProbe:
            httpGet: {path: {{ $readiness }}, port: quipu, scheme: {{ $scheme }}}
            periodSeconds: 2
          lifecycle:
            preStop: {exec: {command: [sleep, "5"]}}  # until the Service stops sending new connections
          volumeMounts:
            - {name: data, mountPath: /var/lib/quipu}
            - {name: secret, mountPath: /run/quipu/secret, readOnly: true}
            - {name: users, mountPath: /run/quipu/users, readOnly: true}
            {{- if $isSharded }}
            - {name: shards, mountPath: /run/quipu/shards, readOnly: true}
            {{- end }}
            {{- if $tls.existingSecret }}
            - {name: tls, mountPath: /run/quipu/tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: secret, secret: {secretName: {{ include "quipu.secret" . | quote }}, defaultMode: 0440}}
        - {name: users, emptyDir: {medium: Memory}}
        {{- if $isSharded }}
        - {name: shards, configMap: {name: {{ $name }}-shards}}
        {{- end }}
        {{- if $tls.existingSecret }}
        - {name: tls, secret: {secretName: {{ quote $tls.existingSecret }}, defaultMode: 0440}}
        {{- end }}
        {{- if $backup.restore }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote $backup.existingClaim }}}}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
{{- end }}
{{- end }}
