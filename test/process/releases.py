# SPDX-License-Identifier: Apache-2.0
"""Builds the commits that docs/VERSIONS.md lists, each into build/versions/COMMIT.

Usage: releases.py previous | all | NAME...

Prints the path of each program on a line of its own. The exit status is 1 if a build fails, and 3 if this folder lacks
the git history. The suites run it first; a test that runs alone builds what it lacks.
"""
import fcntl
import io
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Optional

ROOT = Path(__file__).resolve().parents[2]
VERSIONS = ROOT / "docs" / "VERSIONS.md"
BUILT = ROOT / "build" / "versions"
LLHTTP = ROOT / "build" / "llhttp"
# The tests check what these programs do, not how fast, so the options minimize the build time.
OPTIONS = ("-Doptimization=0", "-Ddebug=false", "-Db_lto=false", "-Dwarning_level=0", "-Dwerror=false",
           "-Dtests=disabled")


class BuildError(Exception):
    pass


class NoHistory(Exception):
    pass


def listed_versions() -> list[tuple[str, str]]:
    """The name and commit of each release, oldest first."""
    return re.findall(r"^(\d+\.\d+\.\d+) (\w+)$", VERSIONS.read_text(), re.MULTILINE)


def listed_formats() -> list[tuple[str, str]]:
    """The name and commit of each format version that was pinned between releases."""
    return re.findall(r"^(format-\d+) (\w+)$", VERSIONS.read_text(), re.MULTILINE)


def listed_commits() -> dict[str, str]:
    return dict(listed_versions() + listed_formats())


def git(*words: str) -> Optional[bytes]:
    # The tree may belong to another user than the tests run as, in a container for example.
    run = subprocess.run(["git", "-c", f"safe.directory={ROOT}", "-C", ROOT, *words], capture_output=True, check=False)
    return run.stdout if run.returncode == 0 else None


def archive_of(commit: str) -> bytes:
    """Unlike a worktree, an archive leaves nothing behind in .git. A shallow clone fetches the commit first."""
    if not shutil.which("git") or git("rev-parse", "--git-dir") is None:
        raise NoHistory("git is not installed, or this folder is not a git clone")
    archive = git("archive", commit)
    if archive is None and git("rev-parse", "--is-shallow-repository") == b"true\n":
        if git("fetch", "--quiet", "--depth=1", "origin", commit) is None:
            raise NoHistory(f"cannot fetch commit {commit} into this shallow clone; run git fetch --unshallow")
        archive = git("archive", commit)
    if archive is None:
        raise BuildError(f"docs/{VERSIONS.name} names commit {commit}, which is not in this clone")
    return archive


def run_quietly(*words: object) -> None:
    run = subprocess.run([str(word) for word in words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    if run.returncode != 0:
        raise BuildError(f"{words[0]} failed:\n{run.stdout.decode(errors='replace')[-3000:]}")


def llhttp_options(folder: Path) -> list[str]:
    """Releases up to 0.2.0 insist on llhttp's sources. Without them, supply empty files and link the system library."""
    if LLHTTP.exists():
        return [f"-Dllhttp={LLHTTP}"]
    sources = folder / "llhttp" / "usr" / "share" / "llhttp"
    sources.mkdir(parents=True)
    for name in ("api.c", "http.c", "llhttp.c"):
        (sources / name).touch()
    return ["-Dllhttp=llhttp", "-Db_asneeded=false", "-Dc_link_args=-lllhttp"]


def build(name: str) -> Path:
    """Returns the program of a listed release or format, and builds it if necessary."""
    commit = listed_commits()[name]
    folder = BUILT / commit
    program = folder / "build" / "src" / "quipu"
    BUILT.mkdir(parents=True, exist_ok=True)
    with open(BUILT / f"{commit}.lock", "w") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            archive = archive_of(commit)
            print(f"building {name} in {folder.relative_to(ROOT)}", file=sys.stderr)
            shutil.rmtree(folder, ignore_errors=True)
            with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
                tar.extractall(folder)  # git made it from our own tree
            # Debian's GCC, for which these commits were written: later ones initialize unions differently.
            run_quietly("env", "CC=/usr/bin/gcc", "/usr/bin/meson", "setup", folder / "build", folder, *OPTIONS,
                        *llhttp_options(folder))
            run_quietly("ninja", "-C", folder / "build", "src/quipu")
    return program


def release(name: str) -> Path:
    """`build` for tests: a missing git history counts as a missing dependency."""
    from programs import install, missing  # not at the top, because the script must run without pytest

    install("git")
    try:
        return build(name)
    except NoHistory as error:
        missing(str(error))


def previous_release() -> Path:
    return release(listed_versions()[-1][0])


def main(words: list[str]) -> int:
    listed, versions = list(listed_commits()), list(dict(listed_versions()))
    choices = {"previous": versions[-1:], "all": versions, **{name: [name] for name in listed}}
    if not words or not set(words) <= set(choices):
        print(f"usage: releases.py NAME..., where NAME is one of: {', '.join(choices)}", file=sys.stderr)
        return 2
    try:
        for word in words:
            for name in choices[word]:
                print(build(name), flush=True)
    except (BuildError, NoHistory) as error:
        print(f"releases.py: {error}", file=sys.stderr)
        return 1 if isinstance(error, BuildError) else 3
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
