# SPDX-License-Identifier: Apache-2.0
"""The model of budgets' home regions satisfies its oracle, and needs each of its rules."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "homes.py"))


def test_histories_satisfy_the_oracle():
    assert MODEL["count_wrong"](2000) == 0


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert not all(MODEL["is_right"](seed, mutation) for seed in range(2000))
