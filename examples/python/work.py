# SPDX-License-Identifier: Apache-2.0
"""Stands in for your product and your database. It makes no call to Quipu."""
import asyncio
import logging
import sqlite3
from typing import NamedTuple


class Result(NamedTuple):
    summary: str | None
    tokens: int


running: dict[str, asyncio.Task[Result]] = {}
database = sqlite3.connect("results.db", isolation_level=None)
database.execute("CREATE TABLE IF NOT EXISTS results (id TEXT PRIMARY KEY, summary TEXT, tokens INTEGER)")


def estimate_tokens(text: str) -> int:
    """An upper bound, so that no cost exceeds its hold."""
    return 2 * len(text.split())


async def summarize(text: str) -> Result:
    await asyncio.sleep(0.05)
    summary = text[:text.find(".") + 1]
    if not summary:
        raise ValueError("the text has no sentence")
    return Result(summary, len(text.split()) + len(summary.split()))


def stored_result(job: str) -> Result | None:
    row = database.execute("SELECT summary, tokens FROM results WHERE id = ?", [job]).fetchone()
    return Result(*row) if row else None


async def run_and_store(job: str, text: str) -> Result:
    """The first stored result wins, so that every attempt settles the same amount."""
    try:
        result = await summarize(text)
    except Exception as error:
        logging.warning("job %s failed: %r", job, error)
        result = Result(None, 0)
    database.execute("INSERT OR IGNORE INTO results VALUES (?, ?, ?)", [job, *result])
    return stored_result(job) or result


async def run_once(job: str, text: str) -> Result:
    """Concurrent attempts share one hold, so they must also share one job."""
    if stored := stored_result(job):
        return stored
    if job not in running:
        running[job] = asyncio.create_task(run_and_store(job, text))
        running[job].add_done_callback(lambda _: running.pop(job))
    return await asyncio.shield(running[job])
