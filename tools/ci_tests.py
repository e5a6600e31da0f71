# SPDX-License-Identifier: Apache-2.0
"""Prints the process tests of `./dev test --ci` as arguments for pytest, one on each line.

They are the files in test/process/ci.txt, and the tests of other files that GUARANTEE_TESTS.md names. A guarantee's
test therefore runs in CI without an entry in another list."""
import re
import sys
from pathlib import Path


def ci_tests(root: Path) -> list[str]:
    folder = Path("test/process")
    listed = re.findall(r"^[^#\n].*", (root / folder / "ci.txt").read_text(), re.MULTILINE)
    named = set(re.findall(r"`(test_\w+)`", (root / "docs/internals/GUARANTEE_TESTS.md").read_text()))
    tests = [str(folder / name) for name in listed]
    for path in sorted((root / folder).glob("test_*.py")):
        if path.name not in listed:
            defined = re.findall(r"^def (test_\w+)\(", path.read_text(), re.MULTILINE)
            tests += [f"{folder / path.name}::{name}" for name in defined if name in named]
    return tests


if __name__ == "__main__":
    print(*ci_tests(Path(sys.argv[1] if len(sys.argv) > 1 else Path(__file__).resolve().parents[1])), sep="\n")
