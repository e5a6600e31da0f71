# SPDX-License-Identifier: Apache-2.0
"""Prints the progress of a run, its failures and its verdict."""
import re
import shutil
import sys
import threading
import time
from collections import Counter

from .job import Job, Result, Status

SKIPS_FILE = "test/skips.txt"
EXIT_STATUS = {Status.PASS: 0, Status.FAIL: 1, Status.INCOMPLETE: 3}  # argparse has 2
PROGRESS_EVERY_SECONDS = 30  # if the output is not a terminal
LOG_LINES_SHOWN = 200
CLEAR_LINE = "\r\x1b[K"


def matches(pattern: str, text: str) -> bool:
    """Only * is special, since the names of parametrized tests have brackets."""
    return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text, re.DOTALL) is not None


class Report:
    def __init__(self, subject: str, allowed_skips: list[str]) -> None:
        self.subject, self.allowed_skips = subject, allowed_skips
        self.results: dict[str, Result] = {}
        self.running: list[str] = []
        self.total = 0
        self.began = self.progress_due = time.monotonic()
        self.lock = threading.RLock()

    def elapsed(self) -> str:
        return "[{}:{:02}]".format(*divmod(int(time.monotonic() - self.began), 60))

    def say(self, text: str) -> None:
        with self.lock:
            print(CLEAR_LINE + text if sys.stdout.isatty() else text, flush=True)

    def stage(self, text: str) -> None:
        self.say(f"{self.elapsed()} {text}")

    def unlisted_skips(self, result: Result) -> list[str]:
        return [skip for skip in result.skipped if not any(matches(each, skip) for each in self.allowed_skips)]

    def status_of(self, result: Result) -> Status:
        return Status.INCOMPLETE if result.status == Status.PASS and self.unlisted_skips(result) else result.status

    def expect(self, count: int) -> None:
        self.total += count

    def start(self, job: Job) -> None:
        with self.lock:
            self.running.append(job.name)

    def finish(self, job: Job, result: Result) -> None:
        with self.lock:
            self.results[job.name] = result
            if result.is_reused:
                return
            self.running.remove(job.name)
            if result.status == Status.FAIL:
                self.stage(f"failed: {job.name}: {result.message}")
                lines = (result.folder / "log").read_text(errors="replace").splitlines()
                self.say("\n".join(f"    {line}" for line in lines[-LOG_LINES_SHOWN:]))

    def show_progress(self) -> None:
        with self.lock:
            counts = Counter(result.status for result in self.results.values())
            line = (f"{self.elapsed()} {counts[Status.PASS] + counts[Status.FAIL]}/{self.total} jobs, "
                    f"{counts[Status.FAIL]} failing; running: {', '.join(self.running)}")
            if sys.stdout.isatty():
                print(CLEAR_LINE + line[:shutil.get_terminal_size().columns - 1], end="", flush=True)
            elif time.monotonic() >= self.progress_due:
                self.progress_due = time.monotonic() + PROGRESS_EVERY_SECONDS
                self.say(line)

    def list_remarks(self) -> None:
        labels = {Status.PASS: "note", Status.INCOMPLETE: "incomplete", Status.FAIL: "failed"}
        for _, result in sorted(self.results.items()):
            unlisted = self.unlisted_skips(result)
            for skip in result.skipped:
                self.say(f"skipped, but not listed in {SKIPS_FILE}: {skip}" if skip in unlisted else f"skipped: {skip}")
        for status, label in labels.items():
            for name, result in sorted(self.results.items()):
                if result.status == status and result.message:
                    self.say(f"{label}{' (stored)' if result.is_reused else ''}: {name}: {result.message}")
                    if status != Status.PASS and (result.folder / "log").exists():
                        self.say(f"    {result.folder / 'log'}")

    def conclude(self, ending: Status = Status.PASS, reason: str = "") -> int:
        """Prints the last line and returns the exit status. `ending` is the outcome of the work outside the jobs."""
        self.list_remarks()
        results = self.results.values()
        counts = Counter(map(self.status_of, results))
        incomplete = self.total - counts[Status.PASS] - counts[Status.FAIL]
        if ending == Status.FAIL or counts[Status.FAIL]:
            verdict = Status.FAIL
        else:
            verdict = Status.INCOMPLETE if incomplete or self.total == 0 else ending
        self.stage("finished")
        self.say(f"{verdict.value} {self.subject}: {reason + '; ' if reason else ''}"
                 f"{counts[Status.PASS]} of {self.total} jobs ok, {counts[Status.FAIL]} failing, "
                 f"{incomplete} incomplete, {sum(r.is_reused for r in results)} reused; "
                 f"tests: {sum(r.passed for r in results)} passed, {sum(r.failed for r in results)} failed, "
                 f"{sum(len(r.skipped) for r in results)} skipped")
        return EXIT_STATUS[verdict]
