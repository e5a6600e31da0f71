# SPDX-License-Identifier: Apache-2.0
"""The rows of ./dev bench budget-list: the CPU time of listing and deleting budgets.

Each budget has a monthly allowance, a top-up and a charge. An organization has 100 of them, and one in a hundred has
less than LOW available. The small node has a hundredth of --counters budgets, and the large one a tenth."""
import contextlib
import http.client
import itertools
import json
import resource
import subprocess
from pathlib import Path
from typing import Callable, Iterator

from cloud import cloud
from load import spread
from postgres import ENVIRONMENT, Postgres, single_postgres
from servers import DIE_WITH_PARENT, HOST, TIMEOUT_S, BenchError, Process, Product, Server, running
from workloads import Results, Size, Workload

PAGE, LOW = 100, 20
NAME = "org:{n}"  # the number has 12 digits, of which the first 10 name the organization
CREATE = (f"QUIPU.BUDGET SET {NAME} 1000 month; QUIPU.BUDGET TOPUP {NAME} payment 50; "
          f"QUIPU.BUDGET CHARGE {NAME} job 2.75")
TABLE = """
CREATE TABLE budgets (name text PRIMARY KEY, spent numeric, held numeric, cap numeric, allowance numeric, period text,
                      period_spent numeric, period_end timestamptz, purchased numeric, tz text);
INSERT INTO budgets SELECT 'org:' || lpad(n::text, 12, '0'), cost, 0, 0, 1000, 'month', cost,
                           date_trunc('month', now()) + interval '1 month', 50, 'UTC'
FROM generate_series(0, {last}) n, LATERAL (SELECT CASE n % 100 WHEN 0 THEN 1042.75 ELSE 2.75 END AS cost) c;
ANALYZE budgets"""
AVAILABLE = "allowance + purchased + cap - period_spent - held"
SELECT = (f"SELECT name, spent, held, {AVAILABLE} AS available, cap, allowance, period, period_spent, period_end, "
          "purchased, tz FROM budgets {where} ORDER BY name")


def filled(row: Workload, product: Product, count: int, stack: contextlib.ExitStack) -> Server:
    server, = stack.enter_context(running(product, row.config))
    spread([server], CREATE, range(count), 100, 4)
    spread([server], f"QUIPU.BUDGET CHARGE {NAME} large-job 1040", range(0, count, 100), 100, 1)
    return server


def clients_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def cost_ms(server: Process, work: Callable[[], object], times: int) -> float:
    """Of the server, and of the programs that the work runs."""
    before = server.cpu_seconds() + clients_seconds()
    for _ in range(times):
        work()
    return (server.cpu_seconds() + clients_seconds() - before) * 1000 / times


def run_list(command: list[str], environment: dict[str, str], rows: int) -> None:
    """The command prints CSV with a header."""
    run = subprocess.run(DIE_WITH_PARENT + command, env=environment, capture_output=True, timeout=TIMEOUT_S)
    if run.returncode != 0 or run.stdout.count(b"\n") != rows + 1:
        raise BenchError(f"{command[0]} did not list {rows} budgets:\n{run.stderr.decode()}")


def quipu_list(server: Server, rows: int, *options: str) -> None:
    run_list([*server.product.command, "budget", "list", "--format", "csv", *options],
             {**server.environment, "QUIPU_NODE": f"{HOST}:{server.port}"}, rows)


def psql_list(server: Postgres, rows: int, where: str = "") -> None:
    run_list([str(Path(server.product.command[0]).with_name("psql")), "--no-psqlrc", "--csv", "-h", HOST, "-p",
              str(server.port), "-U", "postgres", "-c", SELECT.format(where=where)],
             {**ENVIRONMENT, "PGPASSWORD": server.password}, rows)


def small_count(size: Size) -> int:
    return max(PAGE, size.counters // 100)


class ListRow(Workload):
    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]


class Growth(ListRow):
    """The same work on both nodes in turn. Pages and deletions go over HTTP, and only the node's time counts. Each
    deleted budget has an open request, and is created again afterwards."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        counts = [small_count(size), 10 * small_count(size)]
        nodes = [self.runs(filled(self, product, count, stack), count, size, stack) for count in counts]
        for small, large in zip(*nodes):
            yield {unit: value for work in small for unit, value in [
                (f"CPU ms/{work}, large", large[work]), (f"{work}, large / small", large[work] / small[work])]}

    def runs(self, server: Server, count: int, size: Size, stack: contextlib.ExitStack) -> Iterator[dict[str, float]]:
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(HOST, server.port, TIMEOUT_S)))
        times = max(2, min(PAGE, int(PAGE * size.seconds)))
        starts = itertools.cycle(range(0, count - PAGE + 1, max(1, count // times // PAGE) * PAGE))

        def request(method: str, path: str) -> bytes:
            connection.request(method, f"/v1/budgets{path}")
            response = connection.getresponse()
            if response.status != 200:
                raise server.failure(f"answered {method} {path} with {response.status}")
            return response.read()

        def page(query: str) -> None:
            if len(json.loads(request("GET", f"?limit={PAGE}&{query}"))["budgets"]) != PAGE:
                raise server.failure(f"returned a short page for {query}")

        def deletion_ms() -> float:
            numbers = range(1, count, count // times)
            spread([server], f"QUIPU.BUDGET RESERVE {NAME} open 1 600000", numbers, 100, 1)
            names = (f"/org:{number:012}" for number in numbers)
            cost = cost_ms(server, lambda: request("DELETE", next(names)), len(numbers))
            spread([server], CREATE, numbers, 100, 1)
            return cost

        while True:
            connection.close()  # the node may have closed it while it was idle
            yield {"page": cost_ms(server, lambda: page("cursor=" + (b"org:%012d" % next(starts))[:-1].hex()), times),
                   "prefix": cost_ms(server, lambda: page(f"match=org:{next(starts) // PAGE:010}*"), times),
                   "deletion": deletion_ms(),
                   "whole list": cost_ms(server, lambda: quipu_list(server, count), 10 * small_count(size) // count)}


class BesidePostgres(ListRow):
    """`quipu budget list` on the small node, and psql on a table with the same budgets. Both print CSV."""

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        count, times = small_count(size), max(2, int(20 * size.seconds))
        low = len(range(0, count, 100))
        node, postgres = filled(self, product, count, stack), stack.enter_context(single_postgres(self.config))
        postgres.call(TABLE.format(last=count - 1))
        while True:
            ours = cost_ms(node, lambda: quipu_list(node, count), times)
            theirs = cost_ms(postgres, lambda: psql_list(postgres, count), times)
            ours_below = cost_ms(node, lambda: quipu_list(node, low, "--below", str(LOW)), times)
            theirs_below = cost_ms(postgres, lambda: psql_list(postgres, low, f"WHERE {AVAILABLE} < {LOW}"), times)
            yield {"CPU ms/list": ours, "list / PostgreSQL's": ours / theirs,
                   "CPU ms/list with --below": ours_below, "with --below / PostgreSQL's": ours_below / theirs_below}


LIST_ROWS = [
    Growth("budget-list-growth", "100,000 budgets beside 10,000; targets: 1.5 for a page, a prefix or a deletion, and "
           "12 for the whole list"),
    BesidePostgres("budget-list-pg", "10,000 budgets beside PostgreSQL, with the clients; targets: 5, and 3 with "
                   "--below", cloud(nodes=1)),
]
