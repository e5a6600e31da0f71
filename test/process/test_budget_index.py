# SPDX-License-Identifier: Apache-2.0
"""The index that lists and deletions use, and `quipu budget delete --match`."""
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_digests
from sharding import all_nodes, start_shards
from support.budgets import FLAGS, HOUR, RespBudgets, read_pages, run_many, start
from support.budgets import protocol  # noqa: F401 (fixture)
from support.cli import output_at, run_at, run_quipu
from support.ledger_consumer import due, enable
from support.levels import wait_strict
from waiting import eventually

MANY = 700  # several batches


@pytest.fixture
def node(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


def create(node, names):
    run_many(node, [("TOPUP", name, "pay", 1) for name in names])


def listed(api, **options):
    return [row["name"] for row in read_pages([api], "list", None, **options)]


def delete(node, pattern, *options, status=0):
    """The names on standard output, and the messages."""
    run = run_at(node, "budget", "delete", "--match", pattern, *options)
    assert run.returncode == status, run.stderr
    return run.stdout.splitlines(), [line.removeprefix("quipu budget: ") for line in run.stderr.splitlines()]


def start_with_tokens(cluster, **users):
    """Each user has a role and prefixes. Returns the node, and the users' logins."""
    path = cluster.folder / "users"
    logins = {name: (name, run_quipu("create-token", path, name, *rights).stdout.strip())
              for name, rights in {"root": ["admin"], **users}.items()}
    for name, token in logins.values():
        (cluster.folder / name).write_text(token)
    node = cluster.new("--users-file", path, "--data-dir", "none").start()
    node.wait_ready()
    return node, logins


# --- The index

def test_the_list_follows_a_restart_an_initial_sync_and_a_flush(cluster):
    first, = start(cluster, 1)
    names = sorted(f"org:{number}" for number in range(MANY))
    create(first, [*names, "gone"])
    RespBudgets(first).delete("gone")
    RespBudgets(first).reserve("org:1", "job", 1, HOUR)
    RespBudgets(first, db=3).topup("elsewhere", "pay", 1)
    first.stop()
    second = cluster.new(*FLAGS, "--peers", first.start().id).start()
    wait_digests(wait_strict([first, second]))
    for each in first, second:
        assert listed(RespBudgets(each)) == names and listed(RespBudgets(each, db=3)) == ["elsewhere"]
    assert RespBudgets(second).delete("org:1") == "deleted" and second.redis().keys("org:1:*") == []
    second.redis().flushdb()
    eventually(lambda: listed(RespBudgets(first)) == [])
    create(first, ["org:2"])
    assert listed(RespBudgets(second)) == ["org:2"] and listed(RespBudgets(second, db=3)) == ["elsewhere"]


def test_a_user_lists_the_budgets_within_its_prefixes(cluster, protocol):  # noqa: F811
    node, logins = start_with_tokens(cluster, team=["reader", "b:,acme:x,acme:,c,c:d:,z:"])
    permitted = ["acme", "acme:", "acme:ann", "acme:x", "acme:xy", "b", "b:1", "c", "c:d", "c:d:e", "cd"]
    for name in *permitted, "a", "acm", "acme-x", "acme;", "b0", "ba", "d", "zz":
        RespBudgets(node, logins["root"]).topup(name, "pay", 1)
    api = protocol(node, logins["team"])
    for limit in 1, 2, len(permitted), 100:
        assert listed(api, limit=limit) == permitted
    for options, expected in [({"prefix": "acme"}, permitted[:5]), ({"prefix": "acme:x"}, ["acme:x", "acme:xy"]),
                              ({"match": "?"}, ["b", "c"]), ({"match": "b*"}, ["b", "b:1"]), ({"prefix": "d"}, []),
                              ({"prefix": "c", "match": "c:*e"}, ["c:d:e"]), ({"prefix": "c", "match": "b*"}, [])]:
        assert listed(api, limit=1, **options) == expected


def test_a_filter_passes_many_budgets_that_it_does_not_select(node, protocol):  # noqa: F811
    create(node, [f"n{number:04}" for number in range(5000)])
    api, last = protocol(node), b"\xff" * 245
    for name in "n0000", "n2500", "n4999":
        api.charge(name, "job", 1)
    assert listed(api, below=1, limit=1) == ["n0000", "n2500", "n4999"]
    assert api.call("list", None, below=1, limit=3)[0] == "", "a full page that is the last has no cursor"
    assert listed(api, match="*999", limit=2) == [f"n{number}999" for number in range(5)]
    assert listed(api, match="\\n[4]99?") == [f"n499{number}" for number in range(10)]
    assert listed(api, prefix="n" * 300) == [] and api.call("list", None, cursor=last.hex()) == ("", [])


def test_a_deletion_takes_only_the_requests_of_its_budget(node):
    api, client = RespBudgets(node), node.redis()
    for name, id in ("a", "1"), ("a", "c:request:1"), ("a:request:b", "1"), ("ab", "1"):
        api.reserve(name, id, 0, HOUR)
    RespBudgets(node, db=1).reserve("a", "1", 0, HOUR)
    api.delete("a")
    assert sorted(client.keys("*:1")) == [b"a:request:b:request:1", b"ab:request:1"]
    assert RespBudgets(node, db=1).renew("a", "1", HOUR) == api.renew("a:request:b", "1", HOUR) == "held"
    api.reserve("a", "1", 0, HOUR)
    api.delete("a:request:b")
    assert sorted(client.keys("*:1")) == [b"a:request:1", b"ab:request:1"]


def test_the_due_rows_come_in_pages_by_name(node):
    names = sorted(f"org:{number}" for number in range(MANY))
    create(node, names)
    enable(node)
    assert list(due(node)) == names
    assert node.http.get("/v1/ledger/due?cursor=17592186044416").status == 400, "a cursor of release 0.9.0"


# --- quipu budget delete --match

def test_matching_budgets_are_deleted_with_their_requests(node):
    names, api = sorted(f"acme:{number}" for number in range(MANY)), RespBudgets(node)
    create(node, ["acme", "other:acme:1"])
    kept = set(node.redis().keys())
    create(node, names)
    api.reserve("acme:7", "job", 1, HOUR)
    RespBudgets(node, db=1).topup("acme:1", "pay", 1)
    assert delete(node, "acme:*", "--dry-run") == (names, [f"dry run: {MANY} budgets would be deleted"])
    assert len(listed(api)) == MANY + 2
    assert delete(node, "acme:*") == (names, [f"{MANY} budgets deleted"])
    assert set(node.redis().keys()) == kept
    assert delete(node, "acme:*") == ([], ["0 budgets deleted"])
    assert delete(node, "acme:*", "--db", 1) == (["acme:1"], ["1 budget deleted"])


def test_any_name_is_deleted_and_printed(node):
    for name in b"a\n", b"a\xff":
        node.redis().execute_command("QUIPU.BUDGET", "TOPUP", name, "pay", 1)
    assert delete(node, "a?", "--dry-run")[0] == ["a\\x0a", "a\\xff"]
    rows = [{"name": "a\n", "state": "deleted"}, {"name_base64": "Yf8=", "state": "deleted"}]
    assert list(map(json.loads, delete(node, "a?", "--dry-run", "--json")[0])) == [
        row | {"dry_run": True} for row in rows]
    assert list(map(json.loads, delete(node, "a?", "--json")[0])) == rows and node.redis().dbsize() == 0


def test_doubtful_arguments_delete_nothing(node):
    create(node, ["a"])
    for words, message in [(("--match", ""), "--match"), (("a", "--match", "*"), "--match does not apply"),
                           (("a", "--dry-run"), "without --match"), (("--match", "*", "--below", 0), "--below"),
                           (("--match", "*", "--format", "csv"), "--format"), (("--match", "*", "--id", 1), "--id"),
                           (("--match", "*", "--consistency", "x"), "--consistency"),
                           (("--match", "*", "--timeout", "x"), "--timeout")]:
        assert message in output_at(node, "budget", "delete", *words, status=2)
    assert listed(RespBudgets(node)) == ["a"]


def test_a_refused_budget_is_reported_and_the_others_are_deleted(node):
    node.redis().sadd("b:entries:ended:4", "not a budget's")
    run_many(node, [("IMPORT", name, "ALLOWANCE", 1, "PERIOD", "day") for name in "abc"])
    assert delete(node, "*", status=1) == (["a", "c"], [
        "cannot delete the budget b: one of the budget's keys exists, and has another type",
        "2 budgets deleted, 1 refused"])


def test_roles_and_prefixes_apply(cluster):
    node, logins = start_with_tokens(cluster, reader=["reader", "acme:"], writer=["writer", "acme:"])
    root = RespBudgets(node, logins["root"])
    for name in "acme:a", "acme:b", "other":
        root.topup(name, "pay", 1)
    names, (refusal, total) = delete(node, "*", "--token-file", cluster.folder / "reader", status=1)
    assert names == [] and "NOPERM" in refusal and total.startswith("0 budgets deleted; more may match")
    assert delete(node, "*", "--token-file", cluster.folder / "writer")[0] == ["acme:a", "acme:b"]
    assert listed(root) == ["other"]


def test_every_shard_is_covered(cluster):
    nodes = all_nodes(start_shards(cluster, 2, 1))
    names = sorted(f"acme:{{{number}}}" for number in range(MANY))
    output_at(nodes[0], "budget", "import", "-", stdin="name,balance\n{kept},1\n" + ",1\n".join(names) + ",1\n")
    assert sorted(delete(nodes[0], "acme:*")[0]) == names
    assert [name for each in nodes for name in listed(RespBudgets(each))] == ["{kept}"]
    nodes[1].kill()
    assert delete(nodes[0], "acme:*", "--timeout", "1s", status=1)[0] == []


def test_the_deletion_goes_on_when_its_node_is_killed(cluster):
    nodes, names = start(cluster, 3), sorted(f"n{number}" for number in range(10 * MANY))
    create(nodes[0], names)
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(run_quipu, "budget", "delete", "--match", "*", "--node", f"{nodes[0].id},{nodes[1].id}")
        client = nodes[0].redis()
        eventually(lambda: any(not client.exists("n0:sums") for _ in range(100)), 30)
        nodes[0].kill()
        run = running.result()
    assert (run.returncode, run.stdout.split()) == (0, names), run.stderr
    assert re.search(rf"{len(names)} budgets deleted$", run.stderr)
    assert listed(RespBudgets(wait_strict(nodes[2:])[0])) == []
