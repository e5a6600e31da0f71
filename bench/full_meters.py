# SPDX-License-Identifier: Apache-2.0
"""Meters that have an event in every period of the default retentions: their memory, and the cost of reading a day.

Costs have six decimal places, and average 0.5 a minute on each node."""
import contextlib
import http.client
import itertools
import json
import random
import statistics
from decimal import Decimal
from typing import Callable, Iterator

from cloud import cloud
from load import spread
from meters import DAY, HOUR, MINUTE, now_ms
from postgres import exchange, execution, message, single_postgres
from servers import HOST, TIMEOUT_S, BenchError, Config, Process, Product, Server, running, wait_replicated
from workloads import Results, Size, Workload

DAYS, HOURS, MINUTES = 730, 62 * 24, 120  # the default retentions, of which today is the last day
BUCKETS_PER_BATCH = 50
PACKING_S = 11.0  # an idle node packs its remaining buckets within this time
TABLE = """
CREATE TABLE usage (meter text, hour timestamptz, amount numeric, PRIMARY KEY (meter, hour));
INSERT INTO usage SELECT 'usage:' || lpad(n::text, 12, '0'), date_trunc('hour', now()) - h * interval '1 hour',
                         round((60 * random())::numeric, 6)
FROM generate_series({hours} - 1, 0, -1) h, generate_series(0, {last}) n;
ANALYZE usage"""
LAST_DAY = "hour >= to_timestamp($2::bigint / 1000) AND hour < to_timestamp($2::bigint / 1000 + 86400)"
STATEMENTS = {b"one": f"SELECT sum(amount) FROM usage WHERE meter = $1 AND {LAST_DAY}",
              b"all": f"SELECT meter, sum(amount) FROM usage WHERE meter = ANY ($1::text[]) AND {LAST_DAY} "
                      "GROUP BY meter"}


def leaves(now: int) -> list[tuple[int, int]]:
    """The start and length of each period that a full meter has at its finest resolution, oldest first."""
    minutes_from = (now - MINUTES * MINUTE) // HOUR * HOUR
    hours_from = (now - HOURS * HOUR) // DAY * DAY
    return [*((start, DAY) for start in range((now // DAY - DAYS + 1) * DAY, hours_from, DAY)),
            *((start, HOUR) for start in range(hours_from, minutes_from, HOUR)),
            *((start, MINUTE) for start in range(minutes_from, now - MINUTE, MINUTE))]


def count_buckets(periods: list[tuple[int, int]]) -> int:
    return len({(start // unit, unit) for start, length in periods for unit in (MINUTE, HOUR, DAY) if unit >= length})


def fill(servers: list[Server], meters: range, periods: list[tuple[int, int]]) -> dict[int, Decimal]:
    """Records an event for each period on each node. Returns the costs by time, which are the same in all meters."""
    for unit, name in (DAY, "day"), (HOUR, "hour"):  # this sets the floors, so that old events get no finer buckets
        last = max(start for start, length in periods if length == unit)
        spread(servers[:1], f"QUIPU.SETBUCKET usage:{{n}} {name}:{last} 0", meters, 64, 1)
    wait_replicated(servers)
    draw, costs = random.Random(meters.start), dict.fromkeys((start for start, _ in periods), Decimal(0))
    for first, server in itertools.product(range(0, len(periods), BUCKETS_PER_BATCH), servers):
        events = {start: Decimal(draw.randrange(length // MINUTE * 10**6)).scaleb(-6)
                  for start, length in periods[first:first + BUCKETS_PER_BATCH]}
        commands = "; ".join(f"QUIPU.RECORD usage:{{n}} {cost:f} AT {start}" for start, cost in events.items())
        spread([server], commands, meters, 8, 4)
        costs.update({start: costs[start] + cost for start, cost in events.items()})
    wait_replicated(servers)
    servers[0].run_for(PACKING_S)
    return costs


class FullMeterMemory(Workload):
    """Growth of resident memory per node and bucket. Each run adds a meter for every 2,000 of --counters."""

    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]

    def measure(self, servers: list[Server], size: Size) -> Results:
        def resident_after(run: int) -> float:
            fill(servers, range(run * count, (run + 1) * count), periods)
            return statistics.mean(server.resident_bytes() for server in servers)

        count, periods = max(1, size.counters // 2000), leaves(now_ms())
        for server in servers:  # once a node has collected anything, such as old buckets, its new entries are larger
            server.call("INCR", "garbage")
            server.call("DEL", "garbage")
        servers[0].run_for(5 * size.seconds)
        baseline = resident_after(0)
        for run in itertools.count(1):
            yield {"bytes/bucket": (resident_after(run) - baseline) / (run * count * count_buckets(periods))}


def cost_us(server: Process, work: Callable[[], None], times: int) -> float:
    before = server.cpu_seconds()
    for _ in range(times):
        work()
    return (server.cpu_seconds() - before) * 1e6 / times


class LastDay(Workload):
    """The total of the last 24 hours, for one meter and for all: one for every 5,000 of --counters. Quipu answers over
    HTTP. PostgreSQL has a row for each hour of 62 days, and runs prepared statements. Only the servers' time counts."""

    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        meters, now = range(max(1, size.counters // 5000)), now_ms()
        names = [f"usage:{number:012}" for number in meters]
        since = (now // HOUR - 23) * HOUR
        node, = stack.enter_context(running(product, self.config))
        total = sum(cost for start, cost in fill([node], meters, leaves(now)).items() if start >= since)
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(HOST, node.port, TIMEOUT_S)))
        postgres = stack.enter_context(single_postgres(self.config))
        postgres.call(TABLE.format(hours=HOURS, last=len(meters) - 1))
        for name, sql in STATEMENTS.items():
            exchange(postgres.session, message(b"P", name + b"\0" + sql.encode() + bytes(3)) + message(b"S", b""))

        def get(path: str, expected: int) -> None:
            connection.request("GET", f"/v1/meters{path}from={since}&to={since + DAY}")
            answer = json.loads(connection.getresponse().read(), parse_float=Decimal)
            if [meter.get("total") for meter in answer.get("meters", [answer])] != [total] * expected:
                raise node.failure(f"did not answer {path} with {total}")

        def select(statement: bytes, argument: str) -> None:
            if not exchange(postgres.session, execution(statement, argument.encode(), b"%d" % since)):
                raise BenchError("PostgreSQL returned no sum")

        each: Iterator[str] = itertools.cycle(names)
        times = max(2, int(100 * size.seconds))
        while True:
            connection.close()  # the node may have closed it while it was idle
            one = cost_us(node, lambda: get(f"/{next(each)}?", 1), 20 * times)
            their_one = cost_us(postgres, lambda: select(b"one", next(each)), 20 * times)
            every = cost_us(node, lambda: get("?match=usage:*&limit=1000&", len(names)), times)
            their_every = cost_us(postgres, lambda: select(b"all", f"{{{','.join(names)}}}"), times)
            yield {"CPU µs/one meter": one, "one / PostgreSQL's": one / their_one,
                   "CPU µs/all meters": every, "all / PostgreSQL's": every / their_every}


FULL_METER_ROWS: list[Workload] = [
    FullMeterMemory("memory-meter", "full meters with fractional costs; target: 15"),
    FullMeterMemory("memory-meter-3", "the same, written through 3 nodes; target: 35", Config(nodes=3)),
    LastDay("usage-day", "the last 24 hours of 1 and 200 full meters, beside PostgreSQL; targets: 1", cloud(nodes=1)),
]
