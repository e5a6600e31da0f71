# SPDX-License-Identifier: Apache-2.0
"""How the ledger's commands treat their database: failovers, poolers, upgrades, deadlines, locations and rights."""
import contextlib
import json
import os
import pwd
import shutil
import socket
import stat
import subprocess
import tempfile
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

import test_ledger_export
import test_partition
from cluster import QUIPU, clean_environment, free_port
from programs import needs
from releases import release
from support import ledger
from support.cli import output_at, run_at, run_quipu
from support.hosts import inside
from support.ledger import Postgres, SqliteDatabase
from support.pgbouncer import PgBouncer
from test_ledger_export import (NEVER, check_top_ups, complete_until, export, export_error, start_enabled, top_up,
                                wait_message, wait_top_ups, waiting)
from waiting import SLOW, always, eventually, pass_time

database, postgres, network = ledger.database, ledger.postgres, test_partition.network  # fixtures
node, sqlite, follow = test_ledger_export.node, test_ledger_export.sqlite, test_ledger_export.follow

HIDE_SYSTEM_IDENTIFIER = """REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC;
    GRANT SELECT, INSERT, UPDATE, DELETE ON quipu_ledger, quipu_ledger_state TO feeder"""
COMMIT_WAITS = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


@pytest.fixture
def new_server(stack):
    def start_server(**options):
        server = Postgres(**options)
        stack.callback(server.remove)
        server.start()
        return server
    return start_server


@pytest.fixture
def new_pooler(stack):
    def start_pooler(database):
        pooler = PgBouncer(database.server, database)
        stack.callback(pooler.kill)
        return pooler
    return start_pooler


def at(location):
    return SimpleNamespace(location=location)


def on_hosts(database, *servers):
    return at(f"postgresql://quipu@/{database.name}?host={','.join(str(server.folder) for server in servers)}")


def as_feeder(database):
    return at(database.server.url(database.name, "feeder"))


def balance(database):
    run = run_quipu("ledger", "statement", database.location, "acme", "--format", "json")
    assert run.returncode == 0, run.stderr
    return json.loads(run.stdout)["closing"]


def identity_row(database):
    return database.query("SELECT value FROM quipu_ledger_state WHERE name = 'identity'")


def wait_idle(node, database):
    """Until a follower has finished its first pass over all budgets."""
    def is_idle():
        before = identity_row(database)
        pass_time(0.5)
        return waiting(node) == 0 and complete_until(database).get(("", ""), NEVER) > NEVER and \
            identity_row(database) == before
    eventually(is_idle, 20, "the exporter is idle")


@contextlib.contextmanager
def takes(at_most):
    start = time.monotonic()
    yield
    assert time.monotonic() - start < at_most * SLOW


@contextlib.contextmanager
def locked(database):
    if database.kind == "sqlite":
        with database.connect() as connection:
            connection.execute("BEGIN IMMEDIATE")
            yield
        return
    with subprocess.Popen([database.server.programs / "psql", "-XqAt", database.location], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as session:
        print("BEGIN; LOCK quipu_ledger; SELECT 'locked';", file=session.stdin, flush=True)
        assert session.stdout.readline() == "locked\n"
        yield


# --- A synchronous standby


@pytest.fixture
def replicated(node, new_server):
    """A claimed database with a synchronous standby, and settings that the exporter must override."""
    primary = new_server()
    database = primary.create()
    export(node, database)
    standby = new_server(standby_of=primary)
    primary.configure("synchronous_standby_names", "*")
    database.execute(f"ALTER DATABASE {database.name} SET client_min_messages = error;"
                     f"ALTER DATABASE {database.name} SET synchronous_commit = local")
    return database, primary, standby


@pytest.mark.parametrize("fault", ["crash", "cancel", "terminate"])
def test_rows_that_the_standby_lacks_are_not_acknowledged(node, replicated, follow, fault):
    database, primary, standby = replicated
    exporter = follow(on_hosts(database, primary, standby), node)
    wait_idle(node, database)
    standby.kill()
    top_up(node, range(20))
    eventually(lambda: primary.psql("postgres", f"SELECT pid {COMMIT_WAITS}"), 10)
    if fault == "crash":
        primary.psql("postgres", "CHECKPOINT")
        primary.kill()
        primary.start()
    else:
        primary.psql("postgres", f"SELECT pg_{fault}_backend(pid) {COMMIT_WAITS}")
        wait_message(exporter, "COMMIT warned: canceling")
    wait_top_ups(database, 20)
    eventually(lambda: primary.psql("postgres", f"SELECT pid {COMMIT_WAITS}"), 20, "the retry waits too")
    always(lambda: waiting(node) == 20, 2)

    primary.kill()
    standby.start()
    standby.promote()
    wait_top_ups(database.on(standby), 20)
    eventually(lambda: waiting(node) == 0)


def test_a_page_that_is_stored_already_waits_for_the_standby(node, replicated, follow):
    """The commit inserts no row, and is not the first of its connection."""
    database, primary, standby = replicated
    top_up(node, range(3))
    page = node.http.get("/v1/ledger").json["rows"]
    replays, acknowledged = [], []

    def respond(method, path, body):
        acknowledged.extend(json.loads(body)["keys"] if path.startswith("/v1/ledger/ack") else [])
        status, text = test_ledger_export.forward(node, method, path, body)
        if replays and path.startswith("/v1/ledger?limit=4000"):
            text = json.dumps(json.loads(text) | {"rows": replays.pop(), "waiting": 3}).encode()
        return status, text
    with test_ledger_export.balancer(respond) as proxy:
        follow(database, proxy)
        wait_idle(node, database)
        standby.kill()
        replays.append(page)
        eventually(lambda: primary.psql("postgres", f"SELECT pid {COMMIT_WAITS}"), 10)
        assert len(acknowledged) == 3
        standby.start()
        eventually(lambda: len(acknowledged) == 6, 20)


def test_a_commit_that_waits_for_the_standby_honours_the_timeout(node, replicated):
    database, primary, standby = replicated
    standby.kill()
    top_up(node, range(3))
    for message in "has not answered COMMIT", "lock timeout":
        with takes(at_most=6):
            assert message in export_error(node, database, "--timeout", "2s", status=1)
    assert waiting(node) == 3
    standby.start()
    assert export(node, database)["rows"] == 3


def test_a_follower_leaves_a_primary_whose_standby_was_promoted(node, replicated, follow):
    database, primary, standby = replicated
    follow(on_hosts(database, primary, standby), node)
    wait_idle(node, database)
    standby.promote()
    top_up(node, range(3))
    eventually(lambda: check_top_ups(database.on(standby), 3), 60)


def test_an_idle_follower_does_not_write_each_second(node, database, follow):
    follow(database, node)
    wait_idle(node, database)
    before = identity_row(database)
    always(lambda: identity_row(database) == before, 3)


# --- Several hosts


def test_the_exporter_finds_the_primary_and_readers_take_a_standby(node, new_server):
    primary = new_server()
    database = primary.create()
    standby = new_server(standby_of=primary)
    top_up(node, range(3))
    run = run_at(node, "ledger", "export", on_hosts(database, standby, primary).location)
    assert (run.returncode, run.stderr) == (0, "")
    eventually(lambda: check_top_ups(database.on(standby), 3))
    primary.kill()
    assert balance(on_hosts(database, primary, standby)) == "3"
    assert "read-only" in export_error(node, database.on(standby), "--timeout", "1s", status=1)


def test_a_standby_is_promoted_behind_a_pooler(node, new_server, new_pooler):
    primary = new_server()
    database = primary.create()
    export(node, database)
    standby = new_server(standby_of=primary)
    pooler = new_pooler(database.on(standby))
    assert run_quipu("ledger", "balances", pooler.location).returncode == 0
    primary.kill()
    standby.promote()
    top_up(node, range(3))
    assert export(node, pooler, "--timeout", "5s")["rows"] == 3


def test_a_host_drops_all_packets(cluster, network, new_server, follow):
    with inside(network.add_host(1)):
        node, = start_enabled(cluster)
        primary = new_server(port=free_port())
        database = primary.create()
        standby = new_server(port=free_port(), standby_of=primary)
        both = at(f"postgresql://quipu@127.0.0.1:{primary.port},127.0.0.1:{standby.port}/{database.name}")
        follow(both, node)
        wait_idle(node, database)
        wait_idle(node, database.on(standby))
        subprocess.run([needs("nft"), "-f", "-"], text=True, check=True, input=(
            "table ip loss { chain input { type filter hook input priority 0; "
            f"tcp dport {primary.port} drop; tcp sport {primary.port} drop; }}; }}"))
        standby.promote()
        with takes(at_most=60):
            top_up(node, range(3))
            assert run_quipu("ledger", "balances", both.location).returncode == 0
            with takes(at_most=6):
                output_at(node, "ledger", "export", both.location.replace(str(standby.port), str(primary.port)) +
                          "?connect_timeout=0", "--timeout", "3s", status=1)
            eventually(lambda: check_top_ups(database.on(standby), 3), 60)


# --- Deadlines


def test_a_lock_honours_the_timeout(node, database):
    export(node, database)
    top_up(node, range(3))
    with locked(database), takes(at_most=6):
        error = export_error(node, database, "--timeout", "3s", status=1)
    assert "lock" in error and "gave up" in error and waiting(node) == 3


def test_a_lock_ends_the_wait_of_a_follower_and_of_a_reader(node, postgres, follow):
    postgres.start()
    database = postgres.create()
    exporter = follow(database, node)
    wait_idle(node, database)
    with locked(database), takes(at_most=30):
        top_up(node, range(3))
        run = run_quipu("ledger", "balances", database.location)
        assert run.returncode == 1 and "lock timeout" in run.stderr
        wait_message(exporter, "lock timeout")
    wait_top_ups(database, 3)


def wait_sleeping(server):
    eventually(lambda: server.psql("postgres", "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), 10)


def slow_down_reads(database, seconds):
    """The first query of the ledger's rows in each transaction takes this long."""
    database.execute(f"""
        CREATE FUNCTION delay() RETURNS boolean LANGUAGE sql AS $$
            SELECT pg_sleep({seconds}) WHERE current_setting('test.slept', true) IS DISTINCT FROM 'yes';
            SELECT set_config('test.slept', 'yes', true) = 'yes' $$;
        ALTER TABLE quipu_ledger RENAME TO stored;
        CREATE VIEW quipu_ledger AS SELECT * FROM stored WHERE (SELECT delay())""")


def test_a_reader_waits_for_a_slow_query(node, postgres):
    postgres.start()
    database = postgres.create()
    top_up(node, range(3))
    export(node, database)
    slow_down_reads(database, 35)
    assert balance(database) == "3"


def test_a_reader_leaves_a_frozen_server(node, new_server):
    database = new_server().create()
    top_up(node, range(3))
    export(node, database)
    slow_down_reads(database, 600)
    with subprocess.Popen([QUIPU, "ledger", "balances", database.location], stdout=subprocess.DEVNULL, text=True,
                          stderr=subprocess.PIPE, env=clean_environment()) as reader:
        try:
            wait_sleeping(database.server)
            with database.server.frozen():
                assert reader.wait(30 * SLOW) == 1 and "has not answered" in reader.stderr.read()
        finally:
            reader.kill()


def test_a_reader_leaves_a_pooler_whose_server_is_frozen(node, new_server, new_pooler):
    database = new_server().create()
    pooler = new_pooler(database)
    export(node, pooler)
    with database.server.frozen(), takes(at_most=40):
        run = run_quipu("ledger", "balances", pooler.location)
    assert run.returncode == 1 and "has not answered" in run.stderr


def test_a_frozen_server_honours_the_timeout(node, new_server):
    """First within a statement, and then before the login."""
    database = new_server().create()
    export(node, database)
    top_up(node, range(4000))
    database.execute("""
        CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
        CREATE TRIGGER delay BEFORE INSERT ON quipu_ledger EXECUTE FUNCTION delay()""")
    words = [QUIPU, "ledger", "export", database.location, "--timeout", "3s", "--node", node.id]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True, env=clean_environment()) as exporter:
        try:
            wait_sleeping(database.server)
            with database.server.frozen():
                assert exporter.wait(6 * SLOW) == 1 and "has not answered" in exporter.stderr.read()
                with takes(at_most=6):
                    assert "timeout expired" in export_error(node, database, "--timeout", "3s", status=1)
        finally:
            exporter.kill()
    assert waiting(node) == 4000


# --- Which database


@pytest.mark.parametrize("is_hidden", [False, True], ids=["system_identifier", "hidden_system_identifier"])
def test_a_dump_with_the_same_oids_is_another_database(node, new_server, is_hidden):
    first, second = new_server(), new_server()
    for server in first, second:
        server.psql("postgres", "CREATE ROLE feeder LOGIN")
    database = first.create()
    database.create_tables()
    database.execute(HIDE_SYSTEM_IDENTIFIER if is_hidden else HIDE_SYSTEM_IDENTIFIER.partition(";")[2])
    export(node, as_feeder(database))
    restored = database.restore_on(second)
    oid = "SELECT oid FROM pg_database WHERE datname = current_database()"
    assert restored.query(oid) == database.query(oid)
    top_up(node, range(3))
    for _ in range(2):
        assert "--take-over" in export_error(node, as_feeder(restored), status=2)
    database.execute("VACUUM (FULL, FREEZE)")
    assert export(node, as_feeder(database))["rows"] == 3
    export(node, as_feeder(restored), "--take-over")
    export(node, as_feeder(restored))
    assert "--take-over" in export_error(node, as_feeder(database), status=2)


@pytest.mark.parametrize("kind", ["dump", "copy", "another"])
def test_a_pooler_is_switched_to_another_database(node, new_server, new_pooler, follow, kind):
    server = new_server()
    database = server.create()
    top_up(node, range(2))
    export(node, database)
    other = database.restore_on(new_server()) if kind == "dump" else getattr(database, kind)()
    pooler = new_pooler(database)
    exporter = follow(pooler, node)
    top_up(node, [2])
    wait_top_ups(database, 3)
    wait_idle(node, database)
    pooler.switch_to(other)
    top_up(node, range(3, 5))
    assert exporter.wait(20) == 2
    wait_message(exporter, "--take-over")
    assert waiting(node) == 2 and not other.rows("seq > 2")


def test_the_export_continues_after_pg_upgrade(node, new_server, follow):
    server = new_server()
    database = server.create()
    top_up(node, range(2))
    export(node, database)
    copy = database.copy()
    database.execute("VACUUM (FULL, FREEZE)")
    identifier = "SELECT system_identifier FROM pg_control_system()"
    before = database.query(identifier)
    server.upgrade()
    assert database.query(identifier) != before
    top_up(node, [2])
    assert "--take-over" in export_error(node, copy, status=2)
    assert export(node, database)["rows"] == 1

    follow(database, node)
    wait_idle(node, database)
    server.upgrade()
    top_up(node, [3])
    wait_top_ups(database, 4)


def test_a_dump_that_is_restored_in_place_is_the_same_database(node, postgres):
    postgres.start()
    database = postgres.create()
    export(node, database)
    database.execute(postgres.run("pg_dump", "--clean", database.location))
    top_up(node, range(2))
    assert export(node, database)["rows"] == 2


def test_a_database_of_0_9_0_needs_no_take_over(node, database):
    top_up(node, range(2))
    subprocess.run([release("0.9.0"), "ledger", "export", database.location, "--node", node.id], check=True,
                   env=clean_environment())
    copy = database.copy()
    top_up(node, [2])
    assert "--take-over" in export_error(node, copy, status=2)
    assert export(node, database)["rows"] == 1


# --- Locations and passwords


@pytest.mark.parametrize("action", [["export"], ["statement", "acme"], ["balances"]], ids=lambda words: words[0])
@pytest.mark.parametrize("location, message", [
    *((text, "SQLite file, or a URL") for text in (
        "Host=localhost;Password=hush", "Server=localhost;Uid=ann;Pwd=hush", "service=billing", " user = ann",
        "Data Source=/tmp/ledger.db", "pgsql:host=localhost", "jdbc:postgresql:billing", "sqlite:ledger.db",
        "ann:hush@localhost", "POSTGRESQL://ann:hush@localhost/billing", "$DATABASE_URL", "a/b;PASSWORD=hush")),
    ("postgresql://ann:hush@127.0.0.1:{port}/billing?pgbouncer=true", 'no option "pgbouncer"'),
    ("postgresql://127.0.0.1:{port}/billing?password=hush&schema=public", 'no option "schema"'),
    ("postgresql://127.0.0.1:{port}/billing?connect_timeout=soon", "not a number of seconds"),
    ("postgresql://127.0.0.1:{port}/billing&password=hush", "percent-encoded"),
    ("postgresql://ann:1/x?hush=hush@127.0.0.1:{port}/billing", "percent-encoded")])
def test_a_connection_string_is_refused(tmp_path, monkeypatch, action, location, message):
    monkeypatch.chdir(tmp_path)
    node = ["--port", free_port()] if action == ["export"] else []
    run = run_quipu("ledger", action[0], location.format(port=free_port()), *action[1:], *node)
    assert run.returncode == (2 if node else 1) and message in run.stderr
    assert "hush" not in run.stdout + run.stderr and not os.listdir(tmp_path)


def test_a_connection_string_in_place_of_the_action_is_not_shown():
    run = run_quipu("ledger", "Host=localhost;Password=hush", "--port", free_port())
    assert run.returncode == 2 and "hush" not in run.stderr


@pytest.mark.parametrize("path", ["./a=b.db", "./10:00.db", "years/year=2031.db"])
def test_a_path_may_look_like_a_connection_string(tmp_path, monkeypatch, path):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "years").mkdir()
    SqliteDatabase(path).create_tables()
    assert (tmp_path / path).exists()


@pytest.mark.parametrize("words", [
    "ledger export postgresql://ann:hush@{address}/billing --port {port}",
    "ledger statement postgres://{address}/billing?user=ann&password=hush acme",
    "ledger balances postgres://ann:hu?sh@{address}/billing?sslpassword=hush",
    "import redis://ann:hush@{address} --port {port}",
    "import rediss://hush@{address}/1 --port {port}"])
def test_the_process_list_shows_no_password(node, words):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(10)
        address = f"127.0.0.1:{server.getsockname()[1]}"
        with subprocess.Popen([QUIPU, *words.format(address=address, port=node.port).split()],
                              env=clean_environment()) as process:
            try:
                with server.accept()[0]:
                    shown = Path(f"/proc/{process.pid}/cmdline").read_text().partition("://")[2]
            finally:
                process.kill()
    assert shown and "hu" not in shown and "sh" not in shown


def test_postgresql_gets_the_password_that_is_hidden(node, new_server):
    server = new_server()
    database = server.create()
    database.execute("CREATE ROLE ann LOGIN SUPERUSER PASSWORD 'hu@sh'")
    (server.folder / "data" / "pg_hba.conf").write_text("local all ann scram-sha-256\nlocal all quipu trust\n")
    server.kill()
    server.start()
    export(node, at(server.url(database.name, "ann:hu%40sh")))
    assert "password" in export_error(node, at(server.url(database.name, "ann:other")), "--timeout", "1s", status=1)


# --- Rights to a SQLite file


def test_a_new_file_is_private_and_an_existing_one_keeps_its_mode(node, sqlite):
    def modes():
        return [stat.S_IMODE(os.stat(sqlite.location + suffix).st_mode) for suffix in ("", "-wal", "-shm")]
    mask = os.umask(0)
    try:
        export(node, sqlite)
    finally:
        os.umask(mask)
    assert modes() == [0o600] * 3
    sqlite.path.chmod(0o640)
    export(node, sqlite)
    assert modes()[0] == 0o640


@pytest.fixture
def shared(node):
    """A ledger that the user nobody can only read, and a function that starts a command as that user."""
    if os.geteuid() != 0:
        pytest.skip("changing the user needs root")
    nobody = pwd.getpwnam("nobody")
    with tempfile.TemporaryDirectory(prefix="quipu-shared?#%41-") as folder:  # pytest's folders are closed to others
        os.chmod(folder, 0o755)
        program = shutil.copy(QUIPU, folder)
        database = SqliteDatabase(Path(folder) / "ledger.db")
        top_up(node, range(3))
        export(node, database)
        database.path.chmod(0o644)

        def start_reader(action, location, *words):
            return subprocess.Popen([program, "ledger", action, location, *words, "--format", "json"], text=True,
                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=clean_environment(),
                                    user=nobody.pw_uid, group=nobody.pw_gid, extra_groups=[])
        yield database, start_reader


def read_balance(start_reader, location):
    reader = start_reader("statement", location, "acme")
    output, error = reader.communicate(timeout=30)
    assert reader.returncode == 0, error
    return json.loads(output)["closing"]


@pytest.mark.parametrize("folder_mode", [0o755, 0o777], ids=["closed_folder", "open_folder"])
def test_a_user_who_can_only_read_gets_a_statement(node, shared, follow, folder_mode):
    database, start_reader = shared
    folder = database.path.parent
    folder.chmod(folder_mode)
    assert read_balance(start_reader, database.location) == "3"  # -wal and -shm are still private
    subprocess.run([needs("sqlite3"), "ledger.db", ".backup copy.db"], cwd=folder, check=True, umask=0o022)
    for name in "ledger.db", "copy.db":
        assert read_balance(start_reader, folder / name) == "3"
    assert not list(folder.glob("*.db-*"))

    follow(database, node)
    top_up(node, [3])
    wait_idle(node, database)
    assert read_balance(start_reader, database.location) == "4"


def test_a_reader_does_not_skip_rows_that_it_cannot_read(shared):
    database, start_reader = shared
    with database.connect() as connection:
        connection.execute("DELETE FROM quipu_ledger WHERE seq = 3")
        os.chmod(database.location + "-wal", 0o600)
        reader = start_reader("balances", database.location)
        assert "ledger.db-wal" in reader.communicate(timeout=30)[1] and reader.returncode == 1


@pytest.mark.parametrize("is_rewritten", [False, True], ids=["export", "checkpoint"])
def test_the_file_is_written_while_such_a_user_reads(node, shared, is_rewritten):
    database, start_reader = shared
    top_up(node, range(3, 20000))
    export(node, database)
    assert database.query("PRAGMA wal_checkpoint") and not os.path.exists(database.location + "-wal")
    with start_reader("statement", database.location, "acme") as reader:
        start = reader.stdout.read(1)  # the full pipe now stops it
        top_up(node, [20000])
        export(node, database)
        if is_rewritten:
            database.query("PRAGMA wal_checkpoint")
        output, error = start + reader.stdout.read(), reader.stderr.read()
    if is_rewritten:
        assert reader.returncode == 1 and "changed while it was read" in error
    else:
        assert reader.returncode == 0 and json.loads(output)["closing"] == "20000"
