# SPDX-License-Identifier: Apache-2.0
"""Rate limits during and after an upgrade from release 0.7.0, which refuses a hash that has the newer fields."""
import itertools
import re

import pytest

from cluster import QUIPU, Cluster, wait_mesh
from releases import release
from support.cli import output_at, run_quipu
from support.levels import wait_exact, wait_strict
from support.limit_clients import (YEAR, Decision, Failure, OverHttp, OverResp, admitted, assert_exact, counted,
                                   path_of, race)
from support.recordings import START_S, Clock
from support.voters import EAST, WEST, forget, set_flag, start_together, wait_state
from waiting import always, eventually, pass_time

# A busy machine must not look like a failure, after which `exact` promises less.
FLAGS = *Cluster.QUICK, "--barrier-timeout-ms", 5000, "--peer-timeout-ms", 3000
LIMIT, HOUR_S = 5, 3600
NAMES = (f"limit:{number}" for number in itertools.count())


class HttpBody(OverHttp):
    """Does not check the headers, in which release 0.7.0 announces waits of more than a window."""

    def __call__(self, *words):
        answer = self.http.post(path_of(*words))
        assert answer.status == (200 if answer.json.get("allowed") else 429), answer
        return Decision(*(answer.json[field] for field in Decision._fields))


@pytest.fixture
def old():
    return release("0.7.0")


def start_on(cluster, program, regions=(EAST,) * 3, **options):
    nodes = [cluster.new(*FLAGS, *region, **options) for region in regions]
    for node in nodes:
        node.program = program
        set_flag(node, "--peers", ",".join(peer.id for peer in nodes))
    wait_mesh(start_together(nodes))
    return wait_exact(nodes)


def restart(node, program=QUIPU):
    node.stop()
    node.program = program
    node.start().wait_ready(30)


def use_up_new_limits(nodes):
    """Each node creates a key, for which the nodes together admit exactly the limit. Returns the keys."""
    clients = [way(node) for way in (OverResp, HttpBody) for node in nodes]
    names = [next(NAMES) for _ in nodes]
    for first, name in enumerate(names):
        for number in range(LIMIT + len(clients)):
            decision = clients[(first + number) % len(clients)](name, LIMIT)
            assert decision[:2] == (number < LIMIT, max(LIMIT - 1 - number, 0)), (name, number)
    return names


def check_used_up(nodes, names):
    for node, name in itertools.product(nodes, names):
        eventually(lambda: counted(node, name) == LIMIT, 20, f"{node.id} has received {name}")
        assert OverResp(node)(name, LIMIT)[:2] == (False, 0)


def uses_new_algorithm(node):
    """Release 0.7.0 names a field after the window and its number."""
    name = next(NAMES)
    assert OverResp(node)(name, 1).allowed
    field, = node.redis(decode_responses=True).hkeys(name)
    return not re.fullmatch(rf"{YEAR}:\d+", field)


def wait_new_algorithm(nodes):
    """Then a client that keeps to its limit is admitted every time. Release 0.7.0 refuses half of these requests."""
    for node in nodes:
        eventually(lambda: uses_new_algorithm(node), 20, f"{node.id} uses the new algorithm")
    name = next(NAMES)
    for node in nodes * 2:
        assert OverResp(node)(name, 1, "100ms").allowed
        pass_time(0.11)


@pytest.mark.parametrize("level, data", [("exact", None), ("strict", None), ("exact", "none")],
                         ids=["exact", "strict", "diskless"])
def test_each_stage_admits_exactly_the_limit(cluster, old, level, data):
    nodes = start_on(cluster, old, [("--consistency", level)] * 3, data=data)
    names, remaining = [], []
    for upgraded in None, *nodes:
        if upgraded:
            restart(upgraded)
        (wait_strict if level == "strict" else wait_exact)(nodes)
        names += use_up_new_limits(nodes)
        assert_exact(race([way(node) for node in nodes for way in (OverResp, HttpBody)], next(NAMES)))
        remaining += [HttpBody(node)("lasting", 15).remaining for node in nodes]
        check_used_up(nodes, names)
    wait_new_algorithm(nodes)
    assert remaining == list(range(14, 2, -1))
    assert [OverResp(node)("lasting", 15).allowed for node in nodes * 2] == [True] * 3 + [False] * 3
    check_used_up(nodes, names + use_up_new_limits(nodes))


@pytest.mark.parametrize("region", [EAST, WEST], ids=["same_region", "other_region"])
@pytest.mark.parametrize("fault", ["down", "frozen"])
@pytest.mark.parametrize("event", ["upgrade", "second_start", "diskless", "join"])
def test_an_old_member_reads_what_was_counted_in_its_absence(cluster, old, event, fault, region):
    *running, absent = start_on(cluster, old, (EAST, EAST, region), data="none" if event == "diskless" else None)
    if event in ("second_start", "join"):
        for node in running:
            restart(node)
    (absent.kill if fault == "down" else absent.freeze)()
    wait_state(running, [absent], "down")
    if event == "join":
        running.append(cluster.new(*FLAGS, *EAST, peers=running).start())
        running[-1].wait_ready(30)
    else:
        for node in running:
            restart(node)
    wait_mesh(running)
    names = use_up_new_limits(running)
    (absent.start if fault == "down" else absent.thaw)()
    nodes = [*running, absent]
    wait_mesh(nodes, 30)
    check_used_up(wait_exact(nodes), names)
    restart(absent)
    wait_new_algorithm(nodes)


def test_an_old_region_reads_the_counts_of_an_upgraded_one(cluster, old):
    nodes = start_on(cluster, old, (EAST, EAST, WEST, WEST))
    for node in nodes:
        restart(node)
        wait_exact(nodes)
        check_used_up(nodes, use_up_new_limits(nodes[:2]) + use_up_new_limits(nodes[2:]))
    wait_new_algorithm(nodes)


@pytest.mark.parametrize("upgraded_count", [0, 2])
def test_an_empty_node_joins_during_the_upgrade(cluster, old, upgraded_count):
    nodes = start_on(cluster, old)
    names = use_up_new_limits(nodes)
    for node in nodes[:upgraded_count]:
        restart(node)
    new = cluster.new(*FLAGS, *EAST, peers=nodes[:1]).start()
    new.wait_ready()
    names += use_up_new_limits([new])
    nodes.append(new)
    wait_mesh(nodes)
    check_used_up(wait_exact(nodes), names + use_up_new_limits(nodes))


def test_a_node_is_rolled_back_before_the_last_is_upgraded(cluster, old):
    first, second, last = nodes = start_on(cluster, old)
    names = []
    for node, program in ((first, QUIPU), (second, QUIPU), (first, old), (last, QUIPU), (second, old), (first, QUIPU),
                          (second, QUIPU)):
        restart(node, program)
        names += use_up_new_limits([node]) + use_up_new_limits(wait_exact(nodes))
        check_used_up(nodes, names)
    wait_new_algorithm(nodes)


def test_forgetting_the_last_old_member_starts_the_new_algorithm(cluster, old):
    *running, lost = nodes = start_on(cluster, old)
    names = use_up_new_limits(nodes)
    restart(running[0])
    lost.kill()
    restart(running[1])
    assert not any(map(uses_new_algorithm, running))
    forget(running[0], lost)
    wait_new_algorithm(running)
    check_used_up(running, names)


@pytest.mark.parametrize("event", ["restart", "diskless", "join"])
def test_the_new_algorithm_stays_while_a_peer_is_down(cluster, old, event):
    node, peer, down = nodes = start_on(cluster, old, data="none" if event == "diskless" else None)
    for upgraded in nodes:
        restart(upgraded)
    wait_new_algorithm(nodes)
    down.kill()
    if event == "join":
        node = cluster.new(*FLAGS, *EAST, peers=nodes)
    else:
        node.kill()
    node.start().wait_ready(30)
    always(lambda: uses_new_algorithm(node) and uses_new_algorithm(peer), 1)


def test_a_node_that_is_downgraded_afterwards_refuses_keys_until_they_expire_or_are_deleted(cluster, old):
    first, second, _ = nodes = start_on(cluster, QUIPU)
    wait_new_algorithm(nodes)
    name, = use_up_new_limits([first])
    assert OverResp(first)("short", LIMIT, "2s").allowed
    restart(first, old)
    wait_exact(nodes)
    for way, error in (OverResp, "WRONGTYPE"), (OverHttp, "^409"):
        with pytest.raises(Failure, match=error):
            way(first)(name, LIMIT)
    check_used_up([second], [name])
    eventually(lambda: not any(map(uses_new_algorithm, nodes)), 20, "the others return to the old algorithm")
    assert first.redis().delete(name) == 1
    eventually(lambda: not first.redis().exists("short"), 10)
    assert OverResp(first)("short", LIMIT, "2s").allowed
    assert admitted(OverResp(node)(name, LIMIT) for node in nodes * 3) == LIMIT


@pytest.mark.parametrize("source", ["directory", "backup"])
def test_stored_counts_last_until_they_lapse(cluster, old, source):
    """The clock starts at a full hour. A count of release 0.7.0 lapses evenly during the hour after its own."""
    def set_clock(hours):
        return Clock(cluster.folder, START_S + hours * HOUR_S)

    backup, environment = cluster.folder / "backup.tar", set_clock(0).environment
    node = cluster.new(environment=environment)
    node.program = old
    client = OverResp(node.start())
    assert client("full", 10, "1h", cost=10).allowed and client("part", 10, "1h", cost=6).allowed
    output_at(node, "backup", backup)
    node.kill()
    if source == "backup":
        node = cluster.new(environment=environment)
        assert run_quipu("restore", backup, node.data).returncode == 0
    node.program = QUIPU
    set_clock(0.25)
    node.start().wait_ready()
    client = OverResp(node)
    refusal = client("full", 10, "1h")
    assert not refusal.allowed and 0 < refusal.reset_ms <= HOUR_S * 1000
    assert admitted(client.batch(10, "part", 10, "1h")) == 4
    assert "10 of an unknown limit an hour" in output_at(node, "explain", "full")
    assert "10 of 10 an hour, free again in" in output_at(node, "explain", "part")
    for hours, remaining in (0.9, [0, 0]), (1.5, [5, 7]), (2, [10, 10]):
        node.stop()
        set_clock(hours)
        client = OverResp(node.start())
        assert [client(name, 10, "1h", cost=0).remaining for name in ("full", "part")] == remaining
    assert [admitted(client.batch(12, name, 10, "1h")) for name in ("full", "part")] == [10, 10]
