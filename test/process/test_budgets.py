# SPDX-License-Identifier: Apache-2.0
"""The built-in budgets: the syntax and the replies of QUIPU.BUDGET and /v1/budgets, permissions, shards and retries."""
import contextlib
import itertools
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest
import redis

from cluster import Cluster
from http_client import NoAnswer
from sharding import slot_of, start_shards
from support.budgets import MINUTE, fails, protocol  # noqa: F401 (fixture)
from support.cli import output_at, run_quipu
from support.levels import REFUSED, TOLERANT, connect, wait_strict
from support.voters import wait_probes
from waiting import eventually


def budget(client, *words):
    return client.execute_command("QUIPU.BUDGET", *words)


def post(http, path, **body):
    answer = http.post(f"/v1/budgets/{path}", body)
    return answer.status, answer.json.get("state")


def balance(http, path):
    return [http.get(f"/v1/budgets/{path}").json[part] for part in ("spent", "held", "available")]


@pytest.fixture
def node(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


@pytest.fixture
def client(node):
    return node.redis(decode_responses=True)


# --- QUIPU.BUDGET

def test_every_step_works_without_user_scripts(cluster):
    client = wait_strict(cluster.start(1, "--scripts", "off"))[0].redis(decode_responses=True)
    assert budget(client, "GET", "a") == ["0", "0", "0", "0"]
    assert budget(client, "TOPUP", "a", "pay", 10) == ["credited"]
    further = "BUDGET", "month", "CAP", 5
    assert budget(client, "RESERVE", "a", "r1", 4, MINUTE, *further) == ["held"]
    assert budget(client, "reserve", "a", "r2", 2, MINUTE, *further) == ["refused", 2, "1"]
    assert budget(client, "RESERVE", "a", "r2", 1, MINUTE, *further) == budget(client, "RENEW", "a", "r2", MINUTE)
    assert [budget(client, "GET", "month", *cap) for cap in ((), ("CAP", 7))] == [list("0505"), list("0527")]
    assert budget(client, "RELEASE", "a", "r2") == ["released"]
    assert budget(client, "SETTLE", "a", "r1", "2.5") == ["settled"]
    assert budget(client, "REFUND", "a", "r1", "2.5") == ["refunded"]
    assert [budget(client, "GET", name) for name in ("a", "month")] == [["0", "0", "10", "0"], ["2.5", "0", "2.5", "5"]]


def test_bad_calls_get_plain_errors_and_change_nothing(node, client):
    before = node.digest()
    for words, message in [
            (("SPEND", "a"), "unknown subcommand"), (("SETTLE", "a", "r"), "wrong number"),
            (("GET", ""), "1 to 245 bytes"), (("GET", "a" * 246), "1 to 245 bytes"),
            (("RELEASE", "a", ""), "must not be empty"), (("RELEASE", "a", "r" * 246), "246 bytes together"),
            (("GET", "a", "CAP"), "syntax"), (("GET", "a", "CAP", ""), "must not be empty"),
            (("GET", "a", "CAP", 1, "CAP", 2), "syntax"), (("GET", "a", "BUDGET", "b"), "syntax"),
            (("SETTLE", "a", "r", 1, "CAP", 1), "syntax"), (("GET", "a", "CONSISTENCY", "x"), "must be strict"),
            (("GET", "a", *["CONSISTENCY", "local"] * 2), "syntax"),
            (("RELEASE", "a", "r", *["BUDGET", "b"] * 16), "at most 16"),
            (("RELEASE", "a", "r", "BUDGET", "a"), "twice"),
            (("SETTLE", "a", "r", "much"), r'^the cost must be a decimal number below 10\^15, not "much"$')]:
        with pytest.raises(redis.ResponseError, match=message):
            budget(client, *words)
    with pytest.raises(redis.ResponseError, match="not allowed inside a transaction"):
        budget(client.pipeline(), "TOPUP", "a", "pay", 1).execute()
    with pytest.raises(redis.ResponseError, match="not allowed from script"):
        client.eval("return redis.call('QUIPU.BUDGET', 'TOPUP', 'a', 'pay', 1)", 0)
    assert node.digest() == before
    widest = itertools.chain(*(("BUDGET", number, "CAP", 1) for number in range(15)))
    assert budget(client, "RESERVE", "a", "r" * 245, 1, MINUTE, "CAP", 1, *widest) == ["held"]
    assert node.metric("quipu_bound_rejections_total") == 0


def test_calls_are_strict_and_leave_the_connection_at_its_level(cluster):
    node, peer = wait_strict(cluster.start(2, *Cluster.QUICK))
    pipeline = [["INCR", "n"], ["QUIPU.BUDGET", "TOPUP", "a", "pay", 5], ["INCR", "n"], ["QUIPU.BUDGET", "GET", "a"],
                ["QUIPU.BUDGET", "GET", "a", "CONSISTENCY", "local"]]
    with contextlib.closing(connect(node)) as client:
        replies = client.ask_all(pipeline)
        assert replies[:3] == [b":1\r\n", b"*1\r\n$8\r\ncredited\r\n", b":2\r\n"] and replies[3] == replies[4]
        peer.kill()
        eventually(lambda: client.ask(*pipeline[3]).startswith(REFUSED))
        assert [reply[:12] for reply in client.ask_all(pipeline)] == [
            b":3\r\n", REFUSED, b":4\r\n", REFUSED, replies[4][:12]]


def test_roles_and_prefixes_apply(cluster):
    users = cluster.folder / "users"
    roles = "reader", "writer"
    tokens = {role: run_quipu("create-token", users, role, role, "acme:").stdout.strip() for role in roles}
    node = cluster.new("--users-file", users).start()
    reader, writer = (node.redis(username=role, password=tokens[role], decode_responses=True) for role in roles)
    node.wait_ready()
    budget(writer, "TOPUP", "acme:a", "pay", 10)
    for request in range(3):
        budget(writer, "RESERVE", "acme:a", request, 2, MINUTE)
    for request in range(2):
        budget(writer, "SETTLE", "acme:a", request, 1)
    assert budget(reader, "GET", "acme:a") == list("2260")
    for client, words in [(reader, ("RELEASE", "acme:a", 2)), (reader, ("GET", "other")),
                          (writer, ("TOPUP", "acme:a", "more", 1, "BUDGET", "other"))]:
        with pytest.raises(redis.exceptions.NoPermissionError):
            budget(client, *words)
    for role, name, statuses in ("reader", "acme:a", [200, 403]), ("writer", "other", [403, 403]):
        http = node.new_http()
        http.headers = {"Authorization": f"Bearer {tokens[role]}"}
        assert [http.get(f"/v1/budgets/{name}").status, post(http, f"{name}/release", id="2")[0]] == statuses


def test_budget_needs_a_hash_tag_with_shards(cluster):
    shards = start_shards(cluster, 2, 1)
    nodes = [shard.nodes[0] for shard in shards]
    client = redis.RedisCluster(nodes[0].host, nodes[0].port, decode_responses=True)
    tags = [f"{{{shard.key()}}}" for shard in shards]
    for tag in tags:
        further = "BUDGET", f"{tag}:b", "CAP", 1
        assert budget(client, "RESERVE", f"{tag}:a", "r", 1, MINUTE, "CAP", 1, *further) == ["held"]
    assert all(node.redis().dbsize() > 0 for node in nodes)
    with contextlib.closing(connect(nodes[0])) as raw:
        assert raw.ask("QUIPU.BUDGET", "GET", tags[1]).startswith(b"-MOVED %d " % slot_of(tags[1]))
        for words in (shards[0].key(), "r"), (tags[0], "r", "BUDGET", tags[1]):
            assert b"needs a {hash tag}" in raw.ask("QUIPU.BUDGET", "RELEASE", *words)
    path = f"/v1/budgets/{quote(tags[1])}:a/settle?db=0"
    moved = nodes[0].http.post(path, {"id": "r", "amount": 1})
    assert (moved.status, moved.headers["Location"]) == (307, f"http://{nodes[1].id}{path}")
    assert output_at(nodes[0], "budget", "get", f"{tags[1]}:b") == "0\t1\t0\t1\n"


# --- HTTP

def test_http_steps_and_refusals(node):
    http, month = node.http, [{"name": "month", "cap": 5}]
    assert post(http, "a%2Fb/topup", id="pay", amount=10) == (200, "credited")
    assert post(http, "a%2Fb/reserve", id="r", amount=3.000000000001, ttl_ms=6e4, budgets=month) == (200, "held")
    refusal = http.post("/v1/budgets/a%2Fb/reserve", {"id": "r2", "amount": "2", "ttl_ms": MINUTE, "budgets": month})
    assert (refusal.status, refusal.json["budget"], refusal.json["available"]) == (402, "month", "1.999999999999")
    assert refusal.headers["Quipu-Consistency"] == "strict"
    assert [post(http, "a%2Fb/renew", id=id, ttl_ms=MINUTE) for id in ("r", "r2")] == [(200, "held"), (409, "expired")]
    assert post(http, "a%2Fb/settle", id="r", amount=2.5) == post(http, "a%2Fb/release", id="r") == (200, "settled")
    assert post(http, "a%2Fb/reserve", id="r", amount="3.000000000001", ttl_ms=1, budgets=month) == (409, "settled")
    assert post(http, "a%2Fb/settle", id="r", amount=3)[0] == 422
    assert post(http, "a%2Fb/refund", id="r", amount=2.5, budgets=month) == (200, "refunded")
    assert http.get("/v1/budgets/a%2Fb").json == {
        "name": "a/b", "spent": "0", "held": "0", "available": "10", "cap": "0", "purchased": "10",
        "spent_since_topup": "0"}
    assert [balance(http, path)[2] for path in ("month", "month?cap=1.5", "month?db=1")] == ["5", "1.5", "0"]
    assert post(http, "c/reserve?db=1&consistency=local", id="r", amount=1, ttl_ms=MINUTE, cap=1) == (200, "held")
    assert balance(http, "c?db=1") == list("010")


BAD_REQUESTS = [
    ("settle", {"amount": 1}, "id is missing"), ("settle", {"id": "r"}, "amount is missing"),
    ("reserve", {"id": "r", "amount": 1}, "ttl_ms is missing"), ("release", {"id": 5}, "id must be a string"),
    ("release", {"id": "r", "amount": 1}, "unknown field"),
    ("topup", {"id": "r", "amount": True}, "string or a number"),
    ("settle", {"id": "r", "amount": -1}, "must not be negative"), ("release", [], "must be a JSON object"),
    ("release", {"id": "r", "budgets": "b"}, "must be an array"), ("release", {"id": "r", "budgets": ["b"]}, "a name"),
    ("release", {"id": "r", "budgets": [{"name": "b"}] * 16}, "at most 15"),
    ("release?ack=1", {"id": "r"}, "unknown query parameter")]


def test_bad_http_requests_are_explained(node):
    for path, body, message in BAD_REQUESTS:
        answer = node.http.post(f"/v1/budgets/a/{path}", body)
        assert answer.status == 400 and message in answer.json["detail"], body
    assert [node.http.get(f"/v1/budgets/{path}").status for path in ("%", "a?cap=", "a?cap=x", "a?cap=%")] == [400] * 4
    assert node.redis().dbsize() == 0


@pytest.mark.parametrize("method, body, available", [("PUT", {"allowance": 7, "period": "day"}, "7"),
                                                     ("DELETE", None, "0")])
def test_preconditions_ask_whether_the_budget_exists(node, method, body, available):
    for name, header, statuses in [("old", "If-None-Match", (412, 412)), ("old", "If-Match", (200, 200)),
                                   ("new", "If-Match", (412, 404)), ("new", "If-None-Match", (200, 404))]:
        node.http("PUT", "/v1/budgets/old", {"allowance": 1, "period": "day"})
        node.redis().set("new", 1)  # a counter of that name is not the budget
        before, status = node.digest(), statuses[method == "DELETE"]
        assert node.http(method, f"/v1/budgets/{name}", body, {header: "*"}).status == status, (name, header)
        assert balance(node.http, name)[2] == available if status == 200 else node.digest() == before


# --- Both protocols

def test_a_request_cannot_be_refunded_more_than_it_was_charged(node, protocol):  # noqa: F811
    api = protocol(node)
    api.topup("a", "pay", 10)
    api.settle("a", "charged", 6)
    api.settle("a", "cheap", 1)
    for request in "released", "open":
        api.reserve("a", request, 1, MINUTE)
    api.release("a", "released")
    for request in "released", "open", "cheap":
        with fails("^ERR cannot refund 4, since the request with this id was charged"):
            api.refund("a", request, 4)
    assert api.balance("a") == (7, 1, 2)


def test_a_step_without_a_cap_keeps_the_stored_one(node, protocol):  # noqa: F811
    api = protocol(node)
    api.reserve("a", "job", 10, MINUTE, cap=1000)
    api.settle("a", "job", 10)
    assert [api.reserve("a", "probe", 0, MINUTE), api.charge("a", "free", 0)] == ["held", "charged"]
    assert [api.reserve("a", "more", 1, MINUTE), api.charge("a", "more", 1)] == ["refused"] * 2
    assert api.fields("a", "available", "cap") == (990, 1000)


def test_a_prefix_covers_the_budget_of_its_name_and_no_other(cluster, protocol):  # noqa: F811
    users = cluster.folder / "users"
    logins = [(name, run_quipu("create-token", users, name, role, *prefixes).stdout.strip())
              for name, role, *prefixes in [("r", "reader", "acme:"), ("w", "writer", "acme:"), ("all", "writer")]]
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    reader, writer, anyone = (protocol(node, login) for login in logins)
    reads = ("info",), ("history",)
    writes = [("set", 9, "day"), ("topup", "pay", 1), ("reserve", "job", 1, MINUTE), ("renew", "job", MINUTE),
              ("settle", "job", 1), ("release", "job"), ("refund", "job", 1), ("charge", "fee", 1), ("revoke", "pay"),
              ("delete",)]
    for name in "acm", "acme2", "acme:ann":
        anyone.topup(name, "pay", 5)
    for step, *operands in writes:
        with fails("^NOPERM"):
            reader.call(step, "acme", *operands)
        assert writer.call(step, "acme", *operands) not in ("refused", "absent")
        assert all(reader.call(read, "acme") for read, in reads)
        if step != "delete":
            assert [row["name"] for row in reader.list(limit=1)] == ["acme", "acme:ann"]
    for (step, *operands), name in itertools.product([*writes, *reads], ["acm", "acme2"]):
        with fails("^NOPERM"):
            writer.call(step, name, *operands)
    with fails("^NOPERM"):
        writer.charge("acme:ann", "fee", 1, budgets=[{"name": "acme2"}])
    assert [(row["name"], row["available"]) for row in anyone.list()] == [
        ("acm", "5"), ("acme2", "5"), ("acme:ann", "5")]


def test_a_shard_keeps_and_lists_its_own_budgets(cluster, protocol):  # noqa: F811
    shards = start_shards(cluster, 2, 1)
    nodes = wait_probes([shard.nodes[0] for shard in shards])
    apis, names = [protocol(node) for node in nodes], [f"{{{shard.key()}}}" for shard in shards]
    for api, name, foreign in zip(apis, names, reversed(names)):
        api.set(name, 10, "month")
        assert (api.topup(name, "pay", 5, ttl_ms=MINUTE), api.charge(name, "fee", 1)) == ("credited", "charged")
        assert [row["name"] for row in api.list()] == [name] and api.history(name)[0]["id"] == "pay"
        for step, *operands in ("set", 1, "day"), ("charge", "fee", 1), ("info",), ("history",), ("delete",):
            with fails("^(MOVED|307) "):
                api.call(step, foreign, *operands)
            with fails("needs a {hash tag}"):
                api.call(step, shards[names.index(name)].key(), *operands)
    assert [api.delete(name) for api, name in zip(apis, names)] == ["deleted"] * 2
    assert [node.redis().dbsize() for node in nodes] == [0, 0]


# --- Failures

def test_credit_is_spent_once_through_a_killed_node(cluster):
    """Clients resend each step to random nodes, also after some replies, until the credit is used up."""
    credit, nodes = 120, wait_strict(cluster.start(3, *Cluster.QUICK, *TOLERANT))
    served, refunded, lost_replies, has_killed = [], [], [], threading.Event()

    def spend(seed):
        rng, clients = random.Random(seed), [node.new_http() for node in nodes]

        def attempt(step, body):
            try:
                status, state = post(rng.choice(clients), f"a/{step}", **body)
            except NoAnswer:
                return lost_replies.append(step)
            if status not in (200, 402, 424, 503):
                pytest.fail(f"{step} {body}: {status} {state}")  # an assertion would be retried
            return status in (200, 402) and rng.random() > 0.3 and status

        def send(step, **body):
            return eventually(lambda: attempt(step, body), 30)

        send("topup", id="pay", amount=credit)
        for request in (f"{seed}:{number}" for number in itertools.count()):
            if len(served) >= credit // 3 and seed == 0 and not has_killed.is_set():
                has_killed.set()
                nodes[0].kill()
            if send("reserve", id=request, amount=1, ttl_ms=10 * MINUTE) == 402:
                assert send("release", id=request) == 200  # an earlier attempt may have succeeded
                return
            served.append(request)
            assert send("settle", id=request, amount=1) == 200
            if rng.random() < 0.1:
                assert send("refund", id=request, amount=1) == 200
                refunded.append(request)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(spend, range(4)))
    addresses = ",".join(node.id for node in nodes)
    assert run_quipu("budget", "topup", "a", credit, "--id", "pay", "--node", addresses).stdout == "credited\n"
    spent = len(served) - len(refunded)
    assert credit - 4 <= spent <= credit and refunded and lost_replies
    nodes[0].start()
    for node in wait_strict(nodes):
        eventually(lambda: balance(node.new_http(), "a") == [str(spent), "0", str(credit - spent)], 15)
