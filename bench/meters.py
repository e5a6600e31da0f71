# SPDX-License-Identifier: Apache-2.0
"""Meters. On Redis, a meter is a hash with one field for each minute, hour and day."""
import contextlib
import http.client
import itertools
import re
import socket
import time
from dataclasses import dataclass

from load import spread
from servers import HOST, TIMEOUT_S, BenchError, Config, Server
from workloads import CPU, Results, Size, Workload, with_script

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
SCRIPT = """if not redis.call('SET', KEYS[2], 1, 'NX', 'EX', 600) then return 0 end
for i = 2, 4 do redis.call('HINCRBY', KEYS[1], ARGV[i], ARGV[1]) end
return 1"""
SCRIPT_35_DAYS = SCRIPT.replace("600", str(35 * DAY // 1000))


def now_ms() -> int:
    return int(time.time() * 1000)


def meters_of(size: Size) -> range:
    return range(max(1, size.counters // 100))


class Record(Workload):
    """Events with new 36-byte ids, for 1 % of --counters meters in turn. Each run records 20 in each meter."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        meters, sent, cpu = meters_of(size), 0, server.cpu_seconds()
        while True:
            for sent in range(sent + 1, sent + 21):
                event, now = f"{sent:08}-0000-4000-8000-{{n}}", now_ms()
                command = f"QUIPU.RECORD usage:{{n}} 1 ID {event}"
                if not server.product.is_quipu:
                    fields = f"m{now // MINUTE} h{now // HOUR} d{now // DAY}"
                    command = with_script(servers, f"EVALSHA {{sha}} 2 usage:{{n}} {event} 1 {fields}", SCRIPT)
                spread(servers, command, meters, 64, 24)
            before, cpu = cpu, server.cpu_seconds()
            yield {CPU: (cpu - before) * 1e6 / (20 * len(meters))}


def record_timed(servers: list[Server], meters: range, events: range, start_ms: int) -> None:
    """Each meter gets these events, with 36-byte ids and a millisecond apart."""
    server = servers[0]
    for event in events:
        name, at = f"{event:08}-0000-4000-8000-{{n}}", start_ms + event
        command = f"QUIPU.RECORD usage:{{n}} 1 AT {at} ID {name}"
        if not server.product.is_quipu:
            fields = f"m{at // MINUTE} h{at // HOUR} d{at // DAY}"
            command = with_script(servers, f"EVALSHA {{sha}} 2 usage:{{n}} {name} 1 {fields}", SCRIPT_35_DAYS)
        spread([server], command, meters, 64, 24)


def await_handover(servers: list[Server]) -> None:
    """Until Quipu has stored the ids in the meters and dropped the receipts."""
    if servers[0].product.is_quipu:
        servers[0].wait_for("the receipts expired",
                            lambda: not any(metric(server, "quipu_ids_memory_bytes") for server in servers), 0.5)


@dataclass(frozen=True)
class RecordRemembered(Workload):
    """As Record, but the events have a time. With a short id window, a run includes the handover of their ids and the
    expiry of their receipts. Quipu first gets `remembered` events for each meter, on the same day. Redis starts
    empty, which can only favour it."""
    remembered: int = 0
    events: int = 20  # for each meter in a run

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        meters, start_ms = meters_of(size), now_ms() // MINUTE * MINUTE - MINUTE
        record_timed(servers, meters, range(self.remembered * server.product.is_quipu), start_ms)
        await_handover(servers)
        cpu = server.cpu_seconds()
        for first in itertools.count(self.remembered, self.events):
            record_timed(servers, meters, range(first, first + self.events), start_ms)
            if self.config.id_window_s:
                await_handover(servers)
            before, cpu = cpu, server.cpu_seconds()
            yield {CPU: (cpu - before) * 1e6 / (self.events * len(meters))}


class IdMemory(Workload):
    """Growth of resident memory per remembered id, on the node where it is highest. Each run adds a day with 1,000
    events to 0.1 % of --counters meters. The figure includes that day's three buckets."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        def resident_after(day: int) -> list[int]:
            record_timed(servers, meters, range(1000), (now_ms() // DAY - 30 + day) * DAY)
            await_handover(servers)
            servers[0].run_for(3 * size.seconds)
            return [server.resident_bytes() for server in servers]

        meters = range(max(1, size.counters // 1000))
        if not servers[0].product.is_quipu:
            return
        baseline = resident_after(0)
        for day in range(1, min(size.runs, 29) + 1):
            grown = max(after - before for before, after in zip(baseline, resident_after(day)))
            yield {"bytes/id": grown / (1000 * day * len(meters))}


class MonthlyReport(Workload):
    """The totals of 30 days for 1 % of --counters meters, each active in 4 hours of every day. Quipu's are complete
    and come over HTTP; Redis answers pipelined HGETALLs. Replies are received, but not parsed or summed."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        meters, end = meters_of(size), (now_ms() // DAY - 1) * DAY
        for day in range(end - 30 * DAY, end, DAY):
            hours = range(day, day + 4 * HOUR, HOUR)
            commands = "; ".join(f"QUIPU.RECORD usage:{{n}} 250 AT {hour}" for hour in hours)
            if not server.product.is_quipu:
                commands = f"HSET usage:{{n}} d{day // DAY} 1000" + "".join(f" h{hour // HOUR} 250" for hour in hours)
            spread(servers, commands, meters, 64, 24)
        if server.product.is_quipu:
            server.wait_for("the minutes were freed",
                            lambda: metric(server, "quipu_counters") <= 151 * len(meters), 0.2)
        while True:
            began = time.monotonic()
            count = self.report(server, end) if server.product.is_quipu else self.get_all(server, meters)
            if count != len(meters):
                raise BenchError(f"{server.product.name} reported {count} of {len(meters)} meters")
            yield {"ms": (time.monotonic() - began) * 1000}

    @staticmethod
    def report(server: Server, end: int) -> int:
        count, cursor = 0, ""
        with contextlib.closing(http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_S)) as connection:
            while True:
                connection.request("GET", f"/v1/meters?match=usage:*&from={end - 30 * DAY}&to={end}&limit=1000{cursor}")
                page = connection.getresponse().read()
                count += page.count(b'"total":30000,') if b'"complete":true' in page else 0
                found = re.search(rb'"cursor":"(\w+)"', page[-64:])
                if not found:
                    return count
                cursor = f"&cursor={found[1].decode()}"

    @staticmethod
    def get_all(server: Server, meters: range) -> int:
        count = 0
        with socket.create_connection((HOST, server.port), TIMEOUT_S) as connection:
            for first in range(0, len(meters), 1000):
                commands = b"".join(b"HGETALL usage:%012d\r\n" % n for n in meters[first:first + 1000])
                connection.sendall(commands + b"PING\r\n")
                tail = b""
                while not tail.endswith(b"+PONG\r\n"):
                    part = connection.recv(1 << 20)
                    if not part:
                        raise server.failure("closed the connection")
                    count, tail = count + part.count(b"*"), tail[-8:] + part[-8:]
        return count


def metric(server: Server, name: str) -> float:
    with contextlib.closing(http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"{name} ".encode()))


METER_ROWS: list[Workload] = [
    Record("record", "QUIPU.RECORD with an id (Redis: script), sync", Config(sync=True)),
    RecordRemembered("record-timed", "the same with a time, before the handover of its id", Config(sync=True)),
    RecordRemembered("record-handover", "the same including the handover", Config(sync=True, id_window_s=3)),
    RecordRemembered("record-handover-10m", "the same once 10 M ids are remembered", Config(sync=True, id_window_s=3),
                     remembered=1000),
    # With the default window, a handover runs every 540 s. A meter with 1,000 events a day has about six by then.
    RecordRemembered("record-handover-sparse", "including the handover, with six ids for each meter",
                     Config(sync=True, id_window_s=3), events=6),
    IdMemory("memory-meter-ids", "ids that meters remember, on 2 nodes", Config(nodes=2, id_window_s=1)),
    MonthlyReport("usage-report", "a month's totals of all meters (Redis: HGETALL)"),
]
