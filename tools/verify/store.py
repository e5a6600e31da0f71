# SPDX-License-Identifier: Apache-2.0
"""Results on disk, as KEY/ATTEMPT/result.json. The key is the hash of a job's declared inputs.

(1) A result applies while the key and the inputs that its run discovered are unchanged.
(2) A result is never overwritten, and a failure outranks every other result that applies.
(3) An attempt without result.json did not finish, and counts only if a test had already failed.
"""
import json
import os
import shutil
import tempfile
import time
from pathlib import Path
from typing import Iterator, Optional

from .job import Job, Result, Status
from .tree import Tree, hash_of

UNUSED_DAYS_MAX = 30
FIELDS = ("message", "passed", "failed", "skipped", "reads", "seconds")


def load(job: Job, folder: Path) -> Optional[Result]:
    if not (folder / "result.json").exists():
        return job.recover(folder) if job.recover else None
    stored = json.loads((folder / "result.json").read_text())
    return Result(Status(stored["status"]), **{name: stored[name] for name in FIELDS})


class Store:
    def __init__(self, folder: Path, system: str) -> None:
        """`system` describes what all jobs depend on outside the tree."""
        self.folder, self.system, self.tree = folder, system, Tree()

    def key(self, job: Job) -> str:
        inputs = self.tree.combine([*job.inputs, "tools/verify/commands.py"])
        return hash_of([self.system, job.name, job.settings, inputs, *map(self.key, job.needs)])

    def attempts(self, job: Job) -> Iterator[Result]:
        for folder in (self.folder / self.key(job)).glob("*"):
            try:
                result = load(job, folder)
            except (ValueError, KeyError, TypeError) as error:
                raise ValueError(f"the stored result of `{job.name}` is damaged ({error}); delete {folder}") from None
            if result:
                result.folder, result.is_reused = folder, True
                yield result

    def find(self, job: Job) -> Optional[Result]:
        results = [result for result in self.attempts(job)
                   if all(self.tree.digest(name) == digest for name, digest in result.reads.items())]
        for result in results:
            os.utime(result.folder)
        results.sort(key=lambda result: (result.status != Status.FAIL, len(result.skipped)))
        return results[0] if results else None

    def new_attempt(self, job: Job) -> Path:
        parent = self.folder / self.key(job)
        parent.mkdir(parents=True, exist_ok=True)
        return Path(tempfile.mkdtemp(prefix="", dir=parent))

    def save(self, job: Job, result: Result) -> None:
        assert result.status != Status.INCOMPLETE and not (result.folder / "result.json").exists()
        stored = {"job": job.name, "status": result.status.value, **{name: getattr(result, name) for name in FIELDS}}
        (result.folder / "result.new").write_text(json.dumps(stored))
        for path in result.folder.iterdir():
            with path.open() as file:
                os.fsync(file)
        (result.folder / "result.new").rename(result.folder / "result.json")

    def prune(self) -> None:
        for attempt in list(self.folder.glob("*/*")):
            if attempt.stat().st_mtime < time.time() - UNUSED_DAYS_MAX * 86400:
                shutil.rmtree(attempt)
                if not any(attempt.parent.iterdir()):
                    attempt.parent.rmdir()
