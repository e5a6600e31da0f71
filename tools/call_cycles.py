#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reports call cycles between the source files of src/. Usage: call_cycles.py BUILD_FOLDER

A file depends on another if its object refers to a function or variable that the other defines, according to nm.
Use an unoptimized build without LTO, so that no reference has been removed."""
import json
import os
import subprocess
import sys
from collections.abc import Collection
from fnmatch import fnmatch
from pathlib import Path

# A cycle is accepted if all of its files match one pattern.
ALLOWED = {
    "src/net/links*.c": "one state machine for a peer connection, driven by the event loop",
    "src/server/worker/connection*.c": "one state machine for a client connection, driven by the event loop",
}
# References from these files are ignored. A cycle among their handlers is still reported.
DISPATCH_TABLES = {
    "src/keyspace/ops/key_type.c": "it points at the hooks of each type, which use the key layer",
    "src/resp/table.c": "it points at every handler, and COMMAND, EXEC and EVAL look commands up in it",
}
# Its subfolders must not call each other in a cycle either. They share headers, so includes do not show every call.
LAYERED_FOLDER = "src/keyspace/"

Graph = dict[str, dict[str, list[str]]]  # caller's file -> callee's file -> symbols


def read_objects(root: Path, build: Path) -> dict[str, str]:
    """Maps the program's objects to their sources. Objects of deleted sources may still be in the build folder."""
    objects = {}
    for unit in json.loads((build / "compile_commands.json").read_text()):
        source = os.path.relpath(build / unit["file"], root)
        if source.startswith("src/") and unit["output"].startswith("src/"):
            objects[unit["output"]] = source
    return objects


def read_graph(root: Path, build: Path) -> Graph:
    objects = read_objects(root, build)
    nm = subprocess.run(["nm", "--extern-only", "--portability", "--print-file-name", *objects],
                        cwd=build, stdout=subprocess.PIPE, text=True, check=False)
    if nm.returncode != 0:
        raise RuntimeError(f"nm exited with status {nm.returncode}")
    symbols = [(objects[path.removesuffix(":")], name, kind)
               for path, name, kind, *_ in map(str.split, nm.stdout.splitlines())]
    defined_in = {name: source for source, name, kind in symbols if kind in "TDBR"}
    graph: Graph = {source: {} for source in objects.values()}
    for source, name, kind in symbols:
        if kind == "U" and name in defined_in:
            graph[source].setdefault(defined_in[name], []).append(name)
    return graph


def reachable(graph: Graph, start: str) -> set[str]:
    seen: set[str] = set()
    pending = [start]
    while pending:
        new = graph[pending.pop()].keys() - seen
        seen |= new
        pending += new
    return seen


def cycles(graph: Graph) -> list[tuple[str, ...]]:
    """The strongly connected components with more than one file."""
    reach = {source: reachable(graph, source) for source in graph}
    return sorted({tuple(sorted(b for b in reach[a] if a in reach[b])) for a in graph if a in reach[a]})


def calls_among(graph: Graph, names: Collection[str]) -> str:
    return "".join(f"\n  {a} -> {b}: {', '.join(graph[a][b])}" for a in names for b in names if b in graph[a])


def findings(graph: Graph, allowed: Collection[str], tables: Collection[str]) -> list[str]:
    found = []
    unused = set(allowed) | set(tables).difference(*cycles(graph))
    for files in cycles({source: {} if source in tables else callees for source, callees in graph.items()}):
        patterns = {pattern for pattern in allowed if all(fnmatch(file, pattern) for file in files)}
        unused -= patterns
        if not patterns:
            calls = calls_among(graph, files)
            found.append(f"call cycle among {len(files)} files; move the shared functions below their callers:{calls}")
    return found + [f"no call cycle matches {pattern}; remove that exception" for pattern in sorted(unused)]


def subfolder_findings(graph: Graph, folder: str, tables: Collection[str]) -> list[str]:
    subfolder = {source: os.path.dirname(source) for source in graph
                 if source.startswith(folder) and source not in tables}
    merged: Graph = {name: {} for name in subfolder.values()}
    for source, caller in subfolder.items():
        for callee, symbols in graph[source].items():
            if subfolder.get(callee, caller) != caller:
                merged[caller].setdefault(subfolder[callee], []).extend(symbols)
    return [f"call cycle among {len(names)} folders; a layer may call only lower ones:{calls_among(merged, names)}"
            for names in cycles(merged)]


def main() -> int:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        graph = read_graph(Path(__file__).resolve().parent.parent, Path(sys.argv[1]).resolve())
    except (OSError, RuntimeError) as error:
        sys.exit(f"cannot read the symbols in {sys.argv[1]} ({error}); build that folder first")
    found = findings(graph, ALLOWED, DISPATCH_TABLES) + subfolder_findings(graph, LAYERED_FOLDER, DISPATCH_TABLES)
    for finding in found:
        print(finding)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
