# SPDX-License-Identifier: Apache-2.0
"""Results on disk, as KEY/ATTEMPT/result.json. The key is the hash of a job's declared inputs.

(1) A result applies while the key and the inputs that its run discovered are unchanged.
(2) A result is never overwritten, and a failure outranks every other result that applies.
(3) An attempt without result.json did not finish, and counts for nothing.
"""
import json
import os
import shutil
import tempfile
import time
from pathlib import Path
from typing import Optional

from .job import Job, Result, Status
from .tree import Tree, hash_of

UNUSED_DAYS_MAX = 30
STORED_FIELDS = ("message", "passed", "failed", "skipped", "reads", "seconds")


class Store:
    def __init__(self, folder: Path, system: str) -> None:
        """`system` describes what all jobs depend on outside the tree."""
        self.folder, self.system, self.tree = folder, system, Tree()

    def key(self, job: Job) -> str:
        return hash_of([self.system, job.name, job.settings, self.tree.combine(job.inputs), *map(self.key, job.needs)])

    def find(self, job: Job) -> Optional[Result]:
        results = []
        for path in (self.folder / self.key(job)).glob("*/result.json"):
            stored = json.loads(path.read_text())
            if stored["reads_hash"] == self.tree.combine(stored["reads"]):
                os.utime(path.parent)
                fields = {name: stored[name] for name in STORED_FIELDS}
                results.append(Result(Status(stored["status"]), folder=path.parent, is_reused=True, **fields))
        results.sort(key=lambda result: (result.status != Status.FAIL, len(result.skipped)))
        return results[0] if results else None

    def new_attempt(self, job: Job) -> Path:
        parent = self.folder / self.key(job)
        parent.mkdir(parents=True, exist_ok=True)
        return Path(tempfile.mkdtemp(prefix="", dir=parent))

    def save(self, job: Job, result: Result) -> None:
        assert result.status != Status.INCOMPLETE and not (result.folder / "result.json").exists()
        stored = {"job": job.name, "status": result.status.value, "reads_hash": self.tree.combine(result.reads),
                  **{name: getattr(result, name) for name in STORED_FIELDS}}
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
