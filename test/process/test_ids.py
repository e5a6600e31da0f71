# SPDX-License-Identifier: Apache-2.0
"""Increments with an id: the RESP and HTTP interfaces, retries on other nodes, and the correction of duplicates."""
import http.server
import json
import re
import subprocess
import threading
from types import SimpleNamespace

import pytest
import redis

from cluster import QUIPU, Cluster, Http, wait_counts, wait_mesh
from waiting import eventually


def add(client, request_id, *options, name="n", amount=1):
    return client.execute_command("INCREX", name, "BYINT", amount, *options, "ID", request_id)


@pytest.fixture
def node(cluster):
    return cluster.new().start()


def test_replay_returns_the_current_value_and_changes_nothing(node):
    r = node.redis()
    assert add(r, "x", "EX", 100, amount=2) == [2, 2, 0]
    assert r.execute_command("INCREX", "n") == [3, 1]
    assert add(r, "x", "EX", 9000, "UBOUND", 3, amount=2) == [3, 2, 1] and r.ttl("n") <= 100
    assert add(r, "x", name="other") == add(node.redis(db=1), "x") == [1, 1, 0]
    r.delete("n", "other")
    node.redis(db=1).flushdb()
    assert add(r, "x", amount=2) == [0, 2, 1] and not r.exists("n")
    node.kill()
    node.start()
    assert add(node.redis(), "x", amount=2) == [0, 2, 1]
    assert (node.metric("quipu_ids"), node.metric("quipu_replays_total")) == (3, 1)


def test_refused_increment_leaves_its_id_unused(node):
    r = node.redis()
    r.hset("n", "f", 1)
    for request_id, options, error in (("x", (), "WRONGTYPE"), ("", (), "1 to 255"), ("x" * 256, (), "1 to 255"),
                                       ("x", ("SATURATE",), "cannot be combined"), ("x", ("ID", "y"), "syntax")):
        with pytest.raises(redis.ResponseError, match=error):
            add(r, request_id, *options)
    r.delete("n")
    assert add(r, "x", "UBOUND", 1, amount=2) == [0, 0, 0]
    assert add(r, "x") == [1, 1, 0] and add(r, b"\0\xff" * 127 + b"x") == [2, 1, 0]
    with pytest.raises(redis.ResponseError, match="^IDREUSED this id was used with another amount"):
        add(r, "x", amount=2)


def test_transactions_and_scripts(node):
    r = node.redis()
    assert add(add(r.pipeline(), "x"), "x").execute() == [[1, 1, 0], [1, 1, 1]]
    assert r.eval("return redis.call('INCREX', KEYS[1], 'ID', 'x')", 1, "n") == [1, 1, 1]


def test_http_header(node):
    def post(key, body={}, **headers):
        return node.http.post("/v1/counters/n/increment", body, Idempotency_Key=key, **headers)
    first = {"name": "n", "value": 1, "value_string": "1", "applied": 1, "replayed": False}
    assert post('a"b', If_None_Match="*").json == first
    assert post(r'"a\"b"', If_None_Match="*").json == {**first, "replayed": True}
    assert add(node.redis(), 'a"b') == [1, 1, 1]
    assert node.http.post("/increment", {"counter": "n"}, Idempotency_Key='a"b').json == {"success": True, "count": 1}
    assert post('a"b', {"delta": 2}).json["type"] == "urn:quipu:problem:id-reused"
    for key in ("", '""', '"', '"a', '"a"b"', r'"a\b"', r'"a\"', "x" * 256, f'"{"x" * 256}"'):
        assert post(key).status == node.http.post("/increment", {}, Idempotency_Key=key).status == 400, key
    assert post("y", {"saturate": True}).status == 400
    assert [post(key).json["value"] for key in ("x" * 255, f'"{"x" * 255}"')] == [2, 2]
    assert node.http("PUT", "/v1/counters/n", {"value": 0}, {"Idempotency-Key": '"'}).status == 200
    assert "replayed" not in node.http.post("/v1/counters/n/increment").json


@pytest.mark.parametrize("mode", ["lenient", "off"])
def test_no_setting_ignores_the_header(cluster, mode):
    node = cluster.new("--idempotency-key", mode).start(wait=False)
    assert node.wait_end(10) != 0 and "strict" in node.log_tail(3)


def test_http_batch(node):
    items = [{"name": "n"}, {"name": "n"}, {"name": "n", "id": "x"}, {"name": "n", "id": "x", "delta": 2}]
    for replayed in (False, True):
        results = node.http.post("/v1/increments", items, Idempotency_Key="k").json["results"]
        assert [result.get("replayed") for result in results] == [replayed] * 3 + [None]
        assert "another amount" in results[3]["error"]
    for wrong in ({"id": ""}, {"id": 1}, {"id": "y", "saturate": True}):
        assert node.http.post("/v1/increments", [{"name": "n"}, {"name": "n", **wrong}]).status == 400
    assert node.count("n") == 3


def test_reordered_batch_is_a_replay(node):
    items = [{"name": "a"}, {"name": "a", "id": "x"}, {"name_base64": "AP8=", "delta": 2}, {"name": "a"}, {"name": "b"}]
    for batch, replayed in ((items, False), (items[::-1], True), (items[1:] + items[:1], True)):
        results = node.http.post("/v1/increments", batch, Idempotency_Key="k").json["results"]
        assert [result["replayed"] for result in results] == [replayed] * len(items)
    assert node.redis().mget("a", b"\0\xff", "b") == [b"3", b"2", b"1"]


def test_writes_that_a_retry_would_repeat_refuse_the_header(node):
    node.increment(7, "n")
    limit = {"name": "l", "limit": 5, "window": "1h"}
    for path, body in (("/v1/hashes/h/fields/f/increment", {}), ("/v1/keys/h/members/f/increment", {"type": "hash"}),
                       ("/v1/keys/z/members/m/increment", {"type": "zset"}), ("/v1/counters/n/drain", {}),
                       ("/v1/redis", ["INCR", "n"]), ("/v1/redis/pipeline", [["INCR", "n"]]),
                       ("/v1/redis/multi-exec", [["INCR", "n"]]), ("/v1/limits/l?limit=5&window=1h", {}),
                       ("/v1/limits", {"limits": [limit]})):
        reply = node.http.post(path, body, Idempotency_Key="k")
        assert reply.status == 400 and b"without the header" in reply.body, path
    assert node.redis().keys() == [b"n"] and node.count("n") == 7
    assert node.http.post("/v1/limits/l?limit=5&window=1h&cost=0", Idempotency_Key="k").status == 200


def test_a_visitors_header_does_not_exempt_it_from_a_limit(node):
    replies = [node.http.post("/v1/limits/l?limit=2&window=1h", Idempotency_Key="k", Quipu_Key="a") for _ in range(3)]
    assert [reply.status for reply in replies] == [200, 200, 429]
    assert replies[0].headers["Quipu-Idempotency"] == "ignored" and node.metric("quipu_ids_ignored_total") == 2


@pytest.mark.parametrize("db", [0, 1])
def test_conditional_batch_is_replayed(node, db):
    def post(items, key):
        return node.http.post(f"/v1/increments?db={db}", items, Idempotency_Key=key, If_None_Match="*")
    items = [{"name": "a"}, {"name": "b", "id": "x"}]
    for replayed in (False, True):
        assert [(item["value"], item["replayed"]) for item in post(items, "k").json["results"]] == [(1, replayed)] * 2
    assert post(items, "other").status == post([*items, {"name": "a"}], "k").status == 412
    assert node.metric("quipu_replays_total") == 2


def incr(nodes, *words):
    run = subprocess.run([QUIPU, "incr", "--node", ",".join(n.id for n in nodes), "n", *words],
                         capture_output=True, text=True)
    return run.returncode, run.stdout, run.stderr


def test_cli(node):
    assert incr([node], "2", "--id", "x") == incr([node], "2", "--id=x", "--db=1") == (0, "2\n", "")
    for words, expected, message in ((("2", "--id=x"), (0, "2\n"), "already counted"),
                                     (("3", "--id=x"), (1, ""), "another amount"), (("--id=",), (1, ""), "255"),
                                     (("--id=y", "--hash=h"), (2, ""), "cannot be combined")):
        status, output, error = incr([node], *words)
        assert (status, output) == expected and message in error
    assert add(node.redis(), "x", amount=2) == [2, 2, 1]


def test_cli_reports_an_invalid_id_once(cluster):
    assert incr(cluster.start(2), "--id=") == (1, "", "quipu incr: --id is 0 bytes long; allowed: 1 to 255\n")


def test_cli_shows_the_generated_id_when_it_retries(node):
    class LosesReplies(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

        def do_POST(self):
            node.new_http().post(self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    with http.server.HTTPServer(("127.0.0.1", 0), LosesReplies) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        status, output, error = incr([SimpleNamespace(id=f"127.0.0.1:{proxy.server_port}"), node])
        proxy.shutdown()
    assert (status, output) == (0, "1\n")
    shown = re.search(f"retrying on {node.id} with --id (.+)", error)
    assert shown and add(node.redis(), shown[1]) == [1, 1, 1]


def test_memory_limit_refuses_new_ids_only(cluster):
    node = cluster.new("--id-memory", 1 << 20).start()
    unchecked = Http(node.host, node.port, contract=None)  # validating such long replies takes seconds
    for key in "abc":
        assert unchecked.post("/v1/increments", [{"name": "n"}] * 9000, Idempotency_Key=key).status == 200
    r = node.redis()
    with pytest.raises(redis.ResponseError, match="no room for more ids: --id-memory"):
        add(r, "x")
    assert 0 < len(eventually(lambda: node.log_lines("id refused.*--id-memory"))) < 100
    assert node.http.post("/v1/counters/n/increment", Idempotency_Key="x").status == 507
    assert node.http.post("/v1/increments", [{"name": "n"}], Idempotency_Key="a").json["results"][0]["replayed"]
    assert r.incr("n") == node.metric("quipu_ids") + 1


def test_backup_holds_the_ids(cluster, node):
    add(node.redis(), "x")
    restored = cluster.new()
    subprocess.run([QUIPU, "restore", "-", restored.data], input=node.http.get("/v1/backup").body, check=True)
    assert add(restored.start().redis(), "x") == [1, 1, 1]


def test_ids_expire_after_the_window(cluster):
    node = cluster.new("--id-window-ms", 1000).start()
    add(node.redis(), "x")
    eventually(lambda: node.metric("quipu_ids_memory_bytes") == 0, 10)
    assert add(node.redis(), "x") == [2, 1, 0]


def test_retry_on_another_node_waits_for_the_original(cluster):
    a, b, c = cluster.start(3, *Cluster.QUICK, "--peer-timeout-ms", 10000)
    a.wait_ready()
    c.freeze()
    assert add(a.redis(), "x") == [1, 1, 0]
    wait_counts([b], 1, counter="n")
    r = b.redis()
    assert add(r, "x") == [1, 1, 1]
    assert r.wait(1, 5000) == r.wait(2, 100) == 1
    c.thaw()
    assert r.wait(2, 5000) == 2
    a.kill()
    late = cluster.new(*Cluster.QUICK, peers=[b]).start()
    wait_counts([late], 1, 20, "n")
    assert add(late.redis(), "x") == [1, 1, 1]


def test_duplicates_are_corrected_once_all_members_are_back(cluster):
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK)
    a.wait_ready()
    add(a.redis(), "first", "EX", 1000)
    wait_counts(nodes, 1, counter="n")
    b.kill()
    c.kill()
    assert add(a.redis(), "x", amount=10) == [11, 10, 0]
    a.kill()
    assert add(b.start().redis(), "x", amount=10) == [11, 10, 0]
    wait_mesh([a.start(), b])
    eventually(lambda: a.metric("quipu_duplicates_waiting") == 1 and a.count("n") == 21)
    c.start()
    wait_counts(nodes, 11, 20, "n")
    eventually(lambda: not any(n.metric("quipu_duplicates_waiting") for n in nodes))
    assert sum(n.metric("quipu_duplicates_corrected_total") for n in nodes) == 1
    assert all(n.redis().ttl("n") > 0 for n in nodes)
