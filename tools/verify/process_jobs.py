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
from typing import Optional, Sequence

from . import commands
from .job import Job, Kind, Result, Status

FOLDER = Path("test/process")
PROGRAMS = ("src/quipu", "test/preload/libpower.so", "test/preload/libclock.so", "bench/integer_load",
            "bench/link_delay", "bench/libskip_clock.so", "bench/libslow_sync.so")
# Child processes find these by themselves, unseen by pytest_plugin.py. Every job therefore depends on them.
SHARED_INPUTS = ("bench", "docs/clients", "examples", "packaging", "test/clients", "test/model", "tools/node_state.py",
                 "web")
FILE_SECONDS_MAX = 1800
NO_TESTS_SELECTED = 5  # pytest's exit status
HERE = Path(__file__).resolve()


def extra_targets(file: str) -> list[tuple[str, str]]:
    """The build and the target of each further program that the file declares."""
    return re.findall(r'needs_build\("(\w+)", "([^"]+)"\)', (FOLDER / file).read_text())


def read_events(path: Path, until: float = math.inf) -> dict[str, list[str]]:
    events = defaultdict(list)
    for line in path.read_text().split("\n")[:-1]:  # a killed run may leave half a line
        at, kind, text = json.loads(line)
        if at < until:
            events[kind].append(text)
    return events


def result_of(events: dict[str, list[str]], problem: str = "") -> Result:
    failed = sorted(set(events["failed"])) or ([problem] if problem else [])
    reads = {name: digest for digest, name in (text.split(" ", 1) for text in events["read"])}
    return Result(Status.FAIL if failed else Status.PASS, ", ".join(failed), len(set(events["passed"]) - set(failed)),
                  len(failed), events["skipped"], reads)


def recover_failure(folder: Path) -> Optional[Result]:
    events = read_events(folder / "events") if (folder / "events").exists() else {}
    return result_of(events) if events.get("failed") else None


def run_pytest(build: str, tests: Sequence[str], options: Sequence[str], folder: Path, files: str) -> Result:
    events_file = folder / "events"
    events_file.touch()
    words = [sys.executable, "-m", "pytest", "-p", "verify.pytest_plugin", "-p", "no:cacheprovider", "--rootdir=.",
             "-c", os.devnull, f"--confcutdir={FOLDER}", f"--events={events_file}", f"--basetemp={files}", "-rfEs",
             "--durations=5", *(f"{FOLDER}/{test}" for test in tests), *options]
    variables = {"QUIPU_BINARY": f"build/{build}/src/quipu", "PYTHONPATH": str(HERE.parents[1]),
                 "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    try:
        status, _ = commands.run(words, folder / "log", variables, seconds=FILE_SECONDS_MAX)
    except commands.Interrupted as interruption:
        events = read_events(events_file, until=interruption.at)
        if events["failed"] or isinstance(interruption, commands.TimedOut):
            return result_of(events, str(interruption))
        events_file.unlink()  # a failure after that time is an effect of the interruption
        raise
    events = read_events(events_file)
    if status == NO_TESTS_SELECTED:
        return result_of(events, "" if options or events["skipped"] else "it has no tests")
    is_whole = status == 0 and events["selected"] and events["selected"] == events["finished"]
    return result_of(events, "" if is_whole else f"pytest ended early, with status {status}")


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
              *(f"build/{name}/{target}" for name, target in targets), *(f"code:{name}" for name in SHARED_INPUTS)]
    return Job(file, Kind.TIMED, run, inputs, repr((tests, options)), recover=recover_failure)
