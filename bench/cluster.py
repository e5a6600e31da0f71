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
WARM_ARRIVALS_SHARE = 0.1  # more, which are not counted: the nodes may still have work from their full load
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
    return Steady(three, names, scope.seconds * 1000, Steady(three, names, scope.seconds).run(place).rate / 2)


def visible_at_half_load(names):
    """Of three nodes, and in turn with them of three floor programs: under the same load, and under half of what those
    can take. Half load is found anew for each value, since within minutes the machine's speed changes by half."""
    def measure(place, scope):
        def watch(load):
            return load.rate, *p99_ms_under(load, place, int(scope.arrivals * LOADED_ARRIVALS))
        with place.three_nodes("async") as nodes, place.three_floors() as floors:
            fill_nodes(place, nodes, names)
            for floor in floors:
                fill(place, floor, names)
            taken = []
            for _ in range(scope.pairs):
                half = half_load(place, nodes, names, scope)
                taken.append([watch(half), watch(dataclasses.replace(half, servers=floors)),
                              watch(half_load(place, floors, names, scope))])
        whose = ("", f"{FLOORS}, the same load", f"{FLOORS}, their own half")
        return [loaded_figure(of, *zip(*runs)) for of, runs in zip(whose, zip(*taken))]
    return measure


def loaded_figure(of, rates_wanted, p99s, rates):
    return Figure("p99", list(p99s), of=of, wants_idle=True, doubt=max(map(doubt_of_rate, rates, rates_wanted)),
                  note=f"{min(rates_wanted) / 1000:.0f} to {max(rates_wanted) / 1000:.0f} k increments/s")


def p99_ms_under(load, place, samples):
    """And the rate that the load had meanwhile. That has the cores of who watches. All at a stretch: between short
    turns the nodes would write their snapshots unwatched."""
    with pinned(os.getpid(), *(server.process.pid for server in load.servers)):
        program = start(load.words(place, "--tick-us", str(TICK_US)))
        try:
            times = arrival_times(load.servers, int(samples * (1 + WARM_ARRIVALS_SHARE)), POLL_SECONDS)[-samples:]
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
