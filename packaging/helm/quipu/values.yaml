# NAME below is the release's name, with "-quipu" appended unless it contains "quipu".

image:
  repository: ""  # required: build packaging/containers/Containerfile, and push it to your registry
  tag: ""         # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # names of Secrets

# Nodes in each shard. You can change it at any time: a removed pod hands over its data and leaves the cluster.
# For that, the pods must reach the Kubernetes API. A removed pod's volume is kept, and may be reused or deleted.
replicas: 3

# Each shard holds a part of the keys. With more than one, Redis clients must be cluster clients.
# It cannot change later; copy the data into a new release with `quipu import`.
shards: 1

# The memory limit sets max-client-memory and id-memory to an eighth each, and max-memory to about a third.
# It must be at least 256Mi. `settings` can override all three.
resources:
  requests: {cpu: 100m}
  limits: {memory: 2Gi}

# Each pod's volume. Kubernetes does not allow a change to these; resize the claims themselves instead.
persistence:
  size: 10Gi
  storageClass: ""  # default: the cluster's

# By default, the chart generates the Secret NAME, and keeps it through upgrades and `helm uninstall`. Name your own
# here if you deploy with `helm template` or Argo CD, which would generate new values each time. Its keys:
#   peers.secret   required; authenticates the nodes to each other
#   password       of the user "default", a writer; for clients and `helm test`
#   admin-token    USER.PASSWORD of an admin; for `kubectl exec POD -- quipu status`
#   metrics-token  USER.PASSWORD of a reader; for Prometheus
#   users          further lines of a users file, which take precedence; you can also add it to the generated Secret
# After changing this Secret or the one for TLS, run `kubectl rollout restart statefulset -l app=NAME`.
existingSecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. The certificate must be valid for
  # NAME.NAMESPACE.svc, *.NAME-peers.NAMESPACE.svc, and any other name that your clients use.
  existingSecret: ""
  # Refuses plain text, and peers without a certificate from ca.crt. To enable TLS on a running release, upgrade
  # with false, move the clients to TLS, then upgrade with true.
  required: true

# Flags of `quipu serve` without the dashes, as in `id-window-ms: 1h`; see docs/reference/settings.md.
settings:
  consistency: exact
  log-format: json
  backoff-max-ms: 5s  # a restarted pod has a new address

service:
  type: ClusterIP
  annotations: {}

# Both need the Prometheus Operator.
monitoring:
  serviceMonitor: false
  rules: false  # the alerts in files/alerts.yml
  labels: {}    # for both, to match the selectors of your Prometheus

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 990
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# The pods of a shard are spread over the values of these node labels, where possible.
spreadOver: [kubernetes.io/hostname]
