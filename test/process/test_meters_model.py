# SPDX-License-Identifier: Apache-2.0
"""The model of meters satisfies its oracles, and needs each of its rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "meters.py"))


def test_histories_satisfy_the_oracles():
    assert MODEL["count_wrong"](100) == 0


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracles_notice_a_missing_rule(mutation):
    assert not all(MODEL["is_right"](seed, mutation) for seed in range(600))
