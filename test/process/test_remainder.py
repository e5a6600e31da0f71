# SPDX-License-Identifier: Apache-2.0
"""What drains cannot collect is reported, and quipu explain shows where a value comes from."""
import json
import re
import shutil

import pytest
import redis

from cluster import Cluster, wait_counts, wait_mesh
from test_cli import fails, out, quipu
from waiting import eventually


def drain(node, name: str = "usage") -> tuple[int, int]:
    _, _, _, drained, _, remainder = node.redis().execute_command("QUIPU.DRAIN", name, "WITHREMAINDER")
    return drained, remainder


def count_on_three(cluster):
    nodes = cluster.start(3, *Cluster.QUICK)
    for node, amount in zip(nodes, (100, 20, 3)):
        node.increment(amount, "usage")
    wait_counts(nodes, 123, counter="usage")
    return nodes


def kill_and_forget(survivor, node):
    node.kill()
    eventually(lambda: quipu("forget", node.id, node=survivor).returncode == 0, 20)


def leave(node):
    assert out("leave", node=node) == f"{node.id} is no longer a member\n"
    assert node.wait_end() == 0


def drain_all(nodes):
    return tuple(map(sum, zip(*map(drain, nodes))))


def test_remainder_is_what_forgotten_or_lost_members_counted(cluster):
    first, second, third = count_on_three(cluster)
    second.kill()
    eventually(lambda: first.members()[second.id]["state"] == "down", 10)
    assert drain(first) == (100, 0), "a member that is down can still drain"
    shutil.rmtree(second.data)
    second.start()
    eventually(lambda: drain(first) == (0, 20), 10)
    wait_mesh([first, second, third])
    kill_and_forget(first, third)
    eventually(lambda: drain(first) == (0, 23), 10)

    before = first.metric("quipu_drain_remainders_total")
    first.increment(7, "usage")
    run = quipu("drain", "usage", node=first)
    assert (run.returncode, run.stdout) == (0, b"7\n") and b"23 remains that no member can drain" in run.stderr
    assert first.http.post("/v1/counters/usage/drain").json == {"name": "usage", "drained": 0, "remainder": 23}
    assert first.redis().execute_command("QUIPU.DRAIN", "usage") == [b"name", b"usage", b"drained", 0]
    assert first.metric("quipu_drain_remainders_total") == before + 3
    assert re.search(r"^remainder +23$", out("explain", "usage", node=first), re.MULTILINE)


def test_members_drain_what_a_node_that_has_left_counted(cluster):
    *staying, leaver = nodes = count_on_three(cluster)
    assert drain(leaver) == (3, 0)
    leaver.increment(4000, "usage")
    leaver.redis(db=5).incr("other")
    leave(leaver)
    assert drain_all(staying)[0] == 4120
    assert sum(node.redis(db=5).execute_command("QUIPU.DRAIN", "other")[3] for node in staying) == 1
    assert staying[0].redis(db=1).dbsize() == 0 and staying[0].redis(db=1).keys() == []
    leaver.start()
    wait_mesh(nodes)
    eventually(lambda: drain_all(nodes) == (0, 0) and leaver.count("usage") == 0, 10)


def test_a_handover_survives_restarts_flushes_and_the_heirs_own_leave(cluster):
    *staying, leaver = count_on_three(cluster)
    leave(leaver)
    assert staying[0].redis(db=1).flushdb() and staying[0].http("DELETE", "/v1/ledger?consistency=local").status == 204
    for node in staying:
        node.kill()
        node.start()
    wait_mesh(staying)
    newcomer = cluster.new(*Cluster.QUICK, peers=staying).start()
    newcomer.wait_ready()
    for node in staying:
        leave(node)
    assert drain(newcomer) == (123, 0)


def test_a_node_that_returns_does_not_drain_what_it_has_handed_over(cluster):
    *staying, leaver = count_on_three(cluster)
    leave(leaver)
    for node in staying:
        node.freeze()
    assert drain(leaver.start())[0] == 0
    for node in staying:
        node.thaw()
    assert drain_all(staying)[0] == 123


def test_restore_warns_and_drains_report_the_whole_backup(cluster, tmp_path):
    nodes = count_on_three(cluster)
    out("backup", tmp_path / "all.tar", node=nodes[0])
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data)
    assert "warning: a restored cluster cannot drain" in out("restore", tmp_path / "all.tar", nodes[0].data)
    assert "cannot drain" in json.loads(out("restore", "--json", tmp_path / "all.tar", tmp_path / "copy"))["warning"]
    for node in nodes:
        node.start()
    wait_counts(nodes, 123, 15, counter="usage")
    eventually(lambda: [drain(node) for node in nodes] == [(0, 123)] * 3, 15)


def test_former_ids_of_a_member_are_no_remainder(cluster):
    first, second = cluster.start(2, *Cluster.QUICK, "--barrier-timeout-ms", 20)
    second.freeze()
    replicas, count = set(), 0
    while len(replicas) < 2:  # restarts without a peer rotate the replica ID
        count += 1
        first.increment(1, "usage")
        first.kill()
        first.start()
        replicas.add(first.http.get("/v1/cluster").json["replica"])
    second.thaw()
    wait_counts([second], count, 10, counter="usage")
    eventually(lambda: drain(second) == (0, 0), 10)
    assert drain(first) == (count, 0)


def test_assigned_value_is_no_remainder_and_bad_input_drains_nothing(cluster):
    node = cluster.new().start()
    client = node.redis()
    client.pipeline().set("usage", 50).incrby("usage", 5).execute()
    for words in (["remainder"], ["withremainder", "x"]):
        with pytest.raises(redis.ResponseError, match="syntax"):
            client.execute_command("QUIPU.DRAIN", "usage", *words)
    assert drain(node) == (5, 0) and drain(node, "missing") == (0, 0)
    assert "not a pattern" in fails(0, "drain", "usage:*", node=node)


def test_explain_prints_value_ttl_and_contributions(cluster):
    first, second = cluster.start(2, *Cluster.QUICK)
    first.redis().set("limit", 10, ex=7200)
    wait_counts([second], 10, counter="limit")
    second.increment(5, "limit")
    wait_counts([first], 15, counter="limit")
    text = out("explain", "limit", node=first)
    assert re.match(r"value +15\nTTL +7\d\d\d s, until 2\d\d\d-\d\d-\d\dT[\d:.]+Z\nset to +10\n", text), text
    assert re.search(rf"^{second.id}\t\w{{8}}\t5$", text, re.MULTILINE)
    assert json.loads(out("explain", "limit", "--json", node=first))["assigned"] == 10
    assert 'no key "limit"' in fails(1, "explain", "limit", "--db", 1, node=first)


def test_explain_and_drain_know_decimals_and_other_types(cluster):
    first, second = cluster.start(2, *Cluster.QUICK)
    client = first.redis()
    client.pipeline().set("usage", "1.50").incrbyfloat("usage", 2).hset("h", "f", 1).set("s", "a\nb").execute()
    eventually(lambda: second.redis().get("usage") == b"3.5")
    second.redis().incrbyfloat("usage", -0.25)
    eventually(lambda: client.get("usage") == b"3.25")
    kill_and_forget(first, second)
    eventually(lambda: first.http.get("/v1/counters/usage/explain").json.get("remainder") == "-0.25", 10)
    text = out("explain", "usage", node=first)
    assert re.match(r"value +3.25\nTTL +none\nset to +1.5\nremainder +-0.25\n", text), text
    assert {line.split("\t")[2] for line in text.splitlines()[5:]} == {"2", "-0.25"}
    assert drain(first) == (2, b"-0.25")
    assert out("explain", "h", node=first).split() == ["type", "hash", "length", "1", "TTL", "none"]
    assert out("explain", "s", node=first).split()[:4] == ["type", "string", "value", r"a\x0ab"]
