# SPDX-License-Identifier: Apache-2.0
"""The rows of ./dev bench ledger: what the ledger adds to a paid request, and the speed of exports and statements."""
import contextlib
import http.client
import itertools
import json
import re
import sqlite3
import statistics
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Iterator, Union

from budget_ledger import CREDIT
from cloud import cloud
from load import spread
from paid_request import (BUDGET, COST, REQUESTS_PER_S, RUN_SHARE, TOKENS, Application, PaidRequest, QuipuSide,
                          customers_of, for_customers, percentile)
from postgres import single_postgres
from servers import (DIE_WITH_PARENT, HOST, TIMEOUT_S, TMPFS, BenchError, Config, Process, Product, Server,
                     wait_replicated)
from workloads import Results, Size

STATEMENT_ROWS, MONTHS, STATEMENT_MONTH = 1000, 10, "2025-06"
FIRST_ROW_S, ROW_INTERVAL_S = 1_735_689_600, 2592  # 2025-01-01; a month of 30 days has STATEMENT_ROWS rows
COLUMNS = ("budget, db, chain, seq, at, type, id, amount, meters, user_name, change, balance, purchased, detail, "
           "provisional")
BALANCES_ROWS, BALANCES_TIME = 200, "2025-01-04T00:00:00.000Z"  # of each budget, and the time of its hundredth
LAST_ROWS = """
    WITH RECURSIVE names (name) AS (
        SELECT min(budget) FROM quipu_ledger
        UNION ALL SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > name) FROM names WHERE name IS NOT NULL)
    SELECT count((SELECT balance FROM quipu_ledger WHERE budget = name AND db = 0 AND at < '{end}'
                  ORDER BY at DESC, chain DESC, seq DESC LIMIT 1)) FROM names"""


class Sqlite:
    def __init__(self, _: Config, stack: contextlib.ExitStack):
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-", dir=TMPFS))
        self.address = f"{folder}/ledger.db"

    def call(self, sql: str) -> str:
        with contextlib.closing(sqlite3.connect(self.address, TIMEOUT_S, isolation_level=None)) as connection:
            connection.execute("PRAGMA cache_size = -65536")
            rows = connection.execute(sql).fetchall()
        return str(rows[-1][0]) if rows else ""

    @staticmethod
    def time_of(seconds: str) -> str:
        return f"strftime('%Y-%m-%dT%H:%M:%fZ', {seconds}, 'unixepoch')"


class Postgresql:
    def __init__(self, config: Config, stack: contextlib.ExitStack):
        server = stack.enter_context(single_postgres(config))
        self.address, self.call = f"postgresql://postgres:{server.password}@{HOST}:{server.port}/postgres", server.call

    @staticmethod
    def time_of(seconds: str) -> str:
        return f"to_timestamp({seconds})"


Database = Union[Sqlite, Postgresql]


class LedgerCommand(Process):
    """A running `quipu ledger`. Its syncs are as slow as the nodes'."""

    def __init__(self, server: Server, arguments: list[str], stack: contextlib.ExitStack):
        log = stack.enter_context(tempfile.NamedTemporaryFile(prefix="quipu-bench-"))
        self.product, self.log = server.product, Path(log.name)
        self.process = stack.enter_context(subprocess.Popen(
            [*DIE_WITH_PARENT, *server.product.command, "ledger", *arguments], stdin=subprocess.DEVNULL, stdout=log,
            stderr=log, env={**server.environment, "QUIPU_NODE": f"{HOST}:{server.port}"}))
        stack.callback(self.process.kill)

    def finish(self) -> int:
        """Returns the peak of resident memory. getrusage would report that of this script, if it is larger."""
        peak_kib, deadline = 0, time.monotonic() + TIMEOUT_S
        while self.process.poll() is None and time.monotonic() < deadline:
            if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text()):
                peak_kib = int(found[1])
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(0.005)
        if self.process.returncode != 0:
            raise self.failure(f"ledger ended with status {self.process.returncode}")
        return peak_kib * 1024


@dataclass(frozen=True)
class Finished:
    seconds: float
    peak_bytes: int
    output: str


def run_ledger(server: Server, *arguments: str) -> Finished:
    with contextlib.ExitStack() as stack:
        began = time.monotonic()
        command = LedgerCommand(server, list(arguments), stack)
        peak_bytes = command.finish()
        finished = Finished(time.monotonic() - began, peak_bytes, command.log.read_text())
    return finished


def waiting_rows(server: Server) -> int:
    with contextlib.closing(http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/v1/ledger?limit=0")
        return json.load(connection.getresponse())["waiting"]


def check_charges(database: Database, expected: int) -> None:
    stored = int(database.call("SELECT count(*) FROM quipu_ledger WHERE type = 'charge'"))
    if stored != expected:
        raise BenchError(f"the database has {stored} rows for {expected} charges")


def charge_rounds(side: QuipuSide, count: int) -> Iterator[int]:
    """Each iteration sends about `count` charges with a meter and a 36-byte id, and yields their exact number."""
    rounds, numbers = max(1, count // side.customers), itertools.count()
    while True:
        for number in itertools.islice(numbers, rounds):
            spread(side.servers[:1], f"QUIPU.BUDGET CHARGE budget:{{n}} {number:024}{{n}} {COST} "
                                     f"METER tokens:{{n}} {TOKENS}", range(side.customers), 100, 24)
        wait_replicated(side.servers)
        yield rounds * side.customers


@dataclass(frozen=True)
class LedgerRow(PaidRequest):
    database: Union[type[Sqlite], type[Postgresql]] = Sqlite

    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]

    def cluster(self, product: Product, size: Size, stack: contextlib.ExitStack, has_ledger: bool) -> QuipuSide:
        """Every budget gets a step here, so that no measured one has to write an opening balance."""
        side = QuipuSide(product, self, customers_of(size), stack)
        if has_ledger:
            run_ledger(side.servers[0], "enable")
        for_customers(side.servers[0], f"QUIPU.BUDGET TOPUP {BUDGET} opening {CREDIT}", side.customers)
        wait_replicated(side.servers)
        return side


class RequestCost(LedgerRow):
    """The one call of cloud-request on two clusters in turn. One has the ledger and an exporter that follows it."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        database = self.database(self.config, stack)
        sides = [self.cluster(product, size, stack, has_ledger) for has_ledger in (False, True)]
        applications, calls = [Application(side) for side in sides], [side.forms(stack)[0] for side in sides]
        server = sides[True].servers[0]
        run_ledger(server, "export", database.address)
        exporter = LedgerCommand(server, ["export", database.address, "--follow"], stack)

        def measure(has_ledger: bool) -> list[float]:
            """p50, p99, and the CPU microseconds of a request on the nodes and in the exporter."""
            application = applications[has_ledger]

            def cpu_seconds() -> tuple[float, float]:
                return sum(node.cpu_seconds() for node in application.side.servers), exporter.cpu_seconds()

            application.send(calls[has_ledger], REQUESTS_PER_S, size.seconds)  # warms up
            before = cpu_seconds()
            timings = application.send(calls[has_ledger], REQUESTS_PER_S, RUN_SHARE * size.seconds)
            cpu_us = [(end - start) * 1e6 / len(timings) for start, end in zip(before, cpu_seconds())]
            exporter.wait_for("all rows were exported", lambda: waiting_rows(server) == 0, 0.05)
            application.check_totals()
            return [percentile(timings, 50), percentile(timings, 99), *cpu_us]

        for order in itertools.cycle([(False, True), (True, False)]):
            results = {has_ledger: measure(has_ledger) for has_ledger in order}
            (off_p50, off_p99, off_cpu, _), (p50, p99, cpu, exporter_cpu) = results[False], results[True]
            check_charges(database, applications[True].requests)
            yield {"p50 ms, off": off_p50, "p50 ms, on": p50, "p50, on / off": p50 / off_p50,
                   "p99, on / off": p99 / off_p99, "nodes' CPU µs/request, off": off_cpu,
                   "nodes' CPU, on / off": cpu / off_cpu, "CPU with the exporter, on / off":
                   (cpu + exporter_cpu) / off_cpu}


class ExportSpeed(LedgerRow):
    """Each run lets a tenth of --counters rows wait, and times one export, including its check of all budgets."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        database, side = self.database(self.config, stack), self.cluster(product, size, stack, has_ledger=True)
        run_ledger(side.servers[0], "export", database.address)
        total = 0
        for count in charge_rounds(side, size.counters // 10):
            export = run_ledger(side.servers[0], "export", database.address)
            total += count
            check_charges(database, total)
            yield {"k rows/s": count / export.seconds / 1000, "peak MB": export.peak_bytes / 1e6}


class RowMemory(LedgerRow):
    """Two clusters get the same charges, and nothing exports the rows. Each run adds a twentieth of --counters."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        off, on = (self.cluster(product, size, stack, has_ledger) for has_ledger in (False, True))

        def extra_bytes(field: str) -> float:
            without, with_rows = (statistics.mean(server.call("INFO", "memory")[field] for server in side.servers)
                                  for side in (off, on))
            return with_rows - without

        for _ in zip(*(charge_rounds(side, size.counters // 20) for side in (off, on))):
            rows = waiting_rows(on.servers[-1])
            yield {"bytes/row toward --max-memory": extra_bytes("used_memory_dataset") / rows,
                   "resident bytes/row": extra_bytes("used_memory_rss") / rows}


def insert_history(database: Database, budgets: int, count: int = STATEMENT_ROWS * MONTHS) -> None:
    """Each budget has a top-up and then charges of 1, by default for ten months.

    Rows arrive by time, as from an exporter."""
    database.call(f"""
        INSERT INTO quipu_ledger ({COLUMNS})
        WITH RECURSIVE numbers (n) AS (VALUES (0) UNION ALL SELECT n + 1 FROM numbers WHERE n < {count * budgets - 1})
        SELECT 'customer:' || (n % {budgets}), 0, '0123456789abcdef', step + 1,
               {database.time_of(f"{FIRST_ROW_S} + step * {ROW_INTERVAL_S}")},
               CASE step WHEN 0 THEN 'topup' ELSE 'charge' END, '00000000-0000-0000-0000-' || (100000000000 + n),
               CASE step WHEN 0 THEN {count} ELSE 1 END, '[{{"name":"tokens","amount":"{TOKENS}"}}]', 'api',
               CASE step WHEN 0 THEN {count} ELSE -1 END, {count} - step, {count} - step,
               '{{"paid_topups":"1","topup_1":"opening","topup_1_left":"1","topup_1_paid":"1","expiring":"0"}}', FALSE
        FROM (SELECT n, n / {budgets} AS step FROM numbers) AS steps""")


class StatementSpeed(LedgerRow):
    """A month's statement from a table of ten times --counters rows. Each run reads another budget."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        database, server = self.database(self.config, stack), QuipuSide(product, self, 0, stack).servers[0]
        run_ledger(server, "enable")
        run_ledger(server, "export", database.address)  # creates the tables
        budgets = max(1, size.counters * 10 // (STATEMENT_ROWS * MONTHS))
        insert_history(database, budgets)
        for budget in itertools.cycle(range(budgets)):
            statement = run_ledger(server, "statement", database.address, f"customer:{budget}", "--month",
                                   STATEMENT_MONTH, "--format", "csv")
            if (count := statement.output.count(",charge,")) != STATEMENT_ROWS:
                raise BenchError(f"the statement has {count} charges instead of {STATEMENT_ROWS}")
            yield {"ms": statement.seconds * 1000}


class BalancesSpeed(LedgerRow):
    """The balances of a hundredth of --counters budgets at a final time and now, beside a query for their last rows."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        database, server = self.database(self.config, stack), QuipuSide(product, self, 0, stack).servers[0]
        run_ledger(server, "enable")
        run_ledger(server, "export", database.address)  # creates the tables, and closes the past
        budgets = max(1, size.counters // 100)
        insert_history(database, budgets, BALANCES_ROWS)
        database.call("ANALYZE")

        def measure(end: str, *options: str) -> tuple[float, float]:
            began = time.monotonic()
            counted = database.call(LAST_ROWS.format(end=end))
            query_s = time.monotonic() - began
            balances = run_ledger(server, "balances", database.address, "--format", "csv", *options)
            if not int(counted) == balances.output.count("customer:") == budgets:
                raise BenchError(f"the query or the balances do not have {budgets} budgets")
            return balances.seconds, query_s

        while True:
            final_s, final_query_s = measure(BALANCES_TIME, "--at", BALANCES_TIME)
            latest_s, latest_query_s = measure("9999-01-01T00:00:00.000Z")
            yield {"ms, final": final_s * 1000, "final / plain query": final_s / final_query_s,
                   "latest / plain query": latest_s / latest_query_s}


LEDGER_ROWS = [
    RequestCost("ledger-request", "`cloud-request` with the ledger exported to SQLite, beside the ledger off; targets: "
                "p50 at most 1.1, CPU at most 1.3", cloud()),
    ExportSpeed("ledger-export", "export of 100,000 rows to SQLite; targets: 20 k rows/s, 100 MB", cloud()),
    ExportSpeed("ledger-export-pg", "`ledger-export` to PostgreSQL", cloud(), database=Postgresql),
    RowMemory("ledger-memory", "waiting rows of charges with a 36-byte id and a meter, 3 nodes", cloud()),
    StatementSpeed("ledger-statement", "1,000 of 10 million rows in SQLite; target: 1,000 ms", cloud(nodes=1)),
    StatementSpeed("ledger-statement-pg", "`ledger-statement` in PostgreSQL", cloud(nodes=1),
                   database=Postgresql),
    BalancesSpeed("ledger-balances", "10,000 budgets in SQLite; target: 2.5 times the query", cloud(nodes=1)),
    BalancesSpeed("ledger-balances-pg", "`ledger-balances` in PostgreSQL", cloud(nodes=1), database=Postgresql),
]
