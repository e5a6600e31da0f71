# SPDX-License-Identifier: Apache-2.0
"""`quipu ledger enable`, `disable`, `status` and `export`. A test that takes `database` runs for both kinds."""
import contextlib
import itertools
import json
import shutil
import signal
import subprocess
import threading
from datetime import datetime
from decimal import Decimal

import pytest

from cluster import QUIPU, Process, clean_environment, free_port, wait_digests
from sharding import all_nodes, start_shards
from support import ledger
from support.balancer import balancer, forward
from support.budgets import FLAGS, HttpBudgets, RespBudgets, Resending, Clock, run_many, start
from support.cli import output_at, run_at, run_quipu
from support.ledger import SqliteDatabase
from support.levels import connect, wait_strict
from support.voters import forget, start_regions, wait_probes
from waiting import eventually

database, postgres = ledger.database, ledger.postgres  # fixtures

NEVER = "1970-01-01T00:00:00.000Z"
BAD_GATEWAY = 502, b"<h1>Bad Gateway</h1>"


def start_enabled(cluster, count=1, *flags, **options):
    nodes = start(cluster, count, *flags, **options)
    output_at(nodes[0], "ledger", "enable")
    return nodes


@pytest.fixture
def node(cluster):
    return start_enabled(cluster)[0]


@pytest.fixture
def clock(tmp_path):
    return Clock(tmp_path, "2031-01-15T12:10")


@pytest.fixture
def sqlite(tmp_path):
    return SqliteDatabase(tmp_path / "ledger.db")


@pytest.fixture
def follow(tmp_path, stack):
    """Starts `export --follow`. The process has its messages in `log`."""
    numbers = itertools.count()

    def start_exporter(database, *nodes):
        log = tmp_path / f"exporter-{next(numbers)}.log"
        process = Process([QUIPU, "ledger", "export", "--follow", "--node", ",".join(node.id for node in nodes)], log,
                          clean_environment({"QUIPU_LEDGER_DATABASE": database.location}), tmp_path)
        process.log = log
        stack.callback(lambda: print(log.read_text()))
        stack.callback(process.wait, 10)
        stack.callback(process.signal, signal.SIGKILL)
        return process
    return start_exporter


def export(node, database, *options):
    return json.loads(output_at(node, "ledger", "export", database.location, "--json", *options))


def export_error(node, database, *options, status):
    return output_at(node, "ledger", "export", database.location, *options, status=status)


def waiting(node):
    return node.http.get("/v1/ledger?limit=0&consistency=fresh").json["waiting"]


def top_up(node, ids, names=("acme",)):
    run_many(node, [("TOPUP", names[number % len(names)], f"t{number}", 1) for number in ids])


def brief(rows, *columns):
    return [tuple(row[column] for column in columns) for row in rows]


def complete_until(database):
    rows = database.query("SELECT shard, region, value FROM quipu_ledger_state WHERE name = 'complete_until'")
    return {(row["shard"], row["region"]): row["value"] for row in rows}


def check_top_ups(database, count):
    """Each of the top-ups has one row, and every balance follows from the previous one."""
    rows = database.rows()
    assert sorted(row["id"] for row in rows if row["type"] == "topup") == sorted(f"t{n}" for n in range(count))
    for _, own in itertools.groupby(rows, lambda row: row["budget"]):
        balance = 0
        for seq, row in enumerate(own, 1):
            balance += row["change"]
            assert (row["seq"], row["balance"]) == (seq, balance), row
    return True


def wait_top_ups(database, count):
    eventually(lambda: check_top_ups(database, count), 30, f"{count} top-ups are exported")


def wait_message(exporter, text):
    eventually(lambda: text in exporter.log.read_text(), 20, f"the exporter says {text!r}")


# --- Rows


def test_a_row_has_the_columns_of_its_step(node, database):
    api = HttpBudgets(node, db=3)
    api.topup("acme", "pay", "1000000.000000000001")
    api.charge("acme", "job", "0.25", meters=[{"name": "tokens", "amount": 120}])
    first, second = node.http.get("/v1/ledger").json["rows"]

    summary = export(node, database)
    assert summary == {"rows": 2, "complete_until": complete_until(database)["", ""]}
    topup, charge = database.rows()
    assert round(datetime.fromisoformat(charge.pop("at")).timestamp() * 1000) == second["at_ms"]
    assert charge == {"budget": "acme", "db": 3, "chain": first["chain"], "seq": 2, "type": "charge", "id": "job",
                      "amount": Decimal("0.25"), "meters": [{"name": "tokens", "amount": "120"}],
                      "user_name": second.get("user_name"), "change": Decimal("-0.25"),
                      "balance": Decimal("999999.750000000001"), "purchased": Decimal("999999.750000000001"),
                      "detail": second["detail"], "parent_chain": None, "parent_seq": None, "provisional": False}
    assert topup["detail"] == first["detail"]
    assert waiting(node) == 0
    assert output_at(node, "ledger", "export", database.location).startswith("exported 0 rows to ")


def test_any_text_is_stored_reversibly(node, database):
    plain = ["a'; DROP TABLE quipu_ledger; --", 'q"\\u0000\\', "$1 ?", "=1+1", "tab\tline\n\x1b[2J", "Zoë 😀", "null",
             "007", "1e3", "a\\xff", "\ufffd", "x" * 180]
    binary = [b"\xff", b"\\xff", b"\\x5c786666", b"a\0b", b"\xed\xa0\x80", bytes(range(180))]
    names = [name.encode() for name in plain] + binary
    with contextlib.closing(connect(node)) as client:
        for name in names:
            assert client.ask("QUIPU.BUDGET", "TOPUP", name, name[:60], 5).startswith(b"*")
            reply = client.ask("QUIPU.BUDGET", "CHARGE", name, "c", 1, "METER", name + b":m", 1)
            assert reply.startswith(b"*"), reply

    def decode(text):
        return bytes.fromhex(text[2:]) if text.startswith("\\x") else text.encode()
    for _ in range(2):  # the survey must recognize each name, or it would add a deletion
        export(node, database)
        rows = database.rows()
        assert {row["budget"] for row in rows} == {*plain, *("\\x" + name.hex() for name in binary)}
        assert len(rows) == 2 * len(names)
    for row in rows:
        name = decode(row["budget"])
        if row["type"] == "topup":
            assert decode(row["id"]) == name[:60]
        else:
            assert decode(row["meters"][0]["name"]) == name + b":m"


def test_a_run_ends_although_steps_keep_arriving(node, sqlite):
    top_up(node, range(5000))
    numbers = itertools.count(5000)

    def respond(method, path, body):
        top_up(node, [next(numbers)])
        return forward(node, method, path, body)
    with balancer(respond) as proxy:
        assert export(proxy, sqlite)["rows"] >= 5000
    export(node, sqlite)
    check_top_ups(sqlite, next(numbers))


def test_a_malformed_row_is_not_acknowledged(node, sqlite):
    top_up(node, range(3))

    def respond(method, path, body):
        status, text = forward(node, method, path, body)
        return status, text.replace(b'"balance":"2"', b'"balance":"two"')
    with balancer(hiding_members([node], respond)) as proxy:
        error = export_error(proxy, sqlite, "--timeout", "1s", status=1)
    assert "unexpected response" in error and "gave up" in error
    assert (waiting(node), sqlite.rows()) == (3, [])


# --- Failures


@pytest.mark.parametrize("is_delivered", [False, True], ids=["before_the_ack", "after_the_ack"])
def test_the_exporter_is_killed(node, database, follow, is_delivered):
    top_up(node, range(4500), ["a", "b", "c"])
    is_acknowledging, is_killed = threading.Event(), threading.Event()

    def respond(method, path, body):
        if b'"keys":["' not in body:
            return forward(node, method, path, body)
        if is_delivered:
            forward(node, method, path, body)
        is_acknowledging.set()
        is_killed.wait(30)
        return BAD_GATEWAY
    with balancer(respond) as proxy:
        exporter = follow(database, proxy)
        assert is_acknowledging.wait(30)
        exporter.signal(signal.SIGKILL)
        exporter.wait(10)
        is_killed.set()
    stored = len(database.rows())
    assert 0 < stored < 4500 and (waiting(node) < 4500) == is_delivered
    assert export(node, database)["rows"] == 4500 - stored
    check_top_ups(database, 4500)


def test_two_exporters_outlive_a_killed_and_a_frozen_node(cluster, database, follow):
    a, b, c = start_enabled(cluster, 3)
    exporters = follow(database, a), follow(database, a)
    top_up(c, range(1000), ["x", "y"])
    wait_top_ups(database, 1000)
    top_up(c, range(1000, 2000), ["x", "y"])
    if database.kind == "sqlite":  # one fault for each kind keeps the test short
        a.kill()
    else:
        a.freeze()
    api = Resending(RespBudgets(b))
    for number in range(2000, 2020):
        api.topup("x", f"t{number}", 1)
    wait_top_ups(database, 2020)
    eventually(lambda: waiting(b) == 0, 20)
    for exporter in exporters:
        exporter.signal(signal.SIGTERM)
        assert exporter.wait(10) == 0


def test_postgresql_is_killed(node, postgres, follow):
    postgres.start()
    database = postgres.create()
    database.execute(f"ALTER DATABASE {database.name} SET synchronous_commit = off")
    exporter = follow(database, node)
    top_up(node, range(2000))
    eventually(lambda: waiting(node) == 0, 20)
    postgres.kill()
    top_up(node, range(2000, 3000))
    wait_message(exporter, "cannot write to the database")
    assert waiting(node) == 1000
    postgres.start()
    wait_top_ups(database, 3000)
    wait_message(exporter, "can write to the database again")


def test_rows_wait_while_the_database_refuses_them(node, database, follow):
    export(node, database)
    database.execute("ALTER TABLE quipu_ledger RENAME COLUMN amount TO other")
    top_up(node, range(10))
    assert "amount" in export_error(node, database, "--timeout", "1s", status=1)
    exporter = follow(database, node)
    wait_message(exporter, "cannot write to the database")
    assert waiting(node) == 10
    database.execute("ALTER TABLE quipu_ledger RENAME COLUMN other TO amount")
    wait_top_ups(database, 10)


def test_follow_waits_for_the_nodes_and_for_the_ledger(cluster, sqlite, follow):
    node, absent = cluster.new(*FLAGS), cluster.new()
    exporter = follow(sqlite, absent, node)
    wait_message(exporter, "cannot connect to")
    wait_strict([node.start()])
    wait_message(exporter, "the ledger is not enabled")
    assert "quipu ledger enable" in export_error(node, sqlite, status=1)
    output_at(node, "ledger", "enable")
    top_up(node, range(3))
    wait_top_ups(sqlite, 3)
    eventually(lambda: complete_until(sqlite)["", ""] > NEVER)
    node.freeze()
    exporter.signal(signal.SIGTERM)
    assert exporter.wait(10) == 0


def test_an_interrupted_run_fails(cluster, sqlite):
    words = [QUIPU, "ledger", "export", sqlite.location, "--node", cluster.new().id]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True, env=clean_environment()) as exporter:
        line = exporter.stderr.readline()
        exporter.terminate()
        assert "retrying" in line and exporter.wait(10) == 1 and "interrupted" in exporter.stderr.read()


# --- Which database


@pytest.mark.parametrize("other_of", ["another", "copy"])
def test_another_database_needs_take_over(node, database, other_of):
    top_up(node, range(2))
    export(node, database)
    other = getattr(database, other_of)()
    top_up(node, range(2, 5))
    assert "--take-over" in export_error(node, other, status=2)
    assert waiting(node) == 3 and not other.rows("seq > 2")
    assert export(node, other, "--take-over")["rows"] == 3
    assert export(node, other)["rows"] == 0
    assert "--take-over" in export_error(node, database, status=2)


def test_another_cluster_needs_take_over(cluster, node, database):
    top_up(node, range(2))
    export(node, database)
    stored = database.rows()
    other = wait_strict([cluster.new(*FLAGS).start()])[0]
    output_at(other, "ledger", "enable")
    top_up(other, [2])
    assert "another cluster" in export_error(other, database, status=2)
    assert database.rows() == stored and waiting(other) == 1
    assert export(other, database, "--take-over")["rows"] == 1 and export(other, database)["rows"] == 0


def test_rows_that_the_database_has_lost_are_a_break(node, database):
    top_up(node, range(3))
    export(node, database)
    database.execute("DELETE FROM quipu_ledger WHERE seq > 1")
    for _ in range(2):
        export(node, database)
        assert brief(database.rows("provisional"), "type", "change", "balance", "parent_seq") == [("unlisted", 0, 3, 3)]
    statement = run_quipu("ledger", "statement", database.location, "acme", "--format", "json")
    assert statement.returncode == 3 and json.loads(statement.stdout)["closing"] == "3"


def test_a_follower_stops_when_it_loses_the_ledger(node, sqlite, follow):
    exporter = follow(sqlite, node)
    top_up(node, range(2))
    wait_top_ups(sqlite, 2)
    export(node, sqlite.another(), "--take-over")
    assert exporter.wait(10) == 2
    wait_message(exporter, "--take-over")


def test_a_file_that_is_moved_keeps_its_rows_and_gets_no_more(node, sqlite, follow):
    exporter = follow(sqlite, node)
    top_up(node, range(2))
    eventually(lambda: waiting(node) == 0 and complete_until(sqlite)["", ""] > NEVER)
    moved = sqlite.another()
    sqlite.path.rename(moved.path)
    top_up(node, [2])
    assert exporter.wait(10) == 2
    assert export(node, moved)["rows"] == 1
    check_top_ups(moved, 3)


def test_a_postgresql_role_needs_only_rights_to_the_rows(node, postgres):
    postgres.start()
    database = postgres.create()
    database.create_tables()
    database.execute("CREATE ROLE feeder LOGIN; REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC;"
                     "GRANT SELECT, INSERT, UPDATE, DELETE ON quipu_ledger, quipu_ledger_state TO feeder")
    top_up(node, range(2))
    output_at(node, "ledger", "export", postgres.url(database.name, "feeder"))
    check_top_ups(database, 2)
    assert "UTF8" in export_error(node, postgres.create("ENCODING 'LATIN1' TEMPLATE template0"), status=2)


@pytest.mark.parametrize("location, status, message", [
    ("postgresql://ann:hush@127.0.0.1:{port}/billing", 1, "postgresql://127.0.0.1:{port}/billing: connection to"),
    ("postgres://ann:hush@hush@127.0.0.1:{port}/billing", 2, "percent-encoded"),
    ("postgres://ann:hush/hush@127.0.0.1:{port}/billing", 2, "percent-encoded"),
    ("postgres://ann:hush%zz@127.0.0.1:{port}/billing", 2, "percent-encoded"),
    ("postgres://127.0.0.1:{port}/billing?password=hush&colour=red", 2, "the URL is invalid"),
    ("mysql://ann:hush@127.0.0.1:{port}/billing", 2, "SQLite file, or a URL"),
    ("user=ann password=hush", 2, "SQLite file, or a URL"),
    (":memory:", 2, "SQLite file, or a URL"),
    ("{folder}/missing/ledger.db", 2, "No such file or directory"),
    ("{folder}/notes.txt", 2, "not a database")])
def test_a_bad_location_is_named_without_its_password(tmp_path, location, status, message):
    values = {"port": free_port(), "folder": tmp_path}
    (tmp_path / "notes.txt").write_text("some notes\n" * 100)
    run = run_quipu("ledger", "export", location.format(**values), "--timeout", "1s", "--port", free_port())
    assert run.returncode == status and message.format(**values) in run.stderr and "hush" not in run.stderr


def test_a_missing_libpq_is_explained(tmp_path):
    (tmp_path / "libpq.so.5").write_text("")
    run = run_quipu("ledger", "export", f"postgresql:///billing?host={tmp_path}", "--port", free_port(),
                    environment={"LD_LIBRARY_PATH": str(tmp_path)})
    assert run.returncode == 2 and "install libpq" in run.stderr


# --- Idle budgets


def replaying(node, pages):
    """Returns the lists of rows that are added to `pages`, as a node that lags would."""
    def respond(method, path, body):
        status, text = forward(node, method, path, body)
        if pages and path.startswith("/v1/ledger?limit=4000"):
            rows = pages.pop()
            text = json.dumps(json.loads(text) | {"rows": rows, "waiting": len(rows)}).encode()
        return status, text
    return balancer(respond)


def test_provisional_rows_stand_in_until_a_step_writes_them(cluster, clock, database):
    node, = start_enabled(cluster, environment=clock.environment)
    api = Resending(RespBudgets(node))
    api.set("acme", 100, "month")
    api.charge("acme", "january", 30)
    clock.move_to("2031-02-01T00:05")
    assert eventually(lambda: export(node, database)["complete_until"] > "2031-02-01")
    due = database.rows("provisional")
    assert brief(due, "type", "at", "change", "balance", "parent_seq") == [
        ("expiry", "2031-02-01T00:00:00.000Z", -70, 0, 2), ("renewal", "2031-02-01T00:00:00.000Z", 100, 100, None)]
    export(node, database)
    assert database.rows("provisional") == due

    api.charge("acme", "february", 1)
    export(node, database)
    assert brief(database.rows(), "seq", "type", "provisional") == [
        (seq, kind, False) for seq, kind in enumerate(["plan", "charge", "expiry", "renewal", "charge"], 1)]


def test_follow_surveys_each_hour_and_a_late_parent_replaces_nothing(cluster, clock, database, follow):
    node, = start_enabled(cluster, environment=clock.environment)
    api = Resending(RespBudgets(node))
    api.set("acme", 100, "month")
    old_rows, replays = node.http.get("/v1/ledger").json["rows"], []
    with replaying(node, replays) as proxy:
        follow(database, proxy)
        eventually(lambda: complete_until(database).get(("", ""), NEVER) > NEVER)
        clock.move_to("2031-02-01T00:05")
        eventually(lambda: complete_until(database)["", ""] > "2031-02-01", 20, "the next hour has a survey")
        due = database.rows("provisional")
        assert len(due) == 2
        database.execute("DELETE FROM quipu_ledger WHERE NOT provisional")
        replays.append(old_rows)  # their parent arrives late
        eventually(lambda: database.rows("NOT provisional"))
        assert database.rows("provisional") == due
        api.charge("acme", "job", 1)
        eventually(lambda: len(database.rows("NOT provisional")) == 4)
        assert database.rows("provisional") == []


def test_a_period_is_not_complete_while_a_backdated_row_waits(cluster, clock, sqlite):
    """A step during the survey writes the renewal, so the survey does not see it as due."""
    node, = start_enabled(cluster, environment=clock.environment)
    api = Resending(RespBudgets(node))
    api.set("acme", 100, "month")
    clock.move_to("2031-02-01T00:05")
    eventually(lambda: node.http.get("/v1/ledger/due").json["budgets"][0]["rows"])

    def respond(method, path, body):
        if "/due" in path:
            api.charge("acme", "job", 1)
        return forward(node, method, path, body)
    with balancer(respond) as proxy:
        assert export(proxy, sqlite)["complete_until"] > "2031-02-01"
    assert [row["type"] for row in sqlite.rows()] == ["plan", "expiry", "renewal", "charge"]


@pytest.mark.parametrize("starts_chain", [False, True], ids=["same_chain", "new_chain"])
def test_a_region_that_lags_adds_no_provisional_rows(cluster, database, starts_chain):
    (node,), (other,) = start_regions(cluster, 1, 1)
    output_at(node, "ledger", "enable")
    api = HttpBudgets(node)
    api.topup("acme", "pay", 10)
    api.charge("acme", "job", 3, consistency="local")
    outdated = node.http.get("/v1/ledger/due").body
    assert b'"unlisted"' in outdated
    if starts_chain:
        api.delete("acme")
    api.topup("acme", "later", 1)
    wait_digests([node, other])
    with balancer(lambda method, path, body: (200, outdated) if "/due?db=0&" in path else
                  forward(node, method, path, body)) as proxy:
        export(proxy, database)
    assert database.rows("provisional") == []


def test_a_change_below_strict_keeps_the_time_at_which_it_was_seen(node, database):
    api = RespBudgets(node)
    api.topup("acme", "pay", 10)
    HttpBudgets(node).charge("acme", "job", 3, consistency="local")
    export(node, database)
    seen = database.rows("provisional")
    assert brief(seen, "type", "change", "balance") == [("unlisted", -3, 7)]
    export(node, database)
    assert database.rows("provisional") == seen
    HttpBudgets(node).charge("acme", "next", 1, consistency="local")
    export(node, database)
    assert brief(database.rows("provisional"), "change", "balance") == [(-3, 7), (-1, 6)]


def delete_while_disabled(node):
    output_at(node, "ledger", "disable")
    RespBudgets(node).delete("acme")
    output_at(node, "ledger", "enable")


@pytest.mark.parametrize("change, found", [
    (lambda node: HttpBudgets(node).settle("acme", "job", 3, consistency="exact"), ("unlisted", -3)),
    (lambda node: node.redis().flushdb(), ("delete", -10)),
    (delete_while_disabled, ("delete", -10))], ids=["lower_level", "flushdb", "disabled"])
def test_a_change_stays_in_the_period_in_which_it_was_seen(cluster, clock, database, change, found):
    node, = start_enabled(cluster, environment=clock.environment)
    RespBudgets(node).topup("acme", "pay", 10)
    export(node, database)
    clock.advance(3_600_000)
    change(node)
    export(node, database)
    seen = brief(database.rows("provisional"), "type", "change", "at")
    assert [row[:2] for row in seen] == [found]
    clock.move_to("2031-03-10T00:00")
    RespBudgets(node).topup("acme", "later", 1)

    def drop_acknowledgements(method, path, body):
        return BAD_GATEWAY if b'"keys":["' in body else forward(node, method, path, body)
    with balancer(drop_acknowledgements) as proxy:
        assert "502" in run_at(proxy, "ledger", "export", database.location).stderr
    export(node, database)
    assert brief(database.rows("seq = 2"), "type", "change", "at") == seen and not database.rows("provisional")


def test_budgets_that_vanish_get_a_provisional_deletion(cluster, database):
    node, = start(cluster, 1)
    api = RespBudgets(node)
    api.topup("older", "pay", 4)
    output_at(node, "ledger", "enable")
    top_up(node, range(1100), [f"n{number}" for number in range(1100)])
    RespBudgets(node, db=1).topup("n0", "pay", 2)
    api.delete("n1")
    export(node, database)
    assert brief(database.rows("provisional"), "budget", "type") == [("older", "unlisted")]

    node.redis().flushdb()
    export(node, database)
    deletions = database.rows("provisional AND type = 'delete'")
    assert sorted(brief(deletions, "budget", "db", "seq", "change", "balance", "parent_seq")) == sorted(
        [("older", 0, 2, -4, 0, None)] + [(f"n{number}", 0, 2, -1, 0, 1) for number in range(1100) if number != 1])
    export(node, database)
    assert database.rows("provisional AND type = 'delete'") == deletions

    api.topup("n0", "again", 9)
    export(node, database)
    assert brief(database.rows("budget = 'n0' AND db = 0"), "type", "balance", "provisional") == [
        ("topup", 1, False), ("delete", 0, False), ("topup", 9, False)]


def test_a_restore_shows_which_rows_were_rolled_back(cluster, node, database):
    backup = cluster.folder / "backup.tar"
    for name in "changed", "unchanged":
        RespBudgets(node).topup(name, "first", 10)
    export(node, database)
    output_at(node, "backup", backup)
    for name in "changed", "created":
        RespBudgets(node).topup(name, "lost", 5)
    lost_rows = node.http.get("/v1/ledger").json["rows"]
    export(node, database)
    node.kill()
    shutil.rmtree(node.data)
    run_quipu("restore", backup, node.data).check_returncode()
    wait_strict([node.start()])

    export(node, database)
    assert brief(database.rows("provisional"), "budget", "type", "balance", "parent_seq") == [
        ("changed", "unlisted", 10, 1), ("created", "delete", 0, None)]
    before, replays = database.rows(), [lost_rows]
    with replaying(node, replays) as proxy:
        export(proxy, database)
    assert not replays and database.rows() == before

    RespBudgets(node).topup("changed", "lost", 5)
    export(node, database)
    first, lost, resent = database.rows("budget = 'changed'")
    assert brief([lost, resent], "seq", "id", "parent_chain") == [(2, "lost", None), (2, "lost", first["chain"])]


@pytest.mark.parametrize("is_lost", [False, True], ids=["restart", "cursor of 0.9.0"])
def test_a_survey_outlasts_a_restart_and_a_lost_cursor(node, sqlite, is_lost):
    names = [f"n{number}" for number in range(3000)]
    top_up(node, range(3000), names)
    losses = [1]

    def respond(method, path, body):
        if "cursor=" in path and losses and losses.pop():
            node.stop()
            wait_strict([node.start()])
            path = path.replace("cursor=", "cursor=-") if is_lost else path
        return forward(node, method, path, body)
    with balancer(respond) as proxy:
        run = run_at(proxy, "ledger", "export", sqlite.location)
    assert run.returncode == 0 and ("HTTP 400" in run.stderr) == is_lost, run.stderr
    assert sqlite.rows("provisional") == []


def test_a_survey_stores_again_what_a_failover_has_lost(cluster, clock, postgres):
    postgres.start()
    database = postgres.create()
    node, = start_enabled(cluster, environment=clock.environment)
    Resending(RespBudgets(node)).set("acme", 100, "month")
    clock.move_to("2031-02-01T00:05")
    lost = []

    def respond(method, path, body):
        if path.startswith("/v1/ledger/due?db=1&") and not lost:
            lost.extend(database.rows("provisional"))
            database.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() "
                             "AND datname = current_database(); DELETE FROM quipu_ledger WHERE provisional")
        return forward(node, method, path, body)
    with balancer(respond) as proxy:
        assert eventually(lambda: export(proxy, database)["complete_until"] > "2031-02-01")
    assert brief(lost, "type") == [("expiry",), ("renewal",)]
    assert database.rows("provisional") == lost


# --- Shards, regions and load balancers


def hiding_members(nodes, respond):
    """Replaces the nodes' addresses in all responses with ones where nothing listens."""
    hidden = {f'"{node.id}"'.encode(): f'"127.0.0.1:{free_port()}"'.encode() for node in nodes}

    def respond_with_others(method, path, body):
        status, text = respond(method, path, body)
        for address, other in hidden.items():
            text = text.replace(address, other)
        return status, text
    return respond_with_others


def round_robin(nodes):
    turns = itertools.cycle(nodes)
    return balancer(hiding_members(nodes, lambda *request: forward(next(turns), *request)))


def test_all_shards(cluster, database):
    shards = start_shards(cluster, 2, 1, *FLAGS)
    first, second = all_nodes(shards)
    names = ["{" + shard.key() + "}" for shard in shards]
    wait_probes([first, second])
    assert output_at(first, "ledger", "enable").count("ledger: enabled") == 2
    top_up(first, range(3), [names[0]])
    top_up(second, range(3, 5), [names[1]])
    assert export(first, database)["rows"] == 5
    assert set(complete_until(database)) == {("0-8191", ""), ("8192-16383", "")}

    top_up(first, [5], [names[0]])
    top_up(second, [6], [names[1]])
    with round_robin([first, second]) as proxy:
        assert export(proxy, database)["rows"] == 2

    before = complete_until(database)
    second.kill()
    top_up(first, [7], [names[0]])
    assert "of shard 8192-16383" in export_error(first, database, "--timeout", "1s", status=1)
    check_top_ups(database, 8)
    after = complete_until(database)
    assert after["0-8191", ""] > before["0-8191", ""] and after["8192-16383", ""] == before["8192-16383", ""]
    assert min(after.values()) >= min(before.values())  # what was final stays final
    assert run_at(first, "ledger", "status", "--check").returncode == 1


def test_two_regions(cluster, database):
    (east,), west = start_regions(cluster, 1, 2)
    output_at(east, "ledger", "enable")
    eventually(lambda: all(node.http.get("/v1/ledger").json["enabled"] for node in west))
    top_up(east, range(3), ["eastern"])
    top_up(west[0], range(3, 5), ["western"])
    with round_robin([east, *west]) as proxy:
        assert export(proxy, database)["rows"] == 5
    before = complete_until(database)
    assert set(before) == {("", "east"), ("", "west")} and min(before.values()) > NEVER

    east.kill()  # so that only the west has the next row
    top_up(west[0], [5], ["western"])
    west[1].kill()
    wait_strict([east.start()])
    top_up(east, [6], ["eastern"])
    assert "in region west" in export_error(east, database, "--timeout", "2s", status=1)
    check_top_ups(database, 7)
    after = complete_until(database)
    assert after["", "west"] == before["", "west"] and after["", "east"] > before["", "east"]

    west[0].kill()
    for node in west:
        forget(east, node, "--override-vote")
    assert export(east, database)["complete_until"] > after["", "east"]
    assert set(complete_until(database)) == {("", "east")}


def test_a_region_that_is_down_since_a_restart_keeps_periods_open(cluster, sqlite):
    (east,), (west,) = start_regions(cluster, 1, 1)
    output_at(east, "ledger", "enable")
    top_up(east, range(2))
    wait_digests([east, west])
    west.kill()
    east.stop()
    wait_strict([east.start()])
    assert "gave up" in export_error(east, sqlite, "--timeout", "1s", status=1)
    check_top_ups(sqlite, 2)
    assert min(complete_until(sqlite).values()) == NEVER
    wait_strict([west.start()])
    assert export(east, sqlite)["complete_until"] > NEVER
    assert set(complete_until(sqlite)) == {("", "east"), ("", "west")}


# --- enable, disable and status


def test_enable_status_and_disable(cluster, sqlite):
    node, = start(cluster, 1)
    assert output_at(node, "ledger", "status") == "ledger: disabled\n"
    assert "not enabled" in output_at(node, "ledger", "status", "--check", status=1)
    assert "when full: summarize" in output_at(node, "ledger", "enable", "--when-full", "summarize")
    assert "when full: summarize" in output_at(node, "ledger", "enable")
    top_up(node, range(2))
    assert json.loads(output_at(node, "ledger", "status", "--check", "--json"))["waiting"] == 2
    assert "has waited" in eventually(
        lambda: output_at(node, "ledger", "status", "--check", "--max-age", "1ms", status=1))

    assert "2 rows are still in memory" in run_at(node, "ledger", "disable").stderr
    assert "not enabled" in export_error(node, sqlite, status=1)
    check_top_ups(sqlite, 2)
    output_at(node, "ledger", "enable")
    top_up(node, [2])
    assert output_at(node, "ledger", "disable", "--discard") == "ledger: disabled\n"
    assert waiting(node) == 0


def test_status_warns_before_the_ledger_is_full(cluster):
    node, = start_enabled(cluster, 1, "--max-memory", "32mb")
    top_up(node, range(node.http.get("/v1/ledger").json["waiting_max"] // 4 + 1))
    assert "over a quarter full" in output_at(node, "ledger", "status", "--check", status=1)


def test_a_refused_login_is_not_retried(cluster, sqlite, tmp_path):
    users, token = tmp_path / "users", tmp_path / "token"
    token.write_text(run_quipu("create-token", users, "api", "writer", "acme").stdout)
    node = cluster.new("--users-file", users).start(wait=False)
    eventually(lambda: node.http.get("/readyz").status == 200)
    for options in (), ("--token-file", token):
        assert "needs a writer with all keys" in export_error(node, sqlite, *options, status=1)


@pytest.mark.parametrize("words, message", [
    ("explain", "enable, disable, status, export, statement, balances"),
    ("export", "QUIPU_LEDGER_DATABASE"),
    ("export a.db b.db", "too many arguments"),
    ("export a.db --db 1", "--db does not apply to export"),
    ("export a.db --follow --timeout 5s", "never gives up"),
    ("export a.db --timeout soon", "--timeout"),
    ("enable --discard", "--discard does not apply to enable"),
    ("enable --when-full drop", "refuse or summarize"),
    ("status --max-age old", "--max-age")])
def test_usage_errors(words, message):
    run = run_quipu("ledger", *words.split(), "--port", free_port())
    assert run.returncode == 2 and message in run.stderr, run.stderr
