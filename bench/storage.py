# SPDX-License-Identifier: Apache-2.0
"""What many counters cost: memory, a start, a snapshot, and to tell them all to an empty node."""

import array
import contextlib
import os
import tempfile
import time

from load import Steady, fill, fill_nodes, output_of, start
from report import Figure, quantile
from servers import Client, wait_until_told

SETTLE_SECONDS = 5
SETTLED_BYTES = 64 * 1024
WARM_NAMES = 1000
LOAD_SECONDS_MAX = 600
# Shares of the wanted number of counters at which memory is read. A table doubles, so the fullest, the emptiest and one
# that is just growing are among them.
FILLS = [2 ** (step / 9 - 1) for step in range(10)]
QUIET_RUNS = 7  # times the seconds of a run; in a few seconds a single stop of the machine makes the p99.9
WATCH_SECONDS = 0.1  # between two looks at a snapshot: to look is a disturbance, too
SYNCED_BYTES, FREED_BYTES = 512 << 10, 1 << 20  # at a time, as in a snapshot
REPLIES_MIN = 1000  # fewer have no p99.9
PUSH_NAMES, PUSH_NAME_BYTES, PUSH_PAUSE_SECONDS = 50, 1000, 0.001  # so gently that no client waits for it


# --- Memory

def settled_bytes(servers):
    """Resident memory of all together once it has stopped changing."""
    before, deadline = -1, time.monotonic() + SETTLE_SECONDS
    while abs((now := sum(server.resident_bytes() for server in servers)) - before) > SETTLED_BYTES * len(servers):
        if time.monotonic() > deadline:
            break
        servers[0].let_run(0.3)
        before = now
    return now


def growth(place, servers, counts):
    """Bytes a counter and server at each count, each counter being written on every one of the servers. What the first
    load of all takes for good, such as buffers, is no counter's."""
    for server in servers:
        output_of(start(Steady([server], WARM_NAMES, 1).words(place)))
    before, there, taken = settled_bytes(servers), WARM_NAMES, []
    for count in counts:
        if len(servers) > 1:
            fill_nodes(place, servers, count, first=there)
        else:
            fill(place, servers[0], count, first=there)
        taken.append((settled_bytes(servers) - before) / len(servers) / (count - WARM_NAMES))
        there = count
    return taken


def memory(names_of, nodes=1):
    def measure(place, scope):
        counts = [round(names_of(scope) * share) for share in FILLS]
        with place.quipu("async") if nodes == 1 else place.three_nodes("async") as ours:
            mine = growth(place, [ours] if nodes == 1 else ours, counts)
        with place.rivals("async")[0] as redis:
            return [Figure("memory", mine, redis.title, growth(place, [redis], counts))]
    return measure


# --- Start

def wait_until_counters(server, count):
    server.wait_for(lambda: server.counters() == count, LOAD_SECONDS_MAX, f"{count} counters", 0.002)


def load_seconds(server, count):
    """Starts it on what is in its directory, until it answers and has every counter; then it is stopped again."""
    began = time.monotonic()
    server.start()
    wait_until_counters(server, count)
    taken = time.monotonic() - began
    server.stop()
    return taken


def start_time(place, scope):
    with place.quipu("async") as quipu, place.rivals("on request")[0] as redis:
        for server in (quipu, redis):
            fill(place, server, scope.many)
        with contextlib.closing(Client(redis.port)) as client:
            client.socket.settimeout(LOAD_SECONDS_MAX)
            client.ask(b"SAVE")
        quipu.stop()
        redis.stop()
        taken = [(load_seconds(quipu, scope.many), load_seconds(redis, scope.many)) for _ in range(scope.pairs)]
    return [Figure("time", [mine for mine, _ in taken], "its RDB, Redis", [other for _, other in taken])]


# --- Snapshots

def push_until(server, is_so):
    """Makes the journal long with few increments: of counters with long names."""
    names = [b"%0*d" % (PUSH_NAME_BYTES, number) for number in range(PUSH_NAMES)]
    commands = b"".join(b"*2\r\n$4\r\nINCR\r\n$%d\r\n%s\r\n" % (len(name), name) for name in names)
    with contextlib.closing(Client(server.port)) as client:
        while not is_so():
            client.socket.sendall(commands)
            for _ in names:
                client.reply()
            server.let_run(PUSH_PAUSE_SECONDS)


def latencies_ms(path, began, ended):
    """Of what was due before the end and not answered before the beginning."""
    times = array.array("Q")
    with open(path, "rb") as file:
        times.frombytes(file.read())
    return [(answered - due) / 1e6 for due, answered in zip(times[::2], times[1::2])
            if due < ended * 1e9 and answered > began * 1e9]


def spread_over(quipu, seconds, steps):
    """Each of the steps at its time."""
    began = time.monotonic()
    for done, step in enumerate(steps, 1):
        yield step
        quipu.let_run(began + seconds * done / len(steps) - time.monotonic())


def write_as_a_snapshot_does(place, quipu, writing_seconds, freeing_seconds):
    """What any snapshot has to do, by another process: as many bytes are written and synced, and freed again."""
    size = sum(entry.stat().st_size for entry in os.scandir(quipu.directory) if entry.name.startswith("snapshot-"))
    with tempfile.TemporaryFile(dir=place.folder, buffering=0) as file:
        for _ in spread_over(quipu, writing_seconds, range(0, size, SYNCED_BYTES)):
            file.write(bytes(SYNCED_BYTES))
            os.fdatasync(file.fileno())
        for left in spread_over(quipu, freeing_seconds, range(0, size, FREED_BYTES)[::-1]):
            file.truncate(left)


def latencies_without_and_with(place, quipu, scope, rate):
    """Three lists: with nothing else, with a snapshot, and with another process that writes as fast."""
    path = os.path.join(place.folder, "times")

    def is_writing():
        return os.path.exists(os.path.join(quipu.directory, "snapshot.tmp"))
    quipu.wait_for(lambda: not is_writing(), LOAD_SECONDS_MAX, "end of a snapshot")
    os.sync()
    quipu.let_run(SETTLE_SECONDS)  # a disk is slow for a while after much was removed
    program = start(Steady([quipu], scope.many, LOAD_SECONDS_MAX, rate, 1).words(place, "--times", path))
    try:
        quipu.let_run(scope.round_seconds)
        quiet = time.monotonic()
        quipu.let_run(QUIET_RUNS * scope.seconds)
        pushed, snapshots = time.monotonic(), quipu.metrics()["quipu_snapshots_total"]
        push_until(quipu, is_writing)
        began = time.monotonic()
        quipu.wait_for(lambda: not is_writing(), LOAD_SECONDS_MAX, "end of a snapshot", WATCH_SECONDS)
        named = time.monotonic()
        quipu.wait_for(lambda: quipu.metrics()["quipu_snapshots_total"] > snapshots, LOAD_SECONDS_MAX, "its end",
                       WATCH_SECONDS)
        ended = time.monotonic()
        write_as_a_snapshot_does(place, quipu, named - began, ended - named)
        written = time.monotonic()
    finally:
        program.terminate()
        output_of(program)
    return latencies_ms(path, quiet, pushed), latencies_ms(path, began, ended), latencies_ms(path, ended, written)


def snapshot(rate):
    """Of so many increments a second, without a pipeline, the latency is watched. The floor has no snapshot, but
    another process that writes as one does."""
    def measure(place, scope):
        with place.quipu("async") as quipu:
            fill(place, quipu, scope.many)
            latencies_without_and_with(place, quipu, scope, rate)  # a snapshot of the filling may still be freeing
            taken = [latencies_without_and_with(place, quipu, scope, rate) for _ in range(scope.pairs)]
        fewest = min(len(during) for _, during, _ in taken)
        quiet, during, beside = ([quantile(times, 0.999) for times in kind] for kind in zip(*taken))
        return [Figure("p99.9", during, "no snapshot", quiet, allowance=2, wants_idle=True,
                       doubt=f"only {fewest} replies came during a snapshot" * (fewest < REPLIES_MIN)),
                Figure("p99.9", beside, "no snapshot", quiet, allowance=2, of="floor")]
    return measure


# --- Catching up

def catch_up(place, scope):
    told, loaded = [], []
    with place.quipu("async") as full:
        fill(place, full, scope.many)
        for _ in range(scope.pairs):
            began = time.monotonic()
            with place.quipu("async", peers=[full.port]) as empty:
                wait_until_counters(empty, scope.many)
                told.append(scope.many / (time.monotonic() - began) / 1000)
                wait_until_told([full], peers=1)
                empty.stop()
                loaded.append(scope.many / load_seconds(empty, scope.many) / 1000)
    return [Figure("load", told, "its own disk", loaded)]
