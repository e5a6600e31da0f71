# SPDX-License-Identifier: Apache-2.0
"""Budgets beside a ledger in PostgreSQL.

One generator loads both, over connections that last for all runs. pgbench would connect anew for each run, and
PostgreSQL's CPU time would then include starting 48 processes and filling their caches."""
import contextlib
import itertools
import random
import select
import socket
import time
import uuid
from dataclasses import dataclass
from decimal import Decimal
from typing import Iterator, Sequence, Union

import redis

from load import spread
from postgres import debian_postgres, execution, query, result, running_postgres, wait_replayed
from servers import HOST, TIMEOUT_S, BenchError, Process, Product, running, wait_replicated
from workloads import CPU, RATE, Results, Size, Workload

CLIENTS, CREDIT = 48, 10 ** 9
AMOUNT, TTL_MS, COST = b"3.5", b"60000", b"2.75"
RUN_SHARE = 3  # of --seconds
Step = tuple[bytes, bytes]  # what a client sends, and the only reply that it accepts

# The free space in each page lets PostgreSQL update a row without touching the index.
TABLES = """
CREATE TABLE budgets (name text PRIMARY KEY, credit numeric NOT NULL, spent numeric NOT NULL DEFAULT 0,
                      held numeric NOT NULL DEFAULT 0) WITH (fillfactor = 70);
CREATE TABLE requests (budget text, id text, state text NOT NULL, amount numeric NOT NULL, cost numeric,
                       expires timestamptz, PRIMARY KEY (budget, id)) WITH (fillfactor = 90)"""
STATEMENTS = """
PREPARE reserve (text, text, numeric, integer) AS
WITH known AS (SELECT state FROM requests WHERE budget = $1 AND id = $2),
     granted AS (UPDATE budgets SET held = held + $3
                 WHERE name = $1 AND credit - spent - held >= $3 AND NOT EXISTS (SELECT FROM known) RETURNING name),
     added AS (INSERT INTO requests SELECT name, $2, 'held', $3, NULL, now() + $4 * interval '1 ms' FROM granted
               RETURNING state)
SELECT coalesce((SELECT state FROM added), (SELECT state FROM known), 'refused');
PREPARE settle (text, text, numeric) AS
WITH ended AS (INSERT INTO requests VALUES ($1, $2, 'settled', 0, $3) ON CONFLICT (budget, id)
               DO UPDATE SET state = 'settled', cost = $3 WHERE requests.state = 'held' RETURNING amount),
     counted AS (UPDATE budgets SET held = held - amount, spent = spent + $3 FROM ended WHERE name = $1)
SELECT 'settled'"""


def resp(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class QuipuLedger:
    HELD, SETTLED = resp(b"held"), resp(b"settled")

    def __init__(self, product: Product, row: "Ledger", stack: contextlib.ExitStack):
        self.servers, self.budgets = stack.enter_context(running(product, row.config)), row.budgets
        spread(self.servers[:1], f"QUIPU.BUDGET TOPUP budget:{{n}} payment {CREDIT}", range(row.budgets), 16, CLIENTS)
        self.connections = [stack.enter_context(socket.create_connection((HOST, server.port), TIMEOUT_S))
                            for server in self.servers * (CLIENTS // len(self.servers))]

    def steps(self, budget: bytes, request: bytes) -> Iterator[Step]:
        yield resp(b"QUIPU.BUDGET", b"RESERVE", budget, request, AMOUNT, TTL_MS), self.HELD
        yield resp(b"QUIPU.BUDGET", b"SETTLE", budget, request, COST), self.SETTLED

    def catch_up(self) -> None:
        wait_replicated(self.servers)

    def spent_and_held(self) -> list[Decimal]:
        with redis.Redis(HOST, self.servers[-1].port, socket_timeout=TIMEOUT_S, decode_responses=True) as client:
            pipeline = client.pipeline(transaction=False)
            for number in range(self.budgets):
                pipeline.execute_command("QUIPU.BUDGET", "GET", f"budget:{number:012}", "CONSISTENCY", "local")
            replies = pipeline.execute()
        return [sum((Decimal(reply[column]) for reply in replies), Decimal()) for column in (0, 1)]


class PostgresLedger:
    HELD, SETTLED = result(b"held"), result(b"settled")

    def __init__(self, product: Product, row: "Ledger", stack: contextlib.ExitStack):
        self.servers = stack.enter_context(running_postgres(product, row.config))
        self.servers[0].call(f"""{TABLES}; INSERT INTO budgets SELECT 'budget:' || lpad(n::text, 12, '0'), {CREDIT}
                                 FROM generate_series(0, {row.budgets - 1}) n; ANALYZE budgets""")
        self.connections = [stack.enter_context(self.servers[0].connect()) for _ in range(CLIENTS)]
        for connection in self.connections:
            query(connection, STATEMENTS)

    def steps(self, budget: bytes, request: bytes) -> Iterator[Step]:
        yield execution(b"reserve", budget, request, AMOUNT, TTL_MS), self.HELD
        yield execution(b"settle", budget, request, COST), self.SETTLED

    def catch_up(self) -> None:
        wait_replayed(self.servers)

    def spent_and_held(self) -> list[Decimal]:
        return [Decimal(self.servers[-1].call(f"SELECT sum({column}) FROM budgets")) for column in ("spent", "held")]


AnyLedger = Union[QuipuLedger, PostgresLedger]


def run_clients(ledger: AnyLedger, budgets: int, seconds: float) -> list[float]:
    """Each client sends a step when its previous one is answered, and finishes its last request after the time is up.
    Returns the duration of each request in seconds."""
    durations, deadline, server = [], time.monotonic() + seconds, ledger.servers[0]

    def client(connection: socket.socket) -> Iterator[bool]:
        """Yields whenever it waits for the server."""
        connection.settimeout(None)  # a timeout would add a system call to each send and receive
        while True:
            began, request = time.monotonic(), str(uuid.UUID(int=random.getrandbits(128), version=4))
            for step, expected in ledger.steps(b"budget:%012d" % random.randrange(budgets), request.encode()):
                connection.sendall(step)
                reply = b""
                while reply != expected:
                    yield True
                    reply += connection.recv(4096) or b"(connection closed)"
                    if not expected.startswith(reply):
                        raise server.failure(f"answered {step!r} with {reply!r}")
            durations.append(time.monotonic() - began)
            if time.monotonic() >= deadline:
                return

    clients = {connection.fileno(): client(connection) for connection in ledger.connections}
    with select.epoll() as poll:
        for descriptor, each in clients.items():
            poll.register(descriptor, select.EPOLLIN)
            next(each)
        while clients:
            if not (events := poll.poll(TIMEOUT_S)):
                raise server.failure("does not answer")
            for descriptor, _ in events:
                if not next(clients[descriptor], False):
                    poll.unregister(descriptor)
                    del clients[descriptor]
    return durations


def cpu_seconds(servers: Sequence[Process]) -> float:
    return sum(server.cpu_seconds() for server in servers)


@dataclass(frozen=True)
class Ledger(Workload):
    """A request is a reservation and then its settlement, on a random budget and with a random UUID."""
    budgets: int = 1

    def columns(self, products: list[Product]) -> list[Product]:
        return [products[0], *debian_postgres(), *(product for product in products[1:] if product.is_quipu)]

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        if not debian_postgres():
            raise BenchError("Debian's package postgresql is missing; ./dev bench installs it")
        ledger: AnyLedger
        ledger = QuipuLedger(product, self, stack) if product.is_quipu else PostgresLedger(product, self, stack)
        return itertools.islice(self.runs(ledger, RUN_SHARE * size.seconds), 1, None)  # the first warms up

    def runs(self, ledger: AnyLedger, seconds: float) -> Results:
        total = 0
        while True:
            cpu, own_cpu, began = cpu_seconds(ledger.servers), time.process_time(), time.monotonic()
            durations = sorted(run_clients(ledger, self.budgets, seconds))
            took, own_cpu, requests = time.monotonic() - began, time.process_time() - own_cpu, len(durations)
            ledger.catch_up()
            cpu, total = cpu_seconds(ledger.servers) - cpu, total + requests
            spent, held = ledger.spent_and_held()
            if spent != total * Decimal(COST.decode()) or held:
                raise ledger.servers[-1].failure(f"has spent {spent} and holds {held} after {total} requests that "
                                                 f"cost {COST.decode()} each")
            yield {RATE: requests / took / 1000, CPU: cpu * 1e6 / requests, "p50 ms": durations[requests // 2] * 1000,
                   "generator's µs/request": own_cpu * 1e6 / requests}
