# SPDX-License-Identifier: Apache-2.0
"""Runs the jobs that have no stored result. Each kind has a queue, from which any free worker takes the next job."""
import os
import time
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Iterable

from . import commands
from .job import Job, Kind, Result, Status
from .report import Report
from .store import Store

CORES = len(os.sched_getaffinity(0))
WORKERS = {Kind.EXCLUSIVE: 1, Kind.TIMED: max(4, CORES), Kind.DETERMINISTIC: CORES}


def with_prerequisites(jobs: Iterable[Job]) -> list[Job]:
    """Each job once, after those that it needs. A worker can therefore wait for them without a deadlock."""
    ordered: dict[str, Job] = {}
    for job in jobs:
        for each in [*with_prerequisites(job.needs), job]:
            ordered.setdefault(each.name, each)
    return list(ordered.values())


def attempt(job: Job, needed: list[Result], store: Store) -> Result:
    if commands.stopping.is_set():
        return Result(Status.INCOMPLETE)
    for need, result in zip(job.needs, needed):
        if result.status != Status.PASS:
            return Result(Status.INCOMPLETE, f"not run, because `{need.name}` did not pass")
    folder, began = store.new_attempt(job), time.monotonic()
    (folder / "log").touch()
    try:
        result = job.run(folder, needed)
    except commands.Interrupted as interruption:
        return Result(Status.INCOMPLETE, str(interruption), folder=folder)
    result.folder, result.seconds = folder, time.monotonic() - began
    for earlier in store.attempts(job):
        if earlier.status == Status.FAIL and result.status == Status.PASS:
            result.message = f"it failed before a helper or page that it reads was changed; see {earlier.folder}/log"
    store.save(job, result)
    return result


def run_jobs(selected: Iterable[Job], store: Store, report: Report) -> None:
    jobs = with_prerequisites(selected)
    report.expect(len(jobs))
    futures: dict[str, Future[None]] = {}

    def work(job: Job) -> None:
        wait([futures[need.name] for need in job.needs if need.name in futures])
        report.start(job)
        report.finish(job, attempt(job, [report.results[need.name] for need in job.needs], store))

    for job in jobs:
        stored = store.find(job)
        if stored and report.status_of(stored) != Status.INCOMPLETE:  # the cause of a skip may be gone
            report.finish(job, stored)
    pools = {kind: ThreadPoolExecutor(count) for kind, count in WORKERS.items()}
    try:
        for kinds in ([Kind.EXCLUSIVE], [Kind.TIMED, Kind.DETERMINISTIC]):
            for job in jobs:
                if job.kind in kinds and job.name not in report.results:
                    futures[job.name] = pools[job.kind].submit(work, job)
            pending = set(futures.values())
            while pending:
                report.show_progress()
                done, pending = wait(pending, timeout=1)
                for future in done:
                    future.result()
    except BaseException:
        commands.stopping.set()
        raise
    finally:
        for pool in pools.values():
            pool.shutdown()
