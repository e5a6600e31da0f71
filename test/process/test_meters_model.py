# SPDX-License-Identifier: Apache-2.0
"""The models of meters satisfy their oracles, and need each of their rules to do so."""
import runpy

import pytest

from cluster import ROOT

MODELS = {name: runpy.run_path(str(ROOT / "test" / "model" / f"{name}.py"))
          for name in ("meters", "handover", "witness", "dated_ids", "untimed_ids")}


@pytest.mark.parametrize("name", MODELS)
def test_histories_satisfy_the_oracles(name):
    assert MODELS[name]["count_wrong"](100) == 0


@pytest.mark.parametrize("name, mutation", [(name, rule) for name in MODELS for rule in MODELS[name]["MUTATIONS"]])
def test_oracles_notice_a_missing_rule(name, mutation):
    assert not all(MODELS[name]["is_right"](seed, mutation) for seed in range(600))
