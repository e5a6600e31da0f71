# SPDX-License-Identifier: Apache-2.0
"""`./dev verify`: checks a commit out in build/verify/tree, and becomes that commit's own test runner.

The checkout keeps its path and its build folders, so Ninja rebuilds only what differs from the last commit there."""
import argparse
import fcntl
import os
import subprocess
import sys
from pathlib import Path

from .job import Status
from .options import add_minutes, add_mutants
from .report import Report

# These select other seeds, deadlines, tests, compiler flags or repositories than the commit defines.
IGNORED_VARIABLES = ("QUIPU_", "PYTEST_", "PYTHONOPTIMIZE", "CFLAGS", "CPPFLAGS", "LDFLAGS", "GIT_DIR", "GIT_WORK_TREE",
                     "GIT_INDEX_FILE")


class CannotVerify(Exception):
    pass


def git(*words: str, problem: str = "") -> str:
    run = subprocess.run(["git", *words], capture_output=True, text=True)
    if run.returncode != 0:
        print(run.stderr, end="", file=sys.stderr)
        raise CannotVerify(problem or f"git {' '.join(words)} failed")
    return run.stdout.strip()


def lock(path: Path) -> None:
    """The test runner inherits the lock, and holds it until it exits."""
    descriptor = os.open(path, os.O_CREAT | os.O_WRONLY, 0o644)
    os.set_inheritable(descriptor, True)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise CannotVerify(f"another ./dev verify is using {path.parent}") from None


def check_out(commit: str, tree: Path) -> None:
    """The checkout borrows this repository's objects. Unlike a worktree, it leaves nothing behind when deleted."""
    common = Path(git("rev-parse", "--git-common-dir")).resolve()
    git("init", "--quiet", str(tree))
    (tree / ".git/objects/info/alternates").write_text(f"{common / 'objects'}\n")
    (tree / ".git/shallow").unlink(missing_ok=True)
    if (common / "shallow").exists():
        (tree / ".git/shallow").write_bytes((common / "shallow").read_bytes())
    git("-C", str(tree), "checkout", "--quiet", "--force", "--detach", commit)
    git("-C", str(tree), "clean", "--quiet", "-ffdx", "--exclude=/build")


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev verify", description="Run every check on a commit, in a private "
                                     "checkout. Results are stored, so a second call runs only what is missing.")
    parser.add_argument("commit", nargs="?", default="HEAD", metavar="COMMIT", help="default: HEAD")
    add_mutants(parser)
    add_minutes(parser)
    options = parser.parse_args()
    for name in [name for name in os.environ if name.startswith(IGNORED_VARIABLES)]:
        del os.environ[name]
    os.environ.pop("CI", None)  # a missing dependency must be a skip, not a stored failure
    folder, commit = Path("build/verify").resolve(), options.commit
    try:
        commit = git("rev-parse", "--verify", "--quiet", "--short=12", f"{commit}^{{commit}}",
                     problem="this folder has no such git commit")
        if not git("ls-tree", commit, "tools/verify"):
            raise CannotVerify("this commit is older than ./dev verify; check it out and run ./dev test --all")
        folder.mkdir(parents=True, exist_ok=True)
        lock(folder / "lock")
        if options.commit == "HEAD" and git("status", "--porcelain"):
            print("warning: the verdict does not cover your uncommitted changes", flush=True)
        check_out(commit, folder / "tree")
    except (CannotVerify, OSError) as error:
        return Report(commit, []).conclude(Status.INCOMPLETE, str(error))
    os.chdir(folder / "tree")
    words = [sys.executable, "-m", "verify", "full", "--commit", commit, "--results", str(folder / "results")]
    words += ["--mutants"] if options.mutants else []
    words += ["--minutes", str(options.minutes)] if options.minutes else []
    os.execve(sys.executable, words, {**os.environ, "PYTHONPATH": "tools"})


if __name__ == "__main__":
    sys.exit(main())
