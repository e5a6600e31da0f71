# SPDX-License-Identifier: Apache-2.0
"""The mutants of tools/mutant_list*.py, and the seed and check that catch each. As a script, it checks both."""
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Iterator, NamedTuple, Sequence

from mutant_list import MUTANTS as CORE_MUTANTS, Mutant
from mutant_list_admission import ADMISSION_MUTANTS
from mutant_list_budgets import BUDGET_MUTANTS
from mutant_list_bulk import BULK_MUTANTS
from mutant_list_commits import COMMIT_MUTANTS
from mutant_list_cursors import CURSOR_MUTANTS
from mutant_list_disks import DISK_MUTANTS
from mutant_list_drains import DRAIN_MUTANTS
from mutant_list_exact import EXACT_MUTANTS
from mutant_list_expiry import EXPIRY_MUTANTS
from mutant_list_gc import GC_MUTANTS
from mutant_list_ledger import LEDGER_MUTANTS
from mutant_list_limits import LIMIT_MUTANTS
from mutant_list_meters import METER_MUTANTS
from mutant_list_operator import OPERATOR_MUTANTS
from mutant_list_pipelines import PIPELINE_MUTANTS
from mutant_list_plans import PLAN_MUTANTS
from mutant_list_read_gate import READ_GATE_MUTANTS
from mutant_list_renames import RENAME_MUTANTS
from mutant_list_strict import STRICT_MUTANTS
from mutant_list_tables import TABLE_MUTANTS
from mutant_list_time import TIME_MUTANTS
from mutant_list_types import TYPE_MUTANTS

from .tree import listed_lines

MUTANTS = (CORE_MUTANTS + GC_MUTANTS + EXPIRY_MUTANTS + EXACT_MUTANTS + METER_MUTANTS + TYPE_MUTANTS + STRICT_MUTANTS
           + COMMIT_MUTANTS + ADMISSION_MUTANTS + BULK_MUTANTS + BUDGET_MUTANTS + LIMIT_MUTANTS + CURSOR_MUTANTS
           + TIME_MUTANTS + DISK_MUTANTS + OPERATOR_MUTANTS + PLAN_MUTANTS + LEDGER_MUTANTS + READ_GATE_MUTANTS
           + DRAIN_MUTANTS + PIPELINE_MUTANTS + RENAME_MUTANTS + TABLE_MUTANTS)
CATCHES_FILE = "tools/mutant_catches.txt"
CATCHES_HEADER = """\
# Each line is `MUTANT SEED CHECK`: with that seed, the mutant makes that check of the simulator fail.
# `./dev mutants --record [NAME...]` adds lines and updates seeds. To accept another check, delete the line first.
"""


class Catch(NamedTuple):
    seed: int
    check: str


def read_catches() -> dict[str, Catch]:
    catches = {}
    for line in listed_lines(CATCHES_FILE):
        found = re.fullmatch(r"(\S+)\s+([1-9]\d*)\s+(.+)", line)
        if not found or found[1] in catches:
            raise ValueError(f"{CATCHES_FILE}: expected one line `MUTANT SEED CHECK` for each mutant: {line}")
        catches[found[1]] = Catch(int(found[2]), found[3])
    return catches


def write_catches(catches: dict[str, Catch]) -> None:
    names = sorted(mutant.name for mutant in MUTANTS if mutant.name in catches)
    lines = [f"{name} {catches[name].seed} {catches[name].check}\n" for name in names]
    Path(CATCHES_FILE).write_text(CATCHES_HEADER + "".join(lines), encoding="utf-8")


def named(names: Sequence[str]) -> list[Mutant]:
    if unknown := set(names) - {mutant.name for mutant in MUTANTS}:
        raise ValueError(f"no mutant is named {', '.join(sorted(unknown))}; {CATCHES_FILE} lists them")
    return [mutant for mutant in MUTANTS if mutant.name in names]


def changed_since_release() -> list[Mutant]:
    """Without the git history, any file may have changed."""
    release = re.findall(r"^\d+\.\d+\.\d+ (\w+)$", Path("docs/VERSIONS.md").read_text(), re.MULTILINE)[-1]
    diff = subprocess.run(["git", "diff", "--name-only", release, "--"], capture_output=True, text=True)
    files = set(diff.stdout.splitlines())
    return [mutant for mutant in MUTANTS if diff.returncode != 0 or files & {mutant.file, mutant.includer}]


def patch_problem(mutant: Mutant) -> str:
    path = Path(mutant.file)
    count = path.read_text(encoding="utf-8").count(mutant.old) if path.exists() else 0
    if count != 1:
        return f"its old text occurs {count} times in {mutant.file}, and must occur once"
    return "it changes nothing" if mutant.old == mutant.new else ""


def problems(mutants: Sequence[Mutant], catches: dict[str, Catch]) -> Iterator[str]:
    names = Counter(mutant.name for mutant in mutants)
    simulated = {mutant.name for mutant in mutants if not mutant.test}
    yield from (f"{name}: {count} mutants have this name" for name, count in names.items() if count > 1)
    yield from (f"{name}: {CATCHES_FILE} lists it, but it is no mutant" for name in catches if name not in names)
    yield from (f"{name}: it has no seed; run ./dev mutants --record {name}"
                for name in sorted(simulated - set(catches)))
    yield from (f"{mutant.name}: {problem}" for mutant in mutants if (problem := patch_problem(mutant)))


if __name__ == "__main__":
    sys.exit("\n".join(problems(MUTANTS, read_catches())) or 0)
