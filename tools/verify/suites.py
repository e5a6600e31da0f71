# SPDX-License-Identifier: Apache-2.0
"""The jobs of each suite. Each function first builds what its jobs run, so that no program changes during a job."""
import re
import subprocess
import sys
from pathlib import Path
from typing import Sequence

from mutant_list import Mutant

from . import commands
from .cli_mutant_jobs import BUILD, cli_mutant_job
from .job import Job, Kind, Result, failure, success
from .mutant_build import MutantBuilder
from .mutant_catalog import read_catches
from .mutant_jobs import mutant_job
from .process_jobs import FOLDER, PROGRAMS, extra_targets, process_job
from .report import Report
from .sim_jobs import Simulator
from .tree import listed_lines
from .unit_jobs import unit_jobs

QUICK_SCENARIOS = [f"SIM-{name}" for name in (
    "2h", "3", "13", "15", "16", "18",  # replication, partitions and disks
    "8", "8b", "8d", "50", "50f", "52", "60", "70", "70f",  # deletes and GC
    "25", "25f", "25h",  # ids and meters
    "28", "41", "41o", "41q", "80", "81", "82",  # TTLs, exact consistency and all types
    "66", "66b", "83",  # whole transactions, and cursors
    "43", "43a", "43c", "43j", "43m", "43o", "43p", "43q",  # strict consistency
    "90", "90b", "90c", "91")]  # budgets and rate limits
# Each takes over ten seconds in the debug build, so only the full suite runs them.
SLOW_SCENARIOS = ["SIM-12", "SIM-17", "SIM-17b", "SIM-19c", "SIM-19e"]
SMALL_SEEDS = ("--seeds", "1001..1020", "--small", "--no-scenarios")
RANDOM_SEEDS = range(1, 301)
# These start first, so that no suite ends with one long file running alone.
LONG_FILES = {f"test_{name}.py" for name in """
    backup bad_links chaos cli_shards expiry_faults failing_calls hostile ledger_databases members pitfalls
    recipes stateful_set versions web""".split()}
NO_GIT_HISTORY = 3  # the exit status of releases.py; the tests that need a release then report it themselves


class BuildFailed(Exception):
    pass


def ci_tests() -> list[str]:
    """Those in ci.txt, and the tests of other files that GUARANTEE_TESTS.md names."""
    tests = listed_lines(f"{FOLDER}/ci.txt")
    named = set(re.findall(r"`(test_\w+)`", Path("docs/internals/GUARANTEE_TESTS.md").read_text()))
    for path in sorted(FOLDER.glob("test_*.py")):
        if path.name not in tests:
            defined = re.findall(r"^def (test_\w+)\(", path.read_text(), re.MULTILINE)
            tests += [f"{path.name}::{name}" for name in defined if name in named]
    return list(dict.fromkeys(tests))


def lint_job(step: str) -> Job:
    def run(folder: Path, _: list[Result]) -> Result:
        status, output = commands.run(["./dev", "lint", step], folder / "log")
        result = success() if status == 0 else failure(f"./dev lint {step} has findings")
        result.skipped = [f"lint {step}: {why}" for why in re.findall(r"^skipped: (.*)", output, re.MULTILINE)]
        return result

    return Job(f"lint {step}", Kind.EXCLUSIVE, run, ["." if step == "rules" else "code:."])


class Suites:
    def __init__(self, report: Report, build_log: Path, pytest_options: Sequence[str]) -> None:
        self.report, self.build_log, self.pytest_options = report, build_log, pytest_options

    def prepare(self, what: str, words: Sequence[str], good_statuses: Sequence[int] = (0,)) -> None:
        self.report.stage(f"building {what}")
        status, output = commands.run(words, self.build_log)
        if status not in good_statuses:
            self.report.say(output)
            raise BuildFailed(f"cannot build {what}")

    def compile(self, build: str, *targets: str) -> None:
        self.prepare(f"{targets[0]} in build/{build}", ["./dev", "compile", build, *targets])

    def build_releases(self, *names: str) -> None:
        self.prepare("earlier releases", [sys.executable, f"{FOLDER}/releases.py", *names], (0, NO_GIT_HISTORY))

    def simulator(self, build: str) -> Simulator:
        self.compile(build, "sim/quipu-sim")
        return Simulator(build)

    def process_tests(self, build: str, tests: Sequence[str], abridged: Sequence[str] = ()) -> list[Job]:
        """Each test is FILE or FILE::TEST. Those that are also in `abridged` run only their first case."""
        by_file: dict[str, list[str]] = {}
        for test in tests:
            by_file.setdefault(test.partition("::")[0], []).append(test)
        self.compile(build, *PROGRAMS)
        for target in sorted({target for file in by_file for target in extra_targets(file)}):
            self.compile(*target)
        files = sorted(by_file, key=lambda file: file not in LONG_FILES)

        def options(file: str) -> list[str]:
            names = [test.partition("::")[2] for test in by_file[file] if test in abridged]
            return [*self.pytest_options, *(f"--first-case={name}" for name in names)]

        return [process_job(build, file, by_file[file], options(file)) for file in files]

    def plain_unit_tests(self) -> list[Job]:
        self.compile("debug", "all")
        return unit_jobs("debug", "unit", without="slow")

    def sanitized_parsers(self) -> list[Job]:
        self.compile("clang", "sanitized-tests")
        return unit_jobs("clang", "sanitized")

    def quick(self) -> list[Job]:
        units, sim = self.plain_unit_tests(), self.simulator("debug")
        return [sim.job(*SMALL_SEEDS), *units, *sim.scenarios(QUICK_SCENARIOS), *sim.regressions(slow=False),
                *self.process_tests("debug", listed_lines(f"{FOLDER}/quick.txt"))]

    def ci(self) -> list[Job]:
        """What CI runs after the quick suite."""
        self.build_releases("previous")
        sim = self.simulator("debug")
        scenarios = [name for name in sim.scenario_names() if name not in QUICK_SCENARIOS + SLOW_SCENARIOS]
        tests, listed = ci_tests(), listed_lines(f"{FOLDER}/ci.txt")
        abridged = [test for test in tests if test not in listed]
        return [*self.sanitized_parsers(), *self.process_tests("release", tests, abridged), *sim.scenarios(scenarios)]

    def simulated_mutants(self, mutants: Sequence[Mutant]) -> list[Job]:
        if not mutants:
            return []
        sim, builder, catches = self.simulator("sim"), MutantBuilder(), read_catches()
        jobs = [mutant_job(mutant, catches.get(mutant.name), sim, builder) for mutant in mutants]
        return [*(control for job in jobs for control in job.needs), *jobs]

    def cli_mutants(self, mutants: Sequence[Mutant]) -> list[Job]:
        if not mutants:
            return []
        self.build_releases("previous")
        controls = {job.name: job for job in self.process_tests(BUILD, sorted({mutant.test for mutant in mutants}))}
        for file, job in controls.items():
            job.name = f"control {file}"  # the full suite also runs the whole file
        builder = MutantBuilder(f"build/{BUILD}", "src/quipu")
        return [*controls.values(),
                *(cli_mutant_job(mutant, controls[mutant.test.partition("::")[0]], builder) for mutant in mutants)]

    def mutants(self, mutants: Sequence[Mutant]) -> list[Job]:
        return (self.simulated_mutants([mutant for mutant in mutants if not mutant.test])
                + self.cli_mutants([mutant for mutant in mutants if mutant.test]))

    def full(self, mutants: Sequence[Mutant]) -> list[Job]:
        """Has every job of the other suites, with optimized builds of the simulator and the server."""
        jobs = [lint_job(step) for step in subprocess.check_output(["./dev", "lint", "--list"], text=True).split()]
        jobs += self.plain_unit_tests() + self.sanitized_parsers()
        self.compile("asan", "all")
        self.compile("tsan", "threaded-tests")
        jobs += unit_jobs("asan", "unit") + unit_jobs("tsan", "threaded")
        self.build_releases("all")
        jobs += self.process_tests("release", sorted(path.name for path in FOLDER.glob("test_*.py")))
        sim = self.simulator("sim")
        runs = sim.scenarios(sim.scenario_names()) + [sim.job("--seed", str(seed)) for seed in RANDOM_SEEDS]
        runs += sim.regressions(slow=False) + sim.regressions(slow=True)
        return [*jobs, *runs, sim.job(*SMALL_SEEDS), sim.coverage(runs), *self.mutants(mutants)]
