# SPDX-License-Identifier: Apache-2.0
"""What three nodes tell each other, and how soon one shows what another has counted."""

import contextlib
import dataclasses
import math
import os
import random
import time

from load import Steady, fill, fill_nodes, output_of, parse_increments, start
from report import Figure, quantile
from servers import BenchError, Client, pinned, wait_until_told

RATE_OF_BYTES = 500000
RATE_SHARE_MIN = 0.95  # of what was wanted
PAUSE_SECONDS = 0.015  # on average, between two increments that are watched
POLL_SECONDS = 0.0002  # between two looks beside other load; on idle nodes there is no pause
ARRIVAL_SECONDS_MAX = 30
ARRIVALS_A_TURN = 100
LOADED_ARRIVALS = 2.5  # times as many, so that one bad moment of the machine is not the percentile
FLOORS = "3 floor programs"
FULL_RUNS = 3  # the best counts: the first may meet the snapshots of the filling
TICK_US = 1000  # of the load beside which increments are watched


def bytes_between(names):
    """One node is written to; all that the three send each other counts, confirmations and heartbeats too."""
    def measure(place, scope):
        taken, rates = [], []
        with place.three_nodes("async") as nodes:
            fill(place, nodes[0], names)
            wait_until_told(nodes[:1])
            load = Steady(nodes[:1], names, scope.seconds, RATE_OF_BYTES)
            for _ in range(scope.pairs):
                before = bytes_sent(nodes)
                rate, increments = parse_increments(output_of(start(load.words(place))))
                wait_until_told(nodes[:1])
                taken.append((bytes_sent(nodes) - before) / increments)
                rates.append(rate)
        return [Figure("bytes", taken, doubt=doubt_of_rate(min(rates), RATE_OF_BYTES))]
    return measure


def doubt_of_rate(rate, wanted):
    return f"only {rate / 1000:.0f} k increments/s were reached" * (rate < wanted * RATE_SHARE_MIN)


def bytes_sent(nodes):
    return sum(node.metrics()["quipu_peer_bytes_out_total"] for node in nodes)


# --- Visibility

def visible(durability):
    """Of three nodes, and in turn with them of three floor programs. When idle these do the same under either."""
    def measure(place, scope):
        with place.three_nodes(durability) as nodes, place.three_floors() as floors:
            taken = [p99s_in_turn((nodes, floors), scope) for _ in range(scope.pairs)]
        return [Figure("p99", list(p99s), wants_idle=True, of=of) for p99s, of in zip(zip(*taken), ("", FLOORS))]
    return measure


def p99_ms(times):
    return quantile(times, 0.99) * 1000


def p99s_in_turn(idle_clusters, scope):
    """One for each. They take short turns, as the machine has its bad seconds."""
    turns = math.ceil(scope.arrivals / ARRIVALS_A_TURN)
    taken = [[arrival_times(three, scope.arrivals // turns, 0) for three in idle_clusters] for _ in range(turns)]
    return [p99_ms(sum(times, [])) for times in zip(*taken)]


def half_load(place, three, names, scope):
    """Half of what they take together when they are asked for all they can; for as long as anybody wants."""
    full = max(Steady(three, names, scope.seconds).run(place).rate for _ in range(min(scope.rounds, FULL_RUNS)))
    return Steady(three, names, scope.seconds * 1000, full / 2)


def visible_at_half_load(names):
    """Of three nodes, and in turn with them of three floor programs under the same load."""
    def measure(place, scope):
        with place.three_nodes("async") as nodes, place.three_floors() as floors:
            fill_nodes(place, nodes, names)
            for floor in floors:
                fill(place, floor, names)
            half = half_load(place, nodes, names, scope)
            loads = [half, dataclasses.replace(half, servers=floors)]
            for load in loads:  # to warm them up
                p99_ms_under(load, place, scope.arrivals // 2)
            arrivals = int(scope.arrivals * LOADED_ARRIVALS)
            taken = [[p99_ms_under(load, place, arrivals) for load in loads] for _ in range(scope.pairs)]
        return [Figure("p99", [p99 for p99, _ in runs], note=f"the nodes' half load is {load.rate / 1000:.0f} k increments/s",
                       wants_idle=True, doubt=doubt_of_rate(min(rate for _, rate in runs), load.rate), of=of)
                for load, runs, of in zip(loads, zip(*taken), ("", FLOORS))]
    return measure


def p99_ms_under(load, place, samples):
    """And the rate that the load had meanwhile. That has the cores of who watches. All at a stretch: between short
    turns the nodes would write their snapshots unwatched."""
    with pinned(os.getpid(), *(server.process.pid for server in load.servers)):
        program = start(load.words(place, "--tick-us", str(TICK_US)))
        try:
            times = arrival_times(load.servers, samples, POLL_SECONDS)
        finally:
            program.terminate()
            rate, _ = parse_increments(output_of(program))
    return p99_ms(times), rate


def arrival_times(nodes, samples, poll_seconds):
    """Increments on the first node, one at a time, and polls the others until both show it."""
    with contextlib.ExitStack() as stack:
        writer, *readers = [stack.enter_context(contextlib.closing(Client(node.port))) for node in nodes]
        shown = int(writer.ask(b"INCR", b"arrivals"))
        for reader in readers:  # a node's first increments wait until its peers have confirmed who it is
            nodes[0].wait_for(lambda: int(reader.ask(b"GET", b"arrivals") or 0) == shown,
                              ARRIVAL_SECONDS_MAX, "arrival")
        times = []
        for number in range(shown + 1, shown + samples + 1):
            nodes[0].let_run(random.uniform(0.5, 1.5) * PAUSE_SECONDS)  # no step with the heartbeats
            times.append(seconds_until_shown(nodes[0], writer, readers, number, poll_seconds))
    return times


def seconds_until_shown(node, writer, readers, number, poll_seconds):
    """From before the request is sent until the replies that show it have come: up to a round of polling too long."""
    began = time.perf_counter()
    writer.send(b"INCR", b"arrivals")
    while True:
        for reader in readers:
            reader.send(b"GET", b"arrivals")
        shown = [int(reader.reply() or 0) for reader in readers]
        taken = time.perf_counter() - began
        if max(shown) > number:
            raise BenchError(f"a node shows {max(shown)} after {number} increments")
        if min(shown) == number:
            break
        if taken > ARRIVAL_SECONDS_MAX:
            raise BenchError(f"increment {number} was not on all nodes within {ARRIVAL_SECONDS_MAX} s")
        if poll_seconds > 0:
            node.let_run(poll_seconds)
    if int(writer.reply()) != number:
        raise BenchError("the incremented node does not count right")
    return taken
