# SPDX-License-Identifier: Apache-2.0
"""One job for each mutant of the command-line client, which the simulator does not include. A mutant is caught if its
process test fails. That test runs without the mutation first, in a job of its own."""
import os
import sys
import tempfile
from pathlib import Path

from mutant_list import Mutant

from . import commands, mutant_build
from .job import Job, Kind, Result, failure, success
from .mutant_build import BadMutant, MutantBuilder
from .process_jobs import FILE_SECONDS_MAX, FOLDER

BUILD = "debug"
TESTS_FAILED = 1  # pytest's exit status


def run_test(mutant: Mutant, builder: MutantBuilder, work: Path, log: Path) -> Result:
    """The tests find their helper programs beside the folder of the one that they run."""
    program = Path(builder.build(mutant, work, log)).rename(work / "src/quipu")
    (work / "test").symlink_to(Path(builder.folder, "test").resolve())
    words = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--exitfirst", f"--basetemp={work / 'files'}",
             f"{FOLDER}/{mutant.test}"]
    status, output = commands.run(words, log, {"QUIPU_BINARY": str(program)}, seconds=FILE_SECONDS_MAX)
    if status == TESTS_FAILED and " failed" in output.splitlines()[-1]:
        return success()
    return failure(f"{mutant.test} does not catch it ({mutant.rule})")


def cli_mutant_job(mutant: Mutant, control: Job, builder: MutantBuilder) -> Job:
    def run(folder: Path, _: list[Result]) -> Result:
        with tempfile.TemporaryDirectory(prefix="quipu-mutant-") as work:
            try:
                return run_test(mutant, builder, Path(work), folder / "log")
            except BadMutant as error:
                return failure(str(error))

    inputs = [mutant.file, f"build/{BUILD}/src/quipu", *map(os.path.relpath, (__file__, mutant_build.__file__))]
    return Job(f"mutant {mutant.name}", Kind.TIMED, run, inputs, repr(mutant), [control])
