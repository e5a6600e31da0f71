# SPDX-License-Identifier: Apache-2.0
"""The models agree with their oracles, and the checks of the expiry and value models notice each removed rule."""
import re
import subprocess
import sys
from pathlib import Path

import pytest

MODELS = Path(__file__).resolve().parents[1] / "model"
sys.path.append(str(MODELS))

import excusal  # noqa: E402
import lifetime  # noqa: E402
import rename  # noqa: E402
import values  # noqa: E402


@pytest.mark.parametrize("arguments", [("reset.py", "5000"), ("lifetime.py", "50"), ("cleanup.py", "500"),
                                       ("values.py", "1000")])
def test_histories_agree_with_the_oracle(arguments):
    run = subprocess.run([sys.executable, MODELS / arguments[0], *arguments[1:]], capture_output=True, text=True,
                         check=False)
    assert (run.returncode, run.stdout) == (0, f"{arguments[1]} histories, 0 wrong\n"), run.stderr


@pytest.mark.parametrize("rule", lifetime.MUTATIONS)
def test_a_history_fails_only_without_the_rule(rule):
    check, seed = lifetime.MUTATIONS[rule]
    assert lifetime.failure(check, seed) is None
    assert lifetime.failure(check, seed, without=rule)


def test_every_rule_has_a_mutation():
    source = "".join(path.read_text() for path in (MODELS / "generations").glob("*.py"))
    assert set(re.findall(r'rule\("([\w-]+)"\)', source)) == set(lifetime.MUTATIONS)
    assert set(re.findall(r'rule\("([\w-]+)"\)', (MODELS / "values.py").read_text())) == set(values.MUTATIONS)


@pytest.mark.parametrize(("rule", "seed"), values.MUTATIONS.items())
def test_a_history_of_values_fails_only_without_the_rule(rule, seed):
    assert values.failure(seed) is None
    assert values.failure(seed, without=rule)


@pytest.mark.parametrize("removed", [(), ("generation-in-name",), ("same-generation",), ("no-reset",),
                                     ("delete-wins",), ("shared-stamp",), ("complete-deletes",), ("pin",)])
def test_the_sketch_model_fails_only_without_a_rule(removed):
    run = subprocess.run([sys.executable, MODELS / "sketch.py", "100", *removed], capture_output=True, text=True,
                         check=False)
    assert (run.stdout == "100 histories, 0 wrong\n", run.stderr) == (not removed, "")


@pytest.mark.parametrize("mutation", ["", *rename.MUTATIONS])
def test_the_rename_model_fails_only_without_a_rule(mutation):
    assert any(rename.history(seed, mutation) for seed in range(1000)) == bool(mutation)


@pytest.mark.parametrize("variant", excusal.VARIANTS)
def test_a_returning_member_revives_nothing_under_the_implemented_rules_only(variant):
    _, counterexample = excusal.search(3, variant)
    assert bool(counterexample) == (variant != "receiver"), counterexample
