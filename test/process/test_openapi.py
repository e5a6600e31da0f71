# SPDX-License-Identifier: Apache-2.0
"""GET /openapi.json: valid, complete, and true. http_client.py holds the answers of all other tests against it."""
import json
import time
from concurrent.futures import ThreadPoolExecutor

import jsonschema
import pytest

from cluster import Cluster, Node, wait_digests, wait_mesh
from contract import DOCUMENT, Contract, resolve
from http_client import Http
from npm_clients import run_node_js
from power import PoweredNode
from raw_http import ask_slowly
from support.budgets import fill_keys
from support.levels import wait_strict
from support.voters import start_regions
from waiting import eventually

MAX = 2 ** 63 - 1
# Each leaves a counter for the next, and the last one takes it away.
WRITES = (
    ("PUT", "/v1/counters/a", {"value": 1}),
    ("POST", "/v1/counters/a/increment", {}),
    ("POST", "/v1/counters/a/drain", None),
    ("POST", "/v1/increments", [{"name": "a"}, {"name": "a", "delta": MAX}]),
    ("POST", "/increment", {}),
    ("DELETE", "/v1/counters/a", None),
    ("PUT", "/v1/hashes/h/fields/f", {"value": 1}),
    ("POST", "/v1/hashes/h/fields/g/increment", {}),
    ("DELETE", "/v1/hashes/h/fields/f", None),
    ("DELETE", "/v1/hashes/h", None),
    ("POST", "/v1/meters/u/record", {"amount": 0.5}),
    ("POST", "/v1/records", [{"name": "u"}, {"name": "u", "at": 0}]),
    ("DELETE", "/v1/meters/u", None),
    ("PUT", "/v1/keys/k", {"value": "1.5"}),
    ("POST", "/v1/keys/k/increment", {}),
    ("DELETE", "/v1/keys/k", None),
    ("POST", "/v1/keys/z/members", {"type": "zset", "members": [{"name": "m", "value": 1}]}),
    ("PUT", "/v1/keys/z/members/m", {"type": "zset", "value": 1}),
    ("POST", "/v1/keys/z/members/m/increment", {"type": "zset"}),
    ("DELETE", "/v1/keys/z/members/m", None),
)
BUDGET_STEPS = {
    "topup": {"id": "pay", "amount": 5},
    "reserve": {"id": "r", "amount": 1, "ttl_ms": 600_000},
    "renew": {"id": "r", "ttl_ms": 600_000},
    "release": {"id": "r"},
    "settle": {"id": "r", "amount": 1},
    "refund": {"id": "back", "amount": 1},
    "charge": {"id": "c", "amount": 1},
}
ALLOWANCE = {"allowance": 10, "period": "month", "start": "2026-01-31"}
LEDGER_WRITES = (("PUT", "/v1/ledger", {"enabled": True}), ("DELETE", "/v1/ledger", None),
                 ("POST", "/v1/ledger/ack", {"consumer": "third", "replace": True}))

# Orders between a node's last commit and its end; test_an_order_answers_with_what_came_of_it plays them.
UNSEEN = {("DELETE", "/v1/cluster/members/{node}", 503), ("POST", "/v1/cluster/leave", 503)}


@pytest.fixture
def contract():
    """One that has seen no other test."""
    return Contract(json.loads(DOCUMENT.read_text(encoding="utf-8")))


def test_document_is_served_as_it_stands(cluster):
    answer = cluster.new().start().http.get("/openapi.json")
    assert answer.status == 200 and answer.body == DOCUMENT.read_bytes()


def test_validator_accepts_it(contract, tmp_path):
    for schema in contract.document["components"]["schemas"].values():
        jsonschema.Draft202012Validator.check_schema(schema)
    assert json.loads(run_node_js(tmp_path, "openapi.js", str(DOCUMENT))) == {"valid": True}


def objects_in(value):
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from objects_in(item)


def test_generated_clients_get_wide_numbers_and_optional_properties(contract):
    """Generators take a number without a format for 32 bits, and a property with a default for a required one."""
    for schema in objects_in(resolve(contract.document, contract.document)):
        if "integer" in schema.get("type", ()) and "enum" not in schema:
            assert schema.get("format") == "int64" or schema.get("maximum", MAX) < 2 ** 31, schema
        if schema.get("type") == "number":
            assert schema.get("format") == "double", schema
        for name, field in schema.get("properties", {}).items():
            assert "default" not in field, name


# --- every promise is kept somewhere

def ask_all(http: Http, status: int, query: str = "") -> None:
    for method, path, body in WRITES:
        answer = http(method, path + query, body)
        assert answer.status == status or (status == 200 and answer.status == 204), (method, path, answer)


def ask_about_hashes(http: Http) -> None:
    http("DELETE", "/v1/counters/default")
    for path in ("hashes/h/fields/f", "hashes/a/fields/f?db=1", "counters/h?db=1", "hashes/default/fields/f"):
        assert http("PUT", f"/v1/{path}", {"value": 1}).status == 200
    for method, path, body in WRITES:
        is_typed = path.startswith(("/v1/counters", "/v1/hashes"))
        assert not is_typed or http(method, f"{path}?db=1", body).status == 409, (method, path)
    assert http.post("/v1/increments?db=1", [{"name": "a"}], If_Match="*").status == 409
    assert http.get("/count").status == http.post("/increment", {}).status == 409
    assert http.post("/increment?db=1", {}).status == 400  # the basic API has only database 0
    assert http("DELETE", "/v1/hashes/default").status == 204
    for path in ("/v1/counters/a", "/v1/counters/a/explain"):
        assert http.get(f"{path}?db=1").status == 409
    for path in ("/v1/hashes/h", "/v1/hashes/h/fields/f"):
        assert [http.get(f"{path}?db={db}").status for db in (0, 1, 2, 16)] == [200, 409, 404, 400]
        assert http("DELETE", f"{path}?db=2").status == 404
    assert [http.get(f"/v1/hashes?db={db}").status for db in (0, "x")] == [200, 400]
    assert [http.get(f"/v1/top?sort={sort}").status for sort in ("requests", "name", "x")] == [200, 200, 400]


def ask_about_keys(http: Http) -> None:
    assert http("PUT", "/v1/keys/z?db=3", {"value": "text"}).status == 200
    assert http.post("/v1/keys/z/increment?db=3", {}).status == 409
    for method, path, body in WRITES:
        assert "/members" not in path or http(method, f"{path}?db=3", body).status == 409, (method, path)
    assert http("PUT", "/v1/keys/z/members/m?db=4", {"type": "hash", "value": 1}).status == 200
    for path, statuses in (("/v1/keys", [200, 200, 200, 400]), ("/v1/keys/z", [200, 200, 404, 400]),
                           ("/v1/keys/z/members/m", [409, 200, 404, 400])):
        assert [http.get(f"{path}?db={db}").status for db in (3, 4, 5, 16)] == statuses
    assert [http("DELETE", f"/v1/keys/{path}?db=5").status for path in ("z", "z/members/m")] == [404, 404]
    assert [http.post("/v1/keys/k/increment?db=3", {"delta": n, "id": "x"}).status for n in (1, 2)] == [200, 422]


def ask_about_meters(http: Http) -> None:
    query = f"from={(int(time.time()) // 60 - 5) * 60000}"
    assert http("PUT", "/v1/counters/u?db=6", {"value": 1}).status == 200
    assert [http.post(f"/v1/meters/u/record?db={db}", {"amount": db, "id": "x"}).status for db in (6, 7)] == [409, 200]
    assert http.post("/v1/meters/u/record?db=7", {"id": "x"}).status == 422
    assert [http.get(f"/v1/meters/u?{query}&db={db}").status for db in (6, 7, 16)] == [409, 200, 400]
    assert [http.get(f"/v1/meters?{query}&db={db}").status for db in (7, 16)] == [200, 400]
    assert [http("DELETE", f"/v1/meters/u?db={db}").status for db in (6, 8)] == [409, 404]
    assert http.post("/v1/meters/u/record").status == 200


def ask_for_redis_commands(http: Http) -> None:
    assert [http.post("/v1/redis", [name, "r"]).status for name in ("INCR", "INCRBY")] == [200, 400]
    for path in "/v1/redis/pipeline", "/v1/redis/multi-exec":
        assert [http.post(path, body).status for body in ([["GET", "r"], ["HLEN", "r"]], [])] == [200, 400]
    assert [http.post("/v1/redis", ["INCREX", "r", "BYINT", n, "ID", "x"]).status for n in (1, 2)] == [200, 422]


def ask_redis_writes(http: Http, status: int) -> None:
    assert http.post("/v1/redis", ["INCR", "r"]).status == status
    assert http.post("/v1/redis/multi-exec", [["INCR", "r"]]).status == status


def ask_budget_steps(http: Http, query: str, **headers: str) -> list[int]:
    return [http.post(f"/v1/budgets/b/{step}?{query}", body, **headers).status for step, body in BUDGET_STEPS.items()]


def ask_about_a_budget(http: Http, query: str) -> list[int]:
    requests = ("PUT", "b", ALLOWANCE), ("GET", "b", None), ("GET", "b/history", None), ("DELETE", "b", None)
    return [http(method, f"/v1/budgets/{path}?{query}", body).status for method, path, body in requests]


def ask_to_revoke(http: Http, query: str, **headers: str) -> int:
    return http.post(f"/v1/budgets/b/revoke?{query}", {"id": "pay"}, **headers).status


def ask_to_import(http: Http, query: str, **headers: str) -> int:
    return http.post(f"/v1/budgets/b/import?{query}", {"balance": 1}, **headers).status


def ask_about_imports(http: Http) -> None:
    for body, state in (
            ({**ALLOWANCE, "tz": "UTC", "period_spent": 4, "balance": "2.5", "dry_run": True}, "created"),
            (ALLOWANCE, "created"), (ALLOWANCE, "unchanged"), ({"balance": 1}, "uncredited"),
            ({"allowance": 20, "start": "renewal", "update": True}, "updated"),
            ({"allowance": 30, "start": "2999-01-01", "update": True}, "skipped")):
        assert http.post("/v1/budgets/moved/import", body).json == {"state": state}
    assert [ask_to_import(http, f"db={db}") for db in (10, 16)] == [409, 400]
    assert ask_to_import(http, "db=9", If_Match='"x"') == 412


def ask_about_admission(http: Http) -> None:
    """Also provokes the fields of a scheduled plan and of carried credit."""
    path, hold = "/v1/budgets/plan", {"ttl_ms": 600_000}
    assert http("PUT", path, ALLOWANCE).status == 200
    for number, (step, fields) in enumerate((
            ("reserve", {**hold, "max_holds": 1}),
            ("reserve", {**hold, "limits": [{"name": "holds", "limit": 1, "window": "1d"}]}),
            ("charge", {"limits": [{"name_base64": "/w==", "limit": 1, "window": "1d"}]}))):
        for status in 200, 429:
            assert http.post(f"{path}/{step}", {"id": f"{number}-{status}", "amount": 1, **fields}).status == status
    assert "carried" in http("PUT", path, {**ALLOWANCE, "allowance": 0}).json
    assert "next_start" in http("PUT", path, {"allowance": 1, "period": "year", "start": "2999-01-01"}).json


def ask_about_repetitions(http: Http) -> None:
    path, plan = "/v1/budgets/paid", {**ALLOWANCE, "restart": True, "as_of": "2026-02-01"}
    assert http("PUT", path, plan).json["as_of"] == "2026-02-01T00:00:00Z"
    assert http("PUT", path, plan).json["replayed"]
    assert http("PUT", path, {**plan, "as_of": "2026-01-31"}).json["outdated"]
    for step, body in BUDGET_STEPS.items():
        assert "replayed" not in http.post(f"{path}/{step}", body).json
    for step, status in ("charge", 200), ("reserve", 409):
        answer = http.post(f"{path}/{step}", BUDGET_STEPS[step])
        assert (answer.status, answer.json["replayed"]) == (status, True)


def ask_about_budgets(http: Http) -> None:
    assert ask_budget_steps(http, "db=9") == [200] * 7
    assert ask_budget_steps(http, "db=16") == [400] * 7
    assert ask_budget_steps(http, "db=9", If_Match="*") == [412] * 7
    for method, path, body in (("PUT", "/v1/keys/b:spent", {"value": 1}), ("DELETE", "/v1/keys/b:spent", None),
                               ("POST", "/v1/records", [{"name": "b:spent"}]),
                               ("POST", "/v1/redis", ["DEL", "b:spent"])):
        assert http(method, f"{path}?db=9", body).status == 409
    assert http("PUT", "/v1/keys/b:sums?db=10", {"value": 1}).status == 200
    assert ask_budget_steps(http, "db=10") == [409] * 7
    for step, body in BUDGET_STEPS.items():
        other = {"amount": 0} if "amount" in body else {"budgets": [{"name": "c"}]}
        assert http.post(f"/v1/budgets/b/{step}?db=9", {**body, **other}).status == 422
    for step in "reserve", "charge":
        assert http.post(f"/v1/budgets/empty/{step}", BUDGET_STEPS[step]).status == 402
    assert [http.post(f"/v1/budgets/empty/{step}", {"id": "raised", "amount": amount, "ttl_ms": 60_000}).status
            for step, amount in (("reserve", 0), ("renew", 1))] == [200, 402]
    assert [http.get(f"/v1/budgets?db={db}").status for db in (9, 16)] == [200, 400]
    ask_about_admission(http)
    ask_about_imports(http)
    ask_about_repetitions(http)
    assert [ask_to_revoke(http, f"db={db}") for db in (9, 8, 10, 16)] == [200, 404, 409, 400]
    assert [http.post("/v1/budgets/b/revoke?db=9", {"id": "pay", "amount": amount, "revoke_id": "part"}).status
            for amount in (1, 2)] == [200, 422]
    assert ask_to_revoke(http, "db=9", If_Match='"x"') == 412
    for method, body in ("PUT", ALLOWANCE), ("DELETE", None):
        assert http(method, "/v1/budgets/b?db=9", body, {"If-None-Match": "*"}).status == 412
    for db, status in (9, 200), (10, 409), (16, 400):
        assert ask_about_a_budget(http, f"db={db}") == [status] * 4
    assert http("DELETE", "/v1/budgets/b?db=9").status == 404


def ask_about_the_ledger(http: Http) -> None:
    """Also provokes the optional fields of a row."""
    assert [http("PUT", "/v1/ledger", body).status for body in ({}, {"enabled": True})] == [400, 200]
    assert http("PUT", "/v1/budgets/%FF?db=13", ALLOWANCE).status == 200
    cost = {"id": "c", "amount": 1, "meters": [{"name_base64": "/g==", "amount": 2}]}
    assert http.post("/v1/budgets/%FF/charge?db=13", cost).status == 200
    plan, charge = http.get("/v1/ledger").json["rows"]
    assert "detail" in plan and {"budget_base64", "meters"} <= set(charge)
    assert http.get("/v1/cluster").json["ledger"]["waiting"] == 2
    assert http.get("/v1/ledger?limit=4001").status == 400
    assert [http.get(f"/v1/ledger/due?db={db}").status for db in (0, 13, 16)] == [200, 200, 400]
    for consumer, status in ("first", 200), ("second", 409), ("", 400):
        assert http.post("/v1/ledger/ack", {"consumer": consumer, "keys": [plan["key"]]}).status == status
    assert http("DELETE", "/v1/ledger").status == 409
    for method, path, body in LEDGER_WRITES:
        assert http(method, path, body, {"If-Match": '"x"'}).status == 412
    assert "consumer" in http("PUT", "/v1/ledger", {"enabled": False, "when_full": "refuse"}).json
    assert http("DELETE", "/v1/ledger").status == 204
    for is_enabled in True, False:  # leaves a ledger in which each of LEDGER_WRITES has something to write
        assert http("PUT", "/v1/ledger", {"enabled": is_enabled}).status == 200


def ask_limit(http: Http, query: str = "") -> list[int]:
    """Each operation has its own client."""
    body = {"limits": [{"name": "l", "limit": 1, "window": "1d"}]}
    return [http(method, f"/v1/limits/l?limit=1&window=1d{query}", None, {"Quipu-Key": method}).status
            for method in ("GET", "POST")] + [http.post(f"/v1/limits?force=false{query}", body).status]


def ask_about_limits(http: Http) -> None:
    for query, status in ("", 200), ("", 429), ("&status=403", 403), ("&cost=2", 400):
        assert ask_limit(http, f"&db=11{query}") == [status] * 3
    for key in http.get("/v1/keys?db=11").json["keys"]:
        assert http("PUT", f"/v1/keys/{key['name']}?db=12", {"value": 1}).status == 200
    assert ask_limit(http, "&db=12") == [409] * 3


def ask_what_is_there(node: Node, http: Http) -> None:
    ask_all(http, 200)
    ask_all(http, 200, "?ack=0")
    ask_all(http, 202, "?ack=9&timeout_ms=1")
    ask_all(http, 400, "?ack=x")
    ask_about_hashes(http)
    ask_about_keys(http)
    ask_about_meters(http)
    ask_about_budgets(http)
    ask_about_the_ledger(http)
    ask_about_limits(http)
    ask_for_redis_commands(http)
    for path, field in (("/v1/counters/a/increment", "delta"), ("/increment", "increment_count")):
        assert [http.post(path, {field: n}, Idempotency_Key="x").status for n in (1, 1, 2)] == [200, 200, 422]
    http("PUT", "/v1/counters/a", {"value": MAX})
    http("PUT", "/v1/counters/default", {"value": MAX})
    http("PUT", "/v1/keys/k", {"value": 1})
    for method, path, body in (*WRITES, ("POST", "/join", {"id": node.id}), ("POST", "/v1/cluster/leave", None),
                               ("POST", "/v1/cluster/accept-usage", None),
                               ("DELETE", f"/v1/cluster/members/{node.id}", None)):
        if "/v1/keys/z/" in path:
            path += "?db=4"
            body = body and {**body, "type": "hash"}
        assert http(method, path, body, {"If-Match": '"x"'}).status == 412, (method, path)
    for path, status in (
            ("/v1/counters", 200), ("/v1/counters?limit=0", 400), ("/v1/counters/a", 200), ("/v1/counters/%", 400),
            ("/v1/counters/b", 404), ("/v1/counters/a/explain", 200), ("/v1/counters/%/explain", 400),
            ("/v1/counters/b/explain", 404), ("/v1/watch", 400), ("/v1/cluster", 200), ("/v1/verify", 200),
            ("/v1/backup", 200), ("/livez", 200), ("/readyz", 200), ("/metrics", 200), ("/openapi.json", 200),
            ("/readyz/synced", 200), ("/readyz/strict", 200), ("/readyz/primary", 200), ("/v1/shards", 200),
            ("/ping", 200), ("/peers", 200), ("/count", 200), ("/count?counter=", 400), ("/", 200)):
        assert http.get(path).status == status, path
    assert http("GET", "/", None, {"If-None-Match": http.get("/").headers["ETag"]}).status == 304
    for method, path, body, status in (
            ("HEAD", "/v1/watch?name=a", None, 200), ("POST", "/v1/counters/a/increment", {}, 409),
            ("POST", "/increment", {}, 409), ("POST", "/join", {"id": node.id}, 200), ("POST", "/join", {}, 400),
            ("DELETE", "/v1/counters/b", None, 404), ("POST", "/v1/cluster/leave", {}, 400),
            ("POST", "/v1/cluster/accept-usage", None, 200), ("POST", "/v1/cluster/accept-usage", {}, 400),
            ("DELETE", "/v1/cluster/members/%", None, 400), ("DELETE", "/v1/cluster/members/nobody", None, 404),
            ("DELETE", f"/v1/cluster/members/{node.id}", None, 409)):
        assert http(method, path, body).status == status, (method, path)


def ask_for_too_many_backups(cluster: Cluster, node: Node, contract: Contract) -> None:
    slow = [ask_slowly(node) for _ in range(2)]
    assert Http(node.host, node.port, 30, contract).get("/v1/backup").status == 503
    for connection, _ in slow:
        connection.close()
    homeless = cluster.new("--data-dir", "none").start()
    assert Http(homeless.host, homeless.port, 30, contract).get("/v1/backup").status == 409


def ask_while_leaving(node: Node, http: Http, other: Http) -> None:
    """A node without a peer has nobody to leave its counts to, and refuses writes until it has given up."""
    with ThreadPoolExecutor(1) as pool:
        leaving = pool.submit(other.post, "/v1/cluster/leave")
        eventually(lambda: node.http.get("/readyz").status == 503, 5)
        for path in "/readyz", "/readyz/synced", "/readyz/strict", "/readyz/primary":
            assert http.get(path).status == 503
        ask_all(http, 503)
        ask_redis_writes(http, 503)
        assert ask_limit(http) == [503] * 3
        assert [http(*request).status for request in LEDGER_WRITES] == [503] * 3
        assert leaving.result(30).status == 409


def ask_without_room(cluster: Cluster, contract: Contract) -> None:
    powered = PoweredNode(cluster, "--durability", "async", *Cluster.QUICK)
    node = powered.node.start()
    http = Http(node.host, node.port, 30, contract)
    gone = cluster.new(*Cluster.QUICK, peers=[node]).start()
    wait_mesh([node, gone])
    eventually(lambda: http("PUT", "/v1/ledger?consistency=local", {"enabled": True}).status == 200)
    gone.kill()
    eventually(lambda: node.members()[gone.id]["state"] == "down", 10)
    assert ask_budget_steps(http, "") + ask_about_a_budget(http, "") == [503] * 11
    assert http.get("/v1/budgets").status == ask_to_revoke(http, "") == ask_to_import(http, "") == 503
    for step in "topup", "reserve":
        assert http.post(f"/v1/budgets/b/{step}?consistency=local", BUDGET_STEPS[step]).status == 200
    assert http.post("/v1/budgets/b/settle?consistency=local", {"id": "cost", "amount": 1}).status == 200
    powered.fail_nth("ENOSPC+", "write", 1)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(node.new_http(30).post, "/increment", {})
        eventually(lambda: node.log_lines("writes are refused"), 5)
        ask_all(http, 507)
        assert ask_budget_steps(http, "consistency=local") == [507] * 7
        assert http("DELETE", "/v1/budgets/b?consistency=local").status == 507
        ask_redis_writes(http, 507)
        assert http(*LEDGER_WRITES[-1]).status == 507
        assert ask_limit(http, "&consistency=local") == [507] * 3
        assert http("DELETE", f"/v1/cluster/members/{gone.id}").status == 507
        powered.mend()
        assert waiting.result(10).status == 200
    assert http("DELETE", f"/v1/cluster/members/{gone.id}?override_vote=true").status == 204


def ask_without_memory(cluster: Cluster, contract: Contract) -> None:
    [node] = wait_strict(cluster.start(1, "--data-dir", "none", "--max-memory", 16 << 20))
    http = Http(node.host, node.port, 30, contract)
    assert http.post("/v1/budgets/paid/topup", {"id": "pay", "amount": 5}).status == 200
    fill_keys(node.redis())
    assert http("PUT", "/v1/budgets/b", ALLOWANCE).status == ask_to_import(http, "") == 507
    assert http.post("/v1/budgets/paid/revoke", {"id": "pay", "amount": 1, "revoke_id": "part"}).status == 507


def ask_another_region(cluster: Cluster, contract: Contract) -> None:
    nodes = [region[0] for region in start_regions(cluster, 1, 1)]
    east, west = (Http(node.host, node.port, 30, contract) for node in nodes)
    assert east.post("/v1/budgets/b/topup", BUDGET_STEPS["topup"]).status == 200
    wait_digests(nodes)
    assert ask_budget_steps(west, "") + [ask_to_revoke(west, ""), ask_to_import(west, "")] == [421] * 9
    assert west("PUT", "/v1/budgets/b", ALLOWANCE).status == west("DELETE", "/v1/budgets/b").status == 421
    for http, fields, status in [(west, {}, 421), (east, {"to": "up"}, 400), (west, {"checkpoint": "1"}, 503),
                                 (east, {}, 200)]:
        assert http.post("/v1/budget-take-over", {"from": "east", "to": "west", **fields}).status == status


def test_every_promise_is_kept(cluster, contract):
    """Each route is asked until it has given each answer that the document names."""
    node = cluster.new().start()
    node.wait_ready()
    http, other = (Http(node.host, node.port, 30, contract) for _ in range(2))
    ask_what_is_there(node, http)
    ask_for_too_many_backups(cluster, node, contract)
    ask_while_leaving(node, http, other)
    ask_without_room(cluster, contract)
    ask_without_memory(cluster, contract)
    ask_another_region(cluster, contract)
    leaver = cluster.start(2, *Cluster.QUICK)[1]
    leaver.may_be_dead = True
    assert Http(leaver.host, leaver.port, 30, contract).post("/v1/cluster/leave").status == 204
    missing = set(contract.promised()) - contract.seen - UNSEEN
    assert not missing, f"promised and never seen: {sorted(missing)}"
