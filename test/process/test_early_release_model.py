# SPDX-License-Identifier: Apache-2.0
"""The model of early lock release satisfies its oracle, and needs each of its rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "early_release.py"))


def test_histories_satisfy_the_oracle():
    assert MODEL["count_wrong"](200) == 0


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert not all(MODEL["is_right"](seed, mutation) for seed in range(600))
