#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# cluster.sh COMMAND [ARG...]: runs COMMAND beside a one-node Kubernetes, with kubectl and helm on its PATH and the
# cluster's DNS as its resolver. The images are those in build/kubernetes/images. Everything runs in private network,
# mount and PID namespaces without a route out, and ends with COMMAND. `./dev test kubernetes` installs the programs.
# QUIPU_TEST_IP lists the IP versions of the cluster, the primary one first: "4", "6", "6 4", or by default "4 6".
set -euo pipefail
tools=$(readlink -f "$(dirname "$0")/../../build/kubernetes")
export PATH=$tools/env/bin:$tools/root/usr/bin:$tools/root/usr/sbin:$PATH:/usr/sbin

if [ -z "${KUBE_STATE:-}" ]; then
    KUBE_STATE=$(mktemp -d) && export KUBE_STATE
    status=0 && unshare --net --mount --uts --pid --fork --mount-proc --kill-child "$0" "$@" || status=$?
    # The kernel refuses to remove a cgroup that is in use.
    find /sys/fs/cgroup -depth -type d -path '*/k8s.io*' -exec rmdir {} + 2>/dev/null || true
    rm -rf "${KUBE_STATE:?}/lib"
    if [ $status = 0 ]; then rm -rf "$KUBE_STATE"; else echo "the logs are in $KUBE_STATE" >&2; fi
    exit $status
fi

declare -A node_address=([4]=10.77.0.1 [6]=fd77::1) prefix_bits=([4]=24 [6]=64)
# shellcheck disable=SC2034 # each() reads these by name
declare -A pod_range=([4]=10.78.0.0/24 [6]=fd78::/64) service_range=([4]=10.79.0.0/24 [6]=fd79::/112)
read -ra versions <<<"${QUIPU_TEST_IP:=4 6}" && export QUIPU_TEST_IP
state=$KUBE_STATE node=${node_address[${versions[0]}]} volumes=60
api=https://$node:6443
[ "${versions[0]}" = 4 ] || api="https://[$node]:6443"
export KUBECONFIG=$state/kubeconfig HELM_CACHE_HOME=$state/helm KUBECACHEDIR=$state/cache
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY

# each TABLE [FORMAT]: the table's entries for the cluster's IP versions, separated by commas.
each() {
    local -n table=$1
    local version format=${2:-@}
    for version in "${versions[@]}"; do echo "${format/@/${table[$version]}}"; done | paste -sd,
}

start() { "$@" >"$state/$1.log" 2>&1 & }

await() {
    local end=$((SECONDS + 300))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }
        sleep 2
    done
}

isolate() {
    hostname node
    mount --make-rshared /
    mkdir "$state"/{lib,log}
    printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' "$node" >"$state/resolv.conf"
    mount --bind "$state/resolv.conf" /etc/resolv.conf
    mount -t tmpfs tmpfs /run
    [ -e /etc/resolv.conf ] || install -D "$state/resolv.conf" "$(readlink -m /etc/resolv.conf)" # a link into /run
    mount --bind "$state/lib" /var/lib
    mount --bind "$state/log" /var/log
    # The kubelet writes these machine-wide settings, so it gets copies.
    for name in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} kernel/keys/root_max{keys,bytes}; do
        [ -e "/proc/sys/$name" ] || continue
        cat "/proc/sys/$name" >"$state/${name##*/}"
        mount --bind "$state/${name##*/}" "/proc/sys/$name"
    done
    ip link set lo up
    ip link add eth0 type veth peer name unplugged
    ip link set eth0 up && ip link set unplugged up
    sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
    for version in "${versions[@]}"; do
        [ "$version" = 4 ] || sysctl -qw net.ipv6.conf.{eth0,default}.accept_dad=0 net.ipv6.conf.all.forwarding=1 \
            net.bridge.bridge-nf-call-ip6tables=1
        ip addr add "${node_address[$version]}/${prefix_bits[$version]}" dev eth0
        ip "-$version" route add default dev eth0
    done
}

write_configuration() {
    local token
    token=$(openssl rand -hex 16)
    openssl genrsa -out "$state/accounts.key" 2048 2>/dev/null
    echo "$token,admin,1,system:masters" >"$state/tokens"
    install -m 600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "$api", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
END
    cat >"$state/containerd.toml" <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "/var/lib/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "$tools/root/usr/lib/cni", conf_dir = "$state/cni" }
END
    install -D -m 644 /dev/stdin "$state/cni/pods.conflist" <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "ranges": [$(each pod_range '[{"subnet": "@"}]')]}}]}
END
    cat >"$state/kubelet.yaml" <<END
---
{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, clusterDNS: ["$node"], resolvConf: "",
 clusterDomain: cluster.local, cgroupsPerQOS: false, enforceNodeAllocatable: [], failSwapOn: false, oomScoreAdj: 0,
 evictionHard: {}, imageGCHighThresholdPercent: 100, localStorageCapacityIsolation: false,
 authorization: {mode: AlwaysAllow}, authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}}
END
    cat >"$state/Corefile" <<END
. {
    bind $node
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG test
    }
}
END
}

# Owned by root and with a lost+found, like a new file system.
print_volumes() {
    for ((i = 0; i < volumes; i++)); do
        install -d -m 700 "/var/lib/volumes/$i/lost+found"
        cat <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: volume-$i}, spec: {capacity: {storage: 10Gi},
 accessModes: [ReadWriteOnce], local: {path: /var/lib/volumes/$i}, nodeAffinity: {required: {nodeSelectorTerms:
 [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}
END
    done
}

isolate
write_configuration
start containerd --config "$state/containerd.toml"
start etcd --data-dir /run/etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$node" --cert-dir "$state/certs" \
    --service-cluster-ip-range "$(each service_range)" --token-auth-file "$state/tokens" --authorization-mode RBAC \
    --service-account-issuer "$api" --service-account-key-file "$state/accounts.key" \
    --service-account-signing-key-file "$state/accounts.key" --kubelet-preferred-address-types InternalIP
for image in "$tools"/images/*.tar; do await ctr -n k8s.io images import "$image"; done
await kubectl get --raw /readyz
start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false \
    --root-ca-file "$state/certs/apiserver.crt" --service-account-private-key-file "$state/accounts.key"
start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
start kubelet --kubeconfig "$KUBECONFIG" --config "$state/kubelet.yaml" --node-ip "$(each node_address)"
start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr "$(each pod_range)" --conntrack-max-per-core 0 \
    --oom-score-adj 0
start coredns -conf "$state/Corefile"
print_volumes | kubectl create -f - >/dev/null
await kubectl wait --for condition=Ready node/node --timeout 10s
await kubectl get serviceaccount default
"$@"
