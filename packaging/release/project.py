# SPDX-License-Identifier: Apache-2.0
"""Paths, the version and the ways to run a program that the release scripts share."""
import hashlib
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import NoReturn, Optional

ROOT = Path(__file__).resolve().parents[2]
WORK = ROOT / "build" / "cross"
OUTPUT = ROOT / "build" / "dist"
CHECKSUMS = "SHA256SUMS"


def fail(message: str) -> NoReturn:
    sys.exit(f"dev: {message}")


def run(*words: object, cwd: Optional[Path] = None, stdin: str = "") -> str:
    """Returns the standard output. If the program fails, the script ends with everything that it printed."""
    command = [str(word) for word in words]
    try:
        result = subprocess.run(command, cwd=cwd, input=stdin, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        fail(f"{command[0]} is not installed")
    if result.returncode != 0:
        fail(f"{shlex.join(command)} ended with status {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def git(*words: object) -> str:
    return run("git", "-c", f"safe.directory={ROOT}", "-C", ROOT, *words)


def find_in(path: str, pattern: str) -> str:
    """The first group of the pattern's first match in a file of the project."""
    match = re.search(pattern, (ROOT / path).read_text(), re.MULTILINE)
    return match[1] if match else fail(f"{path} has no line that matches {pattern}")


def version() -> str:
    return find_in("meson.build", r"^  version: '(.*)',")


def debian_release() -> str:
    system = dict(re.findall(r'^(\w+)="?([^"\n]*)', Path("/etc/os-release").read_text(), re.MULTILINE))
    return system.get("VERSION_ID", "") if system.get("ID") == "debian" else ""


def write_checksums(files: list[Path]) -> Path:
    """In the format of sha256sum."""
    path = OUTPUT / CHECKSUMS
    path.write_text("".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n"
                            for file in sorted(files)))
    return path
