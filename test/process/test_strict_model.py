# SPDX-License-Identifier: Apache-2.0
"""The model of the level strict satisfies its oracle, and needs each of its rules to do so."""
import itertools
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "strict.py"))
SEEDS = (*range(600), 1280)  # in the last, a node with an empty disk meets a new node


def test_histories_satisfy_the_oracle():
    assert all(MODEL["is_right"](seed, "") for seed in SEEDS)


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert not all(MODEL["is_right"](seed, mutation) for seed in SEEDS)


@pytest.mark.parametrize("mutation", ["", "promotion_not_journaled"])
def test_voters_that_restart_after_a_promotion_form_no_second_majority(mutation):
    """Too rare in random histories: 1 and 2 help 0, 3 and 4 to enrol, and restart before they have enrolled."""
    world, founders = MODEL["World"](0, mutation), frozenset(range(3))
    world.nodes = {name: MODEL["Node"](founders, enrolled_for=founders) for name in founders}
    world.nodes |= {name: MODEL["Node"](frozenset(range(5))) for name in (3, 4)}
    for name in founders:
        world.gossip(name, 3)
        world.promote(name, name)
    for name, peer in itertools.product((3, 4, 0), range(5)):
        world.enrol(name, peer)
    for name in 1, 2:
        world.restart(name, name)
    for world.group in [[0, 3, 4], [1, 2]] * 5:
        world.whole_turn(world.group[0], 0)
    assert world.acknowledged and world.satisfies_oracle() == (mutation == "")
