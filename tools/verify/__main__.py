# SPDX-License-Identifier: Apache-2.0
"""Runs a suite on the tree in the working directory. Only `./dev verify` keeps results, and limits the skips."""
import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from . import commands, mutant_catalog
from .job import Job, Status
from .mutant_jobs import new_catch
from .options import add_minutes, add_mutants
from .report import SKIPS_FILE, Report
from .scheduler import run_jobs
from .store import Store
from .suites import BuildFailed, Suites
from .tree import listed_lines

SANITIZER_VARIABLES = ("ASAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    parser.set_defaults(commit=None, results=None, record=False)
    subparsers = parser.add_subparsers(dest="suite", required=True)
    suites = {name: subparsers.add_parser(name, prog=f"./dev {command}", allow_abbrev=False) for name, command in
              (("quick", "test"), ("ci", "test --ci"), ("full", "test --all"), ("mutants", "mutants"))}
    for suite in suites.values():
        add_minutes(suite)
    add_mutants(suites["full"])
    suites["full"].add_argument("--commit", help=argparse.SUPPRESS)
    suites["full"].add_argument("--results", type=Path, help=argparse.SUPPRESS)
    suites["mutants"].add_argument("names", nargs="*", metavar="NAME", help="default: all mutants")
    suites["mutants"].add_argument("--record", action="store_true",
                                   help=f"save the seeds that a search finds in {mutant_catalog.CATCHES_FILE}")
    options, rest = parser.parse_known_args()
    if rest and options.suite == "mutants":
        suites["mutants"].error(f"unrecognized arguments: {' '.join(rest)}")
    options.pytest = rest
    return options


def select_jobs(options: argparse.Namespace, suites: Suites) -> list[Job]:
    if options.suite == "mutants":
        return suites.mutants(mutant_catalog.named(options.names) or mutant_catalog.MUTANTS)
    if options.suite == "full":
        return suites.full(mutant_catalog.MUTANTS if options.mutants else mutant_catalog.changed_since_release())
    return suites.quick() if options.suite == "quick" else suites.ci()


def describe_system() -> str:
    packages = subprocess.check_output(["./dev", "setup", "--versions"], text=True)
    return repr((packages, [os.environ.get(name) for name in SANITIZER_VARIABLES]))


def record_catches(report: Report) -> None:
    found = {name.removeprefix("mutant "): catch for name, result in report.results.items()
             if (catch := new_catch(result))}
    mutant_catalog.write_catches({**mutant_catalog.read_catches(), **found})
    for name, catch in found.items():
        report.results[f"mutant {name}"].message = f"recorded seed {catch.seed} for `{catch.check}`"


def run_suite(options: argparse.Namespace, report: Report, results: Path) -> None:
    report.allowed_skips = listed_lines(SKIPS_FILE) if options.commit else ["*"]
    if options.suite == "full":
        report.stage("checking the dependencies")
        subprocess.run(["./dev", "setup", "--test"], check=True)  # in the foreground, where sudo can prompt
    with tempfile.NamedTemporaryFile(prefix="quipu-build-") as log:
        jobs = select_jobs(options, Suites(report, Path(log.name), options.pytest))
    store = Store(results, describe_system())
    try:
        run_jobs(jobs, store, report)
    finally:
        if options.record:
            record_catches(report)
    store.prune()
    files = [result for name, result in report.results.items() if name.endswith(".py")]
    if options.pytest and not any(result.passed or result.failed or result.skipped for result in files):
        raise ValueError(f"no process test ran with {' '.join(options.pytest)}")


def main() -> int:
    options = parse_arguments()
    stop_signals = [signal.SIGINT, signal.SIGTERM, signal.SIGALRM]
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as it is under nohup
        stop_signals.append(signal.SIGHUP)
    for number in stop_signals:
        signal.signal(number, lambda *_: commands.stopping.set())
    signal.setitimer(signal.ITIMER_REAL, options.minutes * 60)
    report = Report(options.commit or f"working tree, {options.suite} suite", [])
    results = options.results or Path(tempfile.mkdtemp(prefix="quipu-results-"))
    try:
        run_suite(options, report, results)
        return report.conclude()
    except BuildFailed as error:
        return report.conclude(Status.FAIL, str(error))
    except commands.Interrupted:
        return report.conclude(Status.INCOMPLETE, "stopped during the builds")
    except Exception as error:  # the last line must be a verdict in any case
        if not isinstance(error, (OSError, ValueError, subprocess.CalledProcessError)):
            traceback.print_exc()
        return report.conclude(Status.INCOMPLETE, str(error))
    finally:
        if not options.results and all(result.status == Status.PASS for result in report.results.values()):
            shutil.rmtree(results)


if __name__ == "__main__":
    sys.exit(main())
