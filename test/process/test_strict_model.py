# SPDX-License-Identifier: Apache-2.0
"""The model of the level strict satisfies its oracle, and needs each of its rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "strict.py"))
SEEDS = (307, 668, 980, 1068, *range(300))  # the first have rare cases


def is_right(mutation):
    return MODEL["are_scripts_right"](mutation) and all(MODEL["is_right"](seed, mutation) for seed in SEEDS)


def test_histories_satisfy_the_oracle():
    assert is_right("")


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert not is_right(mutation)
