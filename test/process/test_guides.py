# SPDX-License-Identifier: Apache-2.0
"""Runs the examples in docs/guides against three nodes and compares their output with the page."""
import re
import shutil
from datetime import datetime, timedelta, timezone

import pytest

from cluster import ROOT, wait_counts, wait_digests
from programs import needs, needs_module
from support.guides import PAID_API, run_examples, shell
from support.voters import available, wait_probes, wait_state, wait_voters
from waiting import eventually

TWO_REGIONS = ROOT / "docs" / "guides" / "two-regions.md"  # starts its own nodes
GUIDES = sorted(set(TWO_REGIONS.parent.glob("*.md")) - {TWO_REGIONS, PAID_API})
GUIDES += [ROOT / "README.md", ROOT / "docs" / "reference" / "recipes.md"]


@pytest.mark.parametrize("guide", GUIDES, ids=lambda path: path.stem)
def test_examples_print_what_the_guide_shows(cluster, redis_port, guide):
    needs("curl")
    if "from limits import" in guide.read_text():
        needs_module("limits")
    # Late on 31 January and 31 August, the previous month began just over the default of 62 days ago.
    nodes = cluster.start(3, "--meter-hour-retention", "63d")
    for node in nodes:
        node.wait_ready()
    text = re.sub(r"\b800([012])\b", lambda port: str(nodes[int(port[1])].port), guide.read_text())
    if guide.name == "README.md":  # test_readme.py runs the quick start
        text = text[text.index("## Examples"):].replace("build/quipu", "quipu")
    text = text.replace("/usr/share/quipu", str(ROOT / "packaging"))
    text = text.replace("localhost:6379", f"localhost:{redis_port}")
    text = text.replace("2026-11", f"{datetime.now(timezone.utc).replace(day=1) - timedelta(days=1):%Y-%m}")
    assert run_examples(guide, text, lambda command: shell(command, nodes[0])) > 0


@pytest.mark.parametrize("returns", [True, False], ids=["returns", "rebuilt"])
def test_two_regions_survive_the_loss_of_one(cluster, returns):
    needs("curl")
    nodes = [cluster.new() for _ in range(9)]
    east, west = nodes[:3], nodes[3:6]
    text = re.sub(r"\b800(\d)\b", lambda port: str(nodes[int(port[1])].port), TWO_REGIONS.read_text())
    sections = dict(section.split("\n", 1) for section in text.split("\n## ")[1:])

    def run(command):
        if serve := re.search(r"quipu serve (--node-id (\S+) .*) &$", command):
            next(node for node in nodes if node.id == serve[2]).start(*serve[1].split())
            print()  # as `shell` does for a command without output
        else:
            shell(command, west[0])

    def follow(title):
        assert run_examples(TWO_REGIONS, sections[title], run) > 0

    follow("Start the nodes")
    follow("Give each budget a home")
    wait_voters(east)
    wait_voters(west)
    follow("Move budgets")
    wait_digests(east + west)
    for node in east:
        node.kill()
    wait_state(west, east, "down")
    assert west[0].http.get("/readyz/synced").status == 503
    follow("When a region is lost")
    if returns:
        wait_probes([node.start() for node in east])
        eventually(lambda: available(east[0]) == 70, 15)
    else:
        follow("If the region is gone for good")


def test_usage_from_a_lost_disk_is_collected_with_getdel(cluster):
    """The recovery procedure in RECOVERY.md."""
    nodes = lost, survivor = cluster.start(2, *cluster.QUICK)
    lost.increment(100, "usage")
    wait_counts(nodes, 100, counter="usage")
    lost.kill()
    shutil.rmtree(lost.data)
    lost.start("--peers", survivor.id).wait_ready()
    wait_counts(nodes, 100, counter="usage")
    assert [node.redis().execute_command("QUIPU.DRAIN", "usage")[3] for node in nodes] == [0, 0]
    assert survivor.redis().getdel("usage") == b"100"
    wait_counts(nodes, 0, counter="usage")
