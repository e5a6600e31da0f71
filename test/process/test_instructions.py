# SPDX-License-Identifier: Apache-2.0
"""What the hot paths cost, in instructions. Unlike a time that is the same on a busy machine, so a change that makes
one longer is seen here. bench/instructions.txt has what each operation cost last, written by
QUIPU_WRITE_INSTRUCTIONS=1."""
import os
import re
import subprocess

import pytest

from cluster import ROOT
from programs import needs, needs_build

BASELINE = ROOT / "bench" / "instructions.txt"
TOLERANCE = 0.03  # other patch levels of the compiler and the C library
OPERATIONS = 16384  # each of the 4,096 counters four times


def baseline() -> dict[str, float]:
    lines = [line.split() for line in BASELINE.read_text().splitlines() if line and not line.startswith("#")]
    return {name: float(cost) for name, cost in lines}


@pytest.fixture(scope="module")
def program():
    return needs_build("release", "bench/hot_paths")


def instructions(program, path: str, operations: int) -> int:
    done = subprocess.run([needs("valgrind"), "--tool=callgrind", "--callgrind-out-file=/dev/null", str(program), path,
                           str(operations)], check=True, capture_output=True, text=True)
    return int(re.search(r"Collected : (\d+)", done.stderr).group(1))


@pytest.mark.parametrize("path", baseline())
def test_hot_path_has_not_grown(program, path):
    cost = (instructions(program, path, 2 * OPERATIONS) - instructions(program, path, OPERATIONS)) / OPERATIONS
    if os.environ.get("QUIPU_WRITE_INSTRUCTIONS"):
        text = re.sub(rf"^{path} .*$", f"{path} {cost:.1f}", BASELINE.read_text(), flags=re.MULTILINE)
        BASELINE.write_text(text)
    before = baseline()[path]
    assert cost <= before * (1 + TOLERANCE), f"{path}: {cost:.1f} instructions an operation, {before} before"
    assert cost >= before * (1 - 2 * TOLERANCE), f"{path} got better, to {cost:.1f} from {before}: write that down"
