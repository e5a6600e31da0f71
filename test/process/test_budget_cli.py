# SPDX-License-Identifier: Apache-2.0
"""`quipu budget`. test_budgets.py covers the rules of the steps."""
import json

import pytest

from support.cli import output_at
from support.levels import wait_strict


@pytest.fixture
def node(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


def test_command_line(node):
    def run(words, status=0):
        return output_at(node, "budget", *words.split(), "--db", 2, status=status)

    assert run("topup a 10 --id pay") == "credited\n"
    assert run("reserve a month 4 --id r --ttl 60s --cap 0,5") == run("renew a --id r --ttl 2m") == "held\n"
    assert "HTTP 402: the budget month has only 1 available" in run("reserve a month 2 --id r2 --ttl 60s --cap 0,5", 1)
    assert "the budget a has only 6 available" in run("reserve a month 7 --id r3 --ttl 60s --cap 0,50", 1)
    explanation = " ".join(run("--help").split())
    assert "quipu budget get NAME |" in explanation and "spent, held and available, and the cap" in explanation
    assert run("get month --cap 6") == "0\t4\t2\t6\n"
    assert run("settle a 2.5 --id r") == run("release a --id r --consistency local") == "settled\n"
    assert run("refund a 1 --id r") + run("topup a -0.5 --id undo") == "refunded\ncredited\n"
    assert json.loads(run("get a --json"))["available"] == "8"
    for words, message in [("spend a", "allowed: get, topup"), ("settle a --id r", "NAME... AMOUNT"),
                           ("get a b", "usage"), ("release a", "needs --id"), ("get a --id r", "does not apply"),
                           ("renew a --id r", "needs --ttl"), ("renew a --id r --ttl 60", "a duration"),
                           ("settle a 1 --id r --cap 1", "does not apply"), ("get a --consistency x", "strict, exact"),
                           ("reserve a b 1 --id r --ttl 1s --cap 1", "one number for each budget")]:
        assert message in run(words, 2), words
