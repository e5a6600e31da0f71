# SPDX-License-Identifier: Apache-2.0
"""The models of the level strict satisfy their oracles, and need each of their rules to do so."""
import sys
from collections import Counter

import pytest

from cluster import ROOT

sys.path.append(str(ROOT / "test" / "model"))

import forwarding  # noqa: E402
import pipelines  # noqa: E402
import strict  # noqa: E402
from voting import origins  # noqa: E402

SEEDS = (304, 548, 2096, 3166, *range(300))  # the first have rare cases
ORIGIN_SEEDS = (184, 249, 287, *range(150))  # likewise


def is_right(mutation):
    return strict.are_scripts_right(mutation) and all(strict.is_right(seed, mutation) for seed in SEEDS)


def test_histories_satisfy_the_oracle():
    assert is_right("")


@pytest.mark.parametrize("mutation", strict.MUTATIONS)
def test_oracle_notices_a_missing_rule(mutation):
    assert not is_right(mutation)


def test_histories_with_learning_origins_satisfy_the_oracle_and_reach_each_case() -> None:
    worlds = {seed: strict.origin_world(seed, "") for seed in ORIGIN_SEEDS}
    assert [seed for seed, world in worlds.items() if not world.is_right()] == []
    assert set(sum((world.cases for world in worlds.values()), Counter())) == set(origins.CASES)


@pytest.mark.parametrize("mutation", ["", *strict.ORIGIN_VARIANTS, *strict.ORIGIN_MUTATIONS])
def test_scripts_fail_only_without_a_needed_rule_of_learning_origins(mutation: str) -> None:
    assert strict.are_origin_scripts_right(mutation) == (mutation not in strict.ORIGIN_MUTATIONS)


def test_steps_of_learning_origins_satisfy_the_oracle_and_reach_each_case() -> None:
    worlds = {seed: forwarding.LearningWorld(seed, "") for seed in range(200)}
    assert [seed for seed, world in worlds.items() if forwarding.failure_of(world)] == []
    assert set(sum((world.cases for world in worlds.values()), Counter())) == set(forwarding.LEARNING_CASES)


@pytest.mark.parametrize(("mutation", "seed"), forwarding.LEARNING_MUTATIONS.items())
def test_oracle_notices_a_weaker_rule_for_the_steps_of_learning_origins(mutation: str, seed: int) -> None:
    assert forwarding.learning_failure(seed, mutation) and not forwarding.learning_failure(seed)


def test_histories_with_forwarded_steps_satisfy_the_oracle():
    assert [seed for seed in range(300) if forwarding.failure(seed)] == []


@pytest.mark.parametrize(("mutation", "seed"), forwarding.MUTATIONS.items())
def test_oracle_notices_a_weaker_rule_of_forwarding(mutation, seed):
    assert forwarding.failure(seed, mutation)


def test_histories_with_forwarded_pipelines_satisfy_the_oracle():
    assert [seed for seed in range(1000) if pipelines.failure(seed)] == []


@pytest.mark.parametrize(("mutation", "seed"), pipelines.MUTATIONS.items())
def test_oracle_notices_a_weaker_rule_of_pipelines(mutation, seed):
    assert pipelines.failure(seed, mutation) and not pipelines.failure(seed)
