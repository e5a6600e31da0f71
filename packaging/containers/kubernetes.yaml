# Three nodes; clients connect to quipu:8000. Set the image below, and create the secret first:
#   kubectl create secret generic quipu --from-file=users --from-file=peers.secret
# To remove a node, scale down first; after `quipu leave` it would be restarted and rejoin. Then take it out of PEERS.
#   kubectl scale statefulset quipu --replicas 2 && kubectl wait --for=delete pod/quipu-2 --timeout 60s
#   kubectl exec -i quipu-0 -- quipu forget quipu-2.quipu-peers.NAMESPACE.svc:8000 --token-file /dev/stdin < root.token
apiVersion: v1
kind: Service
metadata: {name: quipu}
spec:
  selector: {app: quipu}
  ports: [{name: quipu, port: 8000}]
---
apiVersion: v1
kind: Service
metadata: {name: quipu-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # a node needs its peers to become ready
  selector: {app: quipu}
  ports: [{name: quipu, port: 8000}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: quipu}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: quipu}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: quipu}
spec:
  serviceName: quipu-peers
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: quipu}}
  template:
    metadata: {labels: {app: quipu}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
      securityContext: {runAsNonRoot: true, fsGroup: 990, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: quipu}}
      containers:
        - name: quipu
          image: quipu:0.5.0
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: NODE_ID, value: "$(POD).quipu-peers.$(NAMESPACE).svc"}
            - {name: PEERS, value: "quipu-0.quipu-peers,quipu-1.quipu-peers,quipu-2.quipu-peers"}
            - name: QUIPU_ALLOW_HOST
              value: "quipu,quipu.$(NAMESPACE),quipu.$(NAMESPACE).svc,quipu.$(NAMESPACE).svc.cluster.local"
            - {name: QUIPU_CONSISTENCY, value: exact}
            - {name: QUIPU_USERS_FILE, value: /run/quipu/users}
            - {name: QUIPU_PEER_SECRET_FILE, value: /run/quipu/peers.secret}
            - {name: QUIPU_MAX_MEMORY, value: 512Mi}
            - {name: QUIPU_MAX_CLIENT_MEMORY, value: 256Mi}
            - {name: QUIPU_WORKERS, value: "2"}
            - {name: QUIPU_LOG_FORMAT, value: json}
          ports: [{name: quipu, containerPort: 8000}]
          livenessProbe: {httpGet: {path: /livez, port: quipu}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: quipu}, periodSeconds: 2}
          lifecycle:
            preStop: {exec: {command: [sleep, "5"]}}  # until the service stops sending new connections
          resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 2Gi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quipu}
            - {name: secret, mountPath: /run/quipu, readOnly: true}
      volumes:
        - {name: secret, secret: {secretName: quipu, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
