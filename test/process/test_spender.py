# SPDX-License-Identifier: Apache-2.0
"""A spender spends from budgets and uses limits and meters, but can neither create credit nor erase usage."""
import json
import re
from typing import NamedTuple

import pytest

from contract import DOCUMENT
from support.budget_steps import counts, prepare
from support.budgets import (DAY, FLAGS, HOUR, PROTOCOLS, YEAR, Budgets, Failure, HttpBudgets, RespBudgets, fails,
                             keyspace, limit, meter, metered, used)
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.cli import run_quipu
from support.forwarding import ALL_STEPS, forwarding, needs_route, offer, start_with_users, wait_forwarding
from support.levels import wait_strict

SPENDING_STEPS = {"charge", "reserve", "renew", "release", "settle"}


class Site(NamedTuple):
    node: object
    logins: dict

    def resp(self, role):
        return RespBudgets(self.node, self.logins[role])

    def http(self, role):
        return HttpBudgets(self.node, self.logins[role]).http


@pytest.fixture
def site(cluster, clock):  # noqa: F811
    """One node with a user for each role. All but the admin have the prefix `a`."""
    path = cluster.folder / "users"
    logins = {role: (role, run_quipu("create-token", path, role, role, *["a"] * (role != "admin")).stdout.strip())
              for role in ("reader", "spender", "writer", "admin")}
    node = cluster.new(*FLAGS, "--users-file", path, environment=clock.environment)
    node.login = logins["admin"]
    node.http = node.new_http()
    wait_strict([node.start()])
    return Site(node, logins)


class Users(NamedTuple):
    spender: Budgets
    writer: Budgets


@pytest.fixture
def users(site, protocol):  # noqa: F811
    return Users(*(protocol(site.node, site.logins[role]) for role in Users._fields))


# --- Every command and route. One that is added to a table fails here if a spender may send it.

def is_command_permitted(api, name, arity):
    words = name.split("|")
    try:
        api.send(*words, *["a"] * (abs(arity) - len(words)))
    except Failure as error:
        return "no permissions to run" not in str(error)
    return True


def test_a_spender_has_a_readers_commands_and_seven_more(site):
    admin, commands = site.resp("admin"), {}
    for row in admin.send("COMMAND"):
        commands |= {name: (arity, flags) for name, arity, flags, *_ in row[9] or [row]}
    restricted = {name: arity for name, (arity, flags) in commands.items() if {"write", "admin"} & set(flags)}
    spender, reader = site.resp("spender"), site.resp("reader")
    assert len(restricted) > 80
    assert not any(is_command_permitted(reader, *command) for command in restricted.items())
    assert {name for name, arity in restricted.items() if is_command_permitted(spender, name, arity)} == {
        "quipu.limit", "quipu.record", *(f"quipu.budget|{step}" for step in SPENDING_STEPS)}


def test_a_spender_has_a_readers_routes_and_nine_more(site):
    routes = {(method.upper(), path) for path, item in json.loads(DOCUMENT.read_text(encoding="utf-8"))["paths"].items()
              for method in item if method in ("get", "post", "put", "delete")} - {("GET", "/v1/watch")}

    def permitted(role):
        http = site.http(role)
        return {(method, path) for method, path in routes
                if http(method, re.sub(r"{\w+}", "a", path), None if method in ("GET", "DELETE") else {}).status != 403}
    paths = {"/v1/limits", "/v1/limits/{name}", "/v1/records", "/v1/meters/{name}/record",
             *(f"/v1/budgets/{{name}}/{step}" for step in SPENDING_STEPS)}
    assert permitted("spender") == permitted("reader") | {("POST", path) for path in paths}
    assert site.http("spender")("POST", "/v1/budgets/a/topup", {"id": "x", "amount": 1}).json["detail"] == (
        "this spender may not use this method on /v1/budgets/{}/topup, which needs a writer")


def test_each_step_is_allowed_or_changes_nothing(site, users):
    for step in ALL_STEPS:
        name = f"a:{step.name}"
        before, keys = counts(site.node, prepare(users.writer, name), name), keyspace(site.node)
        if step.name in SPENDING_STEPS:
            assert step.send(users.spender, name) == step.state
            assert counts(site.node, users.spender, name) == step.applied_to(before)
        else:
            with fails("^NOPERM"):
                step.send(users.spender, name)
            assert keyspace(site.node) == keys
    for words, options in [(("set", "a", 5, "day"), {}), (("import", "a"), {"balance": 5}),
                           (("delete", "a:charge"), {}),
                           (("charge", "b", "x", 0), {}), (("charge", "a", "x", 0), {"budgets": [{"name": "b"}]}),
                           (("charge", "a", "x", 0), {"limits": [limit("b")]}),
                           (("charge", "a", "x", 0), {"meters": [meter("b")]})]:
        with fails("^NOPERM"):
            users.spender.call(*words, **options)
    with fails("must not be negative"):
        users.spender.settle("a", "x", 0, meters=[meter("a:m", -1)])
    assert keyspace(site.node) == keys


def test_a_step_leaves_no_right_to_write_behind(site):
    spender = site.resp("spender")
    assert spender.charge("a", "x", 0, limits=[limit("a:rate")], meters=[meter("a:calls")]) == "charged"
    assert spender.send("QUIPU.LIMIT", "a:rate", 9, YEAR)[0] == 1
    for words in ("DEL", "a:rate"), ("PEXPIRE", "a:calls", 1), ("INCR", "a:n"):
        with fails("^NOPERM"):
            spender.send(*words)
        with fails("can't run this command"):
            spender.send("EVAL", "return redis.call(unpack(ARGV))", 0, *words)
        assert site.http("spender").post("/v1/redis", list(map(str, words))).status == 403
    assert (used(site.node, "a:rate"), metered(site.node, "a:calls")) == (2, 1)


# --- Meters and limits

def test_no_path_takes_a_negative_event(site, tmp_path):
    resp, http, refusal = site.resp("spender"), site.http("spender"), "a spender may not record a negative amount"
    script = "return redis.call('QUIPU.RECORD', KEYS[1], ARGV[1])"
    assert resp.send("QUIPU.RECORD", "a", 1) == resp.send("EVAL", script, 1, "a", 2) == 1
    assert http.post("/v1/meters/a/record", {"amount": 4}).status == 200
    assert http.post("/v1/records", [{"name": "a", "amount": 8}]).status == 200
    for words in ("QUIPU.RECORD", "a", "-0.001"), ("EVAL", script, 1, "a", -1):
        with fails(refusal):
            resp.send(*words)
    resp.send("MULTI")
    resp.send("QUIPU.RECORD", "a", -1)
    assert refusal in str(resp.send("EXEC"))
    for path, body in [("/v1/meters/a/record", {"amount": -1}), ("/v1/redis", ["QUIPU.RECORD", "a", "-1"]),
                       ("/v1/records", [{"name": "a", "amount": 16}, {"name": "a", "amount": -1}])]:
        answer = http.post(path, body)
        assert answer.status == 403 and refusal in answer.body.decode()
    (tmp_path / "token").write_text(site.logins["spender"][1])
    now_ms = site.node.redis().time()[0] * 1000
    (tmp_path / "events.csv").write_text(f"name,amount,at,id\na,-1,{now_ms},x\n")
    for words in ("a", "--", -1), ("--file", tmp_path / "events.csv"):
        run = run_quipu("record", "--node", site.node.id, "--token-file", tmp_path / "token", *words)
        assert run.returncode != 0 and refusal in run.stderr, run
    assert metered(site.node, "a") == 15
    assert site.resp("writer").send("QUIPU.RECORD", "a", -15) == 1


def test_a_limit_takes_no_negative_cost(site):
    resp, http = site.resp("spender"), site.http("spender")
    assert resp.send("QUIPU.LIMIT", "a", 5, YEAR, "COST", 7, "FORCE")[0] == 1
    with fails("^NOPERM a spender may not pass a negative cost"):
        resp.send("QUIPU.LIMIT", "a:other", 5, YEAR, "LIMIT", "a", 5, YEAR, "COST", -1, "FORCE")
    for answer in (http.post(f"/v1/limits/a?limit=5&window={YEAR}&cost=-1&force=true"),
                   http("GET", f"/v1/limits/a?limit=5&window={YEAR}&cost=-1&force=true", None, {"Quipu-Key": "k"}),
                   http.post("/v1/limits", {"limits": [limit("a", cost=-1)], "force": True})):
        assert answer.status == 403 and "negative cost" in answer.json["detail"]
    assert (used(site.node, "a"), used(site.node, "a:other")) == (7, 0)


@pytest.mark.parametrize("has_ttl", [True, False])
def test_another_window_does_not_wipe_a_limit(site, clock, has_ttl):  # noqa: F811
    spender = site.resp("spender")
    assert spender.send("QUIPU.LIMIT", "a", 5, YEAR, "COST", 5)[0] == 1
    assert has_ttl or site.resp("writer").send("PERSIST", "a") == 1
    assert spender.send("QUIPU.LIMIT", "a", 5, "1ms")[0] == 1
    clock.advance(HOUR)
    assert used(site.node, "a") == 5


def test_a_settlement_gives_back_only_its_own_estimate(site, users):
    spender, writer = users
    assert writer.charge("a", "others", 0, limits=[limit("a:tokens", cost=40), limit("a:more", cost=40)]) == "charged"
    for number, (api, refund, kept) in enumerate([(spender, 4, 6), (spender, 99, 0), (writer, 99, 0)]):
        before = used(site.node, "a:tokens")
        assert api.reserve("a", f"job{number}", 0, DAY, limits=[limit("a:tokens", cost=10)]) == "held"
        for _ in "first", "resent":
            limits = [limit("a:tokens", cost=-refund), limit("a:more", cost=-refund)]
            assert spender.settle("a", f"job{number}", 0, limits=limits) == "settled"
            assert (used(site.node, "a:tokens"), used(site.node, "a:more")) == (before + kept, 40)
    assert spender.settle("a", "never reserved", 0, limits=[limit("a:more", cost=-9)]) == "settled"
    assert spender.reserve("a", "local", 0, DAY, limits=[limit("a:more", cost=10)]) == "held"
    assert spender.settle("a", "local", 0, limits=[limit("a:more", cost=-9)], consistency="local") == "settled"
    assert used(site.node, "a:more") == 50


def test_an_estimate_is_not_given_back_from_later_usage(site, users, clock):  # noqa: F811
    def tokens(cost):
        return {"limits": [limit("a:tokens", window="1d", cost=cost)]}

    def in_use():
        return 100 - site.node.http.get("/v1/limits/a:tokens?limit=100&window=1d&cost=0").json["remaining"]
    for id in "timely", "late":
        assert users.spender.reserve("a", id, 0, 3 * DAY, **tokens(20)) == "held"
    clock.advance(23 * HOUR)
    assert users.writer.charge("a", "others", 0, **tokens(50)) == "charged"
    assert users.spender.settle("a", "timely", 0, **tokens(-20)) == "settled" and in_use() == 70
    clock.advance(2 * HOUR)
    assert users.spender.settle("a", "late", 0, **tokens(-20)) == "settled" and in_use() == 50


# --- Caps

def assert_highest_cap(spender, cap, name="a"):
    with fails(f"^NOPERM a spender may not pass a cap above {cap} for the budget {name};"):
        spender.charge(name, "too high", 0, cap=cap + 0.001)
    assert spender.charge(name, "too much", 10 ** 6, cap=cap) == "refused"


def test_a_spender_neither_raises_nor_lowers_the_cap(users):
    spender, writer = users
    assert_highest_cap(spender, 0)
    assert (writer.charge("a", "open", 0, cap=50), writer.topup("a:team", "pay", 99)) == ("charged", "credited")
    assert_highest_cap(spender, 50)
    assert [spender.charge("a", "x", 21, cap=20), spender.charge("a", "x", 1)] == ["refused"] * 2
    assert [spender.charge("a", "x", 15, cap=20), spender.charge("a", "free", 0)] == ["charged"] * 2
    assert spender.fields("a", "cap", "available") == (50, 35)
    with fails("^NOPERM .* the budget a:team;"):
        spender.reserve("a", "job", 35, DAY, cap=50, budgets=[{"name": "a:team", "cap": 1}])
    assert spender.reserve("a", "job", 35, DAY, cap=50) == "held"
    assert writer.charge("a", "raise", 0, cap=70) == "charged"
    assert_highest_cap(spender, 70)


def test_a_refused_writer_lowers_the_cap_and_resends_still_succeed(users):
    spender, writer = users
    assert writer.charge("a", "open", 0, cap=50) == "charged"
    for _ in "first", "after the cap was lowered":
        assert spender.charge("a", "x", 30, cap=50) == "charged"
        assert spender.reserve("a", "job", 5, DAY, cap=50) == "held"
        assert writer.charge("a", "lower", 0, cap=10) == "refused"
        assert writer.charge("a", "open", 0, cap=50) == "charged"
        assert_highest_cap(spender, 10)
    assert writer.charge("a", "restore", 0, cap=50) == "charged"
    assert_highest_cap(spender, 50)


def test_a_raise_stays_within_the_cap_that_a_writer_last_passed(users):
    spender, writer = users
    assert [writer.charge("a", "x", 20, cap=50), spender.reserve("a", "job", 5, DAY, cap=50)] == ["charged", "held"]
    assert [spender.renew("a", "job", DAY, amount=amount) for amount in (31, 10)] == ["refused", "held"]
    assert writer.charge("a", "lower", 99, cap=35) == "refused"
    assert [spender.renew("a", "job", DAY, amount=amount) for amount in (16, 15)] == ["refused", "held"]


def test_a_lowered_cap_stays_low_after_its_use_is_paid_back(users):
    spender, writer = users
    writer.set("a", 0, "month")
    assert [writer.charge("a", "x", 30, cap=50), writer.charge("a", "lower", 0, cap=10)] == ["charged"] * 2
    assert writer.topup("a", "invoice", 30) == "credited"
    assert_highest_cap(spender, 10)
    assert [spender.charge("a", "y", amount, cap=10) for amount in (11, 10)] == ["refused", "charged"]


@needs_route
def test_the_runner_applies_the_role(cluster):
    (runner, origin), (_, login) = start_with_users(cluster, ("spender", "spender", "a"))
    owner = RespBudgets(runner)
    assert owner.charge("a", "open", 0, cap=50, limits=[limit("a:tokens", cost=40)]) == "charged"
    for kind in PROTOCOLS:
        spender, id = kind(origin, login), kind.__name__
        wait_forwarding(origin, runner)
        with forwarding(origin, 2):
            assert spender.reserve("a", id, 1, DAY, cap=20, limits=[limit("a:tokens", cost=5)]) == "held"
            assert spender.settle("a", id, 1, limits=[limit("a:tokens", cost=-99)]) == "settled"
        offer(runner)
        with forwarding(origin, 0, 1), fails("^NOPERM a spender may not pass a cap above 50"):
            spender.charge("a", "x", 60, cap=99)
        assert (owner.fields("a", "cap"), used(origin, "a:tokens")) == ((50,), 40)
