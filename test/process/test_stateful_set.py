# SPDX-License-Identifier: Apache-2.0
"""--kubernetes-account, against a mock of the Kubernetes API. `./dev test kubernetes` uses the real one."""
import http.server
import json
import signal
import ssl
import subprocess
import threading

import pytest

from certificates import Authority
from cluster import QUIPU, Cluster, Node, clean_environment, wait_counts, wait_mesh
from test_names import with_own
from waiting import eventually


class Scale(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        api = self.server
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
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


def start_pods(cluster, api, count):
    """Pods share a port, so each has its own loopback address. Pod N has counted N + 1."""
    api.replicas, port = count, cluster.new().port
    hosts = {f"my-quipu-{ordinal}.peers": f"127.0.1.{ordinal + 1}" for ordinal in range(count)}
    (cluster.folder / "hosts").write_text("".join(f"{address} {name}\n" for name, address in hosts.items()))
    variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(api.server_port)}
    pods = []
    for name, address in hosts.items():
        flags = ["--node-id", f"{name}:{port}", "--listen", f"{address}:{port}", "--peers", f"my-quipu-0.peers:{port}",
                 "--discover", "off", "--kubernetes-account", api.account, *Cluster.QUICK]
        pod = Node(cluster, port, flags, variables, name, with_own(cluster.folder / "hosts", "/etc/hosts"))
        pod.host = address
        pod.http = pod.new_http()
        cluster.nodes.append(pod)
        pods.append(pod.start())
    wait_mesh(pods)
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


@pytest.mark.parametrize("node_id, message", [("localhost", "must start with the pod's name"),
                                              ("quipu-x.localhost", "must start with the pod's name"),
                                              ("quipu-0.localhost", "KUBERNETES_SERVICE_HOST")])
def test_the_setting_is_refused_outside_a_pod(tmp_path, node_id, message):
    done = subprocess.run([QUIPU, "serve", "--node-id", node_id, "--kubernetes-account", tmp_path], cwd=tmp_path,
                          env=clean_environment({"KUBERNETES_SERVICE_HOST": ""}), capture_output=True, text=True,
                          timeout=10, check=False)
    assert done.returncode == 2 and message in done.stderr
