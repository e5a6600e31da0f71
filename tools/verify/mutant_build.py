# SPDX-License-Identifier: Apache-2.0
"""Links a program in which one source file is replaced by a patched copy, with the commands of the build folder."""
import shlex
import subprocess
from pathlib import Path

from mutant_list import Mutant

from . import commands
from .mutant_catalog import patch_problem


class BadMutant(Exception):
    pass


class MutantBuilder:
    def __init__(self, folder: str = "build/sim", target: str = "sim/quipu-sim") -> None:
        self.folder, self.target = folder, Path(target)
        listing = subprocess.check_output(["ninja", "-C", folder, "-t", "commands", target], text=True)
        *steps, self.link = map(shlex.split, listing.splitlines())
        self.compile_by_source = {words[-1].removeprefix("../../"): words for words in steps if words[-2] == "-c"}

    def build(self, mutant: Mutant, work: Path, log: Path) -> str:
        """The patched object precedes the archives, so the linker leaves out the original."""
        unit = mutant.includer or mutant.file
        if problem := patch_problem(mutant):
            raise BadMutant(problem)
        if unit not in self.compile_by_source:
            raise BadMutant(f"{unit} is not part of {self.target}")
        source, patched, program = work / mutant.file, str(work / "patched.o"), str(work / self.target.name)
        source.parent.mkdir(parents=True)
        source.write_text(Path(mutant.file).read_text("utf-8").replace(mutant.old, mutant.new), "utf-8")
        compile_words = [*self.compile_by_source[unit], f"-iquote{work / 'src'}"]
        compiled = str(Path(unit).resolve() if mutant.includer else source)
        for option, value in (("-o", patched), ("-MF", patched + ".d"), ("-c", compiled)):
            compile_words[compile_words.index(option) + 1] = value
        at = self.link.index("-o") + 1
        for words in (compile_words, [*self.link[:at], program, patched, *self.link[at + 1:]]):
            if commands.run([*commands.LOW_PRIORITY, *words], log, cwd=self.folder).status != 0:
                raise BadMutant("it does not build")
        return program
