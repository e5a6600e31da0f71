# SPDX-License-Identifier: Apache-2.0
"""What an operation costs: two servers or more are up together and loaded in turn, so that what else the machine does
falls on all of them."""

import contextlib
import dataclasses
import functools
import math
import socket
import statistics

from load import Load, Sample, Steady, fill, fill_nodes, in_slices, post_increments
from report import Figure
from servers import BenchError, HOST, NODES, wait_until_told

CONNECTIONS_OF_CURVE = (1, 10, 50, 100, 1000)
COUNTERS_OF_CURVE_MIN = 1000
FLOOR_TELL_SECONDS = 0.05  # several of its syncs
CLOSE_ROUNDS = 2.5  # times as many, where a figure is so close to its target that it takes more to tell
SLICED_ROUNDS = 3  # ... and where it is so close that runs are cut into slices
SNAPSHOT_ROUNDS = 5  # ... and where snapshots come so seldom that a short value may have none, or two


def in_turn(runners, scope):
    """For each runner its samples. One is the mean of several short runs, first, second, first, second ...: a machine
    that is shared changes its speed within seconds."""
    samples = [[] for _ in runners]
    for _ in range(scope.pairs):
        rounds = [[run() for run in runners] for _ in range(scope.rounds)]
        for taken, runs in zip(samples, zip(*rounds)):
            taken.append(Sample(*map(statistics.mean, zip(*map(dataclasses.astuple, runs)))))
    return samples


def for_close(scope, times=CLOSE_ROUNDS):
    rounds = int(scope.rounds * times) if scope.rounds > 1 else 1
    return dataclasses.replace(scope, seconds=scope.round_seconds * rounds, rounds=rounds)


def compared(ours, theirs, against, point=None):
    """CPU time and rate, of samples taken in turn."""
    saturated = [title for title, samples in (("Quipu", ours), (against, theirs))
                 if sorted(sample.generator_busy for sample in samples)[len(samples) // 2] > 0.9]
    note = f"the load generator had no time left over: {' and '.join(saturated)} may be faster" if saturated else ""
    return [Figure("cpu", [s.cpu_us for s in ours], against, [s.cpu_us for s in theirs], point=point),
            Figure("rate", [s.rate / 1000 for s in ours], against, [s.rate / 1000 for s in theirs], point=point,
                   note=note)]


def compare_servers(servers, load, scope, point=None):
    """The first of them with each of the others."""
    ours, *others = in_turn([load.runner([server], scope.round_seconds) for server in servers], scope)
    return [figure for server, theirs in zip(servers[1:], others)
            for figure in compared(ours, theirs, server.title, point)]


def compare_cpu(servers, generator_for, scope):
    """The first of them with each of the others, to a per cent or two. A first round warms them up."""
    def values(seconds):
        return in_slices(servers, [generator_for(server) for server in servers], seconds)
    values(scope.round_seconds)
    ours, *others = map(list, zip(*[values(for_close(scope, SLICED_ROUNDS).seconds) for _ in range(scope.pairs)]))
    return [Figure("cpu", ours, server.title, theirs) for server, theirs in zip(servers[1:], others)]


def fill_for(place, servers, load):
    """All names are there before the first run."""
    for server in servers if load.names > 1 else ():
        fill(place, server, load.names, prefix=load.prefix)


def beside_rivals(durability, load, is_close=False):
    def measure(place, scope):
        with contextlib.ExitStack() as stack:
            servers = [stack.enter_context(server)
                       for server in (place.quipu(durability), *place.rivals(durability),
                                      place.resp_floor(durability))]
            fill_for(place, servers, load)
            return compare_servers(servers, load, for_close(scope) if is_close else scope)
    return measure


def beside_redis_by_lean_generator(place, scope):
    """Without a pipeline redis-benchmark needs more CPU than either server, so that the rates are its own."""
    with place.quipu("async") as quipu, place.rivals("async")[0] as redis:
        runners = [functools.partial(Steady([server], 1, 1, pipeline=1).run, place) for server in (quipu, redis)]
        seconds = math.ceil(for_close(scope).seconds)
        return compared(*in_turn(runners, dataclasses.replace(scope, rounds=seconds)), redis.title)


def two_workers(load):
    def measure(place, scope):
        with place.quipu("async", workers=2) as two, place.quipu("async") as one:
            fill_for(place, (two, one), load)
            one.title = "1 worker"
            return compare_cpu([two, one], load.generator, scope)
    return measure


def three_against_one(three, one, one_title, load, scope, settle=lambda: None):
    """Three generators in both cases: one for each of the three, or all for the one."""
    ours, theirs = in_turn([load.runner(three, scope.round_seconds, settle),
                            load.runner([one] * NODES, scope.round_seconds)], scope)
    return compared(ours, theirs, one_title)


def three_nodes(load, is_close=False):
    def measure(place, scope):
        with place.three_nodes("async") as nodes, place.quipu("async") as one:
            fill_nodes(place, nodes, load.names)
            fill(place, one, load.names)
            scope = for_close(scope, SNAPSHOT_ROUNDS) if is_close else scope
            return three_against_one(nodes, one, "1 node", load, scope, lambda: wait_until_told(nodes))
    return measure


def three_apart(load):
    """The same load on three that know nothing of each other: what remains of the cost when nothing is told."""
    def measure(place, scope):
        with contextlib.ExitStack() as stack:
            one, *three = [stack.enter_context(place.quipu("async")) for _ in range(1 + NODES)]
            fill_for(place, (one, *three), load)
            return three_against_one(three, one, "1 node", load, scope)
    return measure


def three_floors(load):
    """What three that do the least there is to do need, against one of them."""
    def measure(place, scope):
        with place.three_floors() as three, place.resp_floor("async") as one:
            fill_for(place, (one, *three), load)
            return three_against_one(three, one, "1 floor program", load, scope,
                                     lambda: one.let_run(FLOOR_TELL_SECONDS))
    return measure


# --- HTTP

def answer_to_increment(server):
    """As it comes, byte for byte."""
    body = b'{"increment_count":1}'
    with socket.create_connection((HOST, server.port), timeout=10) as connection:
        connection.sendall(b"POST /increment HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                           b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        answer = b""
        while not answer.endswith(b"}") and (data := connection.recv(65536)):
            answer += data
    if not answer.startswith(b"HTTP/1.1 200 "):
        raise BenchError(f"POST /increment answered {answer!r}")
    return answer


def http(place, scope):
    with place.quipu("async") as quipu:
        answer = answer_to_increment(quipu)
        with place.http_floor(answer) as floor, place.http_floor(answer, "values") as kept:
            return compare_cpu([quipu, floor, kept], lambda server: post_increments(server, place.folder), scope)


# --- Curves

def for_curve(scope):
    """Its points are many, and have no verdict."""
    return dataclasses.replace(scope, seconds=scope.round_seconds, rounds=1)


def over_counters(place, scope):
    """The same servers with ten times as many counters at each step."""
    figures = []
    with place.quipu("async") as quipu, place.rivals("async")[0] as redis:
        there, names = 0, COUNTERS_OF_CURVE_MIN
        while names <= scope.many:
            for server in (quipu, redis):
                fill(place, server, names, first=there)
            figures += compare_servers([quipu, redis], Load(names), for_curve(scope), (names, "counters"))
            there, names = names, names * 10
    return figures


def over_connections(place, scope):
    figures = []
    with place.quipu("async") as quipu, place.rivals("async")[0] as redis:
        for connections in CONNECTIONS_OF_CURVE:
            load = dataclasses.replace(Load(pipeline=1), connections=connections)
            figures += compare_servers([quipu, redis], load, for_curve(scope), (connections, "connections"))
    return figures
