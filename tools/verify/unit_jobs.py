# SPDX-License-Identifier: Apache-2.0
"""One job for each unit module and fuzz corpus that Meson lists.

The programs run directly, because starting `meson test` takes longer than most of them."""
import json
import os
import re
from pathlib import Path
from typing import Any

from . import commands
from .job import Job, Kind, Result, Status, failure, success

POISON_FREED_MEMORY = {"MALLOC_PERTURB_": "165"}


def read_tap(name: str, output: str) -> Result:
    """cmocka prints a plan for each group of tests, and reports a skip as `ok` or `not ok`, by its version."""
    planned = sum(int(count) for count in re.findall(r"^1\.\.(\d+)", output, re.MULTILINE))
    cases = re.findall(r"^(?:not )?ok \d+.*", output, re.MULTILINE)
    skipped = [f"{name}: {case.partition('# SKIP')[2].strip()}" for case in cases if "# SKIP" in case]
    failed = [case for case in cases if case.startswith("not") and "# SKIP" not in case]
    if not failed and (planned == 0 or planned != len(cases)):
        failed = [f"{len(cases)} of {planned} planned tests reported a result"]
    passed = sum(case.startswith("ok") and "# SKIP" not in case for case in cases)
    return Result(Status.FAIL if failed else Status.PASS, ", ".join(failed), passed, len(failed), skipped)


def unit_job(build: str, test: dict[str, Any]) -> Job:
    """A test without a timeout is deterministic."""
    name, is_timed = f"unit {test['name']} ({build})", test["timeout"] > 0

    def run(folder: Path, _: list[Result]) -> Result:
        words = test["cmd"] if is_timed else [*commands.LOW_PRIORITY, *test["cmd"]]
        try:
            status, output = commands.run(words, folder / "log", {**POISON_FREED_MEMORY, **test["env"]},
                                          f"build/{build}", test["timeout"] or commands.WATCHDOG_SECONDS)
        except commands.TimedOut as timeout:
            if is_timed:
                return failure(str(timeout))
            raise
        result = read_tap(name, output) if test["protocol"] == "tap" else success()
        return failure(f"exit status {status}") if status != 0 and result.status == Status.PASS else result

    return Job(name, Kind.TIMED if is_timed else Kind.DETERMINISTIC, run,
               [os.path.relpath(path) for path in (__file__, *test["cmd"])], repr((test["env"], test["timeout"])))


def unit_jobs(build: str, suite: str, without: str = "") -> list[Job]:
    """The tests of a Meson suite, the slow ones first."""
    tests = json.loads(Path("build", build, "meson-info/intro-tests.json").read_text())
    chosen = [test for test in tests if f"quipu:{suite}" in test["suite"] and f"quipu:{without}" not in test["suite"]]
    if not chosen:
        raise ValueError(f"build/{build} has no tests in the suite '{suite}'; install cmocka and delete that folder")
    return [unit_job(build, test) for test in sorted(chosen, key=lambda test: "quipu:slow" not in test["suite"])]
