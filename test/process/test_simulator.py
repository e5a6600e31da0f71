# SPDX-License-Identifier: Apache-2.0
"""The simulator from outside: a seed repeats itself, and status 0 means that all has run which was asked for."""
import re
import subprocess

import pytest

from programs import ROOT, needs_build

SIMULATOR = ROOT / "build" / "debug" / "sim" / "quipu-sim"


@pytest.fixture(scope="module", autouse=True)
def built():
    needs_build("debug", "sim/quipu-sim")


def simulate(*arguments, before=":"):
    """`before` is done by the shell that becomes the simulator."""
    return subprocess.run(["/bin/bash", "-c", f'{before}\nexec "$@"', "bash", SIMULATOR, *arguments], text=True,
                          capture_output=True, timeout=120, check=False)


def trace_of(seed: int) -> str:
    run = simulate("--seed", str(seed), "--length", "2", "--commit", "abc")
    assert run.returncode == 0 and run.stdout.startswith(f"seeds {seed}..{seed}, commit abc\n"), run
    return re.search(r"trace (\w{16})", run.stdout)[1]


def test_a_seed_repeats_itself():
    assert trace_of(1) == trace_of(1) != trace_of(2)


@pytest.mark.parametrize("arguments, named", [
    ("323", "323"),
    ("--minutes 4h", "4h"),
    ("--seed 99999999999999999999", "--seed"),
    ("--seeds 1..3 --seed 7", "--seed 7"),
    ("--seeds 1..500 --minutes 1", "no range"),
    ("--nodes 70", "--nodes 70"),
    ("--scenario SIM-26", "SIM-26"),
    ("--scenario SIM-3 --nodes 9", "--nodes"),
    ("--steps 0", "--steps 0"),
    ("--check-tallies file --seed 1", "no seeds"),
    ("--speed --nodes 9", "--speed"),
])
def test_what_would_test_something_else_is_refused(arguments, named):
    run = simulate(*arguments.split())
    assert run.returncode == 2 and named in run.stderr.splitlines()[0], run


@pytest.mark.parametrize("inherited", ["head -c 100M /dev/zero >/dev/null &", "trap '' CHLD"])
def test_a_range_that_is_cut_short_fails_and_the_log_says_so(tmp_path, inherited):
    log = tmp_path / "log"
    run = simulate("--seeds", "1..100000", "--jobs", "1", "--log", log, before=f"ulimit -t 1; {inherited}")
    assert run.returncode == 1 and "died of a signal" in run.stderr, run
    assert log.read_text().endswith("; FAILED\n")


def test_the_step_limit_is_exact():
    options = "--seed", "1", "--length", "2"
    steps = int(re.search(r"(\d+) steps", simulate(*options).stdout)[1])
    assert simulate(*options, "--steps", str(steps)).returncode == 0
    run = simulate(*options, "--steps", str(steps - 1))
    assert run.returncode == 1 and ": STEPS: " in run.stderr, run


def test_tallies_add_up_and_a_missing_row_fails(tmp_path):
    tally = tmp_path / "tally"
    assert simulate("--seed", "1", "--scenario", "SIM-1a", "--write-tally", tally).returncode == 0
    tally.write_bytes(tally.read_bytes() * 2)
    run = simulate("--check-tallies", tally)
    assert run.returncode == 1 and "never occurred" in run.stderr, run
    assert re.search(r"SIM-1a +2 ", run.stdout) and re.search(r"SIM-1b +0 .*<-- never", run.stdout)
    tally.write_bytes(tally.read_bytes()[:-1])
    run = simulate("--check-tallies", tally)
    assert run.returncode == 1 and "whole tallies" in run.stderr, run


def test_small_clusters_are_measured_with_real_and_with_played_nodes():
    program = needs_build("debug", "sim/quipu-scale")
    run = subprocess.run([program, "3", "--one", "3"], text=True, capture_output=True, check=False)
    assert run.returncode == 0, run.stderr
    assert "| 3 | 3 |" in run.stdout and "| 3 | 1 |" in run.stdout
    loaded = run.stdout.split("visible after")[1].split("\n\n")[0].splitlines()[2:]
    assert len(loaded) == 2 and all(int(row.split("|")[8]) > 0 for row in loaded), run.stdout
    healed = run.stdout.split("all equal after")[1].splitlines()[2:]
    assert len(healed) == 2 and "not all" not in run.stdout, run.stdout
