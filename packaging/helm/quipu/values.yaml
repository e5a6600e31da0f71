# NAME below is the release's name, with "-quipu" appended unless it contains "quipu".

image:
  repository: ""  # required: build packaging/containers/Containerfile, and push it to your registry
  tag: ""         # default: the chart's appVersion. Under strict, an image up to 0.6 needs its version as the tag
  pullPolicy: IfNotPresent
  pullSecrets: []  # names of Secrets

# Nodes in each shard. You can change it at any time: a removed pod hands over its data and leaves the cluster.
# For that, the pods must reach the Kubernetes API. A removed pod's volume is kept, and may be reused or deleted.
# 0 stops all nodes, and they remain members. After `kubectl scale`, Helm 4 needs `--force-conflicts` to upgrade.
replicas: 3

# Each shard holds a part of the keys. With more than one, Redis clients must be cluster clients.
# It cannot change later; copy the data into a new release with `quipu import`. Helm refuses a change. If you apply
# rendered manifests, the new pods refuse to start instead.
shards: 1

# The memory limit sets max-client-memory and id-memory to an eighth each, and max-memory to about a third.
# It must be at least 256Mi. `settings` can override all three.
# With the default retentions, 2Gi holds 50 requests a second from 1,500 customers with 3,000 meters in all,
# indefinitely. That includes room for an outage of one pod; with all pods up, it holds twice that rate.
# For other loads, allow three times the max-memory from the table in docs/OPERATING.md#sizing, and at least 1Gi.
resources:
  requests: {cpu: 100m}
  limits: {memory: 2Gi}

# Each pod's volume. Kubernetes does not allow a change to these; resize the claims themselves instead.
persistence:
  size: 10Gi
  storageClass: ""  # default: the cluster's

backup:
  # A claim that you have created for the backups, preferably on other storage than the pods' volumes.
  existingClaim: ""
  # If set, as in "0 3 * * *", the CronJob NAME-backup saves all shards as NAME-TIME.tar, and logs that file's name.
  schedule: ""
  keep: 7  # older files are deleted after each successful backup
  # A file on the claim, to restore into empty volumes; see docs/RECOVERY.md. The first pod of every shard mounts the
  # claim, so with shards on several machines, it needs the access mode ReadWriteMany.
  restore: ""

# Set one of the first two to run the Deployment NAME-ledger, which exports the ledger; see docs/reference/ledger.md.
# Rows are written once you have run `quipu ledger enable`.
ledger:
  # For PostgreSQL, a Secret with a URL such as postgresql://USER:PASSWORD@HOST/DATABASE. Its other keys are files in
  # /run/database, for parameters such as sslrootcert. Restart the Deployment after a change.
  existingSecret: ""
  # For SQLite, a claim that you have created for the file ledger.db. SQLite needs block storage, not NFS.
  existingClaim: ""
  secretKey: url   # the Secret's key that has the URL
  takeOver: false  # set it for one upgrade, to export to another database than before
  resources: {}    # default: a limit of 256Mi, and a request of 100m CPU

# By default, a Helm hook generates the Secret NAME. You may edit it: upgrades only add missing keys, and rollbacks and
# `helm uninstall` leave it alone. Name your own here if you deploy with `--no-hooks`, or with `helm template` or
# Argo CD, which would generate new values each time. Its keys:
#   peers.secret   required; authenticates the nodes to each other
#   password       of the user "default", a writer; for clients and `helm test`
#   admin-token    USER.PASSWORD of an admin; for `kubectl exec POD -- quipu status`, backups and the ledger
#   metrics-token  USER.PASSWORD of a reader; for Prometheus
#   users          further lines of a users file, which take precedence; you can also add it to the generated Secret
# After each change, run `kubectl rollout restart statefulset -l app=NAME`, and wait until all pods have restarted.
# Old and new pods must share a peer secret, so replace it in three such changes: add the new secret as a second line,
# then swap the two lines, then remove the old secret.
existingSecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. The certificate must be valid for
  # NAME.NAMESPACE.svc, *.NAME-peers.NAMESPACE.svc, and any other name that your clients use.
  # The nodes load a renewed certificate without a restart.
  existingSecret: ""
  # Refuses plain text, and peers without a certificate from ca.crt. To enable TLS on a running release, upgrade
  # with false, move the clients to TLS, then upgrade with true.
  required: true

# Flags of `quipu serve` without the dashes, as in `id-window-ms: 1h`; see docs/reference/settings.md.
settings:
  log-format: json
  backoff-max-ms: 5s  # a restarted pod has a new address

service:
  # With shards, `cluster-mode`, `slot-map` or `sentinel`, nodes send clients to the pods' DNS names. Clients outside
  # Kubernetes usually cannot reach those, even through a LoadBalancer or NodePort.
  type: ClusterIP
  ipFamilyPolicy: ""  # PreferDualStack gives it both an IPv4 and an IPv6 address; the pods always accept both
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
