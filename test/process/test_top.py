# SPDX-License-Identifier: Apache-2.0
"""Who is busy and who is limited: the metric, GET /v1/top and quipu top."""
import json
import re
import select
import socket
from operator import itemgetter

from cluster import Cluster
from holds import start_unguarded, upgrade
from support.levels import wait_strict
from test_cli import fails, out
from test_users import hash_of
from waiting import eventually

LIMIT = "return redis.call('INCREX', KEYS[1], 'UBOUND', 1)"


def top(node, query: str = "") -> dict:
    answer = node.http.get(f"/v1/top?{query}")
    assert answer.status == 200, answer
    return answer.json


def figures(node, query: str = "") -> list[tuple[str, int, int]]:
    return [(key["name"], key["requests"], key["rejections"]) for key in top(node, query)["keys"]]


def names(node, query: str) -> list[str]:
    return [key["name"] for key in top(node, query)["keys"]]


def repeat(client, count: int, *words) -> None:
    with client.pipeline(transaction=False) as pipe:
        for _ in range(count):
            pipe.execute_command(*words)
        pipe.execute()


def test_only_increments_that_a_bound_stops_are_rejections(cluster):
    node = cluster.new().start()
    client, http = node.redis(), node.http
    client.mset({"full": 1, "max": 2 ** 63 - 1})
    rejected = [lambda: client.execute_command("INCREX", "full", "UBOUND", 1),
                lambda: client.execute_command("INCREX", "full", "BYINT", -2, "LBOUND", 0),
                lambda: client.execute_command("INCREX", "full", "UBOUND", 1, "SATURATE"),
                lambda: client.execute_command("INCREX", "full", "UBOUND", 1, "ID", "a"),
                lambda: client.pipeline().execute_command("INCREX", "full", "UBOUND", 1).execute(),
                lambda: client.execute_command("INCREX", "full", "BYFLOAT", 0.5, "UBOUND", 1.25),
                lambda: client.eval(LIMIT, 1, "full"),
                lambda: http.post("/v1/counters/full/increment", {"upper": 1}),
                lambda: http.post("/v1/increments", [{"name": "full", "upper": 1}, {"name": "other", "upper": 1}])]
    for count, request in enumerate(rejected, 1):
        request()
        assert node.metric("quipu_bound_rejections_total") == count
    client.execute_command("INCREX", "full", "BYINT", 0, "UBOUND", 1)
    client.execute_command("INCREX", "partly", "BYINT", 5, "UBOUND", 2, "SATURATE")
    client.execute_command("INCREX", "max")
    for _ in range(2):
        client.execute_command("INCREX", "replayed", "UBOUND", 1, "ID", "b")
    assert http.post("/v1/counters/full/increment", {"upper": 1}, If_None_Match="*").status == 412
    assert node.metric("quipu_bound_rejections_total") == len(rejected)
    assert figures(node, "sort=rejections") == [("full", len(rejected) + 3, len(rejected))]


def test_a_limited_key_shows_the_requests_of_nodes_that_rejected_none(cluster):
    admitting, rejecting = cluster.start(2, *Cluster.QUICK)
    repeat(admitting.redis(), 10, "INCR", "limited")
    repeat(rejecting.redis(), 5, "INCREX", "limited", "UBOUND", 0)
    repeat(rejecting.redis(), 50, "INCR", "unlimited")
    assert figures(rejecting, "sort=rejections") == [("limited", 15, 5)]


def test_any_node_ranks_the_whole_cluster(cluster):
    first, second, third = nodes = cluster.start(3, *Cluster.QUICK)
    for node in nodes:
        repeat(node.redis(), 40, "INCR", "spread")
    repeat(second.redis(), 100, "EVAL", LIMIT, 1, "limited")
    repeat(third.redis(), 30, "HINCRBY", "hash", "f", 1)
    repeat(third.redis(), 20, "MGET", "absent", "spread")
    repeat(third.redis(db=2), 7, "INCR", "spread")
    third.increment(1, "http")
    expected = [("spread", 140, 0), ("limited", 100, 99), ("hash", 30, 0), ("absent", 20, 0), ("http", 1, 0)]
    for node in nodes:
        eventually(lambda: figures(node) == expected, 10)
    assert figures(first, "db=2") == [("spread", 7, 0)] and names(first, "limit=2") == ["spread", "limited"]
    assert names(first, "match=*t&match=h?sh") == ["hash", "absent"]
    eventually(lambda: names(first, "types=hash") == ["hash"] and top(first)["keys"][0]["value"] == "120")
    assert top(first)["keys"][3] == {"name": "absent", "exists": False, "requests": 20, "rejections": 0}
    assert out("top", "s*", "hash", "absent", node=first).splitlines() == [
        "spread\t120\t+0\t140\t0\tcounter", "hash\t1\t+0\t30\t0\thash", "absent\t-\t+0\t20\t0\tnone"]
    assert json.loads(out("top", "--sort", "rejections", "--json", node=first)) == [
        {"name": "limited", "value": 1, "per_second": 0, "requests": 100, "rejections": 99, "type": "counter",
         "value_string": "1"}]
    third.freeze()
    assert top(first)["missing_nodes"] == [third.id] and figures(first)[0] == ("limited", 100, 99)
    assert f"without {third.id}" in fails(0, "top", node=first)
    third.thaw()
    eventually(lambda: top(first)["missing_nodes"] == [], 10)


def test_users_see_only_their_prefixes(cluster):
    users = cluster.folder / "users"
    users.write_text(f"root admin * {hash_of('root-password')}\nann writer ann: {hash_of('ann-password')}\n")
    secret = cluster.folder / "secret"
    secret.write_text("0123456789abcdef" * 4)
    secret.chmod(0o600)
    first = cluster.new("--users-file", users, "--peer-secret-file", secret).start()
    second = cluster.new("--users-file", users, "--peer-secret-file", secret, peers=[first]).start()
    root = second.redis(username="root", password="root-password")
    for _ in range(2):
        root.mset({f"bob:{number}": 9 for number in range(300)})
    second.redis(username="ann", password="ann-password").incr("ann:x")
    assert second.http.get("/v1/counters/guess").status == 401
    first.login = ("ann", "ann-password")
    first.http = first.new_http()
    eventually(lambda: figures(first, "limit=1") == [("ann:x", 1, 0)] and names(first, "sort=largest") == ["ann:x"], 10)
    assert names(first, "match=bob:*") == [] and top(first, "sort=name")["matched"] == 1
    first.login = ("root", "root-password")
    first.http = first.new_http()
    assert len(names(first, "limit=1000")) == 301


def test_scans_rank_all_keys_of_every_type(cluster):
    node = cluster.new("--durability", "async").start()
    client = node.redis()
    for start in range(0, 12_000, 500):
        client.mset({f"k:{number}": number for number in range(start, start + 500)})
    client.pipeline().set("x:decimal", "2.5").set("x:low", -1, ex=900).set("x:text", "9 lives", ex=600).execute()
    client.pipeline().hset("x:hash", "f", 7).sadd("x:set", "a", "b").pfadd("x:hll", *"abcd").execute()
    client.zadd("x:zset", {"a": 1, "b": 2, "c": 3})
    assert names(node, "sort=largest&limit=1000") == [f"k:{number}" for number in range(11_999, 10_999, -1)]
    by_size = ["x:hll", "x:zset", "x:decimal", "x:set", "x:hash", "x:low"]
    assert names(node, "sort=largest&match=x:*") == [*by_size, "x:text"]
    assert names(node, "sort=smallest&match=x:*") == [*reversed(by_size), "x:text"]
    assert names(node, "sort=ttl&limit=3") == ["x:text", "x:low", "k:0"]
    assert names(node, "sort=name&types=set,string") == ["x:set", "x:text"]
    assert top(node, "sort=name&match=*99&match=x:h*&limit=1")["matched"] == 122
    assert top(node, "sort=name&db=1") == {"matched": 0, "keys": []}


def test_only_a_scan_reports_its_duration(cluster):
    node = cluster.new().start()
    node.increment(1, "visits")
    assert re.fullmatch(r"scan;dur=\d+\.\d{3}", node.http.get("/v1/top?sort=name").headers["Server-Timing"])
    assert "Server-Timing" not in node.http.get("/v1/top?sort=requests").headers


def test_slow_scan_serves_others_and_ends_with_its_client(cluster):
    node = cluster.new("--workers", 1, "--durability", "async").start()
    client = node.redis()
    for start in range(0, 5000, 500):
        client.mset({f"{'a' * 1000}{number}": 1 for number in range(start, start + 500)})
    with node.connect() as scan:
        scan.sendall(f"GET /v1/top?sort=name&match=*{'a' * 500}b HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        assert [client.incr("served") for _ in range(50)][-1] == 50
        assert select.select([scan], [], [], 0)[0] == [], "the scan ended before the other client was served"
        scan.shutdown(socket.SHUT_WR)
        assert b"the scan was cancelled" in scan.makefile("rb").read()


def test_bad_parameters_are_named(cluster):
    node = cluster.new().start()
    for query in ("sort=size", "sort=name&sort=ttl", "limit=0", "limit=1001", "limit=x", "types=list", "db=16",
                  "match=%zz", "match=" + "a" * 1025, "&".join(["match=a"] * 33), "order=name"):
        answer = node.http.get(f"/v1/top?{query}")
        assert answer.status == 400 and query.split("=")[0] in answer.json["detail"], answer
    assert "requests, rejections or change" in fails(2, "top", "--sort", "size", node=node)
    assert "does not apply" in fails(2, "get", "a", "--sort", "change", node=node)
    node.increment(1, "n39")
    node.increment(1, "other")
    assert out("top", *(f"n{number}" for number in range(40)), node=node).split("\t")[0::5] == ["n39", "counter\n"]


def test_names_are_escaped_as_in_a_list(cluster):
    node = cluster.new().start()
    node.redis().incr("a\\b\n")
    assert out("top", node=node).split("\t")[0] == out("list", node=node).split("\t")[0]


def test_common_prefixes_are_found_among_many_rare_ones(cluster):
    node = cluster.new("--data-dir", "none").start()
    common = {f"ip:common:{at}": 1 for at in range(300)}
    node.redis().mset({**common, **{f"ip:{at}:hits": 1 for at in range(5000)}, "ip:flat": 1, "other:a": 1})
    assert top(node, "sort=name&prefixes_under=")["prefixes"] == [{"name": "ip:", "keys": 5301, "exact": True},
                                                                  {"name": "other:", "keys": 1, "exact": True}]
    first = top(node, "sort=name&prefixes_under=ip:")["prefixes"][0]
    assert first["name"] == "ip:common:" and 290 <= first["keys"] <= 300
    assert first["keys"] == 300 or not first["exact"]
    assert node.http.get("/v1/top?prefixes_under=").status == 400


def test_keys_of_budgets_are_omitted_in_every_order(cluster):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    client = node.redis(db=1)
    client.set("c:1:request:counter", 1)  # the budget would refuse it later
    with client.pipeline(transaction=False) as pipe:
        for name in ("a:request:b", "n" * 200, *(f"c:{number}" for number in range(998))):
            for step in (f"TOPUP {name} pay 9", f"SETTLE {name} r 0.5", f"RESERVE {name} r:request:2 5 600000"):
                pipe.execute_command("QUIPU.BUDGET", *step.split())
        pipe.execute()
    owned = client.dbsize() - 1
    assert owned >= 6000
    client.mset({"ads:spent": 5, "c:1": 1, "c:1:spent:today": 1, "text:sums": 1})
    client.hset("ads:sums", "total", 1)
    client.hset("c:1:entries:ended:5", "a", 1)
    client.zadd("text:entries", {"ann": 1})
    ordinary = ["ads:spent", "ads:sums", "c:1", "c:1:entries:ended:5", "c:1:request:counter", "c:1:spent:today",
                "text:entries", "text:sums"]
    counted = itemgetter("keyspace_hits", "keyspace_misses")
    before = counted(client.info("stats"))
    for sort in ("largest", "smallest", "name", "ttl"):
        answer = top(node, f"db=1&omit=budgets&sort={sort}&prefixes_under=")
        assert sorted(key["name"] for key in answer["keys"]) == ordinary
        assert (answer["matched"], answer["omitted"]) == (len(ordinary), owned)
        assert {prefix["name"]: prefix["keys"] for prefix in answer["prefixes"]} == {"ads:": 2, "c:": 4, "text:": 2}
    assert counted(client.info("stats")) == before
    assert set(names(node, "db=1&omit=budgets&sort=undrained")) <= set(ordinary)
    assert top(node, "db=1&omit=budgets&sort=name&match=c:7:*&types=zset")["omitted"] == 2
    everything = top(node, "db=1&sort=name")
    assert everything["matched"] == owned + len(ordinary) and "omitted" not in everything
    for query in ("omit=", "omit=meters", "omit=budgets&omit=budgets"):
        answer = node.http.get(f"/v1/top?{query}")
        assert (answer.status, answer.json["detail"]) == (400, "omit must be given once, as budgets")


def test_a_key_of_the_wrong_type_is_listed_after_its_budget_was_seen(cluster):
    node = start_unguarded(cluster)
    client, foreign = node.redis(), [f"c:{number}:entries:history" for number in range(10)]
    for number, key in enumerate(foreign):
        client.execute_command("QUIPU.BUDGET", "CHARGE", f"c:{number}", "r", 1, "CAP", 2)
        client.sadd(key, "a")
    node = upgrade(node)
    answer = top(node, "omit=budgets&sort=name")
    assert [key["name"] for key in answer["keys"]] == foreign
    assert answer["omitted"] == node.redis().dbsize() - len(foreign) >= 20


def test_busy_budgets_are_omitted_unless_a_key_has_their_name(cluster):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    client = node.redis(db=1)
    for name in ("acme", "both"):
        client.execute_command("QUIPU.BUDGET", "TOPUP", name, "pay", 1)
    repeat(client, 9, "QUIPU.BUDGET", "CHARGE", "acme", "r", 1)
    repeat(client, 7, "GET", "acme:spent")
    repeat(client, 5, "INCREX", "absent", "UBOUND", 0)
    repeat(client, 3, "INCREX", "both", "UBOUND", 1)
    assert names(node, "db=1&sort=requests") == ["acme", "acme:spent", "absent", "both"]
    for sort, omitted in ("requests", 2), ("rejections", 0):
        answer = top(node, f"db=1&omit=budgets&sort={sort}&limit=2")
        assert [key["name"] for key in answer["keys"]] == ["absent", "both"]
        assert answer["omitted"] == len(names(node, f"db=1&sort={sort}")) - 2 == omitted


def test_budgets_that_refuse_are_listed(cluster):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    client = node.redis()
    for count, step in ((1, "TOPUP acme pay 1"), (1, "TOPUP rich pay 100"), (4, "CHARGE rich r 2 BUDGET acme"),
                        (3, "CHARGE unknown r 1"), (1, "RESERVE jobs a 1 600000 CAP 9"),
                        (2, "RESERVE jobs b 1 600000 CAP 9 MAX_HOLDS 1")):
        repeat(client, count, "QUIPU.BUDGET", *step.split())
    for query in ("sort=rejections", "sort=rejections&omit=budgets"):
        got = [(key["name"], key.get("type"), key.get("exists"), key["rejections"]) for key in top(node, query)["keys"]]
        assert got == [("acme", "budget", None, 4), ("unknown", None, False, 3), ("jobs", "budget", None, 2)]
    busy = set(names(node, "sort=requests&omit=budgets")) - {"default"}  # which wait_strict reads
    assert busy == {"acme", "jobs", "unknown"}
    assert names(node, "sort=rejections&types=counter") == []
    lines = out("top", "--sort", "rejections", node=node).splitlines()
    assert [itemgetter(0, 1, 4, 5)(line.split("\t")) for line in lines] == [
        ("acme", "-", "4", "budget"), ("unknown", "-", "3", "none"), ("jobs", "-", "2", "budget")]
    client.get("acme:request:none")
    assert top(node, "match=acme:request:none")["keys"][0]["exists"] is False


def test_top_shows_what_a_limit_has_in_use(cluster):
    [node] = cluster.start(1, "--data-dir", "none")
    client = node.redis()
    client.execute_command("QUIPU.LIMIT", "api", 1000, "1d", "COST", 70, "LIMIT", "api", 50, "1h", "COST", 42)
    client.hset("plain", mapping={"a": 5, "b": 5})
    client.expire("plain", 600)
    rows = {row["name"]: row for row in json.loads(out("top", "api", "plain", "--json", node=node))}
    assert [itemgetter("value", "value_string")(rows[name]) for name in ("api", "plain")] == [(42, "42"), (2, "2")]
    assert sorted(limit["used"] for limit in rows["api"]["limits"]) == [42, 70] and "limits" not in rows["plain"]
    assert out("top", "api", node=node).split("\t")[:2] == ["api", "42"]
    assert "42 of 50 an hour" in [limit["summary"] for limit in top(node, "match=api")["keys"][0]["limits"]]


def test_explain_knows_every_type_that_top_names(cluster):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    client = node.redis()
    for command in ("INCR counter", "INCRBYFLOAT decimal 0.5", "SET string x", "HSET hash a 1", "SADD set a",
                    "ZADD zset 1 a", "PFADD hyperloglog a", "QUIPU.LIMIT limit 5 1h", "QUIPU.RECORD meter 1",
                    "QUIPU.BUDGET TOPUP budget pay 7", "QUIPU.BUDGET CHARGE budget job 2"):
        client.execute_command(*command.split())
    named = {key["name"]: key["type"] for key in top(node)["keys"] if "type" in key}
    assert set(named.values()) == set("counter decimal string hash set zset hyperloglog meter budget".split())
    assert all(out("explain", name, node=node) for name in named)
    lines = [line.split() for line in out("explain", "budget", node=node).splitlines()]
    assert lines[:4] == [["type", "budget"], ["spent", "2"], ["held", "0"], ["available", "5"]]
    assert json.loads(out("explain", "budget", "--json", node=node)) == {
        "name": "budget", "type": "budget", "budget": node.http.get("/v1/budgets/budget").json}
    for name in "counter", "limit", "meter":  # a budget can share its name with a key
        alone = out("explain", name, node=node)
        client.execute_command("QUIPU.BUDGET", "TOPUP", name, "pay", 3)
        assert "budget" not in alone and out("explain", name, node=node).split()[:2] == alone.split()[:2]
        assert json.loads(out("explain", name, "--json", node=node))["budget"]["available"] == "3"
    assert 'no key "budget"' in fails(1, "explain", "budget", "--db", 1, node=node)


def test_omitting_reveals_no_budget_that_the_user_may_not_list(cluster):
    users = cluster.folder / "users"
    users.write_text(f"rob reader acme:spent {hash_of('rob-reads')}\nann writer * {hash_of('ann-writes')}\n")
    node = cluster.new("--users-file", users).start()
    client = node.redis(username="ann", password="ann-writes")
    node.wait_ready()
    client.set("acme:request:text", "text")
    client.execute_command("QUIPU.BUDGET", "CHARGE", "acme", "fee", 1, "CAP", 5)
    for user, password, kept in (("rob", "rob-reads", "acme:spent"), ("ann", "ann-writes", "acme:request:text")):
        node.login = (user, password)
        node.http = node.new_http()
        assert names(node, "omit=budgets&sort=name") == [kept]


def test_an_http_request_that_waits_counts_once(cluster):
    """Under `fresh`, each request waits for a read barrier and is then dispatched again."""
    node = cluster.start(2)[0]
    requests = {"limit": lambda: node.http.post("/v1/limits/limit?limit=9&window=1h&consistency=fresh"),
                "increment": lambda: node.http.post("/v1/counters/increment/increment?consistency=fresh"),
                "batch": lambda: node.http.post("/v1/increments?consistency=fresh", [{"name": "batch", "delta": 1}]),
                "record": lambda: node.http.post("/v1/meters/record/record?consistency=fresh", {"amount": 1}),
                "read": lambda: node.http.get("/v1/counters/increment?consistency=fresh")}
    for request in [*requests.values()] * 3:
        assert request().status == 200
    assert sorted(figures(node)) == [("batch", 3, 0), ("increment", 6, 0), ("limit", 3, 0), ("record", 3, 0)]
