# SPDX-License-Identifier: Apache-2.0
"""One job for each mutant. A mutant is caught if its recorded check fails on a seed that passes without the mutation.

That control run is a job of its own, and comes first. A change to the core can alter the run that a seed produces, so
the job searches for another seed if the recorded one misses."""
import json
import os
import re
import tempfile
from pathlib import Path
from typing import Iterator, Optional

from mutant_list import Mutant

from . import mutant_build
from .job import Job, Kind, Result, failure, success
from .mutant_build import BadMutant, MutantBuilder
from .mutant_catalog import Catch
from .sim_jobs import Simulator, simulate

SEARCH_STEPS = 30_000_000
SEARCH_SEEDS = 2000
SEARCH_FAILURES = 30  # of other checks than the recorded one
CHECK_LENGTH_MAX = 70
OUT_OF_STEPS, CRASH = "STEPS", "a crash"  # neither counts as a catch


def failed_check(output: str) -> str:
    """Names the check without the values and line numbers that vary between runs and commits."""
    if found := re.search(r"^sim: seed \d+ at \d+ ms, n\d+: (\w+): (?:expected: )?(.*)", output, re.MULTILINE):
        check = f"SCENARIO {re.sub(r'[0-9]+', 'N', found[2])}" if found[1] == "SCENARIO" else found[1]
    elif found := re.search(r"^quipu: broken invariant at \S*?([^/\s]+):\d+: (.*)", output, re.MULTILINE):
        check = f"REQUIRE {found[1]}: {found[2]}"
    else:
        check = "REPEATED" if "does not repeat itself" in output else CRASH
    return check[:CHECK_LENGTH_MAX].strip()


def run_options(mutant: Mutant) -> list[str]:
    if mutant.scenario:
        return ["--scenario", mutant.scenario]
    options = ["--no-scenarios", *(["--nodes", str(mutant.nodes)] if mutant.nodes else [])]
    options += [word for fault in mutant.always for word in ("--always", fault)]
    return options + [word for fault in mutant.often for word in ("--often", fault)]


def failures(program: str, options: list[str], seeds: range, folder: Path) -> Iterator[Catch]:
    """The failing seeds in order, until the steps are used up."""
    first, steps = seeds.start, SEARCH_STEPS
    for _ in range(SEARCH_FAILURES):
        if first not in seeds or steps <= 0:
            return
        run = simulate(program, ["--seeds", f"{first}..{seeds[-1]}", *options, "--steps", str(steps)], folder)
        if run.status == 0:
            return
        seed = re.search(r"^FAILED; repeat with: ./dev sim --seed (\d+)", run.output, re.MULTILINE)
        used = re.search(r"CPU seconds, (\d+) steps", run.output)
        if not seed or not used:
            raise BadMutant(f"the simulator ran no seed with {' '.join(options)}")
        if (check := failed_check(run.output)) == OUT_OF_STEPS:
            return
        yield Catch(int(seed[1]), check)
        first, steps = int(seed[1]) + 1, steps - int(used[1])


def hunt(mutant: Mutant, recorded: Optional[Catch], program: str, control: str, folder: Path) -> Result:
    """Without a record, any check may catch the mutant. A new catch goes into the folder, for `new_catch`."""
    options, others = run_options(mutant), set()
    if recorded and recorded in failures(program, options, range(recorded.seed, recorded.seed + 1), folder):
        return success()
    only_small = [] if mutant.scenario or mutant.large else ["--small"]
    for catch in failures(program, options + only_small, range(1, SEARCH_SEEDS + 1), folder):
        if catch.check == CRASH or (recorded and catch.check != recorded.check):
            others.add(catch.check)
        elif simulate(control, ["--seed", str(catch.seed), *options], folder).status != 0:
            return failure(f"./dev sim --seed {catch.seed} {' '.join(options)} also fails without the mutation")
        else:
            (folder / "catch").write_text(json.dumps(catch))
            return success(f"a search found seed {catch.seed} for `{catch.check}`; ./dev mutants --record saves it")
    missed = f"`{recorded.check}` does not catch it" if recorded else "no check catches it"
    return failure(f"{missed} ({mutant.rule})" + (f"; other failures: {', '.join(sorted(others))}" if others else ""))


def new_catch(result: Result) -> Optional[Catch]:
    path = result.folder / "catch"
    return Catch(*json.loads(path.read_text())) if path.exists() else None


def mutant_job(mutant: Mutant, recorded: Optional[Catch], simulator: Simulator, builder: MutantBuilder) -> Job:
    def run(folder: Path, _: list[Result]) -> Result:
        with tempfile.TemporaryDirectory(prefix="quipu-mutant-") as work:
            try:
                program = builder.build(mutant, Path(work), folder / "log")
                return hunt(mutant, recorded, program, simulator.program, folder)
            except BadMutant as error:
                return failure(str(error))

    controls = [simulator.job("--seed", str(recorded.seed), *run_options(mutant))] if recorded else []
    inputs = [*simulator.inputs, mutant.file, os.path.relpath(__file__), os.path.relpath(mutant_build.__file__)]
    return Job(f"mutant {mutant.name}", Kind.DETERMINISTIC, run, inputs, repr((mutant, recorded)), controls)
