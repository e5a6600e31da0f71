# SPDX-License-Identifier: Apache-2.0
"""The model of the level strict satisfies its oracle, and needs each of its rules to do so."""
import sys

import pytest

from cluster import ROOT

sys.path.append(str(ROOT / "test" / "model"))

import strict  # noqa: E402

SEEDS = (304, 548, 2096, 3166, *range(300))  # the first have rare cases


def is_right(mutation):
    return strict.are_scripts_right(mutation) and all(strict.is_right(seed, mutation) for seed in SEEDS)


def test_histories_satisfy_the_oracle():
    assert is_right("")


@pytest.mark.parametrize("mutation", strict.MUTATIONS)
def test_oracle_notices_a_missing_rule(mutation):
    assert not is_right(mutation)
