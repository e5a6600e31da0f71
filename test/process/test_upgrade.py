# SPDX-License-Identifier: Apache-2.0
"""Clusters of the previous release upgrade by the steps in docs/VERSIONS.md, while clients count, limit and spend.

test_versions.py has the upgrade for every data type, the downgrades, and the upgrades with members that are down."""
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest

from cluster import QUIPU, wait_digests, wait_mesh
from releases import listed_versions, release
from sharding import SLOTS, Shard, all_nodes, new_shards, run_shards
from support.cli import output_at, run_quipu
from support.upgrade_load import LEVELS, Balancer, Counter, Limiter, Payer, Spender
from support.voters import set_flag, start_together, wait_voters
from waiting import eventually

# A busy machine must not look like a failure, after which `fresh` and `exact` promise less.
TIMEOUTS = "--barrier-timeout-ms", 10_000, "--peer-timeout-ms", 20_000, "--backoff-min-ms", 50, "--backoff-max-ms", 400
REGION_SIZE = 3
RESTART_S = 60  # for each stage of a restart, which shares the CPU with up to 11 other nodes and their clients
PREVIOUS = listed_versions()[-1][0]


class Plan(NamedTuple):
    shards: int = 1
    regions: int = 1
    uses_strict: bool = True  # and budgets
    probe: str = "/readyz/strict"
    alternates: bool = False  # between the regions and shards, instead of finishing one before the next
    pauses: bool = True  # after each node, to use the mixed cluster; otherwise the next restart follows the probe


PLANS = {
    "shards": Plan(shards=2, alternates=True),
    "regions": Plan(regions=2),
    "alternating_regions": Plan(regions=2, alternates=True),
    "shards_in_regions": Plan(shards=2, regions=2, pauses=False),
    "alternating_shards_in_regions": Plan(shards=2, regions=2, alternates=True),
    "no_pause": Plan(pauses=False),
    "default_chart": Plan(probe="/readyz", pauses=False),
    "no_strict": Plan(regions=2, uses_strict=False, probe="/readyz", pauses=False),
}


def start_release(cluster, plan):
    size = plan.regions * REGION_SIZE
    if plan.shards > 1:
        shards = new_shards(cluster, plan.shards, size, *TIMEOUTS)
    else:
        shards = [Shard(0, SLOTS - 1, [cluster.new(*TIMEOUTS) for _ in range(size)])]
    for shard in shards:
        for position, node in enumerate(shard.nodes):
            node.program = release(PREVIOUS)
            node.flags += ["--region", f"region-{position // REGION_SIZE}"] if plan.regions > 1 else []
    if plan.shards > 1:
        run_shards(shards)
    else:
        nodes = all_nodes(shards)
        for node in nodes:
            set_flag(node, "--peers", ",".join(peer.id for peer in nodes))
        wait_mesh(start_together(nodes))
    return shards


def wait_versions(shards, version):
    for shard in shards:
        eventually(lambda: {member.get("version") for member in shard.nodes[0].members().values()} == {version}, 20,
                   f"every member reports {version}")


@contextlib.contextmanager
def load(workloads):
    """Two clients run each workload. Yields a function that waits until every workload has made progress."""
    over = threading.Event()

    def run(workload):
        while not over.wait(0.005 * len(workloads)):
            workload.request()

    def progress():
        goals = [len(workload.done) + 5 for workload in workloads]
        eventually(lambda: any(run.done() for run in runs) or
                   all(len(workload.done) >= goal for workload, goal in zip(workloads, goals)), 60, "clients go on")
        for run in runs:
            if run.done():
                run.result()

    with ThreadPoolExecutor(2 * len(workloads)) as pool:
        runs = [pool.submit(run, workload) for workload in workloads * 2]
        try:
            progress()
            yield progress
        finally:
            over.set()
    for finished in runs:
        finished.result()


def restart(node, balancers, plan):
    for balancer in balancers:
        balancer.remove(node)
    node.stop(within=RESTART_S)
    node.program = QUIPU
    node.start(within=RESTART_S)
    eventually(lambda: node.http.get(plan.probe).status == 200, RESTART_S, f"{node.id} passes {plan.probe}")
    for balancer in balancers:
        balancer.add(node)


@pytest.mark.parametrize("plan", PLANS.values(), ids=PLANS)
def test_a_cluster_upgrades_under_load(cluster, plan):
    shards = start_release(cluster, plan)
    regions = [Balancer(shard, shard.nodes[first:first + REGION_SIZE])
               for shard in shards for first in range(0, len(shard.nodes), REGION_SIZE)]
    across_regions = [Balancer(shard, shard.nodes) for shard in shards if plan.regions > 1]
    levels = [level for level in LEVELS if plan.uses_strict or level != "strict"]
    counters = [Counter(region, level) for region in regions for level in levels]
    counters += [Counter(balancer, "local") for balancer in across_regions]
    spenders = {region: Spender(region) for region in regions if plan.uses_strict}
    payers = {region: Payer(region) for region in spenders}
    limiters = [Limiter(region, level) for region in regions for level in levels]
    workloads = [*counters, *limiters, *spenders.values(), *payers.values()]
    order = [(region, node) for region in regions for node in region.nodes]
    if plan.alternates:
        order.sort(key=lambda step: step[0].nodes.index(step[1]))

    with load(workloads) as progress:
        wait_versions(shards, PREVIOUS)
        output_at(shards[0].nodes[0], "backup", cluster.folder / "before.tar")
        for region, node in order:
            restart(node, regions + across_regions, plan)
            if not plan.pauses:
                continue
            for counter in counters:
                if counter.balancer is region:
                    counter.check_remembered(node, counter.done[:3])
            if region in spenders:
                spenders[region].hand_over(node)
                payers[region].hand_over(node)
            progress()
        for region in regions:
            wait_voters(region.nodes)
        progress()

    for region, spender in spenders.items():
        spender.check(region.nodes[0])
        spender.end_holds(region.nodes[0], spender.open)
        payers[region].hand_over(region.nodes[0])
    for workload in workloads:
        for node in workload.balancer.nodes:
            workload.check(node)
    wait_versions(shards, run_quipu("--version").stdout.split()[1])
    for shard in shards:
        wait_digests(shard.nodes)
    assert not any(node.log_lines("broken(?! pipe)|divergent|rolled back") for node in all_nodes(shards))
