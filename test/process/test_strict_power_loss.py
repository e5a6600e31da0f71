# SPDX-License-Identifier: Apache-2.0
"""A node that boots first after a power loss does not show a key without the strict write that it has acknowledged."""
import contextlib
import itertools

import pytest
import redis

from cluster import Cluster
from power import PoweredNode
from support.cli import output_at
from support.levels import REFUSED, ask, connect, wait_strict
from support.voters import forget, list_each_other, start_together, strict_status, wait_voters
from test_backup import restore
from waiting import eventually

WAITS = b"waits for a majority of the region's voters"
MEMBERS = itertools.count()
READS_UNDECLARED = "return redis.call('GET', ARGV[1])"


def start(cluster):
    machines = [PoweredNode(cluster, *Cluster.QUICK) for _ in range(3)]
    wait_strict(wait_voters(start_together(list_each_other([machine.node for machine in machines]))))
    assert ask(machines[0].node, "SET", "other", 7) == b"+OK\r\n"
    return machines


def ask_together(node, *commands, level="local"):
    """Returns the reply to EXEC."""
    with contextlib.closing(connect(node)) as client:
        for command in ("QUIPU.CONSISTENCY", level), ("MULTI",), *commands:
            assert client.ask(*command).startswith(b"+")
        return client.ask("EXEC")


def lose_commit(machines, write, probe):
    """Cuts all power directly after the reply to a write, and starts only the first node. The sync of the commit may
    come first, so this is repeated. Returns the number of writes."""
    first = machines[0].node
    for count in range(1, 21):
        write(first)
        for machine in machines:
            machine.lose_power(None)
        if ask(first.start(), *probe).startswith(b"-LOADING "):
            return count
        if probe == ("GET", "n"):
            assert ask(first, *probe) == b"$%d\r\n%d\r\n" % (len(str(count)), count), "the read went backwards"
        wait_strict([first, *start_together([machine.node for machine in machines[1:]])])
    pytest.fail("no power cut came before the sync")


def write_all_types(node):
    member = next(MEMBERS)  # so that a repetition changes every key
    writes = (("INCR", "n"), ("HINCRBY", "h", "f", 1), ("SADD", "s", member), ("ZINCRBY", "z", 1, "m"),
              ("PFADD", "p", member), ("QUIPU.RECORD", "m", 1))
    assert ask_together(node, *writes, level="strict").startswith(b"*6\r\n")


def check_refused(reply):
    assert reply.startswith(b"-LOADING ") and WAITS in reply, reply


def check_status(answer, status):
    assert answer.status == status and (WAITS in answer.body) == (status == 503), answer


def check_commands(node):
    for command in (("GET", "n"), ("MGET", "other", "n"), ("HGETALL", "h"), ("SCARD", "s"), ("ZSCORE", "z", "m"),
                    ("PFCOUNT", "p"), ("QUIPU.BUCKETS", "m", 0), ("SUNION", "none", "s"), ("WATCH", "n"), ("DEL", "n"),
                    ("SET", "n", 0, "NX"), ("INCREX", "n", "UBOUND", 1), ("COPY", "n", "copy"), ("SCAN", 0),
                    ("DBSIZE",), ("EVAL", "return 1", 1, "n"), ("QUIPU.LIMIT", "n", 1, 1000)):
        check_refused(ask(node, *command))
    check_refused(ask(node, "EVAL", READS_UNDECLARED, 0, "n"))
    check_refused(ask_together(node, ("INCR", "other"), ("GET", "n")))
    with pytest.raises(redis.BusyLoadingError):
        node.redis().get("n")
    reply = ask(node, "EVAL", "redis.call('INCR', 'written') " + READS_UNDECLARED, 0, "n")
    assert reply.startswith(b"-ERR ") and WAITS in reply, "a client must not repeat a script that has written"
    assert ask(node, "GET", "other") == ask(node, "EVAL", READS_UNDECLARED, 0, "other") == b"$1\r\n7\r\n"
    assert ask_together(node, ("INCRBY", "n", 100), ("GET", "other")).startswith(b"*2\r\n")
    assert ask(node, "INCRBY", "n", 100).startswith(b":")
    assert ask(node, "EXPIRE", "n", 600) == b":1\r\n", "a rate limit gets its TTL"


def check_routes(node):
    for path in ("/count?counter=n", "/v1/counters/n", "/v1/counters/n?consistency=fresh", "/v1/hashes/h/fields/f",
                 "/v1/counters/n?consistency=exact", "/v1/keys/z", "/v1/meters/m", "/v1/keys", "/v1/meters"):
        check_status(node.http.get(path), 503)
    check_status(node.http.post("/v1/redis", ["GET", "n"]), 503)
    check_status(node.http.get("/v1/counters/other"), 200)
    check_status(node.http.post("/v1/counters/n/increment", {"delta": 100}), 200)


@pytest.mark.parametrize("remedy", ["a peer returns", "forget"])
def test_the_keys_of_the_last_vote_are_refused_until_it_is_decided(cluster, remedy):
    machines = start(cluster)
    node, *peers = [machine.node for machine in machines]
    count = lose_commit(machines, write_all_types, ("GET", "n"))
    check_commands(node)
    check_routes(node)
    assert node.stop() == 0
    node.start().wait_ready(30)
    check_refused(ask(node, "GET", "n"))
    eventually(lambda: "refuses to read the keys of its last strict write" in str(strict_status(node)))
    if remedy == "forget":
        for peer in peers:
            forget(node, peer, "--override-vote")
    else:
        peers[0].start()
    eventually(lambda: node.count("n") == count + 300, 20)
    assert node.redis().hget("h", "f") == b"%d" % count


def test_a_budget_is_refused_below_strict_and_a_backup_keeps_the_vote(cluster):
    machines = start(cluster)
    node, *peers = [machine.node for machine in machines]
    payments = iter(range(100))

    def top_up(to):
        assert b"credited" in ask(to, "QUIPU.BUDGET", "TOPUP", "acme", next(payments), 10)

    read = ("QUIPU.BUDGET", "GET", "acme", "CONSISTENCY", "local")
    count = lose_commit(machines, top_up, read)
    check_status(node.http.get("/v1/budgets/acme?consistency=local"), 503)
    check_refused(ask(node, "QUIPU.BUDGET", "LIST", "CONSISTENCY", "local"))
    assert ask(node, "QUIPU.BUDGET", "GET", "acme").startswith(REFUSED)
    assert ask(node, "QUIPU.BUDGET", "GET", "another", "CONSISTENCY", "local").startswith(b"*")
    archive = cluster.folder / "backup.tar"
    output_at(node, "backup", archive)
    node.kill()
    node.environment = {}
    check_refused(ask(restore(node, archive).start(), *read))
    start_together(peers)
    output_at(node, "join", peers[0].id)
    path = "/v1/budgets/acme?consistency=local"
    eventually(lambda: node.http.get(path).json.get("available") == str(10 * count), 20)


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_restart_without_a_power_loss_refuses_nothing(cluster, end):
    nodes = [machine.node for machine in start(cluster)]
    write_all_types(nodes[0])
    for node in nodes:
        getattr(node, end)()
    assert nodes[0].start().count("n") == 1
