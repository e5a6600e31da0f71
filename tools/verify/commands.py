# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of jobs, each in a process group of its own, and ends them when the run is stopped."""
import contextlib
import os
import shlex
import signal
import subprocess
import threading
import time
from pathlib import Path
from typing import Mapping, NamedTuple, Optional, Sequence

# A deterministic job can still hang within a step. This ends it, but says nothing about its result.
WATCHDOG_SECONDS = 3600
CLEANUP_SECONDS = 20
POLL_SECONDS = 0.2
END_WITH_RUNNER = ("setpriv", "--pdeathsig", "INT")
LOW_PRIORITY = ("nice", "-n", "10")  # for deterministic jobs, so that they do not make timed ones miss a deadline

stopping = threading.Event()


class Interrupted(Exception):
    """A command was ended before it had a result."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.at = time.monotonic()


class TimedOut(Interrupted):
    pass


class Finished(NamedTuple):
    status: int
    output: str


def has_exited(process: "subprocess.Popen[bytes]", within_seconds: float) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(within_seconds)
    return process.returncode is not None


def wait_for(process: "subprocess.Popen[bytes]", seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while not has_exited(process, POLL_SECONDS):
        if stopping.is_set():
            raise Interrupted()
        if time.monotonic() > deadline:
            raise TimedOut(f"no result after {seconds:g} s")


def signal_group(process: "subprocess.Popen[bytes]", number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, number)


def run(words: Sequence[str], log: Path, variables: Optional[Mapping[str, str]] = None, cwd: str = ".",
        seconds: float = WATCHDOG_SECONDS) -> Finished:
    """Appends the command and its output to the log."""
    if stopping.is_set():
        raise Interrupted()
    with log.open("a+b", buffering=0) as file:
        file.write(os.fsencode(f"$ {shlex.join(words)}\n"))
        start = file.tell()
        process = subprocess.Popen([*END_WITH_RUNNER, *words], stdin=subprocess.DEVNULL, stdout=file, stderr=file,
                                   cwd=cwd, env={**os.environ, **(variables or {})}, process_group=0)
        try:
            wait_for(process, seconds)
        except Interrupted:
            signal_group(process, signal.SIGINT)  # pytest then removes its mounts and namespaces
            has_exited(process, CLEANUP_SECONDS)
            raise
        finally:
            signal_group(process, signal.SIGKILL)
            process.wait()
        if process.returncode in (-signal.SIGKILL, -signal.SIGTERM):
            raise Interrupted("another process or the kernel killed it")
        file.seek(start)
        return Finished(process.returncode, file.read().decode(errors="replace"))
