# SPDX-License-Identifier: Apache-2.0
"""./dev bench wide: that its cases cover the product and still work, not its figures."""
import importlib
import json
import re
import subprocess
import sys
from types import SimpleNamespace

import pytest

from cluster import QUIPU, ROOT


@pytest.fixture
def wide(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "bench")
    return importlib.import_module("wide")


@pytest.fixture
def products(wide):
    return wide.Product("Quipu", [str(QUIPU)], True), wide.Product("Redis", ["redis-server"], False)


def command_groups():
    """A pattern for each group, which matches a request with any of its commands."""
    for section in (ROOT / "docs/reference/commands.md").read_text().split("\n## ")[1:]:
        title, _, text = section.partition("\n")
        names = re.findall(r"^- `(QUIPU\.\w+)", text, re.MULTILINE) + re.findall(r"`(\w+)`", text.split("\n- ")[0])
        yield title, rf"(^|; )({'|'.join(map(re.escape, names))})( [^/]|;|$)"


def routes():
    for path, methods in json.loads((ROOT / "src/http/routes/openapi.json").read_text())["paths"].items():
        for method in methods.keys() - {"parameters"}:
            route = f"{method.upper()} {path}"
            yield route, "^" + re.sub(r"\{\w+\}", "[^/ ?]+", route) + "($|[ ?])"


def subcommands():
    text = subprocess.run([QUIPU, "help"], capture_output=True, text=True, check=True).stdout
    for name in re.findall(r"^  (\S+)", text.split("verbs:\n")[1].split("\n\n")[0], re.MULTILINE):
        yield f"quipu {name}", rf"^\$ quipu {name}( |$)"


def test_every_command_group_route_and_subcommand_has_a_case(wide):
    requests = [case.request for data in wide.INPUTS for case in data.cases]
    requests += [request for data in wide.INPUTS for request in data.listeners]
    missing = {name for name, pattern in [*command_groups(), *routes(), *subcommands()]
               if not any(re.search(pattern, request) for request in requests)}
    assert missing == set(importlib.import_module("wide_cases").EXCLUDED)


def test_every_case_and_its_peer_succeed_on_the_small_input(wide, products):
    for data in wide.INPUTS:
        with wide.prepared(data, data.sizes[0], *products) as clients:
            for case in data.cases:
                wide.time_round(clients.quipu, case, case.request, 1)
                if peer := case.peer_request():
                    wide.time_round(clients.for_peer(peer), case, peer, 1)


@pytest.mark.parametrize("request_text, expect", [
    ("INCR a b", ""), ("GET missing", ""), ("MULTI; SET a x; INCR a; EXEC", ""), ("INCR n", "charged"),
    ("GET /v1/counters/missing", ""), ('POST /v1/redis/pipeline [["INCR"]]', ""), ("$ quipu get missing", "")])
def test_a_failing_case_is_an_error_without_a_figure(wide, products, capsys, request_text, expect):
    cases = [wide.Case(request_text, expect=expect), wide.Case("PING")]
    assert wide.sweep([(wide.Input("few", "keys", (2, 4), [], cases), cases)], *products) == [f"few: {request_text}"]
    output = capsys.readouterr()
    assert re.findall(r"^\| `(.*?)` \| \d", output.out, re.MULTILINE) == ["PING"]
    assert "Quipu failed" in output.err


@pytest.mark.parametrize("small, large, expected, limits", [
    ((1, 1), (2, 1), 1, []), ((1, None), (2.1, None), 1, ["growth"]), ((1, 1), (150, 100), 100, []),
    ((4, 1), (4, 4), 1, ["peer"]), ((1, 1), (300, 50), 100, ["growth", "peer"])])
def test_a_case_is_marked_for_each_limit_that_it_exceeds(wide, small, large, expected, limits):
    assert wide.exceeded_limits(wide.Cost(*small), wide.Cost(*large), expected) == limits


def test_a_slow_first_request_does_not_end_the_calibration(wide, monkeypatch):
    first_costs = [0.02]

    def time_round(client, case, request, count):
        return 0.001 + count * 0.00001 + (first_costs.pop() if first_costs else 0)

    monkeypatch.setattr(wide, "time_round", time_round)
    seconds = wide.time_request(SimpleNamespace(reconnect=lambda: None), wide.Case("PING"), "PING")
    assert seconds == pytest.approx(0.00001, rel=0.25)


def bench(*arguments):
    return subprocess.run([sys.executable, ROOT / "bench" / "bench.py", "--program", QUIPU, *arguments],
                          capture_output=True, text=True, timeout=120)


def test_only_the_selected_case_runs():
    result = bench("wide", "strings: STRLEN")
    assert result.returncode == 0, result.stderr
    assert re.findall(r"^\| `(.*?)`(?: \| \d\S*){4} \| Redis(?: \| \d\S*){2} \|", result.stdout, re.MULTILINE) == [
        "STRLEN text"]
    assert bench("wide", "no such case").returncode == 2
    assert "STRLEN" not in bench("--list").stdout
