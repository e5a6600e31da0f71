# SPDX-License-Identifier: Apache-2.0
"""The databases of the ledger's tests: a SQLite file and a private PostgreSQL, behind one interface.

Import the fixtures `postgres` and `database`. A test that takes `database` runs once for each kind.
"""
import contextlib
import itertools
import json
import os
import pwd
import shutil
import signal
import sqlite3
import subprocess
import tempfile
from decimal import Decimal
from pathlib import Path

import pytest

from cluster import QUIPU, clean_environment, free_port
from programs import install, missing
from waiting import eventually

COLUMNS = ("budget", "db", "chain", "seq", "at", "type", "id", "amount", "meters", "user_name", "change", "balance",
           "purchased", "detail", "parent_chain", "parent_seq", "provisional")


def postgres_programs() -> Path:
    """Debian keeps the server's programs out of PATH."""
    install("postgres")
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres"), key=lambda path: float(path.parts[-3]))
    return found[-1].parent if found else missing("PostgreSQL is not installed")


class Postgres:
    """A server that listens on a Unix socket in its own directory, and on loopback if it has a `port`. Its superuser is
    `quipu`. With `standby_of`, it starts from a base backup of that server, and follows it."""

    def __init__(self, port=None, standby_of=None):
        self.programs = postgres_programs()
        self.port, self.address = port or 5432, "127.0.0.1" if port else ""
        self.folder = Path(tempfile.mkdtemp(prefix="quipu-pg-"))  # pytest's folders are closed to other users
        self.account = {}
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root
            nobody = pwd.getpwnam("nobody")
            os.chown(self.folder, nobody.pw_uid, nobody.pw_gid)
            self.account = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
        self.process = None
        self.numbers = itertools.count()
        if standby_of:
            self.run("pg_basebackup", "--no-sync", "--checkpoint=fast", "--write-recovery-conf", "--pgdata=data",
                     "--dbname", standby_of.url("postgres"))
        else:
            self.initialize()

    def run(self, program, *words):
        done = subprocess.run([self.programs / program, *words], cwd=self.folder, capture_output=True, text=True,
                              **self.account)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def initialize(self):
        self.run("initdb", "--no-sync", "--auth=trust", "--username=quipu", "--encoding=UTF8", "--locale=C", "data")

    def start(self):
        """The time zone and date style are unusual, so that nothing depends on the defaults."""
        def is_ready():
            if self.process is None or self.process.poll() is not None:  # it exits while killed backends remain
                with open(self.folder / "log", "a") as log:
                    self.process = subprocess.Popen(
                        [self.programs / "postgres", "-D", "data", "-k", self.folder, "-p", str(self.port),
                         "-c", f"listen_addresses={self.address}",
                         "-c", "fsync=off", "-c", "timezone=Asia/Kolkata", "-c", "datestyle=German"],
                        cwd=self.folder, stdout=log, stderr=log, **self.account)
            return self.psql("postgres", "SELECT 1", check=False) == "1"
        eventually(is_ready, 30, "PostgreSQL accepts connections")

    def kill(self):
        """An immediate shutdown: all processes exit without a checkpoint, and the next start recovers from the WAL."""
        if self.process is not None:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()
            self.process = None

    def remove(self):
        self.kill()
        shutil.rmtree(self.folder)

    @contextlib.contextmanager
    def frozen(self):
        """Stops all its processes. The kernel still accepts connections and data for them."""
        pid = self.process.pid
        os.kill(pid, signal.SIGSTOP)
        children = [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
        try:
            for child in children:
                os.kill(child, signal.SIGSTOP)
            yield
        finally:
            for stopped in *children, pid:
                os.kill(stopped, signal.SIGCONT)

    def promote(self):
        assert self.psql("postgres", "SELECT pg_promote()") == "t"

    def configure(self, name, value):
        self.psql("postgres", f"ALTER SYSTEM SET {name} = '{value}'; SELECT pg_reload_conf()")
        eventually(lambda: self.psql("postgres", f"SHOW {name}") == value)

    def upgrade(self):
        """Runs pg_upgrade. Even within one version, it moves the data into a new cluster."""
        self.process.send_signal(signal.SIGINT)
        self.process.wait()
        old = (self.folder / "data").rename(self.folder / f"old{next(self.numbers)}")
        self.initialize()
        self.run("pg_upgrade", "--no-sync", "--username=quipu", "--old-bindir", self.programs, "--old-datadir", old,
                 "--new-datadir=data")
        self.start()

    def url(self, name, user="quipu"):
        return f"postgresql://{user}@/{name}?host={self.folder}" + (f"&port={self.port}" if self.address else "")

    def psql(self, name, sql, check=True):
        done = subprocess.run([self.programs / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", self.url(name)], input=sql,
                              capture_output=True, encoding="utf-8", env={"PGCLIENTENCODING": "UTF8", "PGTZ": "UTC"})
        assert done.returncode == 0 or not check, done.stderr
        return done.stdout.strip()

    def create(self, options=""):
        name = f"ledger{next(self.numbers)}"
        self.psql("postgres", f"CREATE DATABASE {name} {options}")
        return PostgresDatabase(self, name)


class Database:
    """`location` is the operand of `quipu ledger`. `query` returns a dict for each row."""
    kind: str
    location: str
    at_as_text: str

    def query(self, sql):
        raise NotImplementedError

    def create_tables(self):
        """An export creates them before it contacts a node. This one finds none, and is stopped."""
        words = [QUIPU, "ledger", "export", self.location, "--follow", "--node", f"127.0.0.1:{free_port()}"]
        with subprocess.Popen(words, stderr=subprocess.PIPE, text=True, env=clean_environment()) as exporter:
            line = exporter.stderr.readline()
            exporter.kill()
        assert "exporting to" in line, line

    def rows(self, where="true"):
        """The ledger in the order of budget and time, with the same Python types for both kinds."""
        columns = ", ".join(f"{self.at_as_text} AS at" if name == "at" else
                            f"CAST({name} AS text) AS {name}" if name in ("meters", "detail") else name
                            for name in COLUMNS)
        rows = self.query(f"SELECT {columns} FROM quipu_ledger WHERE {where} ORDER BY budget, db, at, seq")
        for row in rows:
            row["provisional"] = bool(row["provisional"])
            for names, convert in (("amount", "change", "balance", "purchased"), Decimal), \
                                  (("meters", "detail"), json.loads):
                row.update({name: convert(row[name]) for name in names if row[name] is not None})
        return rows


class SqliteDatabase(Database):
    kind = "sqlite"
    at_as_text = "at"

    def __init__(self, path):
        self.path = path
        self.location = str(path)

    def connect(self):
        return contextlib.closing(sqlite3.connect(self.path, timeout=30, isolation_level=None))

    def execute(self, script):
        with self.connect() as connection:
            connection.executescript(script)

    def query(self, sql):
        with self.connect() as connection:
            connection.row_factory = sqlite3.Row
            try:
                return [dict(row) for row in connection.execute(sql)]
            except sqlite3.OperationalError as error:  # so that `eventually` can wait for a table
                raise AssertionError(error) from error

    def another(self):
        return SqliteDatabase(self.path.with_name("another-" + self.path.name))

    def copy(self):
        copied = SqliteDatabase(self.path.with_name("copied-" + self.path.name))
        with self.connect() as source, copied.connect() as target:
            source.backup(target)
        return copied


class PostgresDatabase(Database):
    kind = "postgresql"
    at_as_text = """to_char(at, 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')"""

    def __init__(self, server, name):
        self.server = server
        self.name = name
        self.location = server.url(name)

    def execute(self, script):
        self.server.psql(self.name, script)

    def query(self, sql):
        found = self.server.psql(self.name, f"SELECT json_agg(found) FROM ({sql}) found")
        return json.loads(found or "[]", parse_float=Decimal)

    def another(self):
        return self.server.create()

    def copy(self):
        return self.server.create(f"TEMPLATE {self.name}")

    def on(self, server):
        """The database of the same name, as on a standby."""
        return PostgresDatabase(server, self.name)

    def restore_on(self, server):
        """Loads a dump into a new database."""
        restored = server.create()
        restored.execute(self.server.run("pg_dump", self.location))
        return restored


@pytest.fixture(scope="module")
def postgres():
    server = Postgres()
    try:
        server.start()
        yield server
    finally:
        server.remove()


@pytest.fixture(params=["sqlite", "postgresql"])
def database(request, tmp_path):
    """An empty database, without the ledger's tables."""
    if request.param == "sqlite":
        yield SqliteDatabase(tmp_path / "ledger.db")
        return
    server = request.getfixturevalue("postgres")
    server.start()  # an earlier test may have killed it
    created = server.create()
    yield created
    server.psql("postgres", f"DROP DATABASE {created.name} (FORCE)", check=False)  # before its files reach the disk
