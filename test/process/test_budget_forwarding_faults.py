# SPDX-License-Identifier: Apache-2.0
"""A forwarded budget step counts once, in order, or not at all, whatever happens to its runner and its origin."""
import itertools
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_digests, wait_mesh
from power import PoweredNode
from support.budget_steps import CHARGE, SETTLE, Counts, counts, prepare
from support.budgets import (DAY, FLAGS, HOUR, PROTOCOLS, Clock, HttpBudgets, Resending, RespBudgets, each_memory_limit,
                             fails, fill_ids, meter, metered)
from support.budgets import protocol  # noqa: F401 (fixture)
from support.forwarding import (ALL_STEPS, RECALLED, SERVED, OtherRoute, by_name, forwarding, needs_route, offer,
                                start_three, start_voters, wait_blocked, wait_forwarding)
from support.full_disk import fill_until_refused
from support.hosts import cut, cut_inbound, new_host, start_hosts  # noqa: F401 (fixture)
from support.levels import PATIENT, connect, wait_strict
from support.meters import usage
from support.voters import EAST, WEST, forget, list_each_other, start_together, strict_status, wait_voters
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually, pass_time

PREPARED = Counts(spent=10, held=5)
TIMELY = ("--barrier-timeout-ms", 2000, "--peer-timeout-ms", 60000)  # steps are recalled, but links stay open
each_durability = pytest.mark.parametrize("durability", ["sync", "async"])


def until_it_happens(attempt):
    """On a busy machine an offer can expire before the fault. Each attempt gets a new name, and checks its results."""
    assert any(attempt(f"try{number}") for number in range(24)), "the fault never met a forwarded step"


def start_powered(cluster, *flags):
    machines = sorted((PoweredNode(cluster, *FLAGS, *PATIENT, *flags) for _ in range(3)), key=lambda each: each.node.id)
    return machines, start_voters(list_each_other([machine.node for machine in machines]))


# --- The runner fails

@needs_route
def test_open_steps_succeed_when_the_runner_is_killed(cluster):
    runner, _, origin = nodes = start_three(cluster, *PATIENT)
    apis = [prepare(RespBudgets(origin), step.name) for step in ALL_STEPS]
    wait_forwarding(origin, runner)
    with forwarding(origin, 0, len(apis)), ThreadPoolExecutor(len(apis)) as pool:
        runner.freeze()
        states = pool.map(lambda step, api: step.send(api, step.name), ALL_STEPS, apis)
        wait_blocked(origin, len(apis))
        runner.kill()
        assert list(states) == [step.state for step in ALL_STEPS]
    for node, step in itertools.product(nodes[1:], ALL_STEPS):
        assert counts(node, Resending(RespBudgets(node)), step.name) == step.applied_to(PREPARED)
    runner.start()
    wait_digests(nodes, 30)


@needs_route
def test_recalled_steps_say_whether_they_were_resent(cluster):
    runner, _, origin = start_three(cluster, *TIMELY)
    cases = [(step, f"{step.name} {is_resent}", is_resent) for step in ALL_STEPS for is_resent in (False, True)]
    apis = [prepare(HttpBudgets(origin), name) for _, name, _ in cases]
    wait_forwarding(origin, runner)
    for (step, name, is_resent), api in zip(cases, apis):
        offer(runner)
        assert not is_resent or step.send(api, name) == step.state
    with forwarding(origin, 0, len(cases)), ThreadPoolExecutor(len(cases)) as pool:
        runner.freeze()
        states = pool.map(lambda case, api: case[0].send(api, case[1]), cases, apis)
        assert list(states) == [step.state for step, _, _ in cases]
    runner.thaw()
    assert [api.reply.get("replayed", False) for api in apis] == [
        is_resent and step.name != "renew" for step, _, is_resent in cases]


@pytest.mark.parametrize("ending", ["stop", "kill"])
@needs_route
def test_clients_see_no_error_when_the_runner_ends_under_load(cluster, ending):
    runner, other, origin = nodes = start_three(cluster, *PATIENT)
    charged, is_running = [], True

    def work(user, api):
        for id in (f"{user}:{number}" for number in itertools.takewhile(lambda _: is_running, itertools.count())):
            assert api.charge("a", id, 1, cap=10 ** 9, meters=[meter("calls")]) == "charged"
            charged.append(id)
    for node in other, origin:
        wait_forwarding(node, runner)
    with ThreadPoolExecutor(4) as pool:
        results = pool.map(work, range(4), [kind(node) for node in (other, origin) for kind in PROTOCOLS])
        try:
            eventually(lambda: len(charged) > 40, 30)
            if runner.metric(SERVED) < 20:
                raise OtherRoute
            getattr(runner, ending)()
            goal = len(charged) + 40
            eventually(lambda: len(charged) > goal, 30)
        finally:
            is_running = False
            list(results)
    for node in nodes[1:]:
        assert Resending(RespBudgets(node)).balance("a")[0] == metered(node, "calls") == len(charged)
    runner.start()
    wait_digests(nodes, 30)


def test_a_woken_runner_does_not_run_a_charge_that_was_refused(cluster):
    runner, other, origin = nodes = start_three(cluster, *TIMELY)

    def attempt(name):
        wait_forwarding(origin, runner)
        recalled = origin.metric(RECALLED)
        runner.freeze()
        assert HttpBudgets(origin).charge(name, "fee", 5) == "refused"
        was_forwarded = origin.metric(RECALLED) > recalled
        assert RespBudgets(other).topup(name, "pay", 10) == "credited"
        runner.thaw()
        wait_forwarding(origin, runner)
        assert [Resending(RespBudgets(node)).balance(name) for node in nodes] == [(0, 0, 10)] * 3
        return was_forwarded
    until_it_happens(attempt)


@needs_route
def test_a_stopping_origin_waits_for_a_late_runner(cluster):
    runner, _, origin = start_three(cluster, "--barrier-timeout-ms", 5000, "--peer-timeout-ms", 60000)
    api = prepare(RespBudgets(origin))
    wait_forwarding(origin, runner)
    recalled = origin.metric(RECALLED)
    with ThreadPoolExecutor(1) as pool:
        runner.freeze()
        reply = pool.submit(CHARGE.send, api)
        wait_blocked(origin, 1)
        if origin.metric(RECALLED) > recalled:
            raise OtherRoute
        origin.process.signal(signal.SIGTERM)
        pass_time(2.5)  # a running origin recalls the step after 2 s
        runner.thaw()
        error = reply.exception()
    assert error is None or "shutting down" in str(error)
    assert counts(runner, Resending(RespBudgets(runner))) == (PREPARED if error else CHARGE.applied_to(PREPARED))
    assert origin.wait_end(30) == 0


@needs_route
def test_a_runner_with_a_full_disk_fails_no_step(cluster):
    machines, (runner, _, origin) = start_powered(cluster, "--durability", "async")
    api = prepare(RespBudgets(origin))
    wait_forwarding(origin, runner)
    machines[0].fault("full", on=True)
    fill_until_refused(runner, 120)
    served = runner.metric(SERVED)
    assert (CHARGE.send(api), SETTLE.send(HttpBudgets(origin))) == ("charged", "settled")
    assert runner.metric(SERVED) == served
    machines[0].fault("full", on=False)
    runner.wait_ready()
    assert counts(runner, Resending(RespBudgets(runner))) == SETTLE.applied_to(CHARGE.applied_to(PREPARED))


def test_a_runner_with_a_stuck_disk_fails_no_step(cluster):
    machines, (runner, _, origin) = start_powered(cluster, *TIMELY)

    def attempt(name):
        api = prepare(RespBudgets(origin), name)
        wait_forwarding(origin, runner)
        served = runner.metric(SERVED)
        with machines[0].stuck():
            assert (CHARGE.send(api, name), SETTLE.send(api, name)) == ("charged", "settled")
        assert counts(runner, Resending(RespBudgets(runner)), name) == SETTLE.applied_to(CHARGE.applied_to(PREPARED))
        return runner.metric(SERVED) > served
    until_it_happens(attempt)


@each_memory_limit
@needs_route
def test_a_runner_at_its_memory_limit_fails_no_step(cluster, flags, fill):
    runner, _, origin = nodes = by_name(list_each_other([cluster.new(*FLAGS, *PATIENT) for _ in range(3)]))
    runner.flags += flags
    start_voters(nodes)
    api = prepare(RespBudgets(origin))
    wait_forwarding(origin, runner)
    fill(runner.redis())
    with fails("^OOM"):
        CHARGE.send(RespBudgets(runner), consistency="local")
    wait_digests(nodes[1:], 30)
    answered, recalled = (1, 0) if fill is fill_ids else (0, 1)  # a strict step needs no room for ids
    with forwarding(origin, answered, recalled):
        assert CHARGE.send(api) == "charged"
    assert SETTLE.send(api) == "settled"
    assert counts(origin, api) == SETTLE.applied_to(CHARGE.applied_to(PREPARED))


# --- Links fail

def test_a_step_that_both_nodes_run_gets_the_reply_of_a_single_run(start_hosts):  # noqa: F811
    """The runner's results are lost. It is frozen first, so that all steps fall into the turn that they permit."""
    runner, other, origin = wait_voters(start_hosts(3, *FLAGS, "--barrier-timeout-ms", 4000))

    def send(node, step, name):
        api = HttpBudgets(node)
        assert step.send(api, name + step.name) == step.state
        return api.answer.status, api.reply["available"], [row["remaining"] for row in api.reply.get("limits", [])]

    def attempt(name):
        for step, prefix in itertools.product(ALL_STEPS, (name, f"once-{name}")):
            prepare(Resending(RespBudgets(runner)), prefix + step.name)
        expected = [send(runner, step, f"once-{name}") for step in ALL_STEPS]
        wait_forwarding(origin, runner)
        served, recalled = runner.metric(SERVED), origin.metric(RECALLED)
        runner.freeze()
        with ThreadPoolExecutor(len(ALL_STEPS)) as pool:
            replies = pool.map(lambda step: send(origin, step, name), ALL_STEPS)
            pass_time(0.2)
            with cut_inbound(origin, runner):
                runner.thaw()
                assert list(replies) == expected
        wait_mesh([runner, other, origin], 30)
        for node, step in itertools.product((runner, origin), ALL_STEPS):
            api = Resending(RespBudgets(node))
            assert counts(node, api, name + step.name) == step.applied_to(PREPARED)
            assert len(api.history(name + step.name)) == len(api.history(f"once-{name}{step.name}"))
        return runner.metric(SERVED) - served == origin.metric(RECALLED) - recalled == len(ALL_STEPS)
    until_it_happens(attempt)


def test_an_origin_that_hears_nobody_does_not_deny_a_step_that_ran(start_hosts, protocol):  # noqa: F811
    runner, other, origin = wait_voters(start_hosts(3, *FLAGS, *TIMELY, "--heartbeat-ms", 1000))

    def attempt(name):
        majority = prepare(Resending(RespBudgets(other)), name)
        wait_forwarding(origin, runner)
        with cut_inbound(origin, other), cut_inbound(origin, runner):
            with fails("^(UNCONFIRMED|NOREPLICAS)") as failure:
                CHARGE.send(protocol(origin), name)
            has_run = counts(other, majority, name) != PREPARED
            assert str(failure.value).startswith("UNCONFIRMED") or not has_run
        api = Resending(protocol(origin))
        assert CHARGE.send(api, name) == "charged" and counts(origin, api, name) == CHARGE.applied_to(PREPARED)
        return has_run
    until_it_happens(attempt)


def test_an_unconfirmed_step_does_not_run_when_the_partition_heals(start_hosts):  # noqa: F811
    """The connection survives, so TCP delivers the step after the top-up that could pay for it."""
    runner, other, origin = nodes = wait_voters(start_hosts(3, *FLAGS, *TIMELY))

    def attempt(name):
        wait_forwarding(origin, runner)
        recalled = origin.metric(RECALLED)
        with cut(origin, other), cut(origin, runner):
            with fails("^(UNCONFIRMED|NOREPLICAS)") as failure:
                RespBudgets(origin).charge(name, "fee", 5)
            was_forwarded = origin.metric(RECALLED) > recalled and str(failure.value).startswith("UNCONFIRMED")
            assert Resending(RespBudgets(runner)).topup(name, "pay", 10) == "credited"
        wait_forwarding(origin, runner)
        assert [Resending(RespBudgets(node)).balance(name) for node in nodes] == [(0, 0, 10)] * 3
        return was_forwarded
    until_it_happens(attempt)


# --- Durability

def lose_power(machines):
    for machine in machines:
        machine.node.process.signal(signal.SIGKILL)
    for machine in machines:
        machine.lose_power(None)


def wait_complete(node, end_ms):
    def total():
        answer = usage(node, "a:cost", end_ms - DAY, end_ms, step="none")
        assert answer["complete"], answer
        return answer["total_string"]
    return eventually(total, 30)


@each_durability
@pytest.mark.parametrize("stuck", range(3), ids=["runner", "other", "origin"])
@pytest.mark.parametrize("is_resent", [False, True], ids=["new", "resent"])
@needs_route
def test_wait_counts_no_disk_that_lacks_the_step(cluster, durability, stuck, is_resent):
    machines, (runner, other, origin) = start_powered(cluster, "--durability", durability)
    api = RespBudgets(origin)
    wait_forwarding(origin, runner)
    assert api.charge("a", "first", 0) == "charged" and api.send("WAITAOF", 1, 2, 0) == [1, 2]
    with machines[stuck].stuck("stuck-sync"):
        if is_resent:  # a step before a PING is not forwarded
            first = connect(runner if machines[stuck].node is other else other)
            assert b"credited" in first.ask_all([("QUIPU.BUDGET", "TOPUP", "a", "pay", 1), ("PING",)])[0]
        with forwarding(origin, 1):
            assert api.topup("a", "pay", 1) == "credited"
        if machines[stuck].node is origin:
            api.connection.send_command("WAITAOF", 1, 0, 200)
            is_answered = api.connection.can_read(0.5)
        else:
            assert api.send("WAIT", 2, 200) < 2 and api.send("WAITAOF", 0, 2, 200)[1] < 2
    if machines[stuck].node is origin:
        assert api.connection.read_response()[0] == 0 or not is_answered
    assert (api.send("WAIT", 2, 0), api.send("WAITAOF", 1, 2, 0)) == (2, [1, 2])


@each_durability
@pytest.mark.parametrize("addresses", ["same", "new"])
@pytest.mark.parametrize("is_forwarded", [True, False], ids=["forwarded", "local"])
@needs_route
def test_a_step_survives_a_power_loss_of_all_nodes(cluster, durability, addresses, is_forwarded):
    """The meter is read before any strict command, which would recover the step from the votes."""
    machines, nodes = start_powered(cluster, "--durability", durability)
    runner, _, origin = former = nodes
    wait_forwarding(origin, runner)
    with forwarding(origin, 3 * is_forwarded):
        api = prepare(RespBudgets(origin if is_forwarded else runner))
    assert CHARGE.send(api) == "charged"
    lose_power(machines)
    clock = Clock(cluster.folder)
    clock.advance(2 * HOUR)  # only a range that has ended can be complete
    if addresses == "new":
        nodes = list_each_other([cluster.new(*FLAGS, "--durability", durability, data=node.data) for node in former])
    for node in nodes:
        node.environment = clock.environment
    wait_mesh(start_together(nodes))
    for member in set(former) - set(nodes):
        if nodes[0].members().get(member.id, {"state": "left"})["state"] != "left":
            forget(nodes[0], member, "--override-vote")
    end = (int(time.time() * 1000) // HOUR + 1) * HOUR
    assert [wait_complete(node, end) for node in nodes] == ["2"] * 3
    for node in nodes:
        assert counts(node, Resending(RespBudgets(node))) == CHARGE.applied_to(PREPARED)
    assert CHARGE.send(api := Resending(RespBudgets(nodes[0]))) == "charged"
    assert counts(nodes[0], api) == CHARGE.applied_to(PREPARED)
    wait_digests(nodes)


@pytest.mark.parametrize("level", ["local", "exact"])
@needs_route
def test_reads_after_a_power_loss_wait_until_the_step_is_recovered(cluster, level):
    """A majority returns, and a stuck disk delays its vote."""
    machines, nodes = start_powered(cluster, "--barrier-timeout-ms", 5000)
    wait_forwarding(nodes[2], nodes[0])
    api = prepare(RespBudgets(nodes[2]))
    lose_power([machines[1]])  # so that the first node to return has stored its vote
    assert CHARGE.send(api) == "charged"
    lose_power([machines[0], machines[2]])
    nodes[0].start()
    with ThreadPoolExecutor(3) as pool:
        with machines[0].stuck("stuck-sync"):
            nodes[1].start()
            pass_time(0.5)  # if both dial, the second link replaces the first, and there is briefly no majority
            eventually(lambda: all(strict_status(node)["reachable"] == 2 for node in nodes[:2]), 10)
            found = pool.map(lambda node: RespBudgets(node).balance("a", consistency=level), nodes[:2])
            pass_time(0.3)
        assert list(found) == [(12, 5, 83)] * 2


@pytest.mark.usefixtures("start_hosts")
@pytest.mark.parametrize("is_killed", [False, True], ids=["slow vote", "killed proposer"])
def test_a_complete_sum_includes_a_step_whose_turn_was_undecided(cluster, network, is_killed):  # noqa: F811
    """The hour ends before the proposer has a majority, and a node of another region is asked for its sum."""
    clock, end = Clock(cluster.folder, "2031-01-15T12:59:45"), 1_926_248_400_000  # 13:00
    flags = *FLAGS, *(TIMELY if is_killed else PATIENT), "--heartbeat-ms", 1000
    proposer, voter, far = nodes = list_each_other([new_host(cluster, network, number, *flags, "--peers", "", *region)
                                                    for number, region in enumerate((EAST, EAST, WEST), 1)])
    for node in nodes:
        node.environment |= clock.environment
    wait_mesh(start_together(nodes))
    for node in voter, proposer:
        eventually(lambda: wait_strict([node]), 90)
    api = prepare(RespBudgets(proposer))
    assert CHARGE.send(api) == "charged"
    wait_complete(far, end - HOUR)
    with ThreadPoolExecutor(1) as pool:
        with cut_inbound(proposer, voter):
            api.connection.send_command("QUIPU.BUDGET", "CHARGE", "a", "late", 3, "METER", "a:cost", 3)
            pass_time(0.3)
            if is_killed:
                proposer.kill()
                proposer.start()
            clock.advance(17_000)
            total = pool.submit(wait_complete, far, end)
            pass_time(1.5)
        billed = total.result()
    assert Resending(RespBudgets(proposer)).charge("a", "late", 3, meters=[meter("a:cost", 3)]) == "charged"
    assert wait_complete(far, end) == billed
