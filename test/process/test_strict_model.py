# SPDX-License-Identifier: Apache-2.0
"""The model of the level strict satisfies its oracle, and needs each of its rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "strict.py"))
SEEDS = (*range(500), 6370)  # in the last, a node with an empty disk meets a new node


def test_histories_satisfy_the_oracle():
    assert all(MODEL["is_right"](seed, "") for seed in SEEDS)


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert not all(MODEL["is_right"](seed, mutation) for seed in SEEDS)
