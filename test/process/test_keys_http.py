# SPDX-License-Identifier: Apache-2.0
"""Keys of every type over HTTP and in the CLI, and what the integer interfaces say about them."""
import json
import subprocess
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import QUIPU, Node, clean_environment
from events import Watch
from http_client import Http
from test_cli import fails, out, quipu
from test_users import hash_of

BINARY = bytes(range(256)) * 2048
OTHERS = {"price": "decimal", "plan": "string", "top": "zset", "tags": "set", "seen": "hyperloglog",
          "usage": "meter"}


@pytest.fixture
def node(cluster) -> Node:
    return cluster.new("--data-dir", "none").start()


@pytest.fixture
def filled(node) -> Node:
    client = node.redis()
    client.mset({"hits": 7, "price": "2.5", "plan": "gold"})
    client.hset("user", mapping={"visits": 3, "name": "Ann", "spent": "0.25"})
    client.zadd("top", {"ann": 1.5, "bob": 7})
    client.sadd("tags", "a")
    client.pfadd("seen", "x", "y", "z")
    client.execute_command("QUIPU.RECORD", "usage", 2)
    return node


def put(http: Http, path: str, **body: object) -> dict:
    answer = http("PUT", f"/v1/keys/{path}", body)
    assert answer.status == 200, answer
    return answer.json


def all_members(http: Http, name: str, query: str) -> list[dict]:
    page = http.get(f"/v1/keys/{name}?{query}").json
    members = page["members"]
    while "cursor" in page:
        page = http.get(f"/v1/keys/{name}?{query}&cursor={page['cursor']}").json
        members += page["members"]
    return members


def test_values_survive_json(node):
    http, client = node.http, node.redis()
    for value, kind in (("", "string"), ("007", "string"), ("1.50", "string"), ("é\0\n", "string"), ("-5", "counter"),
                        ("9223372036854775807.000000000001", "decimal")):
        assert put(http, "k", value=value)["type"] == kind and client.get("k") == value.encode()
        assert http.get("/v1/keys/k").json["value"] == value
    assert http("PUT", "/v1/keys/k", b'{"value":1000000.000000000001,"ttl_ms":6e5}').json["type"] == "decimal"
    assert client.get("k") == b"1000000.000000000001" and 0 < client.ttl("k") <= 600
    summary = {"name": "k", "type": "string", "length": len(BINARY)}
    assert put(http, "k", value_base64=b64encode(BINARY).decode()) == summary
    assert b64decode(http.get("/v1/keys/k").json["value_base64"]) == client.get("k") == BINARY
    assert http.get("/v1/keys").json == {"keys": [summary]}
    assert http("PUT", "/v1/keys/k", {"value": "x" * (len(BINARY) + 1)}).status == 413
    assert [http("DELETE", "/v1/keys/k").status for _ in range(2)] == [204, 404]


def test_decimal_increments(node):
    def add(**body: object) -> tuple:
        result = node.http.post("/v1/keys/spent/increment", body).json
        return result["value"], result["applied"], result.get("replayed")

    assert [add(delta=0.1, ttl_ms=600000)[0] for _ in range(3)] == ["0.1", "0.2", "0.3"]
    assert node.redis().ttl("spent") > 0
    assert add(delta="0.25", upper=0.5) == ("0.3", "0", None)
    assert add(delta="0.25", upper=0.5, saturate=True) == ("0.5", "0.2", None)
    assert [add(delta=0.5, id="a") for _ in range(2)] == [("1", "0.5", False), ("1", "0.5", True)]
    assert node.http.post("/v1/keys/spent/increment", {"delta": "0.25"}, Idempotency_Key="a").status == 422
    assert node.http.get("/v1/counters/spent").json["value"] == 1
    assert node.http.post("/v1/keys/spent/increment", {"delta": 2**63 - 1}).json["type"].endswith("out-of-range")


def test_members(node):
    http, client = node.http, node.redis()
    scores = {f"m{at}": at / 10 for at in range(2500)}
    added = http.post("/v1/keys/top/members", {"type": "zset", "ttl_ms": 600000,
                                               "members": [{"name": k, "value": v} for k, v in scores.items()]}).json
    assert added["length"] == 2500 and client.ttl("top") > 0
    ranked = [(m["name"], float(m["value"])) for m in all_members(http, "top", "limit=1000&order=asc")]
    assert ranked == list(scores.items())
    assert http.post("/v1/keys/top/members/m1/increment", {"type": "zset", "delta": 1000.2}).json["value"] == "1000.3"
    put(http, "top/members/best", type="zset", value="inf")
    assert http.get("/v1/keys/top?limit=2").json["members"] == [{"name": "best", "value": "inf"},
                                                                {"name": "m1", "value": "1000.3"}]
    http.post("/v1/keys/tags/members", {"type": "set", "members": [*range(5000), "", {"name_base64": "/w=="}]})
    assert client.smismember("tags", [4999, "", b"\xff"]) == [1, 1, 1]
    assert len({str(member) for member in all_members(http, "tags", "limit=700")}) == 5002
    assert [http("DELETE", "/v1/keys/tags/members/%FF").status for _ in range(2)] == [204, 404]
    for field, value in (("z", "x" * 2000), ("b", ""), ("m", 1)):
        put(http, f"user/members/{field}", type="hash", value=value)
    assert http.post("/v1/keys/user/members/m/increment", {"type": "hash", "delta": -0.25}).json["value"] == "0.75"
    assert http.get("/v1/keys/user").json["members"] == [{"name": "z", "length": 2000}, {"name": "b", "value": ""},
                                                         {"name": "m", "value": "0.75"}]
    assert [http.get(f"/v1/keys/user/members/{field}").json["value"] for field in "zb"] == ["x" * 2000, ""]
    visitors = [f"v{at}" for at in range(3000)]
    client.pfadd("same", *visitors)
    seen = http.post("/v1/keys/seen/members", {"type": "hyperloglog", "members": visitors, "ttl_ms": 600000}).json
    assert seen == http.get("/v1/keys/seen").json and seen["value"] == str(client.pfcount("same"))
    assert client.ttl("seen") > 0


def test_conditions_and_bad_bodies_change_nothing(filled):
    http = filled.http
    before = http.get("/v1/verify").json["digest"]
    for method, path, body, status, cause in (
            ("PUT", "plan", {}, 400, "value is missing"), ("PUT", "plan", {"value": True}, 400, "string or a number"),
            ("PUT", "plan", {"value_base64": "x"}, 400, "base64"), ("PUT", "plan", b'{"value":1.}', 400, "column"),
            ("PUT", "plan", {"value": 1, "ttl": 5}, 400, "ttl_ms"), ("POST", "plan/increment", {}, 409, "number"),
            ("POST", "price/increment", {"delta": "1,5"}, 400, "0.25"), ("POST", "top/increment", {}, 409, "type"),
            ("PUT", "top/members/a", {"value": 1}, 400, "hash,zset,set"),
            ("PUT", "top/members/a", {"type": "zset", "value": "nan"}, 400, "number"),
            ("PUT", "tags/members/b", {"type": "set", "value": 1}, 400, "no value"),
            ("POST", "tags/members", {"type": "set", "members": ["b", None]}, 400, "string or a number"),
            ("POST", "tags/members", {"type": "set", "members": ["b", "x" * 1025]}, 400, "1,024"),
            ("POST", "tags/members", {"type": "set", "members": []}, 400, "1 to"),
            ("POST", "top/members", {"type": "zset", "members": ["b"]}, 400, "value is missing"),
            ("POST", "plan/members", {"type": "hyperloglog", "members": ["b"]}, 409, "type"),
            ("GET", "seen/members/x", None, 409, "not a hash"), ("GET", "top?order=up", None, 400, "asc")):
        answer = http(method, f"/v1/keys/{path}", body)
        assert answer.status == status and cause in answer.json["detail"], (path, body, answer)
    assert http("PUT", "/v1/keys/top/members/ann", {"type": "zset", "value": 9}, {"If-None-Match": "*"}).status == 412
    assert http("PUT", "/v1/keys/tags/members/b", {"type": "set"}, {"If-Match": "*"}).status == 412
    assert http("PUT", "/v1/keys/top", {"value": "x"}, {"If-None-Match": "*"}).status == 412
    assert http.get("/v1/verify").json["digest"] == before
    assert http("PUT", "/v1/keys/tags/members/b", {"type": "set"}, {"If-None-Match": "*"}).status == 200


def test_exact_keeps_a_decimal_bound_across_nodes(cluster):
    nodes = cluster.start(2, "--data-dir", "none")

    def spend(node: Node) -> list[str]:
        http = node.new_http()
        answers = [http.post("/v1/keys/spent/increment?consistency=exact", {"delta": 0.1, "upper": 2})
                   for _ in range(20)]
        assert {answer.headers["Quipu-Consistency"] for answer in answers} == {"exact"}
        return [answer.json["applied"] for answer in answers]

    with ThreadPoolExecutor(2) as pool:
        assert sum(applied.count("0.1") for applied in pool.map(spend, nodes)) == 20
    nodes[0].http.post("/v1/keys/tags/members?consistency=exact", {"type": "set", "members": ["a"]})
    assert nodes[1].http.get("/v1/keys/tags?consistency=exact").json["members"] == [{"name": "a"}]


def test_users_see_only_their_keys(cluster):
    users, password = cluster.folder / "users", hash_of("secret")
    users.write_text(f"root admin * {password}\nann writer a: {password}\nrob reader a: {password}\n")
    node = cluster.new("--users-file", users, "--data-dir", "none").start()
    root, ann, rob = (Http(node.host, node.port, 30, login=(name, "secret")) for name in ("root", "ann", "rob"))
    put(root, "b", value="hidden")
    put(ann, "a:1/members/m", type="set")
    for method, path, body in (("PUT", "", {"value": 1}), ("DELETE", "", None), ("POST", "/increment", {}),
                               ("POST", "/members", {}), ("PUT", "/members/m", {}), ("DELETE", "/members/m", None),
                               ("POST", "/members/m/increment", {})):
        assert ann(method, f"/v1/keys/b{path}", body).status == rob(method, f"/v1/keys/a:1{path}", body).status == 403
    assert [rob.get(f"/v1/keys/{path}").status for path in ("b", "b/members/m", "a:1/members/m")] == [403, 403, 200]
    assert [key["name"] for key in rob.get("/v1/keys").json["keys"]] == ["a:1"]
    assert rob.get("/v1/counters").json["skipped"]["count"] == 1


def test_integer_routes_show_no_other_values(filled):
    http = filled.http
    for name in OTHERS:
        for answer in (http.get(f"/v1/counters/{name}"), http.post(f"/v1/counters/{name}/increment", {}),
                       http.post(f"/v1/counters/{name}/increment", {"upper": 0}), http.get(f"/count?counter={name}"),
                       http.post("/increment", {"counter": name}), http.get(f"/v1/hashes/{name}")):
            assert answer.status == 409 and b"/v1/keys" in answer.body, (name, answer)
        assert list(http.post("/v1/increments", [{"name": name}]).json["results"][0]) == ["name", "error"]
    for field in ("name", "spent"):
        path = f"/v1/hashes/user/fields/{field}"
        assert http.get(path).status == http.post(path + "/increment", {}).status == 409
    for path, listed, names, skipped in (("counters", "counters", ["hits"], 6),
                                         ("hashes/user", "fields", ["visits"], 2),
                                         ("hashes/user?limit=9", "fields", ["visits"], 2)):
        page = http.get(f"/v1/{path}").json
        assert [item["name"] for item in page[listed]] == names
        assert page["skipped"]["count"] == skipped and "/v1/keys" in page["skipped"]["detail"]
    assert [item["name"] for item in http.get("/v1/hashes").json["hashes"]] == ["user"]
    assert {key["name"]: key["type"] for key in http.get("/v1/keys").json["keys"]} == {
        **OTHERS, "hits": "counter", "user": "hash"}
    assert sorted(key["name"] for key in http.get("/v1/keys?types=set%2Cdecimal").json["keys"]) == ["price", "tags"]
    assert http("PUT", "/v1/hashes/user/fields/name", {"value": 4}).json["value"] == 4


def test_replay_on_a_counter_that_became_a_decimal(node):
    for path, name in (("/v1/counters/a/increment", "a"), ("/increment", "default")):
        assert node.http.post(path, {}, Idempotency_Key="x").status == 200
        node.redis().incrbyfloat(name, 0.5)
        assert node.http.post(path, {}, Idempotency_Key="x").status == 409 and node.redis().get(name) == b"1.5"


def test_watch(filled):
    client = filled.redis()
    with Watch(filled, name=list(OTHERS)) as old:
        events = [old.next() for _ in OTHERS]
        client.incrbyfloat("price", 1)
        for event in *events, old.next():
            assert event.kind == "skipped" and set(event.data) == {"name", "type", "detail"}
            assert event.data["type"] == OTHERS[event.data["name"]] and "types=all" in event.data["detail"]
    with Watch(filled, consistency="local", name="top", types="all") as new:
        assert new.next().data == {"name": "top", "type": "zset", "length": 2}
        client.set("top", "0.5")
        assert new.next().data == {"name": "top", "type": "decimal", "value": "0.5"}
    with Watch(filled, name=["hits", "tags"], types="set") as new:
        assert new.next().data["name"] == "tags"
        client.incr("hits")
        client.delete("tags")
        assert new.next().data == {"name": "tags", "exists": False}


def test_command_line_counts_with_decimals(filled):
    for key, start in ((["price"], 2.5), (["--hash", "user", "spent"], 0.25)):
        assert out("get", *key, node=filled) == f"{start}\n"
        assert out("incr", *key, 5, node=filled) == f"{start + 5}\n"
        assert out("set", *key, 3, node=filled) == "3\n"
        assert out("set", *key, start, node=filled) == f"{start}\n"
    assert out("get", "hits", "price", node=filled) == "hits\t7\nprice\t2.5\n"
    assert [quipu("incr", "price", "--id", "once", node=filled).stdout for _ in range(2)] == [b"3.5\n"] * 2
    out("del", "price", node=filled)
    out("del", "--hash", "user", "spent", node=filled)
    assert not filled.redis().exists("price") and not filled.redis().hexists("user", "spent")


def test_command_line_shows_integers_unless_asked(filled):
    for words in (["get", "plan"], ["get", "top"], ["get", "--hash", "user", "name"], ["incr", "plan"],
                  ["del", "tags"]):
        assert "--types all" in fails(1, *words, node=filled)
    for words, shown in ((["list"], b"hits\t7\n"), (["list", "--hash", "user"], b"visits\t3\n")):
        run = quipu(*words, node=filled)
        assert (run.returncode, run.stdout) == (0, shown) and b"--types all" in run.stderr
    assert "--types string" in fails(2, "set", "hits", "1O0", node=filled)
    assert "hyperloglog" in fails(2, "list", "--types", "hll", node=filled)
    assert sorted(out("list", "--types", "all", node=filled).splitlines()) == [
        "hits\t7\tcounter", "plan\tgold\tstring", "price\t2.5\tdecimal", "seen\t3\thyperloglog",
        "tags\t(1 member)\tset", "top\t(2 members)\tzset", "usage\t(see quipu usage)\tmeter",
        "user\t(3 members)\thash"]
    assert out("list", "--types", "string,set", "--match", "p[l]?n", node=filled) == "plan\tgold\tstring\n"
    for words, shown in ((["top"], "bob\t7\nann\t1.5\n"), (["tags"], "a\n"), (["seen"], "3\n"),
                         (["--hash", "user", "name"], "Ann\n"), (["user"], "visits\t3\nname\tAnn\nspent\t0.25\n"),
                         (["plan", "top"], "plan\tgold\tstring\ntop\t(2 members)\tzset\n")):
        assert out("get", "--types", "all", *words, node=filled) == shown


def test_command_line_writes(filled):
    client = filled.redis()
    assert out("incr", "price", "-0.25", "--ttl", "10m", node=filled) == "2.25\n" and client.ttl("price") > 0
    runs = [quipu("incr", "price", "0.1", "--id", "once", node=filled) for _ in range(2)]
    assert [(run.stdout, b"already" in run.stderr) for run in runs] == [(b"2.35\n", False), (b"2.35\n", True)]
    assert out("incr", "--hash", "user", "spent", "0.5", node=filled) == "0.75\n"
    assert out("incr", "--hash", "top", "ann", "--types", "zset", node=filled) == "2.5\n"
    assert out("set", "price", "9.90", node=filled) == "9.9\n"
    assert out("set", "plan", "\x1b[0m\udcff", "--types", "string", node=filled) == "\\x1b[0m\\xff\n"
    assert client.get("plan") == b"\x1b[0m\xff"
    client.set("plan", b"\x01" * len(BINARY))
    assert json.loads(out("get", "plan", "--types", "all", "--json", node=filled))["value"] == "\x01" * len(BINARY)
    out("del", "--types", "all", "top", "plan", node=filled)
    assert client.exists("top", "plan") == 0


def test_command_line_watch(filled):
    for flags, stream, expected in (([], "stderr", b"--types all"),
                                    (["--types=all"], "stdout", b"price\t2.5\tdecimal\n")):
        with subprocess.Popen([QUIPU, "watch", "price", "--node", filled.id, *flags], env=clean_environment(),
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            try:
                assert expected in getattr(process, stream).readline()
            finally:
                process.kill()
            assert process.stdout.read() == b""


@pytest.mark.parametrize("route", ["keys", "counters"])
def test_bounded_increment_says_whether_it_was_rejected(cluster, route):
    http = cluster.new("--data-dir", "none").start().http

    def increment(headers={}, **body):
        result = http.post(f"/v1/{route}/credit/increment", body, **headers).json
        return result.get("rejected"), result.get("retry_after_ms")

    assert [increment(), increment(delta=-2, lower=0), increment(delta=0, upper=1)] == [
        (None, None), (True, None), (False, None)]
    assert increment(delta=5, upper=2, saturate=True, ttl_ms=600_000) == (False, None)
    is_rejected, retry_after_ms = increment(upper=2, saturate=True)
    assert is_rejected is True and 0 < retry_after_ms <= 600_000
    assert [increment({"Idempotency-Key": "x"}, delta=-2, lower=0) for _ in range(2)] == [(False, None)] * 2
