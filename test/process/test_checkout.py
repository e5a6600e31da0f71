# SPDX-License-Identifier: Apache-2.0
"""A clone of the last commit with the settings of Git for Windows, which the README's Compose command has to build."""
import os
import re
import subprocess
from collections import Counter
from pathlib import PurePosixPath

import pytest

from cluster import ROOT
from programs import missing, needs

WINDOWS_SETTINGS = "[core]\nautocrlf = true\nsymlinks = false\n[safe]\ndirectory = *\n"
INVALID_NAME = re.compile(r'[<>:"\\|?*\x00-\x1f]|[. ]$|^(con|conin\$|conout\$|prn|aux|nul|com\d|lpt\d) *(\.|$)', re.I)
PATH_LENGTH_MAX = 160  # Windows allows 259 characters, including the clone's own path


class Clone:
    def __init__(self, folder):
        self.root = folder / "quipu"
        (folder / "gitconfig").write_text(WINDOWS_SETTINGS)
        self.variables = {"HOME": str(folder), "GIT_CONFIG_GLOBAL": str(folder / "gitconfig"),
                          "GIT_CONFIG_NOSYSTEM": "1", "PATH": os.environ["PATH"]}
        self.root.mkdir()
        self.git("clone", "--quiet", "--shared", ROOT, ".")
        entries = re.findall(r"(\d+) blob (\w+)\t([^\0]+)", self.git("ls-tree", "-rz", "HEAD"))
        self.modes = {path: mode for mode, _, path in entries}
        self.hashes = {path: blob for _, blob, path in entries}

    def git(self, *words, stdin=None):
        return subprocess.check_output([needs("git"), *words], cwd=self.root, env=self.variables, input=stdin,
                                       text=True)

    def changed(self, *options):
        """The files whose hash is not the committed one. Without options, git converts them as for a commit."""
        hashes = self.git("hash-object", *options, "--stdin-paths", stdin="\n".join(self.hashes)).split()
        return [path for (path, committed), found in zip(self.hashes.items(), hashes, strict=True)
                if found != committed]


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    if not (ROOT / ".git").exists():
        missing("this folder is not a git clone")
    return Clone(tmp_path_factory.mktemp("windows"))


def test_every_file_has_the_committed_bytes(clone):
    assert clone.changed("--no-filters") == []


def test_dev_runs(clone):
    assert "./dev setup" in subprocess.check_output([clone.root / "dev", "help"], text=True)


def test_committing_changes_no_file(clone):
    assert clone.changed() == [], "mark files that need their CRLF as -text in .gitattributes"


@pytest.mark.parametrize("path, converted", [("tools/new.sh", True), ("fuzz/corpus/new/input", False),
                                             ("test/releases/new/sample", False)])
def test_committing_converts_crlf_only_in_sources(clone, path, converted):
    stored = clone.git("hash-object", "--stdin", "--path", path, stdin="line\r\n")
    assert stored == clone.git("hash-object", "--stdin", "--no-filters", stdin="line\n" if converted else "line\r\n")


def test_windows_accepts_every_path(clone):
    paths = {part for path in map(PurePosixPath, clone.hashes) for part in (path, *path.parents)}
    assert [path for path in paths if INVALID_NAME.search(path.name) or len(str(path)) > PATH_LENGTH_MAX] == []
    assert [path for path, count in Counter(str(path).casefold() for path in paths).items() if count > 1] == []


def test_the_build_needs_no_symbolic_link(clone):
    """Git for Windows writes a link as a file that holds the target's name. Only tests read this one."""
    assert {path for path, mode in clone.modes.items() if mode == "120000"} <= {"packaging/monitoring/alerts.yml"}


def test_the_image_is_built_with_only_scripts_executable(clone):
    """Docker on Windows makes every file executable, and debhelper runs an executable list of files as a program."""
    for path in clone.modes:
        (clone.root / path).chmod(0o755)
    recipe = (ROOT / "packaging/containers/Containerfile").read_text()
    steps = re.search(r"^COPY \. /src\n(.*)^RUN /src/dev package", recipe, re.MULTILINE | re.DOTALL)[1]
    for command in re.findall(r"^RUN (.*)", steps, re.MULTILINE):
        subprocess.run(command.replace("/src", "."), shell=True, cwd=clone.root, check=True)
    executable = {path for path in clone.modes if os.access(clone.root / path, os.X_OK)}
    assert {path for path, mode in clone.modes.items() if mode == "100755"} <= executable
    assert [path for path in executable
            if path.startswith("packaging/") and not (clone.root / path).read_bytes().startswith(b"#!")] == []
