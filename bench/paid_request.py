# SPDX-License-Identifier: Apache-2.0
"""A paid request, which is a rate limit, a charge and a usage record, beside Redis with PostgreSQL."""
import contextlib
import http.client
import json
import math
import socket
import subprocess
import tempfile
import time
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Any, Callable, Iterator, Union

import redis

from budget_ledger import CREDIT, resp
from cloud import cloud
from postgres import debian_postgres, execution, query, result, running_postgres, wait_replayed
from servers import DIE_WITH_PARENT, HOST, TIMEOUT_S, BenchError, Product, Server, helper, running, wait_replicated
from steady import LIMITER
from workloads import CPU, P99, RATE, Results, Size, Workload, with_script

REQUESTS_PER_S, RUN_SHARE, CONNECTIONS = 500, 5, 48  # a share is a multiple of --seconds
P99_MS_MAX, FIRST_RATE, TRIALS, TRIAL_SHARE, HTTP_CONNECTIONS = 50, 1000, 7, 2.5, 128
LIMIT, DAY_MS, COST, TOKENS = 10_000, 86_400_000, "2.75", 1200  # no request is rejected, and none leaves the window
CUSTOMER, ID = "#" * 12, "?" * 36  # the generator fills them in
LIMIT_KEY, BUDGET, METER = (f"{kind}:{CUSTOMER}" for kind in ("limit", "budget", "tokens"))
CHARGE, LIMIT_ARGUMENTS = f"QUIPU.BUDGET CHARGE {BUDGET} {ID} {COST}", f"{LIMIT_KEY} {LIMIT} 1d"
ONE_CALL = f"{CHARGE} LIMIT {LIMIT_ARGUMENTS} METER {METER} {TOKENS}"

# One row is both the usage record and the memory of the id. Unlike a meter, PostgreSQL keeps no sums by period.
TABLES = """
CREATE TABLE budgets (name text PRIMARY KEY, credit numeric NOT NULL, spent numeric NOT NULL DEFAULT 0)
             WITH (fillfactor = 70);
CREATE TABLE usage (budget text, id text, cost numeric NOT NULL, tokens bigint NOT NULL, at timestamptz NOT NULL,
                    PRIMARY KEY (budget, id))"""
STATEMENT = """
PREPARE charge (text, text, numeric, bigint) AS
WITH known AS (SELECT FROM usage WHERE budget = $1 AND id = $2),
     granted AS (UPDATE budgets SET spent = spent + $3
                 WHERE name = $1 AND credit - spent >= $3 AND NOT EXISTS (SELECT FROM known) RETURNING name),
     recorded AS (INSERT INTO usage SELECT name, $2, $3, $4, now() FROM granted)
SELECT CASE WHEN EXISTS (SELECT FROM granted) OR EXISTS (SELECT FROM known) THEN 'charged' ELSE 'refused' END"""

Pools = list[list[socket.socket]]  # the connections to each server
Timings = list[list[float]]  # for each request, the milliseconds of each call


@dataclass(frozen=True)
class Call:
    """See call_load.h."""
    pools: Pools
    message: bytes
    prefix: bytes
    mark: str = "\n"
    marks: int = 0
    is_shared: bool = False  # each pool is one connection, on which calls are pipelined

    def arguments(self) -> list[str]:
        suffix = "+" if self.is_shared else ""
        pools = "/".join(",".join(f"{connection.fileno()}{suffix}" for connection in pool) for pool in self.pools)
        return [pools, self.message.hex(), self.prefix.hex(), self.mark, str(self.marks)]


def generate(calls: list[Call], rate: float, seconds: float, customers: int) -> Timings:
    arguments = [str(rate), str(seconds), str(customers), *(word for call in calls for word in call.arguments())]
    sockets = [connection.fileno() for call in calls for pool in call.pools for connection in pool]
    process = subprocess.run([*DIE_WITH_PARENT, helper("integer_load"), "calls", *arguments], pass_fds=sockets,
                             capture_output=True, text=True, timeout=seconds + TIMEOUT_S)
    if process.returncode != 0:
        raise BenchError(f"the generator exited with status {process.returncode}: {process.stderr.strip()}")
    return [[int(ns) / 1e6 for ns in line.split()] for line in process.stdout.splitlines()]


def percentile(timings: Timings, percent: int) -> float:
    return sorted(sum(calls) for calls in timings)[len(timings) * percent // 100]


def command(text: str) -> bytes:
    return resp(*text.encode().split())


def one_call(pools: Pools) -> Call:
    return Call(pools, command(ONE_CALL), resp(b"charged"))


def connect(servers: list[Server], stack: contextlib.ExitStack, count: int = CONNECTIONS) -> Pools:
    return [[stack.enter_context(socket.create_connection((HOST, server.port), TIMEOUT_S)) for _ in range(count)]
            for server in servers]


def for_customers(server: Server, text: str, customers: int) -> list[Any]:
    with redis.Redis(HOST, server.port, password=server.token, socket_timeout=TIMEOUT_S,
                     decode_responses=True) as client:
        pipeline = client.pipeline(transaction=False)
        for number in range(customers):
            pipeline.execute_command(*text.replace(CUSTOMER, f"{number:012}").split())
        return pipeline.execute()


def is_ready(server: Server, check: str) -> bool:
    with contextlib.closing(http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", f"/readyz/{check}")
        return connection.getresponse().status == 200


def log_in(server: Server, connection: socket.socket) -> None:
    """Keeps the cost of a connection's first request out of the measurement."""
    client = http.client.HTTPConnection(HOST, server.port)
    client.sock = connection
    client.request("GET", "/v1/counters/barrier", headers={"Authorization": f"Bearer {server.token}"})
    response = client.getresponse()
    body = response.read()
    if response.status != 200:
        raise server.failure(f"answered a read with {body!r}")


class QuipuSide:
    def __init__(self, product: Product, row: "PaidRequest", customers: int, stack: contextlib.ExitStack):
        self.servers, self.customers = stack.enter_context(running(product, row.config)), customers
        self.on_primary = row.on_primary
        for_customers(self.servers[0], f"QUIPU.BUDGET TOPUP {BUDGET} payment {CREDIT}", customers)
        self.servers[0].wait_for("all nodes could run strict commands, and one was the primary", lambda: (
            all(is_ready(server, "strict") for server in self.servers) and len(self.primaries()) == 1))

    def cpu_seconds(self) -> float:
        return sum(server.cpu_seconds() for server in self.servers)

    def primaries(self) -> list[Server]:
        return [server for server in self.servers if is_ready(server, "primary")]

    def forms(self, stack: contextlib.ExitStack) -> list[list[Call]]:
        """The request as one call, and as three."""
        targets = self.primaries() if self.on_primary else self.servers
        pools = [connect(targets, stack) for _ in range(3)]
        return [[one_call(pools[1])],
                [Call(pools[0], command(f"QUIPU.LIMIT {LIMIT_ARGUMENTS} NOSYNC"), b"*3\r\n:1\r\n", marks=2),
                 Call(pools[1], command(CHARGE), resp(b"charged")),
                 Call(pools[2], command(f"QUIPU.RECORD {METER} {TOKENS} ID {ID}"), b":1\r\n")]]

    def http_call(self, stack: contextlib.ExitStack) -> Call:
        body = json.dumps({"id": ID, "amount": COST, "limits": [{"name": LIMIT_KEY, "limit": LIMIT, "window": "1d"}],
                           "meters": [{"name": METER, "amount": TOKENS}]})
        message = (f"POST /v1/budgets/{BUDGET}/charge HTTP/1.1\r\nHost: {HOST}\r\n"
                   f"Authorization: Bearer {self.servers[0].token}\r\nContent-Type: application/json\r\n"
                   f"Content-Length: {len(body)}\r\n\r\n{body}")
        pools = connect(self.servers, stack, HTTP_CONNECTIONS)
        for server, pool in zip(self.servers, pools):
            for connection in pool:
                log_in(server, connection)
        # The response is an object that contains one more, for the limit.
        return Call(pools, message.encode(), b"HTTP/1.1 200 ", "}", 2)

    def totals(self) -> tuple[int, Decimal, int]:
        """The requests that the limits have counted, their cost and their tokens."""
        wait_replicated(self.servers)
        today_ms = int(time.time() * 1000) // DAY_MS * DAY_MS
        limits, budgets, meters = (for_customers(self.servers[-1], text, self.customers) for text in (
            f"HVALS {LIMIT_KEY}", f"QUIPU.BUDGET GET {BUDGET} CONSISTENCY local",
            f"QUIPU.USAGE {METER} {today_ms - DAY_MS} {today_ms + DAY_MS}"))
        return (sum(int(count) for buckets in limits for count in buckets),
                sum((Decimal(budget[0]) for budget in budgets), Decimal()),
                sum(int(usage[usage.index("total") + 1]) for usage in meters))


class RedisPostgresSide:
    """Each has three servers, however many nodes Quipu has."""

    def __init__(self, product: Product, row: "PaidRequest", customers: int, stack: contextlib.ExitStack):
        if not debian_postgres():
            raise BenchError("Debian's package postgresql is missing; ./dev bench installs it")
        self.customers = customers
        self.servers = stack.enter_context(running(product, replace(row.config, nodes=3, sync=False)))
        self.databases = stack.enter_context(running_postgres(debian_postgres()[0], row.config))
        self.databases[0].call(f"""{TABLES}; INSERT INTO budgets SELECT 'budget:' || lpad(n::text, 12, '0'), {CREDIT}
                                   FROM generate_series(0, {customers - 1}) n; ANALYZE budgets""")

    def cpu_seconds(self) -> float:
        return sum(server.cpu_seconds() for server in [*self.servers, *self.databases])

    def forms(self, stack: contextlib.ExitStack) -> list[list[Call]]:
        sessions = [stack.enter_context(self.databases[0].connect()) for _ in range(CONNECTIONS)]
        for session in sessions:  # a refused charge makes the plan, so that no measured call has to
            query(session, f"{STATEMENT}; EXECUTE charge ('', '', 0, 0)")
        limit = with_script(self.servers, f"EVALSHA {{sha}} 1 {LIMIT_KEY} {DAY_MS}", LIMITER)
        charge = execution(b"charge", BUDGET.encode(), ID.encode(), COST.encode(), b"%d" % TOKENS)
        return [[Call(connect(self.servers[:1], stack), command(limit), b":", marks=1),
                 Call([sessions], charge, result(b"charged"))]]

    def totals(self) -> tuple[int, Decimal, int]:
        wait_replicated(self.servers)
        wait_replayed(self.databases)
        return (sum(int(count or 0) for count in for_customers(self.servers[-1], f"GET {LIMIT_KEY}", self.customers)),
                Decimal(self.databases[-1].call("SELECT sum(spent) FROM budgets")),
                int(self.databases[-1].call("SELECT coalesce(sum(tokens), 0) FROM usage")))


Side = Union[QuipuSide, RedisPostgresSide]


class Application:
    """Sends requests, and knows what they must add up to."""

    def __init__(self, side: Side):
        self.side, self.requests = side, 0

    def send(self, calls: list[Call], rate: float, seconds: float) -> Timings:
        timings = generate(calls, rate, seconds, self.side.customers)
        self.requests += len(timings)
        return timings

    def check_totals(self) -> None:
        counted, spent, tokens = self.side.totals()
        if (counted, spent, tokens) != (self.requests, self.requests * Decimal(COST), self.requests * TOKENS):
            raise self.side.servers[-1].failure(f"has counted {counted}, spent {spent} and recorded {tokens} after "
                                                f"{self.requests} requests of {COST} and {TOKENS} tokens each")


def customers_of(size: Size) -> int:
    return max(100, size.counters // 100)


@dataclass(frozen=True)
class PaidRequest(Workload):
    """Latency at a fixed mean rate. Redis with PostgreSQL has one form, which is compared with both of Quipu's."""
    on_primary: bool = False  # otherwise each call goes to a random node

    def columns(self, products: list[Product]) -> list[Product]:
        return [products[0], replace(products[1], name="Redis with PostgreSQL"),
                *(product for product in products[2:] if product.is_quipu)]

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        arguments = product, self, customers_of(size), stack
        side: Side = QuipuSide(*arguments) if product.is_quipu else RedisPostgresSide(*arguments)
        application, forms = Application(side), side.forms(stack)
        while True:
            timings = []
            for calls in forms:
                application.send(calls, REQUESTS_PER_S, size.seconds / 2)  # warms up
                timings.append(application.send(calls, REQUESTS_PER_S, RUN_SHARE * size.seconds))
            application.check_totals()
            one, three = timings[0], timings[-1]
            yield {"one call, p50 ms": percentile(one, 50), "one call, p99 ms": percentile(one, 99),
                   "three calls, p50 ms": percentile(three, 50), "three calls, p99 ms": percentile(three, 99),
                   **{f"{name}, p50 ms": percentile([[ms] for ms in column], 50)
                      for name, column in zip(("limit", "charge", "record"), zip(*three))}}


@dataclass(frozen=True)
class PaidRequestCpu(PaidRequest):
    """The CPU time of all servers for the request as one call, including what they use while idle."""
    rate: float = REQUESTS_PER_S

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        arguments = product, self, customers_of(size), stack
        side: Side = QuipuSide(*arguments) if product.is_quipu else RedisPostgresSide(*arguments)
        application, calls = Application(side), side.forms(stack)[0]
        application.send(calls, REQUESTS_PER_S, size.seconds)  # so that each connection has been used
        while True:
            application.send(calls, self.rate, size.seconds)  # warms up
            before = side.cpu_seconds()
            timings = application.send(calls, self.rate, RUN_SHARE * size.seconds)
            used = side.cpu_seconds() - before
            application.check_totals()
            yield {CPU: used * 1e6 / max(1, len(timings)), "p50 ms": percentile(timings, 50) if timings else 0}


def highest_rate(p99_at: Callable[[float], float]) -> dict[str, float]:
    """Doubles the rate until a trial fails, and then bisects. The rate is 0 if no trial passes."""
    best, passed, failed, rate = {RATE: 0.0}, 0.0, math.inf, float(FIRST_RATE)
    for _ in range(TRIALS):
        if (p99_ms := p99_at(rate)) < P99_MS_MAX:
            best, passed = {RATE: rate / 1000, P99: p99_ms}, rate
        else:
            failed = rate
        rate = min(2 * rate, (passed + failed) / 2)
    return best


@contextlib.contextmanager
def one_user(product: Product) -> Iterator[tuple[str, str]]:
    """A users file, and the token of its user."""
    with tempfile.TemporaryDirectory(prefix="quipu-bench-") as folder:
        process = subprocess.run([*product.command, "create-token", f"{folder}/users", "bench", "writer", "*"],
                                 capture_output=True, text=True, timeout=TIMEOUT_S)
        if process.returncode != 0:
            raise BenchError(f"{product.name} could not create a token: {process.stderr.strip()}")
        yield f"{folder}/users", process.stdout.strip()


class PaidRequestRate(PaidRequest):
    """Quipu only, because neither Redis nor PostgreSQL serves HTTP."""

    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        users_file, token = stack.enter_context(one_user(product))
        row = replace(self, config=replace(self.config, users_file=users_file, token=token))
        side = QuipuSide(product, row, customers_of(size), stack)
        application = Application(side)

        def p99_at(rate: float) -> float:
            with contextlib.ExitStack() as connections:  # new ones, so that none stays idle long enough to time out
                call = side.http_call(connections)
                wait_replicated(side.servers)
                timings = application.send([call], rate, TRIAL_SHARE * size.seconds)
            return percentile(timings, 99)

        p99_at(REQUESTS_PER_S)  # warms up
        while True:
            best = highest_rate(p99_at)
            application.check_totals()
            yield best


REQUEST_ROWS: list[Workload] = [
    PaidRequest("cloud-request", "limit, charge and usage record, 500 a second on any of 3 nodes; targets: p50 of one "
                "call at most 0.8, limit at most 6 ms", cloud()),
    PaidRequestCpu("cloud-request-cpu", "the one call of `cloud-request`; target: CPU 0.5", cloud()),
    PaidRequestCpu("cloud-request-quiet", "the same at 20 a second; target: CPU 1", cloud(), rate=20),
    PaidRequest("cloud-request-5", "`cloud-request` on 5 nodes; target: 1.15", cloud(nodes=5)),
    PaidRequest("cloud-request-primary", "`cloud-request` with all calls on the primary", cloud(),
                on_primary=True),
    PaidRequestRate("cloud-request-rate", "highest rate of `cloud-request` with p99 under 50 ms, in one call over HTTP "
                    "with a token", cloud()),
]
