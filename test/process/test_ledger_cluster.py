# SPDX-License-Identifier: Apache-2.0
"""The ledger's chains through restarts, restores, failovers and upgrades, and the protection of its keys."""
import itertools
import json
import shutil

import pytest
import redis

from cluster import wait_digests, wait_mesh
from releases import release
from support.budget_stories import crash
from support.budgets import FLAGS, HttpBudgets, Resending, RespBudgets, fails, run_many, start, take_by_force
from support.cli import output_at, run_quipu
from support.forwarding import by_name, forwarding, needs_route, start_three, start_voters, wait_forwarding
from support.ledger import SqliteDatabase
from support.ledger_consumer import Consumer, acknowledge, brief, due, enable, read
from support.levels import PATIENT, wait_strict
from support.voters import EAST, WEST, list_each_other, start_regions, start_together, wait_voters
from waiting import eventually

RESERVED = b"\xf5\xf5quipu:"


def client(node):
    return Resending(RespBudgets(node))


def test_a_chain_continues_on_every_node_and_after_crashes(cluster):
    nodes, consumer = start_three(cluster), Consumer()
    enable(nodes[0])
    for number, node in enumerate(nodes * 2):
        client(node).topup("a", number, 1)
        crash(node)
    rows = consumer.drain(wait_strict(nodes)[0])
    assert [row["seq"] for row in rows] == [1, 2, 3, 4, 5, 6] and len({row["chain"] for row in rows}) == 1


def test_concurrent_checkpoints_do_not_add_up(cluster):
    first, second = nodes = start_three(cluster)[:2]
    enable(first)
    assert acknowledge(first, [], checkpoint=10).status == 200
    wait_digests(cluster.nodes)
    for node in cluster.nodes:
        node.stop()
    for node, checkpoint in (first, 100), (second, 1000):
        body = {"consumer": "test", "checkpoint": checkpoint}
        assert node.start().http("POST", "/v1/ledger/ack?consistency=local", body).status == 200
        node.stop()
    wait_digests(start_together(nodes))
    assert read(first)["checkpoint"] == read(second)["checkpoint"] in (100, 1000)


def test_release_0_9_0_keeps_the_checkpoint(cluster):
    nodes = [cluster.new(*FLAGS) for _ in range(2)]
    new, old = list_each_other(nodes)
    old.program = release("0.9.0")
    wait_mesh(start_together(nodes))
    wait_strict(nodes)
    enable(new)
    assert acknowledge(new, [], checkpoint=7).status == 200
    eventually(lambda: read(old).get("consumer") == "test")
    enable(old, when_full="summarize")
    client(old).topup("a", "pay", 1)
    assert brief(Consumer().drain(old)) == ["topup 1 = 1"]
    assert read(new, "consistency=strict")["checkpoint"] == 7


def test_the_cursor_of_due_rows_works_on_every_node(cluster):
    nodes, names, found, cursor = start_three(cluster), [f"a{number}" for number in range(1000)], [], ""
    run_many(nodes[0], [("TOPUP", name, "pay", 1) for name in names])
    enable(nodes[0])
    for node in itertools.cycle(nodes):
        page = node.http.get(f"/v1/ledger/due?consistency=strict&cursor={cursor}").json
        found += [(budget["budget"], *brief(budget["rows"])) for budget in page["budgets"]]
        if (cursor := page.get("cursor")) is None:
            break
    assert sorted(found) == [(name, "unlisted 1 = 1") for name in sorted(names)]


@pytest.mark.parametrize("count", [1, 3])
def test_every_restore_begins_a_chain(cluster, count):
    nodes = start(cluster, 1) if count == 1 else start_three(cluster)
    consumer, backup, first = Consumer(), cluster.folder / "backup.tar", nodes[0]
    enable(first)
    client(first).topup("a", "pay", 100)
    output_at(first, "backup", backup)
    client(first).charge("a", "lost", 1)
    [topup, lost], chains = consumer.drain(first), set()
    for amount in 2, 3:
        for node in nodes:
            node.stop()
            shutil.rmtree(node.data)
            assert run_quipu("restore", backup, node.data).returncode == 0
        wait_strict(start_together(nodes))
        item = due(first)["a"]
        assert item["reset"] and (item["seq"], brief(item["rows"])) == (1, ["unlisted 0 = 100"])
        client(first).charge("a", "lost", amount)
        assert acknowledge(first, [lost]).json["acknowledged"] == 0
        [row] = consumer.drain(first)
        assert (row["parent_chain"], row["seq"], row["balance"]) == (topup["chain"], 2, str(100 - amount))
        chains.add(row["chain"])
    assert len(chains - {topup["chain"]}) == 2


def test_a_failover_forks_the_chain_and_the_return_merges_it(cluster):
    east, west = nodes = list_each_other([cluster.new(*FLAGS, *region) for region in (EAST, WEST)])
    wait_mesh(start_together(nodes))
    wait_strict(nodes)
    consumer = Consumer()
    enable(east)
    client(east).topup("a", "pay", 100)
    wait_digests(nodes)
    assert due(west)["a"]["rows"] == [] and read(west)["region"] == WEST[1]
    west.stop()
    client(east).charge("a", "unreplicated", 5)
    topup, unreplicated = consumer.drain(east)
    east.kill()
    client(take_by_force(west.start())).charge("a", "west", 1)
    [fork] = consumer.drain(west)
    assert (fork["parent_chain"], fork["seq"], fork["balance"]) == (topup["chain"], 2, "99")
    east.start()
    wait_digests(nodes, 30)
    for number in range(2):
        client(west).charge("a", number, 1)
    rows = consumer.drain(west)
    assert brief(rows) == ["unlisted -5 = 94", "charge -1 = 93", "charge -1 = 92"]
    assert (rows[0]["parent_chain"], rows[0]["detail"]) == (fork["chain"], {
        "merged": f"{unreplicated['chain']}:2", "topup_1": "pay", "topup_1_left": "94", "topups_listed": "all",
        "expiring": "0"})
    assert len({row["chain"] for row in rows}) == 1


def export(node, database):
    """The regions that the exporter knows, and the time until which the database is complete."""
    report = json.loads(output_at(node, "ledger", "export", database.location, "--json", "--timeout", "20s"))
    rows = database.query("SELECT region FROM quipu_ledger_state WHERE name = 'complete_until'")
    return sorted(row["region"] for row in rows), report["complete_until"]


@pytest.mark.parametrize("version", ["current", "0.9.0"])
def test_a_majority_of_a_named_region_suffices_for_the_export(cluster, version):
    nodes = list_each_other([cluster.new(*FLAGS, *EAST) for _ in range(3)])
    for node in nodes * (version != "current"):
        node.program = release(version)
    wait_mesh(start_together(nodes))
    first, second, stopped = wait_voters(wait_strict(nodes))
    database = SqliteDatabase(cluster.folder / "ledger.db")
    enable(first)
    _, before = export(first, database)
    stopped.stop()
    eventually(lambda: "consistency" not in first.members()[stopped.id])
    client(second).topup("a", "pay", 1)
    regions, after = export(first, database)
    assert regions == ["east"] and after > before and [row["id"] for row in database.rows()] == ["pay"]


def test_a_majority_of_each_region_suffices_for_the_export(cluster):
    (east,), west = start_regions(cluster, 1, 3)
    database = SqliteDatabase(cluster.folder / "ledger.db")
    enable(wait_strict([east])[0])
    wait_digests([east, *west])
    west[2].kill()
    eventually(lambda: "consistency" not in east.members()[west[2].id])
    assert east.members()[west[2].id]["region"] == "west"
    times = ["1971"]
    for node in east, west[0], east:
        regions, until = export(node, database)
        assert regions == ["east", "west"] and until > times[-1]
        times.append(until)
        east.stop()  # it then no longer knows the region of the member that is down
        wait_strict([east.start()])
        eventually(lambda: all("consistency" in east.members()[other.id] for other in west[:2]))


def test_a_region_that_is_down_keeps_periods_open_beside_two_others(cluster):
    nodes = list_each_other([cluster.new(*FLAGS, "--region", name) for name in ("east", "west", "south")])
    wait_mesh(start_together(nodes))
    east, _, south = wait_strict(nodes)
    database = SqliteDatabase(cluster.folder / "ledger.db")
    enable(east)
    wait_digests(nodes)
    south.kill()
    eventually(lambda: "consistency" not in east.members()[south.id])
    assert "in region south" in output_at(east, "ledger", "export", database.location, "--timeout", "2s", status=1)
    assert database.query("SELECT min(value) AS t FROM quipu_ledger_state WHERE name = 'complete_until'") == [
        {"t": "1970-01-01T00:00:00.000Z"}]


@needs_route
def test_rows_need_rights_to_all_keys_and_name_the_origins_user(cluster):
    users = cluster.folder / "users"
    logins = {name: (name, run_quipu("create-token", users, name, *rights).stdout.strip())
              for name, *rights in [("root", "admin"), ("narrow", "writer", "a:"), ("writer", "writer"),
                                    ("reader", "reader")]}
    runner, origin = nodes = by_name(list_each_other([cluster.new(*PATIENT, "--users-file", users) for _ in range(2)]))
    for node in nodes:
        node.login = logins["root"]
        node.http = node.new_http()
    wait_voters(start_voters(nodes))
    enable(origin)
    wait_forwarding(origin, runner)
    with forwarding(origin, 1):
        RespBudgets(origin, logins["narrow"]).topup("a", "pay", 1)
    requests = [("GET", "", None), ("GET", "/due", None), ("POST", "/ack", {"consumer": "test"}),
                ("PUT", "", {"enabled": True}), ("DELETE", "", None)]
    for name, allowed in {"narrow": 0, "reader": 2, "writer": 3}.items():
        http = HttpBudgets(origin, logins[name]).http
        assert [http(method, f"/v1/ledger{path}", body).status for method, path, body in requests] == (
            [200] * allowed + [403] * (5 - allowed))
    assert [row["user_name"] for row in Consumer().drain(origin, "a")] == ["narrow"]


def test_no_command_reaches_the_ledgers_keys(cluster):
    [node] = start(cluster, 1)
    r, rows = node.redis(), RESERVED + b"rows"
    enable(node)
    r.config_set("notify-keyspace-events", "KEA")
    events = r.pubsub()
    events.psubscribe("*")
    assert events.get_message(timeout=10)["type"] == "psubscribe"
    client(node).topup("a", "pay", 1)
    client(node).delete("a")
    r.set("last", 1)
    while b"last" not in (message := events.get_message(timeout=10))["channel"]:
        assert RESERVED not in message["channel"] + message["data"]
    assert r.dbsize() == 1 and {r.randomkey() for _ in range(20)} == {b"last"} and r.keys() == [b"last"]
    assert r.info("keyspace")["db0"].items() >= {"keys": 1, "expires": 0}.items()
    for words in [("ZRANGE", rows, 0, -1), ("ZADD", rows, 1, "forged"), ("DEL", rows), ("SET", rows, 1),
                  ("MSET", rows, 1), ("INCR", rows), ("EXPIRE", rows, 1), ("RENAME", rows, "mine"),
                  ("RENAME", "last", rows), ("COPY", rows, "mine"), ("ZUNIONSTORE", "mine", 1, rows),
                  ("ZSCAN", rows, 0), ("EXISTS", rows), ("WATCH", rows), ("HSET", RESERVED + b"settings", "enabled", 0),
                  ("EVAL", "return redis.call('DEL', ARGV[1])", 0, rows)]:
        with pytest.raises(redis.ResponseError, match="permission"):
            r.execute_command(*words)
    with fails("^NOPERM"):
        RespBudgets(node).topup(RESERVED[:-1], "pay", 1)
    assert node.http("DELETE", "/v1/keys/%F5%F5quipu:rows").status == 403
    assert "quipu" not in output_at(node, "export", "--types", "all")
    r.flushall()
    assert brief(Consumer().drain(node)) == ["topup 1 = 1", "delete -1 = 0"] and read(node)["enabled"]
