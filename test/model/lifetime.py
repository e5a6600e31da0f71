#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the model of expiry by generations: one key with three fields on three nodes.

Run: lifetime.py [HISTORIES [RULE]]. Each check runs that many histories. With a rule, the model runs without it."""
import sys
from collections.abc import Callable
from random import Random

from generations import migration, promises, scripts, state

Check = Callable[[Random], None]
CHECKS: tuple[Check, ...] = (
    scripts.scripted, scripts.many_windows, promises.as_redis, promises.sliding, promises.fixed, promises.mixed,
    promises.outage, promises.forgotten, promises.drains, promises.duplicates, promises.diverges,
    promises.takes, promises.missed_key, promises.other_version, promises.corrected_clock, promises.wrong_clock,
    migration.quiescent, migration.mid_replication,
    migration.unheard_ttl, migration.released_hash, migration.mixed_period, migration.after_upgrade,
    migration.outliving_field, migration.superseded_ttl, migration.late_member)

# For each rule, a check and a seed that fail without it.
MUTATIONS: dict[str, tuple[Check, int]] = {
    "key-time": (scripts.scripted, 0),
    "ahead-max": (promises.wrong_clock, 0),
    "birth-after-end": (promises.corrected_clock, 0),
    "ended-time": (scripts.scripted, 0),
    "ended-ahead-max": (scripts.scripted, 0),
    "range": (scripts.scripted, 0),
    "after-ttl": (promises.as_redis, 1),
    "oldest": (scripts.scripted, 0),
    "follow": (scripts.scripted, 0),
    "uncovered": (scripts.scripted, 0),
    "expired-hides": (scripts.scripted, 0),
    "first-creation": (scripts.scripted, 0),
    "longest": (scripts.scripted, 0),
    "join-covered": (scripts.scripted, 0),
    "hlc": (scripts.scripted, 0),
    "contact-hlc": (promises.outage, 7),
    "join": (scripts.scripted, 0),
    "merge": (scripts.many_windows, 0),
    "merge-newest": (scripts.many_windows, 0),
    "merge-late": (scripts.many_windows, 0),
    "parts": (scripts.scripted, 0),
    "reset-expired": (promises.mixed, 7),
    "set-starts": (promises.as_redis, 5),
    "nx": (scripts.scripted, 0),
    "catch-up": (scripts.scripted, 0),
    "catch-up-follows": (scripts.scripted, 0),
    "subsume-safely": (scripts.scripted, 0),
    "subsume": (promises.outage, 18),
    "ended": (scripts.scripted, 0),
    "drain": (promises.drains, 0),
    "drain-spares": (promises.drains, 7),
    "correct-live": (scripts.scripted, 0),
    "correct-into": (scripts.scripted, 0),
    "split-parts": (scripts.scripted, 0),
    "split-record": (scripts.scripted, 0),
    "excuse": (promises.outage, 0),
    "confirm": (promises.wrong_clock, 0),
    "contact": (promises.outage, 1),
    "forgotten": (promises.forgotten, 2),
    "kept-from": (promises.forgotten, 0),
    "contact-error": (promises.forgotten, 2),
    "none": (scripts.scripted, 0),
    "discard": (promises.sliding, 0),
    "record-contact": (promises.outage, 18),
    "record-last": (promises.outage, 12),
    "cancel": (scripts.scripted, 0),
    "cancelled-runs": (scripts.scripted, 0),
    "ttl-copy": (scripts.scripted, 0),
    "copy-ends-at-once": (scripts.scripted, 0),
    "take-spares": (scripts.scripted, 0),
    "take-spares-value": (scripts.scripted, 0),
    "part-baseline": (scripts.scripted, 0),
    "deferred-earlier": (scripts.scripted, 0),
    "deferred-live": (scripts.scripted, 0),
    "deferred-extends-nothing": (scripts.scripted, 0),
    "deferred-order": (scripts.scripted, 0),
    "deferred-first": (scripts.scripted, 0),
    "deferred-combines": (scripts.scripted, 0),
    "deferred-on-hit": (promises.other_version, 0),
    "deferred-stays": (scripts.scripted, 0),
    "deferred-copy": (scripts.scripted, 0),
    "deferred-kept": (promises.missed_key, 2),
    "legacy-exempt": (migration.quiescent, 9),
    "legacy-stale": (migration.mid_replication, 408),
    "legacy-cleared": (migration.quiescent, 90),
    "legacy-extended": (migration.mid_replication, 8),
    "legacy-window": (migration.mixed_period, 19),
    "legacy-ttl": (migration.mixed_period, 2),
    "legacy-head": (migration.released_hash, 0),
    "legacy-since": (migration.released_hash, 0),
    "legacy-observed": (migration.unheard_ttl, 0),
    "legacy-only-extends": (migration.outliving_field, 0),
    "legacy-superseded": (migration.superseded_ttl, 0),
}


def failure(check: Check, seed: int, without: str | None = None) -> str | None:
    state.removed.update([without] if without else [])
    try:
        check(Random(seed))
    except AssertionError as error:
        return f"{check.__name__}, seed {seed}: {error}"
    finally:
        state.removed.clear()
    return None


def main() -> int:
    histories, without = int(sys.argv[1]) if len(sys.argv) > 1 else 400, sys.argv[2] if len(sys.argv) > 2 else None
    if without and without not in MUTATIONS:
        sys.exit(f"unknown rule {without}; the rules are {', '.join(MUTATIONS)}")
    wrong = [f for seed in range(histories) for check in CHECKS if (f := failure(check, seed, without))]
    print(f"{histories} histories, {len(wrong)} wrong" + (f", first: {wrong[0]}" if wrong else ""))
    return bool(wrong)


if __name__ == "__main__":
    sys.exit(main())
