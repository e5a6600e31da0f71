# SPDX-License-Identifier: Apache-2.0
"""One job for each file of process tests."""
import json
import math
import os
import re
import shutil
import sys
import tempfile
from collections import defaultdict
from pathlib import Path
from typing import Sequence

from . import commands
from .job import Job, Kind, Result, Status

FOLDER = Path("test/process")
PROGRAMS = ("src/quipu", "test/preload/libpower.so", "test/preload/libclock.so", "bench/integer_load",
            "bench/link_delay", "bench/libslow_sync.so")
# Child processes find files here by themselves, unseen by pytest_plugin.py. Every job therefore depends on them.
SHARED_FOLDERS = ("bench", "docs/clients", "examples", "packaging", "test/clients", "test/model", "web")
FILE_SECONDS_MAX = 1800
NO_TESTS_SELECTED = 5  # pytest's exit status
HERE = Path(__file__).resolve()


def extra_targets(file: str) -> list[tuple[str, str]]:
    """The build and the target of each further program that the file declares."""
    return re.findall(r'needs_build\("(\w+)", "([^"]+)"\)', (FOLDER / file).read_text())


def read_events(path: Path, until: float = math.inf) -> dict[str, list[str]]:
    events = defaultdict(list)
    for line in path.read_text().splitlines():
        at, kind, text = json.loads(line)
        if at < until:
            events[kind].append(text)
    return events


def result_of(events: dict[str, list[str]], problem: str = "") -> Result:
    failed = sorted(set(events["failed"])) or ([problem] if problem else [])
    return Result(Status.FAIL if failed else Status.PASS, ", ".join(failed), len(set(events["passed"]) - set(failed)),
                  len(failed), events["skipped"], sorted(events["read"]))


def run_pytest(build: str, tests: Sequence[str], options: Sequence[str], folder: Path, files: str) -> Result:
    events_file = folder / "events"
    events_file.touch()
    words = [sys.executable, "-m", "pytest", "-p", "verify.pytest_plugin", "-p", "no:cacheprovider", "--rootdir=.",
             f"--events={events_file}", f"--basetemp={files}", "-rfEs", "--durations=5",
             *(f"{FOLDER}/{test}" for test in tests), *options]
    variables = {"QUIPU_BINARY": f"build/{build}/src/quipu", "PYTHONPATH": str(HERE.parents[1])}
    try:
        status, _ = commands.run(words, folder / "log", variables, seconds=FILE_SECONDS_MAX)
    except commands.Interrupted as interruption:
        events = read_events(events_file, until=interruption.at)
        if events["failed"] or isinstance(interruption, commands.TimedOut):
            return result_of(events, str(interruption))
        raise
    events = read_events(events_file)
    if status == NO_TESTS_SELECTED:
        return result_of(events, "" if options or events["skipped"] else "it has no tests")
    return result_of(events, "" if status == 0 and events["finished"] else f"pytest ended early, with status {status}")


def process_job(build: str, file: str, tests: Sequence[str], options: Sequence[str]) -> Job:
    def run(folder: Path, _: list[Result]) -> Result:
        files, has_failed = tempfile.mkdtemp(prefix="quipu-test-"), False
        try:
            result = run_pytest(build, tests, options, folder, files)
            has_failed = result.status == Status.FAIL
            return result
        finally:
            if not has_failed:
                shutil.rmtree(files, ignore_errors=True)  # conftest.py has usually removed it

    targets = [(build, program) for program in PROGRAMS] + extra_targets(file)
    inputs = [str(FOLDER / file), os.path.relpath(HERE), os.path.relpath(HERE.with_name("pytest_plugin.py")),
              *(f"build/{name}/{target}" for name, target in targets), *(f"code:{name}" for name in SHARED_FOLDERS)]
    return Job(file, Kind.TIMED, run, inputs, repr((tests, options)))
