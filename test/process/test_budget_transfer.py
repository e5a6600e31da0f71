# SPDX-License-Identifier: Apache-2.0
"""Budgets as whole objects in `quipu export`, `quipu import` and `quipu del`."""
import json
import os
import re
import shutil
import subprocess

import pytest
import redis

from cluster import QUIPU, ROOT, Cluster, clean_environment, wait_digests
from holds import SOURCE
from sharding import all_nodes, start_shards
from support.cli import output_at, run_at
from support.levels import wait_strict
from waiting import eventually

HOUR = 3_600_000
ALL = "--types", "all"
PARTIAL = "only a part of 1 budget"


def step(node, *words, db=0):
    return node.redis(decode_responses=True, db=db).execute_command("QUIPU.BUDGET", *words)


def script_step(node, action, name, request, *words):
    """Stores a step as release 0.6.0 did."""
    names = [f"{name}:{part}" for part in (f"request:{request}", "spent", "entries", "sums")]
    return node.redis(decode_responses=True).eval(SOURCE, 4, *names, action.lower(), *words, *[0] * (len(words) - 1))


def available(node, name, db=0):
    return step(node, "GET", name, db=db)[2]


def export(node, *words):
    return output_at(node, "export", *ALL, *words)


def keys(node):
    return sorted(export(node).splitlines())


def start(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


@pytest.fixture
def node(cluster):
    return start(cluster)


@pytest.fixture
def load(cluster):
    """Imports the rows from a file, and returns standard error."""
    def run(node, rows, *words, status=0, is_pipe=False):
        (cluster.folder / "rows").write_text(rows)
        result = run_at(node, "import", "-" if is_pipe else cluster.folder / "rows", *words, stdin=rows)
        assert result.returncode == status, result.stderr
        return result.stderr
    return run


def later_steps(node, name="b"):
    assert step(node, "TOPUP", name, "second", 50) == ["credited"]
    assert step(node, "SETTLE", name, "job", 30) == ["settled"]


# --- Restoring

@pytest.mark.parametrize("source", ["file", "pipe", "node"])
@pytest.mark.parametrize("deleted", ["nothing", "three keys", "the budget"])
def test_steps_since_the_backup_count_once(cluster, node, load, source, deleted):
    step(node, "TOPUP", "b", "first", 100)
    rows, before = export(node), keys(node)
    later_steps(node)
    if deleted == "three keys":
        output_at(node, "del", *ALL, "b:spent", "b:entries", "b:sums")
    if deleted == "the budget":
        assert step(node, "DELETE", "b") == ["deleted"]
    assert run_at(node, "export", *ALL).stderr == ""
    if source == "node":
        copy = start(cluster)
        load(copy, rows, *ALL)
        output_at(node, "import", f"redis://{copy.id}", *ALL)
    else:
        message = load(node, rows, *ALL, is_pipe=source == "pipe")
        assert ("deleted 1 key that the imported budgets do not have" in message) == (deleted == "nothing")
        assert keys(node) == before
    assert available(node, "b") == "100"
    for _ in range(2):
        later_steps(node)
        step(node, "TOPUP", "b", "first", 100)
        assert available(node, "b") == "120"


@pytest.mark.parametrize("is_pipe", [False, True])
def test_a_hold_of_the_backup_is_open_again(node, load, is_pipe):
    for name in ("b", "month"):
        step(node, "TOPUP", name, "first", 100)
    step(node, "RESERVE", "b", "alone", 10, HOUR)
    step(node, "RESERVE", "b", "shared", 20, HOUR, "BUDGET", "month")
    rows, before = export(node), keys(node)
    for request in ("alone", "shared"):
        step(node, "SETTLE", "b", request, 1)
    load(node, rows, *ALL, is_pipe=is_pipe)
    assert keys(node) == before
    for request in ("alone", "shared") * 2:
        step(node, "SETTLE", "b", request, 1)
    assert (available(node, "b"), available(node, "month")) == ("98", "99")


@pytest.mark.parametrize("is_pipe", [False, True])
@pytest.mark.parametrize("first", [("SET", "b", 100, "month"), ("TOPUP", "b", "trial", 100, "TTL_MS", HOUR)])
def test_credit_that_ends(node, load, first, is_pipe):
    step(node, *first)
    rows, before = export(node), keys(node)
    later_steps(node)
    step(node, "SET", "b", 7, "day")
    assert "warning" not in load(node, rows, *ALL, is_pipe=is_pipe) and keys(node) == before
    later_steps(node)
    assert available(node, "b") == "120"


def test_a_budget_is_recognized_late_at_the_end_of_a_batch(node, load):
    step(node, "SET", "b", 100, "month")
    rows = export(node)
    assert '"allowance"' in rows.splitlines()[0]
    later_steps(node)
    load(node, "".join(json.dumps({"name": f"k{number}", "value": 1}) + "\n" for number in range(999)) + rows, *ALL,
         is_pipe=True)
    assert export(node, "--match", "b:*") == rows


def test_a_budget_of_the_script_with_only_costs(node, load):
    script_step(node, "SETTLE", "b", "first", 1)
    rows = export(node)
    script_step(node, "TOPUP", "b", "second", 50)
    script_step(node, "SETTLE", "b", "job", 30)
    load(node, rows, *ALL)
    assert available(node, "b") == "-1"
    later_steps(node)
    assert available(node, "b") == "19"


@pytest.mark.parametrize("is_pipe", [False, True])
def test_other_keys_stay(node, load, is_pipe):
    client = node.redis()
    client.set("shop:spent", 5)
    client.zadd("shop:entries", {"1 old": 1})
    client.hset("shop:sums", "old", 1)
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node)
    client.zadd("shop:entries", {"new": 1})
    client.hset("shop:sums", "new", 1)
    client.hset("shop:request:1", "settle", "20270101 12:00")
    client.mset({"b:request:count": 1, "b:plan": "gold"})
    for name, db in (("b:2027", 0), ("bb", 0), ("b", 1)):
        step(node, "SETTLE", name, "job", 1, db=db)
    before = keys(node)
    assert load(node, rows, *ALL, is_pipe=is_pipe) == "" and keys(node) == before
    load(node, rows, *ALL, "--db", 1, is_pipe=is_pipe)
    assert available(node, "b", db=1) == "100"


def test_one_scan_and_only_for_budgets(node, load):
    def scans():
        return node.redis().info("commandstats").get("cmdstat_scan", {"calls": 0})["calls"]

    for number in range(20):
        step(node, "TOPUP", f"b{number}", "first", 100)
    rows, before = export(node), scans()
    load(node, "shop:spent,5\n", *ALL)
    assert scans() == before
    load(node, rows, *ALL)
    assert scans() == before + 1


def test_dry_run_and_refused_file_delete_nothing(node, load):
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node)
    later_steps(node)
    before = keys(node)
    assert "would delete" in load(node, rows, *ALL, "--dry-run")
    assert "nothing was imported" in load(node, rows + "{\n", *ALL, status=1)
    assert keys(node) == before


def test_interrupted_import_is_not_resumed(node, load):
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node) + "".join(json.dumps({"name": f"k{number}", "value": 1}) + "\n" for number in range(3000))
    message = load(node, rows + "{\n", *ALL, is_pipe=True, status=1)
    assert "repeat the whole import" in message and "resume" not in message


@pytest.mark.parametrize("words", [("--types", "counter,hash"), ("--types", "counter,hash,zset"),
                                   ("--types", "decimal"), (*ALL, "--match", "b:s*"), (*ALL, "--match", "*:spent")])
def test_a_part_of_a_budget_warns_and_deletes_nothing(cluster, node, load, words):
    step(node, "TOPUP", "b", "first", 100)
    step(node, "SETTLE", "b", "early", "0.5")
    rows = export(node)
    later_steps(node)
    names = sorted(node.redis().keys())
    assert PARTIAL in run_at(node, "export", *words).stderr
    assert PARTIAL in run_at(start(cluster), "import", f"redis://{node.id}", *words).stderr
    assert PARTIAL in load(node, rows, *words)
    assert sorted(node.redis().keys()) == names and node.redis().zcard("b:entries") == 2


def test_a_file_that_lacks_the_top_ups_deletes_nothing(node, load):
    step(node, "TOPUP", "b", "first", 100)
    assert run_at(node, "export", *ALL, "--match", "b:*").stderr == ""
    assert PARTIAL in load(node, output_at(node, "export", "--types", "counter,hash"), *ALL)
    assert PARTIAL in load(node, export(node), *ALL, "--skip", 1)
    assert available(node, "b") == "100"


def test_recovery_guide_restores_every_type(cluster):
    nodes = a, b, c = wait_strict(cluster.start(3, *Cluster.QUICK))
    section = (ROOT / "docs" / "RECOVERY.md").read_text().split("## A key was deleted by mistake")[1]
    client = a.redis()
    client.mset({"usage:acme:n": 1, "usage:acme:price": "0.5", "usage:acme:plan": "gold"})
    client.hset("usage:acme:hash", "f", "text")
    client.zadd("usage:acme:zset", {"m": 1})
    client.sadd("usage:acme:set", "m")
    client.pfadd("usage:acme:seen", "m")
    step(a, "TOPUP", "usage:acme", "first", 100)
    wait_digests(nodes)
    before = keys(a)
    output_at(b, "backup", cluster.folder / "counters.tar")
    later_steps(a, "usage:acme")
    client.delete(*(key for key in client.keys() if b":request:" not in key and b":ended:" not in key))
    wait_digests(nodes)
    subprocess.run([shutil.which("sh"), "-ec", re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1]], check=True,
                   cwd=cluster.folder, env=clean_environment({"QUIPU_NODE": b.id, "PATH": os.path.dirname(QUIPU)}))
    assert keys(b) == before
    later_steps(c, "usage:acme")
    assert available(a, "usage:acme") == "120"


# --- Shards

@pytest.fixture
def shards(cluster):
    shards = start_shards(cluster, 2, 1, "--data-dir", "none")
    for node in all_nodes(shards):
        eventually(lambda node=node: node.http.get("/readyz/strict").status == 200, 15, "the shard has a majority")
    return shards


def owner(shards, name):
    return next(shard.nodes[0] for shard in shards if shard.owns(name))


def test_restoring_in_every_shard(shards, load):
    names = ["{" + shard.key() + "}" for shard in shards]
    for name in names:
        step(owner(shards, name), "TOPUP", name, "first", 100)
    rows = export(shards[0].nodes[0])
    for name in names:
        later_steps(owner(shards, name), name)
    assert "warning" not in load(shards[0].nodes[0], rows, *ALL)
    for name in names:
        assert available(owner(shards, name), name) == "100"
        later_steps(owner(shards, name), name)
        assert available(owner(shards, name), name) == "120"


@pytest.mark.parametrize("writer", [step, script_step])
def test_renaming_for_shards(node, shards, load, writer):
    def steps(run, node, name):
        return [run(node, *words) for words in (
            ("TOPUP", name, "pay:request:1", 100), ("SETTLE", name, "done", 30), ("REFUND", name, "done", 5),
            ("RESERVE", name, "open", 10, HOUR))]

    replies = steps(writer, node, "acme")
    step(node, "TOPUP", "acme", "both", 7, "BUDGET", "acme:2027")
    step(node, "RESERVE", "acme", "shared", 2, HOUR, "BUDGET", "acme:2027")
    node.redis().set("shop:spent", 5)
    rows, target = export(node), owner(shards, "acme")
    assert "--tag-budgets" in load(target, rows, *ALL, "--dry-run")
    assert "needs a {hash tag}" in run_at(target, "import", f"redis://{node.id}", *ALL, "--dry-run").stderr
    message = load(target, rows, *ALL, "--tag-budgets", 1)
    assert "shares requests" in message and "hash tag" not in message
    assert [row for row in keys(target) if '"name":"{acme}:' not in row] == ['{"name":"shop:spent","value":5,"db":0}']
    assert steps(step, target, "{acme}") == replies
    with pytest.raises(redis.ResponseError, match="IDREUSED"):
        step(target, "SETTLE", "{acme}", "shared", 2)
    assert step(target, "SETTLE", "{acme}", "open", 4) == ["settled"]
    assert (available(target, "{acme}"), available(target, "{acme}:2027")) == ("76", "5")
    target.redis().delete(*target.redis().keys("*:request:*"), *target.redis().keys("*:ended:*"))  # as after a day
    step(target, "TOPUP", "{acme}", "pay:request:1", 100)
    step(target, "TOPUP", "{acme}", "both", 7, "BUDGET", "{acme}:2027")
    assert (available(target, "{acme}"), available(target, "{acme}:2027")) == ("76", "5")
    assert '"acme' in load(target, rows, *ALL)


def test_tagging_options(cluster, node, load):
    for name in ("org:acme:2027", "solo", "{has}:tag"):
        step(node, "TOPUP", name, "first", 1)
    rows, target = export(node), start(cluster)
    assert "at least 1" in load(target, rows, *ALL, "--tag-budgets", 0, status=2)
    for words, is_pipe in ((ALL, True), ((*ALL, "--skip", 1), False), (("--types", "hash"), False)):
        assert "needs whole budgets" in load(target, rows, *words, "--tag-budgets", 2, is_pipe=is_pipe, status=1)
    step(node, "TOPUP", "{solo}", "first", 1)
    assert "also in the file with a tag" in load(target, export(node), *ALL, "--tag-budgets", 2, status=1)
    assert keys(target) == []
    assert load(target, rows, *ALL, "--tag-budgets", 2) == ""
    assert [available(target, name) for name in ("{org:acme}:2027", "{solo}", "{has}:tag")] == ["1"] * 3


# --- Deleting

def test_del_deletes_all_keys_or_none(node):
    step(node, "TOPUP", "b", "first", 100)
    step(node, "SETTLE", "b", "job", 90)
    message = output_at(node, "del", "b:spent", "b:entries", "b:sums", status=1)
    assert "--types all" in message and 'cannot delete "b:entries", so nothing was deleted' in message
    assert "nothing was deleted" in output_at(node, "del-hash", "b:sums", "b:spent", status=1)
    assert available(node, "b") == "10" and node.redis().exists("b:sums")
    output_at(node, "del-hash", "b:sums", "missing", status=1)
    node.redis().mset({"price": "0.5", "plan": "gold"})
    output_at(node, "del", "price", "plan")
    output_at(node, "del", *ALL, "b:spent", "b:entries")
    assert not node.redis().exists("b:spent", "b:entries", "b:sums", "price", "plan")


def test_del_deletes_nothing_if_a_shard_is_down(shards):
    node, key = shards[0].nodes[0], shards[0].key()
    node.redis().set(key, 1)
    shards[1].nodes[0].kill()
    assert "nothing was deleted" in output_at(node, "del", key, shards[1].key(), status=1)
    assert node.redis().get(key) == b"1"
