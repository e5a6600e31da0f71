# SPDX-License-Identifier: Apache-2.0
"""How the test runner judges a mutant, a unit module and process tests, with scripts in place of their programs."""
import random
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from programs import ROOT

sys.path.append(str(ROOT / "tools"))

from mutant_list import Mutant  # noqa: E402
from verify import mutant_catalog  # noqa: E402
from verify.mutant_catalog import Catch  # noqa: E402
from verify.mutant_jobs import SEARCH_STEPS, failed_check, mutant_job, new_catch  # noqa: E402
from verify.process_jobs import process_job  # noqa: E402
from verify.report import Report  # noqa: E402
from verify.scheduler import run_jobs  # noqa: E402
from verify.sim_jobs import Simulator  # noqa: E402
from verify.store import Store  # noqa: E402
from verify.unit_jobs import read_tap, unit_job  # noqa: E402

MUTANT = Mutant("skips_sync", "a rule", "a.c", "sync();", "", scenario="SIM-1")
# Each seed takes a tenth of the search's steps. An empty check stands for a crash.
SIMULATOR = f"""#!{sys.executable} -S
import sys
seeds, steps = sys.argv[2].split(".."), 0
limit = int(sys.argv[sys.argv.index("--steps") + 1]) if "--steps" in sys.argv else 1e99
for seed in range(int(seeds[0]), int(seeds[-1]) + 1):
    steps += {SEARCH_STEPS // 10}
    check = "STEPS" if steps > limit else FAILING.get(seed)
    if check is not None:
        print(f"sim: seed {{seed}} at 1 ms, n0: {{check}}: text" if check else "")
        sys.exit(f"FAILED; repeat with: ./dev sim --seed {{seed}}\\n0 CPU seconds, {{steps}} steps")
"""


@pytest.fixture(autouse=True)
def in_empty_tree(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def script(name, text):
    path = Path(name).resolve()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)
    return str(path)


def run(job):
    report = Report("", [])
    run_jobs([job], Store(Path("results").resolve(), ""), report)
    return report.results[job.name]


@pytest.mark.parametrize("recorded, mutated, control, status, found", [
    (Catch(50, "A"), {1: "A", 50: "A"}, {}, "PASS", None),
    (Catch(50, "A"), {50: "A"}, {50: "A"}, "INCOMPLETE", None),  # the control job fails instead
    (Catch(50, "A"), {2: "B", 3: "", 4: "A", 50: "B"}, {}, "PASS", Catch(4, "A")),
    (Catch(50, "A"), {4: "A"}, {4: "A"}, "FAIL", None),
    (Catch(50, "A"), {2: "B", 50: "B"}, {}, "FAIL", None),
    (Catch(50, "A"), {6: "B", 11: "A"}, {}, "FAIL", None),  # beyond the steps
    (None, {1: "", 2: "B"}, {}, "PASS", Catch(2, "B")),
    (None, {1: ""}, {}, "FAIL", None),
])
def test_only_the_recorded_check_on_a_sound_seed_catches_a_mutant(recorded, mutated, control, status, found):
    script("build/sim/sim/quipu-sim", SIMULATOR.replace("FAILING", repr(control)))
    builder = SimpleNamespace(build=lambda *_: script("mutated", SIMULATOR.replace("FAILING", repr(mutated))))
    result = run(mutant_job(MUTANT, recorded, Simulator("sim"), builder))
    assert (result.status, new_catch(result)) == (status, found)
    assert Path("mutated").exists() == (status != "INCOMPLETE")


CHECKS = {"sim: seed 3 at 17 ms, n2: READ_EXACT: 4, not 5": "READ_EXACT",
          "sim: seed 3 at 17 ms, n0: SCENARIO: expected: a wait under 20 ms": "SCENARIO a wait under N ms",
          "quipu: broken invariant at /tmp/x1/src/node/a.c:12: n->up": "REQUIRE a.c: n->up"}


def test_a_check_has_no_value_line_or_folder_in_its_name():
    assert {output: failed_check(output) for output in CHECKS} == CHECKS


def test_any_check_survives_the_file_of_catches():
    Path("tools").mkdir()
    catches = {}
    for mutant in mutant_catalog.MUTANTS:
        output = list(random.choice(list(CHECKS)))
        for _ in range(random.randrange(4)):
            output[random.randrange(len(output))] = random.choice(" #:\n\té/") * random.choice([0, 1, 80])
        catches[mutant.name] = Catch(random.randrange(1, 1 << 64), failed_check("".join(output)))
    mutant_catalog.write_catches(catches)
    assert mutant_catalog.read_catches() == catches


def test_lint_names_a_mutant_that_does_not_apply_or_has_no_seed():
    Path("a.c").write_text("sync();")
    assert list(mutant_catalog.problems([MUTANT], {MUTANT.name: Catch(1, "A")})) == []
    Path("a.c").write_text("sync(); sync();")
    stale, unrecorded, ambiguous = mutant_catalog.problems([MUTANT], {"gone": Catch(1, "A")})
    assert "gone" in stale and "--record skips_sync" in unrecorded and "2 times" in ambiguous


def test_the_default_mutants_are_those_in_files_changed_since_the_last_release(monkeypatch):
    changed = mutant_catalog.MUTANTS[0].file
    script("docs/VERSIONS.md", "0.1.0 aaa\n0.2.0 bbb\nformat-2 ccc\n")
    monkeypatch.setenv("PATH", str(Path(script("git", f'#!/bin/sh\n[ "$3" = bbb ] && echo {changed}')).parent))
    assert {mutant.file for mutant in mutant_catalog.changed_since_release()} == {changed}
    script("docs/VERSIONS.md", "0.1.0 unknown\n")
    assert tuple(mutant_catalog.changed_since_release()) == mutant_catalog.MUTANTS


@pytest.mark.parametrize("output, expected", [
    ("1..1\nok 1 - a\n# ok - tests\n1..1\nok 1 - b\n", ("PASS", 2, [])),
    ("1..2\nok 1 - a\nnot ok 2 - b\n", ("FAIL", 1, [])),
    ("1..2\nok 1 - a\n", ("FAIL", 1, [])),
    ("1..2\nnot ok 1 # SKIP a\nok 2 # SKIP b\n", ("PASS", 0, ["unit: a", "unit: b"])),
    ("", ("FAIL", 0, [])),
])
def test_a_unit_module_must_report_every_planned_test(output, expected):
    result = read_tap("unit", output)
    assert (result.status, result.passed, result.skipped) == expected


@pytest.mark.parametrize("ending, timeout, status", [("", 0, "PASS"), ("exit 23", 0, "FAIL"),
                                                     ("exec tail -f /dev/null", 0.1, "FAIL")])
def test_a_unit_module_must_also_exit_cleanly(ending, timeout, status):
    program = script("build/asan/test_a", f"#!/bin/sh\necho 1..1; echo ok 1 - a; {ending}")
    test = {"name": "a", "cmd": [program], "env": {}, "timeout": timeout, "protocol": "tap"}
    assert run(unit_job("asan", test)).status == status


def test_an_abridged_test_runs_only_its_first_case(tmp_path):
    script("test/process/test_a.py", """import pytest
@pytest.mark.parametrize("is_first", [True, False])
def test_short(is_first): assert is_first
@pytest.mark.parametrize("number", [1, 2, 3])
def test_short_of_nothing(number): pass
""")
    result = process_job("debug", "test_a.py", ["test_a.py"], ["--first-case=test_short"]).run(tmp_path, [])
    assert (result.status, result.passed) == ("PASS", 4)
