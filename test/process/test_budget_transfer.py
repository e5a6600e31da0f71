# SPDX-License-Identifier: Apache-2.0
"""Budgets as whole objects in `quipu export` and `quipu import`. test_budget_restore.py has the node's part."""
import json
import os
import random
import re
import shutil
import subprocess

import pytest
import redis

from cluster import QUIPU, ROOT, Cluster, clean_environment, wait_digests
from holds import Holds, start_unguarded
from sharding import all_nodes, start_shards
from support.cli import output_at, run_at, run_quipu
from support.ledger_consumer import brief, enable, read
from support.levels import wait_strict
from waiting import eventually

HOUR = 3_600_000
ALL = "--types", "all"


def step(node, *words, db=0):
    return node.redis(decode_responses=True, db=db).execute_command("QUIPU.BUDGET", *words)


def script_step(node, action, name, request, *words):
    """Stores a step as release 0.6.0 did."""
    return [Holds(node).step(f"{name}:request:{request}", [name], action.lower(), *words, *[0] * (len(words) - 1))]


def old_export(node, *words):
    return subprocess.check_output([node.program, "export", "--node", node.id, *words], text=True,
                                   env=clean_environment())


def available(node, name, db=0):
    return step(node, "GET", name, db=db)[2]


def export(node, *words):
    return output_at(node, "export", *ALL, *words)


def keys(node):
    return sorted(export(node).splitlines())


def start(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none", *Cluster.QUICK))[0]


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


def spend(node, name="b", db=0):
    """Leaves 39.5 available, with a key of each kind."""
    for words in ("TOPUP", "first", 100), ("CHARGE", "early", "50.5"), ("RESERVE", "open", 10, HOUR):
        step(node, words[0], name, *words[1:], db=db)


def check_spent(node, name="b", db=0):
    assert step(node, "GET", name, db=db)[:3] == ["50.5", "10", "39.5"]
    spend(node, name, db)
    assert step(node, "SETTLE", name, "open", 4, db=db) == ["settled"] and available(node, name, db) == "45.5"


# --- Restoring

@pytest.mark.parametrize("source", ["file", "pipe", "node"])
@pytest.mark.parametrize("deleted", ["nothing", "the budget"])
def test_steps_since_the_backup_count_once(cluster, node, load, source, deleted):
    step(node, "TOPUP", "b", "first", 100)
    rows, before = export(node), keys(node)
    later_steps(node)
    if deleted == "the budget":
        assert step(node, "DELETE", "b") == ["deleted"]
    assert run_at(node, "export", *ALL).stderr == ""
    if source == "node":
        copy = start(cluster)
        load(copy, rows, *ALL)
        output_at(node, "import", f"redis://{copy.id}", *ALL)
    else:
        assert load(node, rows, *ALL, is_pipe=source == "pipe") == ""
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


@pytest.mark.parametrize("is_pipe", [False, True])
@pytest.mark.parametrize("form", ["jsonl", "csv", "tsv"])
def test_budgets_move_without_types(cluster, node, load, form, is_pipe):
    for db in 0, 1:
        spend(node, db=db)
        node.redis(db=db).mset({"n": 1, "shop:spent": 5})
    exported, target = run_at(node, "export", "--format", form), start(cluster)
    assert (exported.returncode, exported.stderr) == (0, "")
    assert load(target, exported.stdout, is_pipe=is_pipe) == "" and keys(target) == keys(node)
    check_spent(target, db=1)
    assert '"b" cannot be imported: it exists' in load(target, exported.stdout, is_pipe=is_pipe, status=1)
    assert available(target, "b", 1) == "45.5" and (is_pipe or target.redis().get("n") == b"1")
    assert load(target, exported.stdout, "--set", is_pipe=is_pipe) == "" and keys(target) == keys(node)


def test_a_copy_between_clusters_has_budgets_without_types(cluster, node):
    spend(node)
    target = start(cluster)
    for _ in range(2):
        assert json.loads(output_at(target, "import", f"redis://{node.id}", "--json"))["budgets"] == 1
        check_spent(target)


def test_rows_come_in_any_order(cluster, node, load):
    for name in "b", "b:2027", "b:request:x":
        spend(node, name)
    rows, target = keys(node), start(cluster)
    random.Random(1).shuffle(rows)
    load(target, "\n".join(rows) + "\n", *ALL, is_pipe=True)
    load(target, export(node, "--match", "b"), *ALL)
    assert keys(target) == keys(node)


def test_the_ledger_lists_the_difference(node, load):
    enable(node)
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node)
    later_steps(node)
    load(node, rows, *ALL)
    step(node, "CHARGE", "b", "next", 1)
    assert brief(read(node)["rows"])[-3:] == ["settle -30 = 120", "unlisted -20 = 100", "charge -1 = 99"]


def test_a_user_moves_the_budgets_within_its_prefixes(cluster, load):
    users, logins = cluster.folder / "users", {}
    for name, role, *prefixes in ("r", "reader", "acme:"), ("w", "writer", "acme:"), ("all", "writer"):
        (cluster.folder / name).write_text(run_quipu("create-token", users, name, role, *prefixes).stdout)
        logins[name] = "--user", name, "--password-file", cluster.folder / name
    node = cluster.new("--users-file", users).start()
    for name in "acme", "other":
        words = "budget", "topup", name, 100, "--id", 1, *logins["all"]
        eventually(lambda words=words: run_at(node, *words).returncode == 0)
    own, every = export(node, *logins["r"]), export(node, *logins["all"])
    assert own == export(node, "--match", "acme", *logins["all"]) != every
    output_at(node, "budget", "delete", "acme", *logins["w"])
    assert "NOPERM" in load(node, own, *ALL, *logins["r"], status=1)
    assert '"other" cannot be imported: NOPERM' in load(node, every, *ALL, *logins["w"], status=1)
    assert export(node, *logins["r"]) == ""
    load(node, own, *ALL, *logins["w"])
    assert export(node, *logins["r"]) == own


@pytest.mark.parametrize("is_pipe", [False, True])
def test_other_keys_stay(node, load, is_pipe):
    client = node.redis()
    client.set("shop:spent", 5)
    client.zadd("shop:entries", {"1 old": 1})
    client.hset("shop:sums", "old", 1)
    client.mset({"b:request:count": 1, "b:plan": "gold"})
    client.hset("b:request:notes", "text", 1)
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node)
    assert "b:request:notes" in rows and "b:request:count" in rows
    client.zadd("shop:entries", {"new": 1})
    client.hset("shop:sums", "new", 1)
    client.hset("shop:request:1", "settle", "20270101 12:00")
    for name, db in (("b:2027", 0), ("bb", 0), ("b", 1)):
        step(node, "SETTLE", name, "job", 1, db=db)
    before = keys(node)
    assert load(node, rows, *ALL, is_pipe=is_pipe) == "" and keys(node) == before
    load(node, rows, *ALL, "--db", 2, is_pipe=is_pipe)
    assert available(node, "b", db=2) == "100"


def test_dry_run_and_refused_file_change_nothing(cluster, node, load):
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node)
    later_steps(node)
    before = keys(node)
    assert "would import 1 budget, replacing 1" in output_at(node, "import", *ALL, "--dry-run", stdin=rows)
    assert "nothing was imported" in load(node, rows + "{\n", *ALL, status=1)
    assert keys(node) == before
    node.redis(db=1).sadd("b:entries", "m")
    assert "b:entries has another type" in load(node, rows, *ALL, "--db", 1, status=1)
    assert node.redis(db=1).keys() == [b"b:entries"]


def test_interrupted_import_is_not_resumed(node, load):
    step(node, "TOPUP", "b", "first", 100)
    rows = export(node) + "".join(json.dumps({"name": f"k{number}", "value": 1}) + "\n" for number in range(3000))
    message = load(node, rows + "{\n", *ALL, is_pipe=True, status=1)
    assert "repeat the whole import" in message and "resume" not in message


# --- Parts of a budget

@pytest.mark.parametrize("words", [("--types", "counter,hash"), ("--match", "b"), ("--match", "b:*"),
                                   (*ALL, "--match", "b:s*")])
def test_a_selected_budget_moves_whole(cluster, node, load, words):
    spend(node)
    target, rows = start(cluster), export(node)
    assert output_at(node, "export", *words) == rows
    load(target, rows, *words)
    check_spent(target)
    output_at(target, "import", f"redis://{node.id}", *words)
    check_spent(target)


@pytest.mark.parametrize("words", [("--types", "counter,zset"), (*ALL, "--match", "*:spent")])
def test_a_partly_selected_budget_is_left_out(cluster, node, load, words):
    spend(node)
    node.redis().set("shop:spent", 5)
    target, exported = start(cluster), run_at(node, "export", *words)
    assert exported.returncode == 1 and "selected only in part" in exported.stderr
    assert exported.stdout == '{"name":"shop:spent","value":5,"db":0}\n'
    assert "skipped keys are missing" in output_at(target, "import", f"redis://{node.id}", *words, status=1)
    assert 'not 1 budget, such as "b"' in load(target, export(node), *words, status=1)
    assert target.redis().keys() == [b"shop:spent"]
    assert output_at(node, "export", "--types", "meter") == output_at(node, "export", "--match", "other") == ""


@pytest.mark.parametrize("form", ["jsonl", "csv"])
def test_a_budget_that_has_lost_rows_is_left_out(cluster, node, load, form):
    spend(node)
    rows, target = export(node, "--format", form).splitlines(keepends=True), start(cluster)
    for count in range(1 + (form == "csv"), len(rows), 3):
        assert "but the export wrote" in load(target, "".join(rows[:count]), *ALL, is_pipe=count % 2, status=1)
        assert "--skip omits some" in load(target, "".join(rows), *ALL, "--skip", count, status=1)
    assert load(target, "".join(rows), *ALL, "--skip", len(rows)) == "" and keys(target) == []


def test_a_budget_whose_texts_were_emptied_is_refused(node, load):
    spend(node)
    rows = re.sub(r'"text(_base64)?":"[^"]*"', '"text":""', export(node))
    assert "the text is missing" in load(node, rows, *ALL, status=1)
    check_spent(node)


@pytest.mark.parametrize("words", [(), ("--set",), ("--dry-run",)])
def test_single_keys_of_a_budget_are_refused(node, load, words):
    spend(node, "acme")
    for row in {"name": "acme:spent"}, {"name": "acme:sums", "field": "note"}:
        for is_pipe in False, True:
            assert "the budget acme" in load(node, json.dumps(row | {"value": 1}), *words, is_pipe=is_pipe, status=1)
    check_spent(node, "acme")


# --- Release 0.9.0

def test_budgets_of_the_previous_release(cluster, node, load):
    old = start_unguarded(cluster)
    spend(old)
    step(old, "SET", "plan", 100, "month")
    for words in ("TOPUP", "first", 100), ("SETTLE", "early", "50.5"), ("RESERVE", "open", 10, HOUR):
        script_step(old, words[0], "script", *words[1:])
    script_step(old, "SETTLE", "costs", "first", 1)

    def check(db):
        check_spent(node, db=db)
        assert (available(node, "plan", db), available(node, "costs", db)) == ("100", "-1")
        assert step(node, "SETTLE", "script", "early", "50.5", db=db) == ["settled"]
        assert step(node, "SETTLE", "script", "open", 4, db=db) == ["settled"]
        assert available(node, "script", db) == "45.5"

    for db, form in enumerate(["jsonl", "csv", "tsv"]):
        assert load(node, old_export(old, *ALL, "--format", form), *ALL, "--db", db, is_pipe=db == 0) == ""
        check(db)
    assert "pause its clients" in run_at(node, "import", f"redis://{old.id}", *ALL, "--db", 3).stderr
    check(3)
    load(node, export(old), *ALL, "--db", 4)
    check(4)
    assert "lacks its top-ups" in load(node, old_export(old, "--types", "counter,decimal,hash"), *ALL, "--db", 5,
                                       status=1)
    assert "upgrade it" in load(old, export(node, "--db", 0), *ALL, "--db", 5, status=1)
    output_at(old, "backup", cluster.folder / "old.tar")
    old.stop()
    for db, source in (5, cluster.folder / "old.tar"), (6, old.data):
        load(node, run_quipu("export", "--from", source, *ALL).stdout, *ALL, "--db", db)
        check(db)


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
    step(a, "DELETE", "usage:acme")
    client.delete(*client.keys())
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
def test_renaming_for_shards(cluster, shards, load, writer):
    node = start_unguarded(cluster) if writer is script_step else start(cluster)

    def steps(run, node, name):
        return [run(node, *words) for words in (
            ("TOPUP", name, "pay:request:1", 100), ("SETTLE", name, "done", 30), ("REFUND", name, "done", 5),
            ("RESERVE", name, "open", 10, HOUR))]

    replies = steps(writer, node, "acme")
    step(node, "TOPUP", "acme", "both", 7, "BUDGET", "acme:2027")
    step(node, "RESERVE", "acme", "shared", 2, HOUR, "BUDGET", "acme:2027")
    node.redis().set("shop:spent", 5)
    rows, target = export(node), owner(shards, "acme")
    assert "--tag-budgets" in load(target, rows, *ALL, status=1) and keys(target) == []
    assert "needs a {hash tag}" in output_at(target, "import", f"redis://{node.id}", *ALL, "--dry-run", status=1)
    message = load(target, rows, *ALL, "--tag-budgets", 1)
    assert "shares requests" in message and "hash tag" not in message
    assert [row for row in keys(target) if '"name":"{acme}:' not in row] == ['{"name":"shop:spent","value":5,"db":0}']
    assert steps(step, target, "{acme}") == replies
    with pytest.raises(redis.ResponseError, match="IDREUSED"):
        step(target, "SETTLE", "{acme}", "shared", 2)
    assert step(target, "SETTLE", "{acme}", "open", 4) == ["settled"]
    assert (available(target, "{acme}"), available(target, "{acme}:2027")) == ("76", "5")
    later = [row for row in keys(target) if not re.search(r'"name":"[^"]*:(request|ended):|exported_rows', row)]
    load(target, "\n".join(later) + "\n", *ALL)  # as after a day
    step(target, "TOPUP", "{acme}", "pay:request:1", 100)
    step(target, "TOPUP", "{acme}", "both", 7, "BUDGET", "{acme}:2027")
    assert (available(target, "{acme}"), available(target, "{acme}:2027")) == ("76", "5")


def test_renaming_what_the_script_has_stored_of_costs_alone(cluster, node, load):
    old = start_unguarded(cluster)
    script_step(old, "SETTLE", "b", "first", 1)
    load(node, old_export(old, *ALL), *ALL, "--tag-budgets", 1)
    assert step(node, "SETTLE", "{b}", "first", 1) == ["settled"] and available(node, "{b}") == "-1"


def test_tagging_options(cluster, node, load):
    for name in ("org:acme:2027", "solo", "{has}:tag"):
        step(node, "TOPUP", name, "first", 1)
    rows, target = export(node), start(cluster)
    assert "at least 1" in load(target, rows, *ALL, "--tag-budgets", 0, status=2)
    step(node, "TOPUP", "{solo}", "first", 1)
    assert "also in the file with a tag" in load(target, export(node), *ALL, "--tag-budgets", 2, status=1)
    assert keys(target) == []
    assert load(target, rows, *ALL, "--tag-budgets", 2, is_pipe=True) == ""
    assert [available(target, name) for name in ("{org:acme}:2027", "{solo}", "{has}:tag")] == ["1"] * 3


# --- Deleting

def test_del_deletes_all_keys_or_none(node):
    client = node.redis()
    client.mset({"n": 1, "price": "0.5", "plan": "gold"})
    client.zadd("z", {"m": 1})
    client.hset("h", "f", 1)
    message = output_at(node, "del", "n", "z", "h", status=1)
    assert "--types all" in message and 'cannot delete "z", so nothing was deleted' in message
    assert "nothing was deleted" in output_at(node, "del-hash", "h", "n", status=1)
    assert client.exists("n", "z", "h") == 3
    output_at(node, "del-hash", "h", "missing", status=1)
    output_at(node, "del", "price", "plan")
    output_at(node, "del", *ALL, "n", "z")
    assert client.keys() == []


def test_del_deletes_nothing_if_a_shard_is_down(shards):
    node, key = shards[0].nodes[0], shards[0].key()
    node.redis().set(key, 1)
    shards[1].nodes[0].kill()
    assert "nothing was deleted" in output_at(node, "del", key, shards[1].key(), status=1)
    assert node.redis().get(key) == b"1"
