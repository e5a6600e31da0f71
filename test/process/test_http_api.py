# SPDX-License-Identifier: Apache-2.0
"""/v1 from end to end on three nodes, health, and metrics as a scraper reads them."""
import base64
import re
import subprocess
import threading
import time

import pytest

from cluster import wait_counts, wait_digests, wait_mesh
from programs import needs
from waiting import eventually


@pytest.fixture
def nodes(cluster):
    return cluster.start(3)


@pytest.fixture
def node(cluster):
    return cluster.new().start()


def test_increment_and_read_on_every_node(nodes):
    for number, node in enumerate(nodes, 1):
        answer = node.http.post("/v1/counters/hits/increment", {"delta": 10})
        assert answer.status == 200 and answer.headers["Content-Type"] == "application/json"
        assert answer.json == {"name": "hits", "value": 10 * number, "value_string": str(10 * number), "applied": 10}
        wait_counts(nodes, 10 * number, within=1, counter="hits")
    assert nodes[0].http.post("/v1/counters/hits/increment").json["applied"] == 1
    assert nodes[0].http.post("/v1/counters/hits/increment", {}).json["value"] == 32
    assert nodes[0].http.get("/v1/counters/hits").body == b'{"name":"hits","value":32,"value_string":"32"}'
    assert nodes[0].http("HEAD", "/v1/counters/hits").body == b""


def assert_problem(answer, status):
    assert answer.status == status, answer
    assert answer.headers["Content-Type"] == "application/problem+json"
    assert answer.json["status"] == status and answer.json["type"] and answer.json["title"] and answer.json["detail"]


def test_problems(node):
    http = node.http
    assert_problem(http.get("/v1/counters/nothing"), 404)
    assert_problem(http.get("/v1/nothing"), 404)
    for body in ('{"delta":1.5}', '{"delta":"x"}', '{"delta":1,"delta":2}', '{"detla":1}', '[]', '{"delta":1}x',
                 '{"delta":9223372036854775808}'):
        assert_problem(http.post("/v1/counters/a/increment", body), 400)
    assert_problem(http.post("/v1/counters/" + "n" * 1025 + "/increment", {}), 400)
    assert_problem(http.post("/v1/counters//increment", {}), 404)
    assert http("PATCH", "/v1/counters/a").status in (405, 501)
    answer = http("POST", "/v1/cluster", b"")
    assert answer.status == 405 and "GET" in answer.headers["Allow"]
    assert http.get("/v1/counters/a").status == 404
    assert http.post("/v1/counters/big/increment", {"delta": 2 ** 63 - 1}).status == 200
    assert_problem(http.post("/v1/counters/big/increment", {}), 409)
    assert http.get("/v1/counters/big").json["value_string"] == str(2 ** 63 - 1)


@pytest.mark.parametrize("path, raw", [
    ("a%20b", b"a b"), ("a%2Fb", b"a/b"), ("a%2fincrement", b"a/increment"), ("%00", b"\0"), ("%c3%bc", "ü".encode()),
    ("%FF%fe", b"\xff\xfe"), ("%25", b"%"), ("..", b".."), ("%2e%2e%2f", b"../"), ("+", b"+"), ("%c0%af", b"\xc0\xaf"),
    ("n" * 1024, b"n" * 1024),
], ids=lambda value: repr(value)[:20])
def test_names_are_bytes(node, path, raw):
    answer = node.http.post(f"/v1/counters/{path}/increment", {"delta": 3})
    assert answer.status == 200, answer
    if "name" in answer.json:
        assert answer.json["name"].encode() == raw and "name_base64" not in answer.json
    else:
        assert base64.b64decode(answer.json["name_base64"], validate=True) == raw
        with pytest.raises(UnicodeDecodeError):
            raw.decode()
    assert int(node.redis().get(raw)) == 3
    assert node.http.get(f"/v1/counters/{path}").json["value"] == 3


def test_many_increments_at_once(nodes):
    items = [{"name": f"c{number % 4}", "delta": number} for number in range(500)]
    items += [{"name_base64": base64.b64encode(b"\xff").decode()}]
    answer = nodes[0].http.post("/v1/increments", items)
    results = answer.json["results"]
    assert answer.status == 200 and len(results) == 501
    totals: dict[str, int] = {}
    for item, result in zip(items[:-1], results):
        totals[item["name"]] = totals.get(item["name"], 0) + item["delta"]
        assert result == {"name": item["name"], "value": totals[item["name"]],
                          "value_string": str(totals[item["name"]]), "applied": item["delta"]}
    assert results[-1] == {"name_base64": "/w==", "value": 1, "value_string": "1", "applied": 1}
    for name, total in totals.items():
        wait_counts(nodes, total, within=1, counter=name)
    # A range error is that item's own; the others are applied.
    items = [{"name": "big", "delta": 2 ** 63 - 1}, {"name": "big"}, {"name": "ok"}]
    answer = nodes[0].http.post("/v1/increments", items)
    assert [set(result) for result in answer.json["results"]] == [
        {"name", "value", "value_string", "applied"}, {"name", "error"}, {"name", "value", "value_string", "applied"}]


def test_set_and_delete(nodes):
    """What the resetting node had seen is cleared; the name can be used again at once."""
    first, second, _ = nodes
    first.increment(5, "a")
    wait_counts(nodes, 5, counter="a")
    answer = second.http("PUT", "/v1/counters/a", {"value": 100})
    assert answer.status == 200 and answer.json == {"name": "a", "value": 100, "value_string": "100"}
    first.increment(1, "a")
    wait_counts(nodes, 101, counter="a")
    answer = first.http("DELETE", "/v1/counters/a")
    assert answer.status == 204 and answer.body == b""
    assert first.http.get("/v1/counters/a").status == 404
    assert_problem(first.http("DELETE", "/v1/counters/a"), 404)
    eventually(lambda: [node.http.get("/v1/counters/a").status for node in nodes] == [404] * 3, 5)
    assert second.increment(2, "a") == 2
    wait_counts(nodes, 2, counter="a")
    assert first.http("PUT", "/v1/counters/b", {"value": 2 ** 53 + 1}).json["value"] == 2 ** 53 + 1
    wait_digests(nodes)


def test_drains_and_what_is_left_equal_the_increments(nodes):
    for number, node in enumerate(nodes, 1):
        node.increment(number, "stock")
    wait_counts(nodes, 6, counter="stock")
    assert nodes[2].http.post("/v1/counters/stock/drain").json == {"name": "stock", "drained": 3}
    assert nodes[2].http.post("/v1/counters/stock/drain", {}).json["drained"] == 0
    wait_counts(nodes, 3, counter="stock")
    assert nodes[0].http.post("/v1/counters/nothing/drain").json == {"name": "nothing", "drained": 0}


def test_a_counter_at_0_exists_until_it_is_cleared(nodes):
    """Every way to ask says the same, on every node."""
    first, second, _ = nodes
    one, other = first.redis(decode_responses=True), second.redis(decode_responses=True)
    there = {"counted", "set", "added"}
    gone = {"deleted", "ended", "drained", "refused"}
    first.increment(5, "counted")
    wait_counts(nodes, 5, counter="counted")
    assert other.decrby("counted", 5) == 0
    assert one.set("set", 0) and one.incrby("added", 0) == 0
    assert one.set("deleted", 0) and one.delete("deleted") == 1
    assert one.set("ended", 0, px=1) and one.incr("drained") == 1
    assert one.execute_command("QUIPU.DRAIN", "drained")[-1] == 1
    assert one.execute_command("INCREX", "refused", "UBOUND", 0) == [0, 0]
    for node in nodes:
        client = node.redis(decode_responses=True)
        eventually(lambda client=client: set(client.scan_iter()) == there, 5, "all have arrived")
        wait_digests(nodes)
        assert client.dbsize() == len(there) and set(client.keys()) == there
        assert {counter["name"] for counter in node.http.get("/v1/counters").json["counters"]} == there
        for name in there | gone:
            exists = name in there
            assert client.exists(name) == exists and client.get(name) == ("0" if exists else None), name
            assert node.http.get(f"/v1/counters/{name}").status == (200 if exists else 404), name
            assert not client.set(name, 5, nx=exists, xx=not exists), name


def test_time_to_live(node):
    http = node.http
    before = int(time.time() * 1000)
    counter = http("PUT", "/v1/counters/a", {"value": 3, "ttl_ms": 60000}).json
    assert 60000 <= counter["expires_at_ms"] - before < 70000
    assert http.get("/v1/counters/a").json == counter
    assert http.post("/v1/counters/a/increment", {"ttl_ms": 5, "only_new": True}).json["expires_at_ms"] == \
        counter["expires_at_ms"]
    assert http.get("/v1/counters").json["counters"][0]["expires_at_ms"] == counter["expires_at_ms"]
    assert "expires_at_ms" not in http("PUT", "/v1/counters/a", {"value": 3}).json
    http.post("/v1/counters/a/increment", {"ttl_ms": 50})
    eventually(lambda: http.get("/v1/counters/a").status == 404, 2)
    assert http.post("/v1/counters/a/increment").json["value"] == 1


def test_rate_limit_in_one_request(node):
    """The trap of INCR and then EXPIRE: whoever dies between the two locks a user out for ever."""
    wish = {"delta": 1, "upper": 3, "ttl_ms": 400, "only_new": True}
    applied = [node.http.post("/v1/counters/user/increment", wish).json["applied"] for _ in range(5)]
    assert applied == [1, 1, 1, 0, 0]
    eventually(lambda: node.http.post("/v1/counters/user/increment", wish).json["applied"] == 1, 3)


def test_explain(nodes):
    first, second, _ = nodes
    first.increment(5, "a")
    second.increment(7, "a")
    wait_counts(nodes, 12, counter="a")
    first.http("PUT", "/v1/counters/a", {"value": 100})
    second.increment(1, "a")
    wait_counts(nodes, 101, counter="a")
    for node in nodes:
        answer = node.http.get("/v1/counters/a/explain").json
        assert (answer["name"], answer["value"], answer["value_string"], answer["assigned"]) == ("a", 101, "101", 100)
        parts = {part["node"]: part for part in answer["parts"]}
        assert all(set(part) == {"replica", "node", "net", "base", "counts", "seq"} for part in parts.values())
        assert answer["assigned"] + sum(part["counts"] for part in parts.values()) == 101
        assert parts[second.id]["counts"] == 1 and parts[second.id]["net"] == 8 and parts[second.id]["seq"] > 0
    assert_problem(first.http.get("/v1/counters/nothing/explain"), 404)


def test_bad_input_changes_nothing_and_says_what_is_allowed(node):
    http = node.http
    deep = "[" * 100000
    for path, method, allowed in (("/v1/counters/a", "PUT", "value, ttl_ms"), ("/v1/counters/a/drain", "POST", "none"),
                                  ("/v1/counters/a/increment", "POST", "delta, lower, upper")):
        for body in ('{"value":1,"value":1}', "{} x", "{}//", '{"value":1,}', "[]", deep, '{"value":1e999}',
                     '{"value":9223372036854775808}', '{"value":1.5}', '{"value":"x"}', '{"value":null}',
                     '{"a": true, "b": [ null,9999999999999999999999999999999999999999999999912345678901234567]}'):
            assert_problem(http(method, path, body), 400)
        answer = http(method, path, '{"detla":1}')
        assert_problem(answer, 400)
        assert '"detla"' in answer.json["detail"] and allowed in answer.json["detail"]
        assert_problem(http(method, path, "{}", {"Content-Type": "text/xml"}), 415)
        assert_problem(http(method, path, "{}", {"Content-Encoding": "gzip"}), 415)
    answer = http("POST", "/v1/counters/a", b"")
    assert answer.status == 405 and answer.headers["Allow"] == "GET, HEAD, PUT, DELETE"
    for query in ("limit=0", "limit=1001", "limit=x", "limit=1&limit=2", "cursor=-1", "cursor=18446744073709551616",
                  "cursor=%00", "prefix=%4", "prefix=" + "n" * 1025, "count=5"):
        assert_problem(http.get(f"/v1/counters?{query}"), 400)
    assert http.get("/v1/counters").json == {"counters": []}
    for path in ("%2e%2e%2f", "..%5c", "%c0%af", "%00", "%2561"):
        assert http("PUT", f"/v1/counters/{path}", {"value": 1}).status == 200
        assert http("DELETE", f"/v1/counters/{path}").status == 204


def test_cluster_as_a_node_sees_it(nodes):
    first, second, third = nodes
    seen = first.http.get("/v1/cluster").json
    assert set(seen) == {"node", "replica", "cluster", "clock", "clock_ahead_ms", "members", "contacts", "version",
                         "clock_skew_ms", "waits", "disk_full", "memory_high", "id_memory_high", "connections_high",
                         "counters", "keys", "memory_bytes", "memory", "initial_sync", "knows_cluster", "strict",
                         "cluster_id", "foreign_nodes"}
    assert seen["node"] == first.id and seen["cluster"] == first.cluster.name
    assert re.fullmatch("[0-9a-f]{32}", seen["replica"])
    assert {member["node"]: member["state"] for member in seen["members"]} == {node.id: "alive" for node in nodes}
    assert all(set(member) >= {"node", "state", "address", "rtt_ms", "last_heard_ms", "lag_entries", "lag_ms",
                               "ever_heard"}
               for member in seen["members"])
    third.freeze()
    first.increment(1)
    eventually(lambda: first.members()[third.id]["lag_entries"] >= 1, 2, "what the frozen node lacks is known")
    eventually(lambda: first.members()[third.id]["state"] in ("down", "indirect"), 6)
    assert first.members()[second.id]["lag_entries"] == 0
    third.thaw()
    eventually(lambda: first.members()[third.id]["lag_entries"] == 0, 5)
    eventually(lambda: 0 < first.members()[third.id]["rtt_ms"] < 1000, 5, "the round trip is that of now")


def test_digests_are_equal_on_converged_nodes_only(nodes):
    """And they do not depend on which node counted what, nor on the order."""
    empty = wait_digests(nodes)
    for number, node in enumerate(nodes):
        for name in ("x", "y"):
            node.increment(number + 1, name)
    wait_counts(nodes, 6, counter="x")
    wait_counts(nodes, 6, counter="y")
    filled = wait_digests(nodes)
    assert filled != empty
    answer = eventually(lambda: (a := nodes[0].http.get("/v1/verify").json) and len(a["vector"]) == 3 and a, 2,
                        "the vector names three replicas")
    assert set(answer) == {"digest", "counters", "vector"} and answer["counters"] == 2
    assert re.fullmatch("[0-9a-f]{32}", answer["digest"]) and all(seq > 0 for seq in answer["vector"].values())
    nodes[2].freeze()
    nodes[0].increment(1, "x")
    assert nodes[0].digest() != filled
    nodes[2].thaw()
    wait_counts(nodes, 7, counter="x")
    assert wait_digests(nodes) != filled


def test_verify_blocks_nobody(node):
    """While a large keyspace is walked, increments on the same connection's worker go on being answered."""
    client = node.redis()
    with client.pipeline(transaction=False) as pipe:
        for number in range(100000):
            pipe.incr(f"many-{number}")
        pipe.execute()
    digests, stop = [], threading.Event()

    def verify():
        http = node.new_http(30)
        while not stop.is_set():
            digests.append(http.get("/v1/verify").json["counters"])
    thread = threading.Thread(target=verify)
    thread.start()
    counted = 0
    while len(digests) < 5 or counted < 5:
        counted = client.incr("during")
    stop.set()
    thread.join(30)
    assert min(digests) >= 100000


def test_health(cluster):
    node = cluster.new().start()
    assert node.http.get("/livez").status == 200
    node.wait_ready(within=2)
    assert node.http("HEAD", "/readyz").status == 200

    # One that should meet a peer waits for it, but not for ever.
    waiting = cluster.new()
    waiting.flags += ["--peers", "localhost:1"]
    waiting.start()
    assert waiting.http.get("/readyz").status == 503 and waiting.http.get("/livez").status == 200
    assert waiting.increment(1) == 1
    waiting.wait_ready(within=12)


def test_stopping_node_is_not_ready_and_refuses_writes(cluster):
    """A request under way keeps it from ending at once; meanwhile it says what it does."""
    node = cluster.new().start()
    node.wait_ready()
    clients, other = [node.new_http() for _ in range(3)], node.redis()
    for client in clients:
        client.get("/ping")
    other.ping()
    with node.connect() as slow:
        slow.sendall(b"POST /increment HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{")
        eventually(lambda: node.metric("quipu_connected_clients") >= 3, 2)
        node.may_be_dead = True
        node.process.signal(15)
        eventually(lambda: node.log_lines("stopping"), 2)
        eventually(lambda: clients[0].get("/readyz").status == 503, 2)
        assert clients[1].get("/livez").status == 200
        answer = clients[2].post("/increment", {})
        assert answer.status == 503 and answer.json["success"] is False and int(answer.headers["Retry-After"]) > 0
        slow.sendall(b"}")
        assert slow.recv(100).startswith((b"HTTP/1.1 503", b"HTTP/1.1 200"))
    assert node.process.wait(12) == 0
    node.start()
    assert node.count() in (0, 1)


# --- metrics

SAMPLE = re.compile(r'([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{((?:[a-zA-Z_][a-zA-Z0-9_]*="(?:[^"\\\n]|\\[\\"n])*",?)*)\})? '
                    r'([+-]?(?:\d+(?:\.\d+)?(?:e[+-]?\d+)?|Inf|NaN))')


def read_metrics(text: str) -> dict[str, dict[str, float]]:
    """The text format, strictly: HELP and TYPE once and first, samples of a metric together, no sample twice."""
    found: dict[str, dict[str, float]] = {}
    types: dict[str, str] = {}
    current = ""
    assert text.endswith("\n")
    for line in text.splitlines():
        if match := re.fullmatch(r"# HELP (\S+) (\S.*)", line):
            current = match.group(1)
            assert current not in found, f"{current} stands in two places"
            assert match.group(2)[0].isupper() and match.group(2).endswith("."), line
            found[current] = {}
        elif match := re.fullmatch(r"# TYPE (\S+) (counter|gauge|histogram)", line):
            assert match.group(1) == current and current not in types, line
            types[current] = match.group(2)
        else:
            match = SAMPLE.fullmatch(line)
            assert match, line
            name, labels, value = match.groups()
            suffixes = ("_bucket", "_sum", "_count") if types[current] == "histogram" else ("",)
            assert name in [current + suffix for suffix in suffixes], line
            series = name.removeprefix(current) + (labels or "")
            assert series not in found[current], line
            found[current][series] = float(value)
    for name, kind in types.items():
        assert name.endswith("_total") == (kind == "counter"), name
        assert not re.search(r"_(ms|us|milliseconds|microseconds|kb|mb)(_total)?$", name), f"{name}: not a base unit"
        assert found[name] or name == "quipu_commands_total", f"{name} has no sample"
    return found


def test_metrics_are_what_a_scraper_wants(nodes):
    node = nodes[0]
    answer = node.http.get("/metrics")
    assert answer.status == 200 and answer.headers["Content-Type"].startswith("text/plain; version=0.0.4")
    before = read_metrics(answer.body.decode())
    assert len(before) >= 12
    node.increment(5)
    for _ in range(9):
        node.redis().incr("x")
    eventually(lambda: node.metric("quipu_peers_up") == 2, 2)
    after = read_metrics(node.http.get("/metrics").body.decode())
    assert after["quipu_increments_total"][""] - before["quipu_increments_total"][""] == 10
    assert after["quipu_counters"][""] == 2 and after["quipu_journal_syncs_total"][""] > 0
    assert set(after["quipu_peer_up"]) == {f'peer="{other.id}"' for other in nodes[1:]}
    assert all(after[name][labels] >= before[name].get(labels, 0)
               for name in after if name.endswith("_total") for labels in after[name])
    run = subprocess.run([needs("promtool"), "check", "metrics"], input=answer.body, capture_output=True, check=False)
    assert run.returncode == 0, run


def test_pipelined_requests_are_answered_in_order(node):
    requests = b"".join(b"POST /v1/counters/p/increment HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
                        b"GET /count?counter=p HTTP/1.1\r\nHost: localhost\r\n\r\n" for _ in range(300))
    with node.connect() as connection, connection.makefile("rb") as replies:
        connection.sendall(requests)
        for number in range(1, 301):
            assert b'"value":%d,' % number in read_body(replies)
            assert read_body(replies) == b'{"count":%d}' % number


def read_body(replies) -> bytes:
    assert replies.readline() == b"HTTP/1.1 200 OK\r\n"
    length = 0
    while (line := replies.readline()) != b"\r\n":
        if line.lower().startswith(b"content-length:"):
            length = int(line.split(b":")[1])
    return replies.read(length)


def test_late_node_sees_everything(cluster):
    """More than fits into recent blocks: a newcomer is served from the keyspace."""
    nodes = cluster.start(2)
    with nodes[0].redis().pipeline(transaction=False) as pipe:
        for number in range(50000):
            pipe.incrby(f"bulk-{number}", number)
        pipe.execute()
    late = cluster.new(peers=nodes[:1]).start()
    wait_mesh([*nodes, late])
    eventually(lambda: late.redis().dbsize() == 50000, 20)
    wait_digests([*nodes, late])
    assert late.count("bulk-49999") == 49999


def test_integers_may_be_quoted(cluster):
    node, large = cluster.new().start(), 2**53 + 1
    assert node.http.post("/v1/counters/a/increment", {"delta": str(large), "ttl_ms": "900000"}).json["value"] == large
    node.http.post("/v1/increments", [{"name": "7", "delta": "-1"}])
    for text in ("", "1.5", "1 ", str(2**63)):
        assert_problem(node.http.post("/v1/counters/7/increment", {"delta": text}), 400)
    assert node.count("7") == -1 and node.redis().ttl("a") > 800
