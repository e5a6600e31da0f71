# SPDX-License-Identifier: Apache-2.0
"""One job for each seed of the simulator and each scenario, and one that checks their coverage."""
import os
import re
import subprocess
from pathlib import Path
from typing import Sequence

from . import commands
from .job import Job, Kind, Result, failure, success
from .tree import listed_lines


def simulate(program: str, options: Sequence[str], folder: Path) -> commands.Finished:
    """./dev provides the allocator's settings, which only affect the speed."""
    variables = {"GLIBC_TUNABLES": os.environ.get("SIM_HEAP", ""), "MALLOC_PERTURB_": "165"}
    run = commands.run([*commands.LOW_PRIORITY, program, *options, "--jobs", "1"], folder / "log", variables)
    if re.search(r"died of a signal: (Killed|Terminated)", run.output):
        raise commands.Interrupted("another process or the kernel killed the simulator")
    return run


def result_of(run: commands.Finished) -> Result:
    if run.status == 0:
        return success()
    reasons = re.findall(r"^(?:sim: |quipu: |FAILED).*|(?<=^  )\S+(?=.*<-- never)", run.output, re.MULTILINE)
    return failure("; ".join(reasons) or f"exit status {run.status}")


class Simulator:
    def __init__(self, build: str) -> None:
        self.program = f"build/{build}/sim/quipu-sim"
        self.inputs = [self.program, os.path.relpath(__file__)]

    def job(self, *options: str) -> Job:
        def run(folder: Path, _: list[Result]) -> Result:
            return result_of(simulate(self.program, [*options, "--write-tally", str(folder / "tally")], folder))

        return Job(" ".join(["sim", *options]), Kind.DETERMINISTIC, run, self.inputs)

    def scenario_names(self) -> list[str]:
        return [line.split()[0] for line in subprocess.check_output([self.program, "--list"], text=True).splitlines()]

    def scenarios(self, names: Sequence[str]) -> list[Job]:
        return [self.job("--seed", "1", "--scenario", name) for name in names]

    def regressions(self, slow: bool) -> list[Job]:
        lines = [line.partition(" -- ") for line in listed_lines("sim/seeds.txt")]
        return [self.job("--seed", *run.split()) for run, _, comment in lines if comment.startswith("slow") == slow]

    def coverage(self, runs: list[Job]) -> Job:
        """Requires that each fault, forced branch, check and scenario occurred in one of the runs."""
        def run(folder: Path, results: list[Result]) -> Result:
            tallies = folder / "tallies"
            tallies.write_bytes(b"".join((result.folder / "tally").read_bytes() for result in results))
            return result_of(simulate(self.program, ["--check-tallies", str(tallies)], folder))

        return Job("sim coverage", Kind.DETERMINISTIC, run, self.inputs, needs=runs)
