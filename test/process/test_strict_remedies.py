# SPDX-License-Identifier: Apache-2.0
"""The wrong results that the manual warns of in a partition: `exact` gives them, and `strict` does not."""
import pytest
import redis

from cluster import Cluster, wait_digests, wait_mesh
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import connect_at
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually

GUARDED_CHARGE = "if redis.call('SET', KEYS[1], 1, 'NX') then redis.call('INCRBY', KEYS[2], 5) end return 1"
ACQUIRE = "if redis.call('SCARD', KEYS[1]) < 2 then return redis.call('SADD', KEYS[1], ARGV[1]) end return 0"

BEFORE = [("ZADD", "board", 900, "ann", 1000, "bob"), ("SADD", "staff", "ann"), ("PFADD", "today", "ann")]
ON_THE_MAJORITY = [
    ("ZINCRBY", "board", 200, "ann"),
    ("EVAL", GUARDED_CHARGE, 2, "order", "charged"),
    ("SADD", "staff", "ann"),
    ("PFADD", "today", "bob"),
    *[("EVAL", ACQUIRE, 1, "semaphore", holder) for holder in ("a1", "a2")]]
ON_THE_CUT_NODE = [
    ("ZREMRANGEBYRANK", "board", 0, -2),
    ("EVAL", GUARDED_CHARGE, 2, "order", "charged"),
    ("SREM", "staff", "ann"),
    ("RENAME", "today", "yesterday"),
    *[("EVAL", ACQUIRE, 1, "semaphore", holder) for holder in ("c1", "c2")]]

WRONG = {"points": 200, "charged": "10", "is_staff": True, "visitors": 1, "holders": 4}
RIGHT = {"points": 1100, "charged": "5", "is_staff": False, "visitors": 2, "holders": 2}


def results(client):
    return {"points": client.zscore("board", "ann"), "charged": client.get("charged"),
            "is_staff": client.sismember("staff", "ann"), "visitors": client.pfcount("yesterday", "today"),
            "holders": client.scard("semaphore")}


def send_until_accepted(clients, command):
    """The command goes to the next node only after NOREPLICAS, which says that it has not run."""
    def is_accepted(client):
        try:
            client.execute_command(*command)
        except redis.ResponseError as error:
            if not str(error).startswith("NOREPLICAS"):
                raise
            return False
        return True
    eventually(lambda: any(map(is_accepted, clients)), 15, f"a node accepts {command}")


@pytest.mark.parametrize("level, expected", [("exact", WRONG), ("strict", RIGHT)])
def test_commands_on_a_partitioned_node(start_hosts, level, expected):  # noqa: F811
    nodes = start_hosts(3, *Cluster.QUICK)
    for node in nodes:
        node.wait_ready()
    a, _, c = [connect_at(node, level) for node in nodes]
    for command in BEFORE:
        send_until_accepted([a], command)
    assert a.wait(2, 30_000) == 2
    with isolated(nodes[2], nodes):
        eventually(lambda: nodes[2].peers() == [], 15, "the cut node has lost its peers")
        for command in ON_THE_MAJORITY:
            send_until_accepted([a], command)
        for command in ON_THE_CUT_NODE:
            send_until_accepted([c, a], command)
    wait_mesh(nodes)
    wait_digests(nodes)
    for node in nodes:
        eventually(lambda: results(connect_at(node, "local")) == expected, 15, f"{node.id} has {expected}")
