# SPDX-License-Identifier: Apache-2.0
"""All that ./dev bench measures, with the targets. A target is for the first figure of its kind: where more rivals than
Redis were named, theirs have none."""

from dataclasses import dataclass, field
from typing import Callable

import cluster
import rates
import storage
from load import Load
from report import at_least, at_most

MILLION = 1000000


@dataclass(frozen=True)
class Scope:
    """How much is measured."""
    pairs: int
    seconds: float  # of load for one value
    rounds: int     # in which that is given, in turn with what it is held against
    arrivals: int   # increments watched for one p99
    many: int       # counters, where the target speaks of 10 M

    @property
    def round_seconds(self):
        return self.seconds / self.rounds


def a_million(_scope):
    return MILLION


def many(scope):
    return scope.many


@dataclass(frozen=True)
class Row:
    name: str
    title: str  # {many} becomes the scope's number
    measure: Callable  # (workplace, scope) to figures
    targets: dict = field(default_factory=dict)  # by kind of figure


HOT, RANDOM, SINGLE = Load(), Load(MILLION), Load(pipeline=1)

# 50 connections, 64 deep, one worker and `async` unless the title says otherwise; names have 14 bytes.
ROWS = [
    Row("hot-async", "INCR of one counter", rates.beside_rivals("async", HOT), {"cpu": at_most(0.25)}),
    Row("random-async", "INCR of 1 M", rates.beside_rivals("async", RANDOM), {"cpu": at_most(0.35)}),
    Row("random-long", "INCR of 1 M with names of 20 bytes",
        rates.beside_rivals("async", Load(MILLION, prefix="counter:"))),
    Row("hot-sync", "INCR of one, sync", rates.beside_rivals("sync", HOT), {"rate": at_least(2.5)}),
    Row("random-sync", "INCR of 1 M, sync", rates.beside_rivals("sync", RANDOM), {"rate": at_least(2.5)}),
    Row("single-async", "INCR, no pipeline", rates.beside_rivals("async", SINGLE),
        {"cpu": at_most(1.0), "rate": at_least(1.0)}),
    Row("single-async-lean", "INCR, no pipeline, by a lean generator", rates.beside_redis_by_lean_generator,
        {"rate": at_least(1.0)}),
    Row("single-sync", "INCR, no pipeline, sync", rates.beside_rivals("sync", SINGLE, is_close=True),
        {"rate": at_least(1.0)}),

    Row("workers-hot", "2 workers, INCR of one", rates.two_workers(HOT), {"cpu": at_most(1.18)}),
    Row("workers-random", "2 workers, INCR of 1 M", rates.two_workers(RANDOM), {"cpu": at_most(1.18)}),
    Row("http", "POST /increment", rates.http, {"cpu": at_most(1.15)}),

    Row("nodes-hot", "3 nodes, INCR of 1,000", rates.three_nodes(Load(1000)), {"cpu": at_most(1.25)}),
    Row("nodes-hot-floor", "3 floor programs, INCR of 1,000", rates.three_floors(Load(1000))),
    Row("nodes-apart", "3 nodes that do not know each other, INCR of 1,000", rates.three_apart(Load(1000))),
    Row("nodes-random", "3 nodes, INCR of 1 M", rates.three_nodes(RANDOM, is_close=True), {"cpu": at_most(2.5)}),
    Row("nodes-random-floor", "3 floor programs, INCR of 1 M", rates.three_floors(RANDOM)),
    Row("bytes-hot", "between 3 nodes, 500 k/s on 1,000", cluster.bytes_between(1000), {"bytes": at_most(5)}),
    Row("bytes-random", "between 3 nodes, 500 k/s on 1 M", cluster.bytes_between(MILLION), {"bytes": at_most(40)}),
    Row("visible-async", "shown by both others, idle", cluster.visible("async"), {"p99": at_most(5)}),
    Row("visible-sync", "shown by both others, idle, sync", cluster.visible("sync"), {"p99": at_most(5)}),
    Row("visible-loaded", "shown by both others, half load on 1 M", cluster.visible_at_half_load(MILLION),
        {"p99": at_most(20)}),
    Row("visible-loaded-hot", "shown by both others, half load on 1,000", cluster.visible_at_half_load(1000),
        {"p99": at_most(20)}),

    Row("memory", "1 M, written on one node", storage.memory(a_million), {"memory": at_most(0.85)}),
    Row("memory-many", "{many}, written on one node", storage.memory(many), {"memory": at_most(0.85)}),
    Row("memory-nodes", "1 M, written on 3 nodes", storage.memory(a_million, 3), {"memory": at_most(1.5)}),
    Row("memory-nodes-many", "{many}, written on 3 nodes", storage.memory(many, 3), {"memory": at_most(1.5)}),

    Row("start", "start with {many} on disk", storage.start_time, {"time": at_most(1.0)}),
    Row("snapshot", "5,000 INCR/s while a snapshot of {many} is written", storage.snapshot(5000),
        {"p99.9": at_most(2.0)}),
    Row("catch-up", "an empty node is told {many}", storage.catch_up, {"load": at_least(0.5)}),

    Row("over-counters", "INCR", rates.over_counters),
    Row("over-connections", "INCR, no pipeline", rates.over_connections),
]


def short(count):
    return f"{count // MILLION} M" if count % MILLION == 0 else f"{count // 1000} k"


def figures_of(row, place, scope):
    """Measures it. Each figure knows then what it is for."""
    figures, targets = row.measure(place, scope), dict(row.targets)
    for figure in figures:
        figure.row, figure.title = row.name, row.title.format(many=short(scope.many))
        figure.title += f": {figure.of}" * bool(figure.of)
        figure.target = targets.pop(figure.kind, None)
    return figures
