# SPDX-License-Identifier: Apache-2.0
"""Starts a PostgreSQL primary and its standbys, and speaks enough of its protocol to run prepared statements."""
import contextlib
import os
import pwd
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any, Iterator

from servers import (HOST, TIMEOUT_S, TMPFS, BenchError, Config, LinkDelay, Process, Product, helper, process_seconds,
                     reserve_port)

ENVIRONMENT = {"PATH": os.defpath}  # without variables such as PGDATA
SERVER_SETTINGS = f"""listen_addresses = '{HOST}'
unix_socket_directories = ''
shared_buffers = 256MB
max_wal_size = 1GB
wal_sync_method = fdatasync
synchronous_commit = on
"""
# Prepared statements keep one plan, which must use the indexes although the tables are empty when it is made.
SETTINGS = SERVER_SETTINGS + """wal_keep_size = 256MB
synchronous_standby_names = 'ANY 1 (standby1, standby2)'
plan_cache_mode = force_generic_plan
enable_seqscan = off
jit = off
"""


def debian_postgres() -> list[Product]:
    """The newest version that is installed, if any."""
    programs = sorted(Path("/usr/lib/postgresql").glob("[1-9][0-9]/bin/postgres"))
    return [Product("PostgreSQL", [str(program)], is_quipu=False) for program in programs[-1:]]


def message(kind: bytes, body: bytes) -> bytes:
    return kind + (len(body) + 4).to_bytes(4, "big") + body


def fields(*values: bytes) -> bytes:
    return len(values).to_bytes(2, "big") + b"".join(len(value).to_bytes(4, "big") + value for value in values)


def execution(statement: bytes, *arguments: bytes) -> bytes:
    """Runs a prepared statement as a transaction of its own: Bind, Execute and Sync."""
    bind = message(b"B", b"\0" + statement + b"\0\0\0" + fields(*arguments) + b"\0\0")
    return bind + message(b"E", bytes(5)) + message(b"S", b"")


def result(value: bytes) -> bytes:
    """The reply to an execution that selects one value."""
    return message(b"2", b"") + message(b"D", fields(value)) + message(b"C", b"SELECT 1\0") + message(b"Z", b"I")


def exchange(connection: socket.socket, request: bytes) -> str:
    """Reads until the server is ready again. Returns the last row, which must have one column."""
    connection.sendall(request)
    value = ""
    with connection.makefile("rb") as replies:
        while len(header := replies.read(5)) == 5:
            kind, body = header[:1], replies.read(int.from_bytes(header[1:], "big") - 4)
            if kind == b"E":
                error = {field[:1]: field[1:] for field in body.decode().split("\0")}
                is_starting = error["C"] == "57P03"
                raise (ConnectionRefusedError if is_starting else BenchError)(f"PostgreSQL: {error['M']}")
            if kind == b"D":
                value = body[6:].decode()
            if kind == b"Z":
                return value
    raise ConnectionResetError("PostgreSQL closed the connection")


def query(connection: socket.socket, sql: str) -> str:
    return exchange(connection, message(b"Q", sql.encode() + b"\0"))


def account() -> dict[str, Any]:
    """Options for subprocess. PostgreSQL refuses to run as root."""
    if os.geteuid() != 0:
        return {}
    nobody = pwd.getpwnam("nobody")
    return {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}


def hand_over(folder: Path) -> None:
    if owner := account():
        for path in [*folder.rglob("*"), folder]:
            os.chown(path, owner["user"], owner["group"], follow_symlinks=False)


class Postgres(Process):
    def __init__(self, product: Product, config: Config, data: Path, password: str, stack: contextlib.ExitStack):
        self.product, self.log, self.password = product, data.with_suffix(".log"), password
        self.port: int = stack.enter_context(reserve_port()).getsockname()[1]
        self.peer_port = stack.enter_context(contextlib.closing(LinkDelay(self.port, config.round_trip_ms))).port
        # The library is passed as a descriptor, because the server's user may be unable to enter the build folder.
        with self.log.open("xb") as log, open(helper("libslow_sync.so"), "rb") as library:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "QUIT", *product.command, "-D", str(data), "-p", str(self.port)],
                env={**ENVIRONMENT, "LD_PRELOAD": f"/proc/self/fd/{library.fileno()}",
                     "SLOW_SYNC_US": f"{config.sync_ms * 1000:.0f}"}, pass_fds=[library.fileno()],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=data, start_new_session=True, **account())
        stack.callback(self.process.wait, TIMEOUT_S)
        stack.callback(self.process.send_signal, signal.SIGQUIT)  # also ends the children, and frees shared memory
        self.wait_for("its first reply", self.open_session, 0.05)
        stack.enter_context(self.session)
        if "LD_PRELOAD" in self.log.read_text(errors="replace"):
            raise self.failure("could not load libslow_sync.so, which all users must be able to read")

    def connect(self) -> socket.socket:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((HOST, self.port), TIMEOUT_S))
            startup = message(b"", b"\0\3\0\0user\0postgres\0\0")
            exchange(connection, startup + message(b"p", self.password.encode() + b"\0"))
            stack.pop_all()
        return connection

    def open_session(self) -> bool:
        with contextlib.suppress(ConnectionError):
            self.session = self.connect()
            return True
        return False

    def call(self, sql: str) -> str:
        return query(self.session, sql)

    def cpu_seconds(self) -> float:
        """Of the postmaster and all its children, including those that have exited."""
        pid, deadline = self.process.pid, time.monotonic() + TIMEOUT_S
        children = Path(f"/proc/{pid}/task/{pid}/children")
        while time.monotonic() < deadline:  # a child that exits meanwhile would count twice or not at all
            living = children.read_text()
            with contextlib.suppress(OSError):
                seconds = sum(process_seconds(each) for each in [pid, *map(int, living.split())])
                exited_ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
                if children.read_text() == living:
                    return seconds + sum(map(int, exited_ticks)) / os.sysconf("SC_CLK_TCK")
        raise self.failure("has no readable CPU time")


def initialize(product: Product, data: Path, password: str) -> None:
    """The password keeps other local users from running programs through the server."""
    password_file = data.with_name("password")
    password_file.write_text(password)
    hand_over(data.parent)
    initdb = subprocess.run([Path(product.command[0]).with_name("initdb"), "--no-sync", "--locale=C", "--auth=password",
                             "--encoding=UTF8", "--username=postgres", f"--pwfile={password_file}", data],
                            cwd=data.parent, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT_S,
                            **account())
    if initdb.returncode != 0:
        raise BenchError(f"initdb failed:\n{initdb.stderr}")


@contextlib.contextmanager
def running_postgres(product: Product, config: Config) -> Iterator[list[Postgres]]:
    """Starts a primary and two standbys on tmpfs, with the delays of the config."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-", dir=TMPFS)))
        password, servers = secrets.token_hex(), list[Postgres]()
        initialize(product, folder / "template", password)
        for name in "primary", "standby1", "standby2":
            data, settings = Path(shutil.copytree(folder / "template", folder / name)), SETTINGS
            if servers:
                (data / "standby.signal").touch()
                settings += (f"primary_conninfo = 'host={HOST} port={servers[0].peer_port} user=postgres "
                             f"password={password} application_name={name}'\n")
            (data / "postgresql.auto.conf").write_text(settings)
            hand_over(data)
            servers.append(Postgres(product, config, data, password, stack))
        quorum = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND state = 'streaming'"
        servers[0].wait_for("both standbys streamed", lambda: servers[0].call(quorum) == "2")
        yield servers


@contextlib.contextmanager
def single_postgres(config: Config) -> Iterator[Postgres]:
    """Starts a server without standbys on tmpfs. Its syncs have the config's delay, and its planner the defaults."""
    if not debian_postgres():
        raise BenchError("Debian's package postgresql is missing; ./dev bench installs it")
    with contextlib.ExitStack() as stack:
        data = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-", dir=TMPFS))) / "data"
        product, password = debian_postgres()[0], secrets.token_hex()
        initialize(product, data, password)
        (data / "postgresql.auto.conf").write_text(SERVER_SETTINGS)
        yield Postgres(product, config, data, password, stack)


def wait_replayed(servers: list[Postgres]) -> None:
    replayed = f"SELECT pg_last_wal_replay_lsn() >= '{servers[0].call('SELECT pg_current_wal_flush_lsn()')}'"
    for standby in servers[1:]:
        standby.wait_for("it caught up", lambda: standby.call(replayed) == "t")
