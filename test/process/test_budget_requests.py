# SPDX-License-Identifier: Apache-2.0
"""Steps that also check limits, record in meters and bound the open holds: everything counts once, or nothing does."""
import base64
import itertools
import json
import re

import pytest

from sharding import start_shards
from support.budget_steps import CHARGE, RESERVE, SETTLE, STEPS, counts, prepare
from support.budgets import (DAY, HOUR, MINUTE, HttpBudgets, RespBudgets, each_memory_limit, fails, fill_ids, keyspace,
                             limit, meter, metered, run_many, start, used)
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.cli import output_at, run_quipu
from support.limit_clients import YEAR, decision_of, policies_of
from support.meters import usage
from support.voters import wait_probes

PARTS = {"limits": limit, "meters": meter}
# A meter stores its events' ids in the background, which would change the digest between two steps.
NO_METER_IDS = ("--meter-id-retention", 0)


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, *NO_METER_IDS, "--data-dir", "none", environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return prepare(protocol(node))


def check_all_count_once(node, api, name="a", db=0):
    for step in STEPS:
        expected = step.applied_to(counts(node, api, name, db))
        assert step.send(api, name) == step.state and counts(node, api, name, db) == expected, step
        before = node.digest()
        assert step.send(api, name) == step.state and counts(node, api, name, db) == expected, step
        assert step is RESERVE or node.digest() == before  # a resent reservation extends its hold


def check_invalid(node, api, cases, name="a"):
    """Puts each invalid part into each position of each step that takes it."""
    before = keyspace(node)
    for (kind, part, code, status), step, position in itertools.product(cases, STEPS, range(3)):
        if kind in step.kinds:
            parts = step.parts(name)[kind]
            parts.insert(position, part)
            with fails(rf"^\w+ {kind}\[{position}\] " + re.escape(f"({part['name'][:20]}")) as failure:
                step.send(api, name, **{kind: parts})
            if isinstance(api, HttpBudgets):
                assert api.answer.status == status, failure.value
            else:
                assert str(failure.value).split()[0] == code, failure.value
            assert keyspace(node) == before, (step, parts)


# --- Invalid parts

def test_an_invalid_argument_changes_nothing(node, api):
    limits = [limit("x", 0), limit("x", 10 ** 15), limit("x", 1.5), limit("x", 1, "soon"), limit("x", 1, "367d"),
              limit("x", cost=0.5), limit("x", cost=10 ** 15), limit("x" * 1025)]
    meters = [meter("x", -1), meter("x", 10 ** 15), meter("x", "much"), meter("x", ""), meter("x" * 1025)]
    check_invalid(node, api, [(kind, part, "ERR", 400) for kind, parts in zip(PARTS, [limits, meters])
                              for part in parts])
    check_all_count_once(node, api)


def test_a_key_that_cannot_take_the_part_changes_nothing(node, api):
    client = node.redis()
    client.set("counter", 1)
    client.hset("hash", "field", 1)
    client.sadd("set", "member")
    client.execute_command("QUIPU.LIMIT", "limit", 1, YEAR)
    for name, amount in ("meter", 1), ("full", 2 ** 63 - 2), ("empty", 2 - 2 ** 63):
        client.execute_command("QUIPU.RECORD", name, amount)
    for days in range(1, 17):
        client.execute_command("QUIPU.LIMIT", "crowded", 1, f"{days}d")
    check_invalid(node, api, [(kind, make(name), "WRONGTYPE", 409) for kind, make in PARTS.items()
                              for name in ("counter", "hash", "set", "meter" if make is limit else "limit")])
    before = keyspace(node)
    for step, position in itertools.product(STEPS, range(3)):
        too_much = {"limits": limit("crowded"), "meters": meter("empty" if step.name == "refund" else "full", 9)}
        for kind, parts in step.parts().items():
            parts.insert(position, too_much[kind])
            with fails(rf"^ERR {kind}\[{position}\] .*(overflow|16)"):
                step.send(api, **{kind: parts})
            assert keyspace(node) == before, (step, parts)
    check_all_count_once(node, api)


def test_the_keys_of_the_budgets_are_no_limits_or_meters(node, api):
    names = "a:spent", "a:sums", "a:entries", "a:entries:ended:3", "a:entries:history", "a:request:job"
    check_invalid(node, api, [(kind, make(name), "ERR", 400) for kind, make in PARTS.items() for name in names])
    api.reserve("a", "shared", 1, HOUR, budgets=[{"name": "b", "cap": 1}])
    before = keyspace(node)
    for kind, make in PARTS.items():
        with fails(rf"^ERR {kind}\[0\]"):
            api.settle("a", "shared", 1, **{kind: [make("b:spent")]})  # it applies to b without naming it
        with fails(rf"^ERR {kind}\[0\]"):
            CHARGE.send(api, budgets=[{"name": "c", "cap": 9}], **{kind: [make("c:sums")]})
    assert keyspace(node) == before


def test_invalid_combinations_change_nothing(node, api):
    before = keyspace(node)
    for step, options, message in [
            (CHARGE, {"meters": [meter("x"), meter("y"), meter("x")]}, r"meters\[2\] \(x\)"),
            (SETTLE, {"limits": [limit("x")], "meters": [meter("x")]}, r"\[0\] \(x\)"),
            *((step, {"limits": [limit("x", cost=cost)]}, r"limits\[0\] \(x\)")
              for step in (CHARGE, RESERVE) for cost in (-1, 101)),
            *((CHARGE, {kind: [make(f"x{n}") for n in range(17)]}, "16") for kind, make in PARTS.items()),
            *((RESERVE, {"max_holds": value}, "max_holds") for value in (0, -1, 1.5, "", "many", 10 ** 9 + 1))]:
        with fails(f"(?i)^ERR .*{message}"):
            step.send(api, **options)
    others = {"renew": ("job", HOUR), "release": ("job",), "topup": ("new", 1), "revoke": ("pay",), "set": (1, "day")}
    taken = {("reserve", "max_holds"), *((step.name, kind) for step in STEPS for kind in step.kinds)}
    for name, operands in (others | {step.name: step.operands for step in STEPS}).items():
        for field, value in ("limits", [limit("x")]), ("meters", [meter("x")]), ("max_holds", 5):
            if (name, field) not in taken:
                with fails("^ERR"):
                    api.call(name, "a", *operands, **{field: value})
    assert keyspace(node) == before


def test_a_step_that_its_budget_rejects_counts_no_part(node, api):
    node.redis().sadd("broken:spent", "member")
    api.release("a", "cancelled")
    before = keyspace(node)
    for step in STEPS:
        with fails("^(ERR|WRONGTYPE|IDREUSED)"):
            step.send(api, budgets=[{"name": "broken"}])
    with fails("^IDREUSED"):
        api.charge("a", "job", 1, **CHARGE.parts())
    with fails("^ERR cannot refund"):
        api.refund("a", "too much", 99, meters=[meter("x")])
    assert api.reserve("a", "cancelled", 1, HOUR, **RESERVE.parts()) == "released"
    assert keyspace(node) == before


def test_malformed_parts_are_refused(node):
    http, resp = HttpBudgets(node), prepare(RespBudgets(node))
    before = keyspace(node)
    for kind, make in PARTS.items():
        part = make("x")
        incomplete = [[{field: part[field] for field in part if field != missing}] for missing in part]
        for value in "x", part, ["x"], [None], [make(True)], [part | {"at": 1}], *incomplete:
            with fails(f"^ERR .*{kind}"):
                CHARGE.send(http, **{kind: value})
    for words in ("LIMIT", "LIMIT x 1", "LIMIT x 1 1s COST", "COST 1", "LIMIT x 1 1s COST 1 COST 1", "METER x",
                  "METER x 1 COST 1"):
        with fails("^ERR"):
            resp.send("QUIPU.BUDGET", "CHARGE", "a", "fee", 1, *words.split())
    assert keyspace(node) == before


# --- Names

def test_a_user_needs_the_rights_to_every_name(cluster, protocol):  # noqa: F811
    users = cluster.folder / "users"
    admin, writer = [(role, run_quipu("create-token", users, role, role, *prefixes).stdout.strip())
                     for role, *prefixes in [("admin",), ("writer", "a:")]]
    node = cluster.new(*NO_METER_IDS, "--users-file", users)
    node.login = admin
    node.http = node.new_http()
    api = prepare(protocol(wait_probes([node.start()])[0], writer))
    cases = [(kind, make(name), "NOPERM", 403) for kind, make in PARTS.items() for name in ("a", "other")]
    check_invalid(node, api, cases)
    check_all_count_once(node, api)
    check_invalid(node, api, cases)  # a resend must not read another user's limit


def test_every_name_needs_the_hash_tag_of_the_budget(cluster, protocol):  # noqa: F811
    shards = start_shards(cluster, 2, 1, *NO_METER_IDS)
    node, other = wait_probes([shard.nodes[0] for shard in shards])
    name, foreign = (f"{{{shard.key()}}}" for shard in shards)
    neighbour = next(key for key in map(str, itertools.count()) if shards[0].owns(key))
    api = prepare(protocol(node), name)
    check_invalid(node, api, [(kind, make(key), "CROSSSLOT", 400) for kind, make in PARTS.items()
                              for key in (foreign, neighbour)], name)
    with fails("^(MOVED|307) "):
        CHARGE.send(protocol(other), name)
    check_all_count_once(node, api, name)
    assert other.redis().dbsize() == 0


def test_each_database_has_its_own_parts_and_ids(node, protocol):  # noqa: F811
    for db in 1, 15, 0:
        assert node.redis().dbsize() == 0
        check_all_count_once(node, prepare(protocol(node, db=db)), db=db)


def test_names_are_used_verbatim_by_both_protocols(node):
    http, resp = HttpBudgets(node), prepare(RespBudgets(node))
    http.http.headers = {"Quipu-Key": "client"}
    parts = {"limits": limit(b"l\xff\0"), "meters": meter(b"m\xff\0")}
    assert CHARGE.send(resp, **{kind: [part] for kind, part in parts.items()}) == "charged"
    for part in parts.values():
        part["name_base64"] = base64.b64encode(part.pop("name")).decode()
    for step in CHARGE, SETTLE:
        assert step.send(http, **{kind: [part] for kind, part in parts.items()}) == step.state
    assert (used(node, b"l\xff\0"), metered(node, b"m\xff\0")) == (2, 2)


def test_the_largest_and_the_smallest_step(node, api):
    parts = {kind: [make(f"{kind}{n}".ljust(200, "x")) for n in range(16)] for kind, make in PARTS.items()}
    budgets = [{"name": f"b{n}", "cap": 1} for n in range(15)]
    assert [api.charge("a", "r" * 245, 1, budgets=budgets, **parts) for _ in range(2)] == ["charged"] * 2
    assert {read(node, part["name"]) for read, kind in zip([used, metered], PARTS) for part in parts[kind]} == {1}
    assert CHARGE.send(api, limits=[], meters=[]) == "charged"


def test_options_of_the_command_come_in_any_order(node):
    api = prepare(RespBudgets(node))
    options = f"limit x 99 {YEAR} cost 2", "METER y 3", "BUDGET b CAP 99", "CONSISTENCY strict"
    for id, order in enumerate(itertools.permutations(options)):
        assert api.send("QUIPU.BUDGET", "CHARGE", "a", id, 1, *" ".join(order).split()) == ["charged"]
    assert (used(node, "x"), metered(node, "y"), api.balance("b")[0]) == (48, 72, 24)


# --- Refusals

def test_a_full_limit_refuses_the_whole_step_until_its_window_has_passed(node, api, clock):  # noqa: F811
    full = limit("full", 2, "1h")
    node.redis().execute_command("QUIPU.LIMIT", *full.values(), "COST", 2)
    before = keyspace(node)
    for step, position in itertools.product([CHARGE, RESERVE], range(3)):
        limits = step.parts()["limits"]
        limits.insert(position, full)
        assert step.send(api, limits=limits, cap=7) == "limited" and keyspace(node) == before
        if isinstance(api, HttpBudgets):
            assert api.reply["name"] == "full" and 0 < decision_of(api.answer).reset_ms <= HOUR
            assert api.reply.keys() == node.http.post("/v1/limits", {"limits": limits}).json.keys()
        else:
            assert api.reply[1] == position + 1 and 0 < api.reply[2] <= HOUR
    clock.advance(HOUR + MINUTE)
    assert [step.send(api, limits=[full]) for step in (CHARGE, RESERVE)] == ["charged", "held"]


def test_credit_is_checked_first_then_limits_then_holds(node, api):
    CHARGE.send(api, limits=[limit("full", 1)])
    before = keyspace(node)
    for cap, name, state in [(0, "full", "refused"), (0, "free", "refused"), (9, "full", "limited"),
                             (9, "free", "busy")]:
        assert RESERVE.send(api, max_holds=1, limits=[limit(name, 1)], budgets=[{"name": "b", "cap": cap}]) == state
    assert api.charge("a", "large", 999, **CHARGE.parts()) == "refused" and keyspace(node) == before
    rows = json.loads(output_at(node, "top", "--sort", "rejections", "--json"))
    assert {row["name"]: row["rejections"] for row in rows if row["rejections"]} == {"a": 2, "b": 2, "full": 1}


def test_an_admitted_step_reports_its_limits(node):
    api = prepare(HttpBudgets(node))
    limits = [limit("x", 100, "1d", cost=10), limit("x", 3, "1h"), limit("y", 50)]
    for step, left in (CHARGE, [90, 2, 49]), (CHARGE, [90, 2, 49]), (RESERVE, [80, 1, 48]), (SETTLE, [70, 0, 47]):
        assert step.send(api, limits=limits) == step.state
        headers = api.answer.headers
        assert [item["remaining"] for item in api.reply["limits"]] == left and "Retry-After" not in headers
        assert [policy["q"] for policy in policies_of(headers["RateLimit-Policy"]).values()] == [100, 3, 50]
        assert [state["r"] for state in policies_of(headers["RateLimit"]).values()] == left
    api.charge("a", "plain", 1)
    assert "limits" not in api.reply and "RateLimit" not in api.answer.headers


def test_only_a_settlement_exceeds_a_limit_or_returns_units(node, api, clock):  # noqa: F811
    for id, ttl_ms in ("released", HOUR), ("expired", MINUTE), ("cheap", HOUR), ("costly", HOUR):
        assert api.reserve("a", id, 1, ttl_ms, limits=[limit("tokens", cost=25)]) == "held"
    api.release("a", "released")
    clock.advance(2 * MINUTE)
    for id, cost, expected in ("cheap", -25, 75), ("cheap", -25, 75), ("costly", 500, 575):
        assert api.settle("a", id, 0, limits=[limit("tokens", cost=cost)]) == "settled"
        assert used(node, "tokens") == expected
    assert CHARGE.send(api, limits=[limit("tokens")]) == "limited"


@pytest.mark.parametrize("standing", [0, 100], ids=["few holds", "cached sum"])
def test_a_job_that_ends_or_crashes_frees_its_place(node, api, clock, standing):  # noqa: F811
    def reserve(id, ttl_ms=DAY):
        team = {"name": "team", "max_holds": standing + 2}
        return api.reserve("a", id, 0, ttl_ms, max_holds=10 ** 9, budgets=[team], limits=[limit("jobs")])
    run_many(node, [("TOPUP", "team", "pay", 1), *(("RESERVE", "team", n, 0, DAY) for n in range(standing))])
    assert [reserve("crashed", HOUR), reserve("w"), reserve("w"), reserve("x")] == ["held", "held", "held", "busy"]
    if isinstance(api, HttpBudgets):
        assert (api.reply["budget"], api.reply["holds"]) == ("team", standing + 2)
        assert api.answer.headers["Retry-After"] == "1"
    else:
        assert api.reply == ["busy", 2, standing + 2]
    for id, end in [("x", lambda: api.settle("a", "w", 0)), ("y", lambda: api.release("a", "x")),
                    ("z", lambda: clock.advance(HOUR + MINUTE))]:
        end()
        assert [reserve(id), reserve("more")] == ["held", "busy"]
    assert [reserve("crashed"), api.release("a", "y"), reserve("crashed")] == ["busy", "released", "held"]
    assert used(node, "jobs") == 5


@each_memory_limit
def test_a_full_node_admits_nothing_and_settles_with_new_keys(cluster, protocol, flags, fill):  # noqa: F811
    node = start(cluster, 1, *NO_METER_IDS, "--data-dir", "none", *flags)[0]
    api = prepare(protocol(node))
    earlier = CHARGE._replace(operands=("earlier", 2))
    earlier.send(api)
    fill(node.redis())
    before = keyspace(node)
    for step, prefix in itertools.product([CHARGE, RESERVE], ["a", "new"]):
        with fails("^OOM"):
            step.send(api, **step.parts(prefix), consistency="exact" if fill is fill_ids else "strict")
    assert earlier.send(api) == "charged" and keyspace(node) == before
    assert [SETTLE.send(api, **SETTLE.parts("new")) for _ in range(2)] == ["settled"] * 2
    assert counts(node, api, "new")[2:] == SETTLE.effect[2:]
    assert api.revoke("a", "pay") == "revoked" and api.balance("a") == (15, 0, 0)


def test_strict_steps_need_no_room_for_ids(cluster, protocol):  # noqa: F811
    node = start(cluster, 1, *NO_METER_IDS, "--data-dir", "none", "--id-memory", "1mb")[0]
    api = prepare(protocol(node))
    fill_ids(node.redis())
    with fails("^OOM"):
        CHARGE.send(api, consistency="exact")
    check_all_count_once(node, api)
    assert api.settle("a", "never reserved", 1) == "settled"


# --- Resends

def test_a_resend_passes_the_limit_that_it_has_filled(node, api, clock):  # noqa: F811
    for wait_ms in 0, 0, 2 * HOUR:  # the hold expires, and so do the ids of the meters' events
        clock.advance(wait_ms)
        for step in CHARGE, RESERVE, SETTLE:
            assert step.send(api, limits=[limit(step.name, 1)]) == step.send(api, limits=[limit("x")]) == step.state
            assert (used(node, step.name), used(node, "x")) == (1, 0)
        assert metered(node, "a:cost") == 5


def test_a_resend_has_the_same_meters_or_none(node, api):
    for step in (step for step in STEPS if "meters" in step.kinds):
        step.send(api)
        before, (cost, calls) = keyspace(node), step.parts()["meters"]
        for meters in [], [calls, cost], [cost, calls | {"amount": "1.0"}]:
            assert step.send(api, meters=meters) == step.state
        swapped = [cost | {"name": calls["name"]}, calls | {"name": cost["name"]}]
        for meters in [cost], [cost, calls, meter("x")], [cost, meter("x")], [cost, calls | {"amount": 9}], swapped:
            with fails("^IDREUSED"):
                step.send(api, meters=meters)
        assert keyspace(node) == before
    with fails("^IDREUSED"):
        api.charge("a", "paid", 10, meters=[meter("x")])


def test_a_meter_gets_every_step_at_its_own_time(node, api, clock):  # noqa: F811
    """Other budgets, refunds and the client's own events may use the same id."""
    node.redis().execute_command("QUIPU.RECORD", "m", 100, "ID", "x")
    for name in "a", "b":
        api.charge(name, "x", "0.1", cap=1, meters=[meter("m", "0.100000000001")])
    api.refund("b", "x", "0.1", meters=[meter("m", "0.1")])
    clock.advance(HOUR)
    api.settle("a", "job", 0, meters=[meter("m", 3)])
    clock.advance(HOUR)
    api.refund("a", "x", "0.1", meters=[meter("m", "0.1")])
    assert [usage(node, "m", f"2031-01-15T{hour}:00:00Z", f"2031-01-15T{hour + 1}:00:00Z", step="none")["total_string"]
            for hour in (12, 13, 14)] == ["100.100000000002", "3", "-0.1"]


def test_a_deleted_budget_forgets_the_parts_of_its_steps(node, api):
    for _ in range(3):
        check_all_count_once(node, api)
        assert api.delete("a") == "deleted"
        prepare(api)


def test_settling_a_refused_request_returns_no_units_of_other_requests(cluster):
    api = RespBudgets(start(cluster, 1)[0])
    tokens = "LIMIT", "tokens", 100, "1h", "COST"
    replies = [api.send("QUIPU.BUDGET", "RESERVE", "a", id, 0, HOUR, *tokens, 70)[0] for id in "xy"]
    assert replies == ["held", "limited"]
    for id, remaining in ("y", 30), ("x", 100):
        assert api.send("QUIPU.BUDGET", "SETTLE", "a", id, 0, *tokens, -70) == ["settled"]
        assert api.send("QUIPU.LIMIT", *tokens[1:], 0)[1] == remaining
