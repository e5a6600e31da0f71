# SPDX-License-Identifier: Apache-2.0
"""--kubernetes-account, against a mock of the Kubernetes API. `./dev test kubernetes` uses the real one."""
import http.server
import json
import shutil
import signal
import ssl
import subprocess
import threading

import pytest

from certificates import Authority
from cluster import QUIPU, Cluster, Node, clean_environment, wait_counts, wait_mesh
from support.cli import run_quipu
from support.levels import REFUSED, STRICT, TOLERANT, ask, wait_strict
from support.voters import available, check_budget, fund, wait_probes, wait_voters
from test_names import with_own
from waiting import eventually


class Scale(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        api = self.server
        api.requests += 1
        status, body = 200, {"kind": "Scale", "spec": {"replicas": api.replicas} if api.replicas else {}}
        if self.path != "/apis/apps/v1/namespaces/shop/statefulsets/my-quipu/scale":
            status, body = 404, {"kind": "Status", "message": "not found"}
        if self.headers["Authorization"] != f"Bearer {api.token}":
            status, body = 403, {"kind": "Status", "message": "forbidden by the test"}
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


@pytest.fixture
def api(tmp_path):
    authority = Authority(tmp_path, "account")
    authority.ca = authority.ca.rename(authority.folder / "ca.crt")
    (authority.folder / "namespace").write_text("shop")
    (authority.folder / "token").write_text("first\n")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.vouch("api"))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Scale) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.replicas, server.token, server.account = 0, "first", authority.folder
        server.requests = 0
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


def publish(cluster, pods):
    """The DNS records of the pods that are not pending: one for each, and one of the Service for all."""
    (cluster.folder / "hosts").write_text("".join(f"{pod.host} {pod.id.split(':')[0]} peers\n" for pod in pods))


def new_pods(cluster, api, count, *settings):
    """Pods share a port, so each has its own loopback address. Their peers are those that the chart sets."""
    api.replicas, port = count, cluster.new().port
    hosts = {f"my-quipu-{ordinal}.peers": f"127.0.1.{ordinal + 1}" for ordinal in range(count)}
    publish(cluster, [])
    (cluster.folder / "nsswitch.conf").write_text("hosts: files\n")
    prefix = [*with_own(cluster.folder / "hosts", "/etc/hosts"),
              *with_own(cluster.folder / "nsswitch.conf", "/etc/nsswitch.conf")]
    variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(api.server_port)}
    pods = []
    for name, address in hosts.items():
        flags = ["--node-id", f"{name}:{port}", "--listen", f"{address}:{port}", "--discover", "off",
                 "--peers", f"my-quipu-0.peers:{port},peers:{port}", "--kubernetes-account", api.account,
                 *Cluster.QUICK, *settings]
        pod = Node(cluster, port, flags, variables, name, prefix)
        pod.host = address
        pod.http = pod.new_http()
        cluster.nodes.append(pod)
        pods.append(pod)
    return pods


def start_pods(cluster, api, count, *settings):
    """Pod N has counted N + 1."""
    pods = new_pods(cluster, api, count, *settings)
    publish(cluster, pods)
    wait_mesh([pod.start() for pod in pods])
    for ordinal, pod in enumerate(pods):
        pod.wait_ready()
        pod.increment(ordinal + 1)
    return pods


def states(pod):
    return [member["state"] for member in pod.members().values()]


def test_removed_pods_leave_and_can_return(cluster, api):
    pods = start_pods(cluster, api, 5)
    api.replicas, api.token = 2, "renewed"
    (api.account / "token").write_text("renewed")
    for pod in pods[2:]:
        pod.process.signal(signal.SIGTERM)
    assert [pod.wait_end(30) for pod in pods[2:]] == [0, 0, 0]
    for pod in pods[:2]:
        eventually(lambda: states(pod) == ["alive"] * 2 + ["left"] * 3 and pod.http.get("/readyz/synced").status == 200)
        assert not pod.log_lines("forgetting")
    wait_counts(pods[:2], 15)
    api.replicas = 5
    wait_mesh(pods[:2] + [pod.start() for pod in pods[2:]])
    wait_counts(pods, 15)


def test_a_removed_pod_waits_for_a_remaining_one(cluster, api):
    remaining, removed = start_pods(cluster, api, 2)
    api.replicas = 1
    remaining.stop()
    removed.increment(10)
    removed.process.signal(signal.SIGTERM)
    eventually(lambda: removed.log_lines("no reachable peer has all"), 20)
    remaining.start()
    assert removed.wait_end(30) == 0
    eventually(lambda: states(remaining) == ["alive", "left"])
    wait_counts([remaining], 13)


def test_only_removed_pods_are_forgotten(cluster, api):
    pods = start_pods(cluster, api, 4)
    wait_counts(pods, 10)
    api.replicas = 2
    for pod in pods[1:]:
        pod.kill()
    eventually(lambda: states(pods[0]) == ["alive", "down", "left", "left"], 20)
    assert pods[0].count() == 10


@pytest.mark.parametrize("replicas, token", [(2, "first"), (0, "first"), (1, "another")],
                         ids=["restart", "scaled to zero", "forbidden"])
def test_other_pods_stop_without_leaving(cluster, api, replicas, token):
    first, second = start_pods(cluster, api, 2)
    api.replicas, api.token = replicas, token
    second.stop()
    eventually(lambda: states(first) == ["alive", "down"])
    assert bool(second.log_lines("cannot read .* status 403: forbidden by the test")) == (token != "first")


def reserve(pod):
    return ask(pod, "INCREX", "budget", "BYINT", 100, "UBOUND", 100)


@pytest.mark.parametrize("ordinal, token", [(0, "first"), (0, "another"), (1, "first")],
                         ids=["first pod", "without the API", "second pod"])
def test_an_empty_pod_waits_for_its_pending_peers(cluster, api, ordinal, token):
    pods = new_pods(cluster, api, 3, *STRICT, *TOLERANT)
    publish(cluster, pods)
    empty = wait_strict([pod.start() for pod in pods])[ordinal]
    assert reserve(empty) == b"*2\r\n:100\r\n:100\r\n"
    for pod in pods:
        pod.kill()
    shutil.rmtree(empty.data)
    publish(cluster, [empty])
    api.token, api.requests = token, 0
    empty.start()
    eventually(lambda: api.requests > 0)
    assert reserve(empty).startswith(REFUSED)
    answer = empty.http.get("/readyz")
    assert answer.status == 503 and b"no peer reached yet" in answer.body
    publish(cluster, pods)
    wait_strict([pod if pod is empty else pod.start() for pod in pods])
    empty.wait_ready()
    assert reserve(empty) == b"*2\r\n:100\r\n:0\r\n"


def test_a_single_pod_founds_a_cluster_and_then_needs_no_api(cluster, api):
    pod, = start_pods(cluster, api, 1, *STRICT)
    pod.stop()
    api.token = "another"
    pod.start().wait_ready()
    assert wait_strict([pod])[0].count() == 1


def test_scaling_to_one_replica_ends_the_wait_for_peers(cluster, api):
    pod = new_pods(cluster, api, 3, *STRICT)[0]
    publish(cluster, [pod])
    assert reserve(pod.start()).startswith(REFUSED)
    api.replicas = 1
    pod.wait_ready()
    assert reserve(pod) == b"*2\r\n:100\r\n:100\r\n"


@pytest.mark.parametrize("ordinal", [0, 2])
def test_a_backup_of_a_strict_cluster_is_restored_with_one_replica(cluster, api, ordinal):
    """The procedure in docs/reference/recovery.md. The backup may come from any pod."""
    first, *others = pods = new_pods(cluster, api, 3, *STRICT, *TOLERANT)
    backup = cluster.folder / "backup.tar"
    publish(cluster, pods)
    source = wait_voters([pod.start() for pod in pods])[ordinal]
    fund(source)
    assert run_quipu("backup", backup, "--node", f"{source.host}:{source.port}").returncode == 0
    api.replicas = 0
    for pod in pods:
        pod.stop()
        shutil.rmtree(pod.data)
    assert run_quipu("restore", backup, first.data).returncode == 0
    api.replicas = 1
    publish(cluster, [first])
    wait_probes([first.start()])
    assert available(first) == 70
    api.replicas = 3
    publish(cluster, pods)
    check_budget(wait_voters([first, *(pod.start() for pod in others)]))


@pytest.mark.parametrize("node_id, message", [("localhost", "must start with the pod's name"),
                                              ("quipu-x.localhost", "must start with the pod's name"),
                                              ("quipu-0.localhost", "KUBERNETES_SERVICE_HOST")])
def test_the_setting_is_refused_outside_a_pod(tmp_path, node_id, message):
    done = subprocess.run([QUIPU, "serve", "--node-id", node_id, "--kubernetes-account", tmp_path], cwd=tmp_path,
                          env=clean_environment({"KUBERNETES_SERVICE_HOST": ""}), capture_output=True, text=True,
                          timeout=10, check=False)
    assert done.returncode == 2 and message in done.stderr
