# SPDX-License-Identifier: Apache-2.0
"""A job is the unit of work that runs, and is stored, as a whole."""
import enum
from dataclasses import dataclass, field
from pathlib import Path
from typing import Callable, Optional


class Status(str, enum.Enum):
    PASS = "PASS"
    FAIL = "FAIL"
    INCOMPLETE = "INCOMPLETE"


class Kind(enum.Enum):
    EXCLUSIVE = enum.auto()      # uses all cores or writes to the build folders, so it runs alone
    TIMED = enum.auto()          # has deadlines in wall-clock time, and mostly waits
    DETERMINISTIC = enum.auto()  # gives the same result however slowly it runs


@dataclass
class Result:
    status: Status
    message: str = ""
    passed: int = 0  # test cases
    failed: int = 0
    skipped: list[str] = field(default_factory=list)  # each is "CASE: REASON"
    reads: dict[str, str] = field(default_factory=dict)  # the digest of each input that the run discovered
    folder: Path = Path()  # holds the file `log`, and whatever else the job wrote
    seconds: float = 0
    is_reused: bool = False


def success(message: str = "") -> Result:
    return Result(Status.PASS, message, passed=1)


def failure(message: str) -> Result:
    return Result(Status.FAIL, message, failed=1)


@dataclass
class Job:
    name: str  # jobs with the same name are the same job
    kind: Kind
    run: Callable[[Path, list[Result]], Result]  # takes an empty folder and the results of `needs`
    inputs: list[str]  # paths, in the notation of Tree.digest
    settings: str = ""  # whatever else decides the result
    needs: list["Job"] = field(default_factory=list)  # these must pass first
    recover: Optional[Callable[[Path], Optional[Result]]] = None  # finds a failure in the folder of a killed run
