# SPDX-License-Identifier: Apache-2.0
"""The options that `./dev verify` and `./dev test` share."""
import argparse

MINUTES_MAX = 100_000


def minutes(text: str) -> float:
    if not 0 < float(text) <= MINUTES_MAX:
        raise argparse.ArgumentTypeError(f"{text} must be above 0, and at most {MINUTES_MAX}")
    return float(text)


def add_minutes(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=minutes, default=0, metavar="N", help="stop after N minutes")


def add_mutants(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--mutants", action="store_true",
                        help="run all mutants, not only those in files that changed since the last release")
