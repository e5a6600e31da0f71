# SPDX-License-Identifier: Apache-2.0
"""The model of merging plans satisfies its oracle, and needs each of its rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "plan_merge.py"))


def test_histories_satisfy_the_oracle():
    assert MODEL["count_wrong"](3000) == 0


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert not all(MODEL["is_right"](seed, mutation) for seed in range(3000))
