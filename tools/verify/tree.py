# SPDX-License-Identifier: Apache-2.0
"""The source tree under test, and the hashes of its files. All paths are relative to the working directory."""
import hashlib
import os
from pathlib import Path
from typing import Iterable, Iterator

NOT_SOURCES = {".git", "build", "node_modules", "__pycache__", ".pytest_cache", ".hypothesis"}


def hash_of(words: Iterable[str]) -> str:
    return hashlib.sha256(os.fsencode("\0".join(words))).hexdigest()[:32]


def listed_lines(path: str) -> list[str]:
    """The lines of a list file, without comments and blank lines."""
    lines = [line.strip() for line in Path(path).read_text(encoding="utf-8-sig").splitlines()]
    return [line for line in lines if line and not line.startswith("#")]


def all_files(folder: str) -> Iterator[str]:
    for parent, subfolders, names in os.walk(folder):
        subfolders[:] = sorted(set(subfolders) - NOT_SOURCES)
        yield from (os.path.join(parent, name) for name in sorted(names))


class Tree:
    """Hashes each input once, so create it after the builds."""

    def __init__(self) -> None:
        self.digests: dict[str, str] = {}

    def digest(self, name: str) -> str:
        """An input is a file, a folder with everything in it, `code:FOLDER` for the same without Markdown files, or
        `names:FOLDER` for only the names of its entries. It need not exist."""
        if name not in self.digests:
            self.digests[name] = self.compute(name)
        return self.digests[name]

    def combine(self, names: Iterable[str]) -> str:
        return hash_of(word for name in names for word in (name, self.digest(name)))

    def compute(self, name: str) -> str:
        path = name.removeprefix("code:").removeprefix("names:")
        if os.path.isfile(path):
            return hash_of([hashlib.sha256(Path(path).read_bytes()).hexdigest(), str(os.access(path, os.X_OK))])
        if not os.path.isdir(path):
            return "absent"
        if name.startswith("names:"):
            return hash_of(sorted(set(os.listdir(path)) - NOT_SOURCES))
        return self.combine(file for file in all_files(path) if not (name.startswith("code:") and file.endswith(".md")))
