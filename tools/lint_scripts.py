# SPDX-License-Identifier: Apache-2.0
"""Runs flake8, mypy (outside test/) and shellcheck on the scripts that tools/lint_exempt.txt does not list.

    lint_scripts.py [ROOT]

It does not use git, so a shallow clone or a source archive gives the same result."""
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Iterator

FLAKE8 = [sys.executable, "-m", "flake8", "--isolated", "--max-line-length=120"]
MYPY = [sys.executable, "-m", "mypy", "--disallow-untyped-defs", "--follow-imports=silent", "--ignore-missing-imports",
        "--disable-error-code=import", "--scripts-are-modules", "--no-error-summary", "--cache-dir=build/mypy"]
SKIPPED_FOLDERS = re.compile(r"build|fuzz/corpus|(.*/)?(generated|node_modules|__pycache__|\.git|\.hypothesis|\.?venv)")


def source_files() -> Iterator[Path]:
    for folder, subfolders, names in os.walk("."):
        subfolders[:] = [name for name in subfolders if not SKIPPED_FOLDERS.fullmatch(str(Path(folder, name)))]
        yield from (path for name in names if (path := Path(folder, name)).is_file())


def has_interpreter(path: Path, pattern: bytes) -> bool:
    with path.open("rb") as file:
        return re.match(rb"#!.*\b(%s)\b" % pattern, file.readline(200)) is not None


def main() -> int:
    os.chdir(sys.argv[1] if len(sys.argv) > 1 else Path(__file__).resolve().parents[1])
    exempt = set(Path("tools/lint_exempt.txt").read_text(encoding="utf-8").splitlines())
    files = sorted(path for path in source_files() if str(path) not in exempt)
    python = [path for path in files if path.suffix == ".py" or has_interpreter(path, b"python3?")]
    shell = [path for path in files if path.suffix in (".sh", ".bash") or has_interpreter(path, b"sh|bash|dash")]
    checks = [(FLAKE8, python), (["shellcheck", "--format=gcc"], shell)]
    # One mypy run per folder, because scripts in different folders may have the same module name.
    for folder in sorted({path.parent for path in python if path.parts[0] != "test"}):
        checks.append((MYPY, [path for path in python if path.parent == folder]))
    statuses = [subprocess.call([*command, *map(str, paths)]) for command, paths in checks if paths]
    return int(any(statuses))


if __name__ == "__main__":
    sys.exit(main())
