# SPDX-License-Identifier: Apache-2.0
"""The model of the ledger's chains and statements satisfies its oracle, and needs each of its rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "ledger.py"))


def test_histories_satisfy_the_oracle():
    assert {seed: reason for seed in range(1000) if (reason := MODEL["failure"](seed))} == {}


@pytest.mark.parametrize("mutation", MODEL["MUTATIONS"])
def test_oracle_notices_a_missing_rule(mutation):
    assert MODEL["failure"](MODEL["MUTATIONS"][mutation], mutation)
