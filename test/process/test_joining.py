# SPDX-License-Identifier: Apache-2.0
"""What clients and operators see when a node joins: the initial sync, `join` and `status`."""
import json
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

from cluster import QUIPU, clean_environment, free_port, wait_counts
from raw_resp import Raw
from support.joining import COUNTERS, LAST, half_filled, hidden_node, valve  # noqa: F401 (fixture)
from waiting import eventually


def quipu(node, *words):
    return subprocess.run([QUIPU, *words, "--node", f"127.0.0.1:{node.port}"], capture_output=True, text=True,
                          env=clean_environment(), timeout=30, check=False)


def test_new_node_takes_only_increments_until_it_has_all_data(cluster, valve):  # noqa: F811
    node = half_filled(cluster, valve)
    raw, http, path = Raw(node.host, node.port), node.http, f"/v1/counters/{LAST}"
    for command in ("GET last", "MGET last", "SET last 5", "SETEX last 9 5", "DEL last", "INCREX last UBOUND 100",
                    "EXPIRE last 9", "WATCH last", "SCAN 0", "DBSIZE", "FLUSHALL", "MEMORY USAGE last",
                    "EVAL return 0", "QUIPU.RECORD m 1 ID a AT 0", "QUIPU.LIMIT l 1 1s"):
        assert raw.ask(*command.split()).startswith(b"-LOADING "), command
    replies = [raw.ask(*command.split()) for command in ("MULTI", "INCR last", "GET last", "EXEC")]
    assert replies[-1].startswith(b"-EXECABORT")
    assert raw.ask("INCR", "window") == raw.ask("EXPIRE", "window", "900") == raw.ask("INCR", LAST) == b":1\r\n"
    assert b"\nloading:1" in raw.ask("INFO") and raw.ask("PING") == b"+PONG\r\n"
    for answer in (http.get("/readyz"), http.get(path), http.get("/count"), http.get("/v1/counters"),
                   http.get("/v1/backup"), http("DELETE", path), http.post(path + "/increment", {"upper": 100}),
                   http.post("/v1/increments", [{"name": LAST}, {"name": LAST, "upper": 100}]),
                   http.post("/v1/meters/m/record", {"at": 0, "id": "a"}), http.post("/v1/limits/l?limit=1&window=1s"),
                   http.post("/v1/meters/m/record", {"id": "a"}),
                   http.post("/v1/records", [{"name": "m"}, {"name": "m", "at": 0, "id": "a"}])):
        assert answer.status == 503, answer
    assert http.post(path + "/increment", {}).status == 200
    status = quipu(node, "status")
    assert status.returncode == 0 and "initial sync is loading" in status.stderr

    node.kill()
    node.start()
    eventually(lambda: node.http.get("/v1/cluster").json["initial_sync"]["state"] == "loading", 10)
    with node.connect() as pipeline:  # would time out if each command waited
        pipeline.sendall(b"GET last\r\n" * 1000)
        lines = pipeline.makefile("rb")
        assert all(lines.readline().startswith(b"-LOADING ") for _ in range(1000))
    valve.is_open = True
    node.wait_ready()
    assert node.count(LAST) == 102 and node.redis().dbsize() == COUNTERS + 2
    assert node.metric("quipu_loading") == 0 and node.metric("quipu_initial_sync_ratio") == 1
    eventually(lambda: node.log_lines("initial sync finished"))


def test_new_node_counts_in_hashes_and_databases_that_the_cluster_uses(cluster, valve):  # noqa: F811
    node = half_filled(cluster, valve)
    client = node.redis(db=1)
    assert client.incr("hits") == client.hincrby("usage", "calls") == client.expire("usage", 900) == 1
    valve.is_open = True
    node.wait_ready()
    assert client.hget("usage", "calls") == b"101" and client.ttl("usage") > 0


def test_serve_setting_shows_incomplete_values(cluster, valve):  # noqa: F811
    assert half_filled(cluster, valve, "--initial-sync", "serve").redis().get(LAST) is None


def test_silent_peer_delays_requests_briefly_and_is_reported(cluster):
    with socket.create_server(("127.0.0.1", 0)) as silent, ThreadPoolExecutor() as pool:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        node = cluster.new(*cluster.QUICK)
        node.start("--peers", f"{address},127.0.0.1:{node.port}")  # the second is the node itself
        bounded = pool.submit(node.http.post, "/v1/counters/a/increment", {"delta": 3, "upper": 5})
        assert node.redis().pipeline(transaction=False).incr("b").get("b").incr("b").execute() == [1, b"1", 2]
        assert bounded.result().json["value"] == 3
        eventually(lambda: node.log_lines(f"configured peer {address} has not been reached"))
        assert node.metric(f'quipu_peer_up{{peer="{address}"}}') == 0
        for verb in ("status", "verify"):
            run = quipu(node, verb)
            assert run.returncode == 0 and address in run.stderr and len(run.stderr.splitlines()) == 1
            assert quipu(node, verb, "--check").returncode == 1


def test_join_reports_its_outcome(cluster):
    node, other, dead = cluster.new().start(), cluster.new("--cluster", "other").start(), f"127.0.0.1:{free_port()}"
    run = quipu(node, "join", other.id)
    assert run.returncode == 1 and "another cluster" in run.stderr
    run = quipu(node, "join", dead)
    assert run.returncode == 1 and "not joined yet" in run.stderr
    assert quipu(node, "join", node.id, "--check").returncode == 0


def test_join_waits_for_a_node_that_is_starting(cluster):
    node, late = cluster.new().start(), cluster.new()
    with ThreadPoolExecutor() as pool:
        join = pool.submit(quipu, node, "join", late.id)
        eventually(lambda: any(contact.get("error") for contact in node.http.get("/v1/cluster").json["contacts"]), 10)
        late.start()
    assert (join.result().returncode, join.result().stderr, join.result().stdout) == (0, "", f"{late.id}\n")


def test_join_does_not_report_the_error_of_an_earlier_attempt():
    states = ["refused"] * 3  # a busy node has not dialled again yet

    class BusyNode(BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            answer = ["other:1"]
            if self.path == "/v1/cluster":
                contact = {"address": "other:1", "state": states.pop() if states else "connected", "error": "earlier"}
                answer = {"node": "this:1", "contacts": [contact]}
            body = json.dumps(answer).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

    with HTTPServer(("127.0.0.1", 0), BusyNode) as server, ThreadPoolExecutor() as pool:
        pool.submit(server.serve_forever)
        try:
            run = quipu(SimpleNamespace(port=server.server_port), "join", "other:1")
        finally:
            server.shutdown()
    assert (run.returncode, run.stderr, run.stdout) == (0, "", "other:1\n")


def test_status_shows_figures_and_leaves_out_what_is_unknown(cluster):
    first, second = cluster.start(2)
    first.increment()
    wait_counts([second], 1)

    def row():
        return next(line for line in quipu(first, "status").stdout.splitlines() if line.startswith(second.id))
    version = second.http.get("/v1/cluster").json["version"]
    eventually(lambda: row().split("\t")[6:8] == [version, "1"])
    assert quipu(first, "status", "--check").returncode == 0
    second.stop()
    first.stop()
    first.start()
    assert [quipu(first, "status", *flags).returncode for flags in ([], ["--check"])] == [0, 1]
    assert row().split("\t")[4] == "-" and row().endswith("\t-\t-\t-")


def test_verify_asks_the_given_address(cluster):
    assert quipu(hidden_node(cluster).start(), "verify").returncode == 0
