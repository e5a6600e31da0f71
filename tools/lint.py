#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The house rules that a machine can check. Prints `file:line: what is wrong; what is allowed` and exits 1 if any.

    tools/lint.py [ROOT]      ROOT is the project's folder unless given

The rules are the tables below. An exception is a line in tools/lint_allow.txt: rule, file, reason. The list only
shrinks: an entry that excuses nothing is itself a finding.
"""
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Iterator, NamedTuple

import node_state

# --- The tree. A folder includes itself and what stands here; single headers are named in full.

BASE = {"base"}
CORE = {"base", "crdt", "keyspace", "journal", "cluster", "node"}
DOORS = {"base", "node", "cluster/link.h", "journal/storage.h"}  # all that the core shows to those outside of it
INCLUDES = {
    "base": BASE,
    "crdt": BASE,
    "keyspace": BASE | {"crdt"},
    "journal": BASE | {"crdt", "keyspace"},
    "cluster": BASE | {"crdt", "keyspace", "journal"},
    "node": BASE | {"crdt", "keyspace", "journal", "cluster"},
    "access": DOORS,
    "command": DOORS | {"access"},
    "resp": DOORS | {"access", "command"},
    "http": DOORS | {"access", "command"},
    "os": DOORS,
    "config": DOORS | {"access", "command", "resp", "http", "os"},
    "net": DOORS | {"access", "os", "config"},
    "server": DOORS | {"access", "command", "resp", "http", "os", "config", "net"},
    "cli": DOORS | {"access", "command", "resp", "http", "os", "config", "net", "server"},
}
# Inside src/keyspace, from the bottom up; "" is the folder's own files. A subfolder includes itself and lower layers.
KEYSPACE_LAYERS = [
    {""},
    {"store"},
    {"keys"},
    {"receipts"},
    {"merge", "hash", "set", "sorted_set", "hyperloglog", "meter"},
    {"gc", "algebra"},
    {"ops"},
]
KEYSPACE_SHARED = {"keyspace/meter/bucket.h"}  # in the lowest layer, because receipts are filed by bucket name
# Outside src/: the simulator drives the core, tests may see everything.
TESTERS = {"sim", "test", "fuzz", "bench"}

# --- The core does no I/O: these system headers and no others. Some are for named files alone.

CORE_HEADERS = {
    "inttypes.h", "limits.h", "math.h", "stdarg.h", "stdatomic.h", "stdbool.h", "stddef.h", "stdint.h", "stdlib.h",
    "string.h", "xxhash.h",
}
CORE_HEADERS_FOR = {
    "stdio.h": {
        "src/base/err.c",  # the last words of a broken process
        "src/base/bytes.c", "src/journal/state.c", "src/keyspace/sorted_set/score.c",  # numbers as text, in memory
    },
    "lz4.h": {"src/cluster/frame.c"},  # from memory to memory
    "unistr.h": {"src/base/bytes.c"},  # decodes UTF-8
    "threads.h": {"src/base/lock.c"},  # thrd_yield, thrd_sleep
}

# --- Calls that are not made, with what is used instead.

BANNED = {
    "strcpy": "buffer_text or memcpy", "strcat": "buffer_text", "sprintf": "buffer_printf or snprintf",
    "vsprintf": "vsnprintf", "gets": "fgets", "strtok": "a struct reader or memchr", "atoi": "bytes_to_int64",
    "atol": "bytes_to_int64", "atoll": "bytes_to_int64", "rand": "base/random.h", "srand": "base/random.h",
    "random": "base/random.h", "assert": "REQUIRE, which stays on in release builds",
}
# What <stdlib.h> has beyond sorting and searching.
BANNED_IN_CORE = {
    name: "base/alloc.h" for name in ("malloc", "calloc", "realloc", "reallocarray", "free", "strdup", "strndup")
} | {
    name: "an error code, or REQUIRE" for name in ("abort", "exit", "_Exit", "quick_exit", "atexit")
} | {
    name: "nothing: the environment belongs to the shell" for name in ("getenv", "setenv", "putenv", "system")
}
SYSTEM_IN_CORE = {"src/base/alloc.c", "src/base/err.c"}  # these two may call them, on behalf of all

# --- The protocols only parse and format. The keyspace, access rules and these service operations are for src/command.

PROTOCOLS = {"resp", "http"}
# Node-wide state names no key, and so needs no access check.
NODE_WIDE_READ = re.compile(r"\bkeyspace_(?:clock_[mu]s|writes_refused|count|count_keys|bytes|tombstones|id_stats|feed)"
                            r"\([\w>.-]+->keyspace\b")
COMMAND_LAYER_ONLY = re.compile(
    r"\b(?:keyspace(?:_\w+)?|user_may|user_has_name|log_in_cancel|ops\s*->\s*(?:ack|alone|join|order|stop|verify))\b")

# --- Only the store knows how counters are encoded.

STORE = "src/keyspace/store/"
ENCODING_HEADER = re.compile(
    r"keyspace/store/(cell|encoding|expanded|slab|serialized|in_place|arena|versions|packed|run_draft)\.h")
ENCODING_NAME = (r"\b(?:expanded|serialized|slab|arena)_\w+(?=\s*\()"
                 r"|\bstruct (?:expanded|serialized\w*|counter_summary)\b"
                 r"|\b(?:cell_is_(?:inline|serialized|expanded|sum)|net_stored"
                 r"|stripe_(?:changed|resized|begin_rewrite)|CELL_(?:EXPANDED|SERIALIZED))\b"
                 r"|(?:->|\.)expanded->")
ENCODING_FIELD = r"->(?:expanded|net|seq|replica|serialized\w*)\b"  # of a cell

# --- Sizes.

FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 1000
HEADER_LINES_MAX = 250
COLUMNS_MAX = 120
MANUAL_WORDS_LIMIT = 20_000  # as `wc -w` counts them

# --- Files.

SKIPPED_FOLDERS = {".git", "build", "generated", "node_modules", "__pycache__", ".pytest_cache", ".hypothesis"}
CODE_SUFFIXES = {".c", ".h", ".py", ".sh", ".js", ".ts", ".css", ".html"}
MADE = {"src/http/routes/dashboard.html"}  # of what is in web/, and read by nobody; test_web.py holds it against that
CODE_NAMES = {"dev", "meson.build", "meson_options.txt", ".ci/run"}
UNFINISHED = re.compile(r"\b(TO[D]O|FIX[M]E|X[X]X|HA[C]K)\b")
SLEEP = re.compile(r"(?<![\w.])(?:time\.)?(?:sleep|usleep|nanosleep)\s*\(")
CALL = re.compile(r"(?<![\w.>])([a-z_]\w*)\s*\(")
INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"]+)[>"]', re.MULTILINE)
ERR_PROTOTYPE = re.compile(r"[^;{}]*\benum\s+err\s+\w+\s*\(")
MANUAL = re.compile(r"README\.md|docs/(?:guides/)?[^/]+\.md")
GUARANTEES = "docs/GUARANTEES.md"
GUARANTEE_DETAILS = "docs/reference/guarantees.md"
GUARANTEE_TESTS = "docs/internals/GUARANTEE_TESTS.md"
ROUTES, DESCRIPTION = "src/http/router.c", "src/http/routes/openapi.json"
ROUTE = re.compile(r'^ *\{ "(/[^"]*)", STYLE_\w+,([^}]*)\}', re.MULTILINE)
TEST_NAME = re.compile(r"^(?:static void|def|async def) (test_\w+)\(", re.MULTILINE)
LINK = re.compile(r"!?\[[^\]]*\]\(\s*<?([^)\s>]+)>?[^)]*\)")
# A line with only a link or URL, and perhaps a list marker and punctuation, cannot be wrapped.
LONE_LINK = re.compile(rf"(?:(?:[-*>]|\d+\.|\[[^\]]+\]:) )?\(?(?:{LINK.pattern}|<?https?://\S+)[).,:;]*")


class Finding(NamedTuple):
    path: str
    line: int
    rule: str
    text: str


class Source(NamedTuple):
    path: str  # from the root, with /
    text: str
    code: str  # C only: comments, strings and continued macros' text blanked, line by line as in text

    @property
    def lines(self) -> list[str]:
        return self.text.split("\n")

    @property
    def suffix(self) -> str:
        return Path(self.path).suffix

    @property
    def is_c(self) -> bool:
        return self.suffix in (".c", ".h")

    @property
    def folder(self) -> str:
        """src/crdt/x.c is crdt, test/unit/x.c is test."""
        parts = self.path.split("/")
        return parts[1] if parts[0] == "src" and len(parts) > 2 else parts[0]

    @property
    def in_core(self) -> bool:
        return self.path.startswith("src/") and self.folder in CORE

    def line_of(self, offset: int) -> int:
        return self.text.count("\n", 0, offset) + 1


def without_comments_and_strings(text: str) -> str:
    """Same length and lines, so that an offset means the same in both."""
    token = re.compile(r'//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'', re.DOTALL)
    return token.sub(lambda match: re.sub(r"[^\n]", " ", match.group()), text)


def sources(root: Path) -> Iterator[Source]:
    for folder, folders, names in os.walk(root):
        folders[:] = sorted(set(folders) - SKIPPED_FOLDERS)
        for name in sorted(names):
            path = Path(folder, name)
            relative = path.relative_to(root).as_posix()
            if path.suffix not in CODE_SUFFIXES | {".md"} and name not in CODE_NAMES and relative not in CODE_NAMES:
                continue
            if relative in MADE:
                continue
            text = path.read_text(encoding="utf-8", errors="replace")
            yield Source(relative, text, without_comments_and_strings(text) if path.suffix in (".c", ".h") else "")


# --- Rules: each takes one file and yields (line, rule, text).

def check_text(source: Source) -> Iterator[tuple[int, str, str]]:
    is_code = source.suffix != ".md"
    for number, line in enumerate(source.lines, 1):
        if "\t" in line:
            yield number, "tab", "a tab; indent with spaces"
        if line != line.rstrip():
            yield number, "trailing-space", "space at the end of the line"
        if is_code and len(line) > COLUMNS_MAX:
            yield number, "line-length", f"{len(line)} columns; at most {COLUMNS_MAX}"
        if mark := UNFINISHED.search(line):
            yield number, "unfinished", f"'{mark.group()}'; do it, or file an issue"
    if is_code and not any("SPDX-License-Identifier: Apache-2.0" in line for line in source.lines[:2]):
        yield 1, "spdx", "no 'SPDX-License-Identifier: Apache-2.0' in the first line (the second after #! or a doctype)"
    if not source.text.endswith("\n"):
        yield len(source.lines), "final-newline", "no newline at the end of the file"


def prose_lines(source: Source) -> Iterator[tuple[int, str]]:
    """The numbered lines of a Markdown page, without its fenced code blocks."""
    fenced = False
    for number, line in enumerate(source.lines, 1):
        if line.lstrip().startswith("```"):
            fenced = not fenced
        elif not fenced:
            yield number, line


def check_prose_width(source: Source) -> Iterator[tuple[int, str, str]]:
    if source.suffix != ".md":
        return
    for number, line in prose_lines(source):
        if len(line) > COLUMNS_MAX and not line.lstrip().startswith("|") and not LONE_LINK.fullmatch(line.strip()):
            yield (number, "line-length",
                   f"{len(line)} columns; wrap prose at {COLUMNS_MAX}, and put a long link on its own line")


def check_file_length(source: Source) -> Iterator[tuple[int, str, str]]:
    most = HEADER_LINES_MAX if source.suffix == ".h" else FILE_LINES_MAX
    count = source.text.count("\n")
    if source.suffix != ".md" and count > most:
        yield most + 1, "file-length", f"{count} lines; at most {most}"


def check_layers(source: Source) -> Iterator[tuple[int, str, str]]:
    if not source.path.startswith("src/") or not source.is_c:
        return
    allowed = INCLUDES.get(source.folder)
    if allowed is None:
        yield 1, "layers", f"folder '{source.folder}' has no place in the order; there are {', '.join(INCLUDES)}"
        return
    for match in INCLUDE.finditer(source.text):
        kind, name = match.groups()
        if kind == "<":
            continue
        folder = name.split("/")[0] if "/" in name else ""
        if folder != source.folder and folder not in allowed and name not in allowed:
            yield (source.line_of(match.start()), "layers",
                   f'"{name}" from {source.folder}; allowed is {source.folder}, {", ".join(sorted(allowed))}')


def keyspace_subfolder(name: str) -> str:
    """keyspace/store/stripe.h is in store, and keyspace/key.h is in none."""
    parts = name.split("/")
    return parts[1] if len(parts) > 2 and name not in KEYSPACE_SHARED else ""


def check_keyspace_layers(source: Source) -> Iterator[tuple[int, str, str]]:
    if not source.path.startswith("src/keyspace/") or not source.is_c:
        return
    own = keyspace_subfolder(source.path.removeprefix("src/"))
    level = next((level for level, layer in enumerate(KEYSPACE_LAYERS) if own in layer), None)
    if level is None:
        yield 1, "layers", f"folder 'keyspace/{own}' has no layer; add it to KEYSPACE_LAYERS in tools/lint.py"
        return
    allowed = {own}.union(*KEYSPACE_LAYERS[:level])
    for match in INCLUDE.finditer(source.text):
        name = match.group(2)
        if name.startswith("keyspace/") and keyspace_subfolder(name) not in allowed:
            folders = ", ".join(f"keyspace/{folder}" for folder in sorted(allowed))
            yield source.line_of(match.start()), "layers", f'"{name}" from keyspace/{own}; allowed is {folders}'


def check_core_headers(source: Source) -> Iterator[tuple[int, str, str]]:
    if not source.in_core:
        return
    for match in INCLUDE.finditer(source.text):
        kind, name = match.groups()
        if kind == "<" and name not in CORE_HEADERS and source.path not in CORE_HEADERS_FOR.get(name, ()):
            only = f" ({name} is for {', '.join(sorted(CORE_HEADERS_FOR[name]))})" if name in CORE_HEADERS_FOR else ""
            yield (source.line_of(match.start()), "core-headers",
                   f"<{name}> in the core; allowed is {', '.join(sorted(CORE_HEADERS))}{only}")


def check_calls(source: Source) -> Iterator[tuple[int, str, str]]:
    if not source.is_c:
        return
    banned = dict(BANNED)
    if source.path != "src/os/loop.c":
        banned.update(uv_async_send="loop_wake", uv_strerror="loop_strerror")
    if source.in_core and source.path not in SYSTEM_IN_CORE:
        banned.update(BANNED_IN_CORE)
    for match in CALL.finditer(source.code):
        if match.group(1) in banned:
            yield (source.line_of(match.start(1)), "banned-call",
                   f"{match.group(1)}() is not used here; use {banned[match.group(1)]}")


def check_command_layer(source: Source) -> Iterator[tuple[int, str, str]]:
    if source.folder not in PROTOCOLS:
        return
    for match in COMMAND_LAYER_ONLY.finditer(NODE_WIDE_READ.sub(lambda m: " " * len(m.group()), source.code)):
        yield (source.line_of(match.start()), "command-layer",
               f"{match.group()} in {source.folder}; call a function of src/command instead")
    for match in re.finditer(r"\bcommand_key\(", source.code if source.folder == "http" else ""):
        yield source.line_of(match.start()), "command-layer", "command_key in http; use command_lock_key"


def check_encodings(source: Source) -> Iterator[tuple[int, str, str]]:
    if not source.path.startswith("src/") or not source.is_c:
        return
    if source.path.startswith(STORE):
        return
    found = list(ENCODING_HEADER.finditer(source.text))
    if source.folder == "keyspace" or '"keyspace/store/' in source.text:
        variables = re.findall(r"\bstruct cell \*(\w+)", source.code)
        holders = "|".join([r"(?:stripe_cell|cell_ref_cell)\([^()]*\)", *variables])
        found += re.finditer(rf"{ENCODING_NAME}|\b(?:{holders})(?:\[\w+\])?{ENCODING_FIELD}", source.code)
    for match in found:
        yield source.line_of(match.start()), "encodings", f"'{match.group()}' is private; use {STORE}counter.h"


def check_must_use(source: Source) -> Iterator[tuple[int, str, str]]:
    if source.suffix != ".h" or source.folder == "test":
        return
    for match in ERR_PROTOTYPE.finditer(source.code):
        if "MUST_USE" not in match.group() and "typedef" not in match.group():
            name = re.findall(r"\w+", match.group())[-1]
            yield source.line_of(match.end()), "must-use", f"{name} can fail; declare it MUST_USE enum err"


def check_sleeps(source: Source) -> Iterator[tuple[int, str, str]]:
    if source.folder not in TESTERS or source.suffix == ".md":
        return
    for match in SLEEP.finditer(source.code or source.text):
        yield source.line_of(match.start()), "sleep", "a sleep in a test; wait for the event, with a deadline"


RULES = (check_text, check_prose_width, check_file_length, check_layers, check_core_headers, check_calls,
         check_keyspace_layers, check_command_layer, check_must_use, check_sleeps, check_encodings)


# --- Rules that need the whole tree.

def check_circles(every: list[Source]) -> Iterator[Finding]:
    """A depth-first walk over the headers; coming back to one that is still open closes a circle."""
    headers = {source.path: source for source in every if source.suffix == ".h"}
    state: dict[str, str] = {}

    def walk(path: str, trail: list[str]) -> Iterator[Finding]:
        state[path] = "open"
        for match in INCLUDE.finditer(headers[path].text):
            target = next((p for p in ("src/" + match.group(2), match.group(2)) if p in headers), None)
            if match.group(1) == "<" or target is None:
                continue
            if state.get(target) == "open":
                circle = " > ".join([*trail[trail.index(target):], target])
                yield Finding(path, headers[path].line_of(match.start()), "circle", f"headers in a circle: {circle}")
            elif target not in state:
                yield from walk(target, [*trail, target])
        state[path] = "done"

    for path in headers:
        if path not in state:
            yield from walk(path, [path])


def check_node_state(every: list[Source]) -> Iterator[Finding]:
    node = {source.path: source for source in every if source.is_c and source.folder in ("node", "cluster")}
    files = {path: node_state.File(source.text, source.code) for path, source in node.items()}
    for path, offset, text in node_state.problems_of(files):
        yield Finding(path, node[path].line_of(offset), "node-state", text)


def check_listed(every: list[Source]) -> Iterator[Finding]:
    """The build lists its sources by name, so a file can be forgotten."""
    listings = {Path(source.path).parent: source for source in every if source.path.endswith("/meson.build")}
    for source in every:
        folder = next((parent for parent in Path(source.path).parents if parent in listings), None)
        if source.suffix != ".c" or folder is None:
            continue
        listing, name = listings[folder], Path(source.path).relative_to(folder).as_posix()
        short = name.removeprefix("test_").removeprefix("fuzz_").removesuffix(".c")
        if f"'{name}'" not in listing.text and f"'{short}'" not in listing.text:
            yield Finding(source.path, 1, "unlisted", f"not built; list '{name}' in {listing.path}")


def check_function_lengths(root: Path, every: list[Source]) -> Iterator[Finding]:
    paths = [source.path for source in every if source.is_c]
    if not paths:
        return
    if not shutil.which("ctags"):
        yield Finding("tools/lint.py", 1, "function-length", "ctags is missing; ./dev lint installs it")
        return
    run = subprocess.run(
        ["ctags", "--options=NONE", "--language-force=C", "--kinds-C=f", "--fields=+ne", "-L", "-", "-o", "-"],
        input="\n".join(paths), capture_output=True, text=True, check=True, cwd=root)
    for row in run.stdout.splitlines():
        name, path, *rest = row.split("\t")
        fields = dict(field.split(":", 1) for field in rest if re.match(r"(line|end):\d+$", field))
        if "line" not in fields or "end" not in fields:
            continue
        count = int(fields["end"]) - int(fields["line"]) + 1
        if count > FUNCTION_LINES_MAX:
            yield Finding(path, int(fields["line"]), "function-length",
                          f"{name} has {count} lines; at most {FUNCTION_LINES_MAX}")


def check_links(root: Path, every: list[Source]) -> Iterator[Finding]:
    for source in every:
        if source.suffix != ".md":
            continue
        for number, line in prose_lines(source):
            for match in LINK.finditer(re.sub(r"`[^`]*`", "", line)):
                target = match.group(1).split("#")[0]
                if not target or re.match(r"[a-z][a-z0-9+.-]*:", target):
                    continue
                if not (root / source.path).parent.joinpath(target).exists():
                    yield Finding(source.path, number, "link",
                                  f"'{target}' is not there; links are relative to the page")


def check_manual_length(every: list[Source]) -> Iterator[Finding]:
    words = sum(len(source.text.split()) for source in every if MANUAL.fullmatch(source.path))
    if words >= MANUAL_WORDS_LIMIT:
        yield Finding("README.md", 1, "manual-length",
                      f"the manual has {words} words; keep it under {MANUAL_WORDS_LIMIT}, "
                      "and move rare topics to docs/reference")


def table_rows(every: list[Source], path: str) -> Iterator[tuple[int, tuple[str, str], list[str]]]:
    """The page's table rows: the line number, the heading with the first cell, and the other cells."""
    heading = ""
    for number, line in enumerate(next((source.lines for source in every if source.path == path), []), 1):
        if line.startswith("#"):
            heading = line.lstrip("# ")
        elif line.startswith("| ") and not line.lower().startswith("| when |"):
            cells = line.split(" | ")
            yield number, (heading, re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", cells[0])), cells[1:]


def check_guarantees(root: Path, every: list[Source]) -> Iterator[Finding]:
    """Each guarantee names at least one test, and what it names exists. A row of the tests' page either belongs to a
    row of the guarantees, or states a guarantee of its own in a middle column."""
    tests = {name for source in every if source.folder == "test" for name in TEST_NAME.findall(source.text)}
    scenarios = "".join(source.text for source in every if source.path == "sim/scenarios/scenarios.c")
    stories = set(re.findall(r'\{ "(SIM-\w+)",', scenarios))
    guarantees = list(table_rows(every, GUARANTEES))
    tested = set()
    for number, row, cells in table_rows(every, GUARANTEE_TESTS):
        names = re.findall(r"`(test_\w+|SIM-\w+)`", cells[-1]) if cells else []
        if len(cells) > 1:
            if not names:
                yield Finding(GUARANTEE_TESTS, number, "guarantee", "this guarantee names no test")
        elif row not in (known for _, known, _ in guarantees):
            yield Finding(GUARANTEE_TESTS, number, "guarantee", f"{GUARANTEES} has no such row under this heading")
        elif names:
            tested.add(row)
        for name in names:
            if name not in tests | stories:
                yield Finding(GUARANTEE_TESTS, number, "guarantee", f"there is no test '{name}'")
    for number, row, _ in guarantees:
        if row not in tested:
            yield Finding(GUARANTEES, number, "guarantee", f"{GUARANTEE_TESTS} names no test for this row")
    cases = {case for _, (_, case), cells in table_rows(every, GUARANTEE_TESTS) if len(cells) > 1}
    for number, (_, case), _ in table_rows(every, GUARANTEE_DETAILS):  # under other headings than their tests
        if case not in cases:
            yield Finding(GUARANTEE_DETAILS, number, "guarantee", f"{GUARANTEE_TESTS} names no test for this row")


def check_routes(root: Path, every: list[Source]) -> Iterator[Finding]:
    """The table that serves and the document that describes have the same methods on the same paths."""
    table = next((source for source in every if source.path == ROUTES), None)
    if table is None:
        return
    served = {(match.group(1), method): table.line_of(match.start()) for match in ROUTE.finditer(table.text)
              for method in re.findall(r"\.(get|post|put|delete)\b", match.group(2))}
    paths = json.loads((root / DESCRIPTION).read_text(encoding="utf-8"))["paths"]
    described = {(re.sub(r"\{\w+\}", "{}", path), method) for path, item in paths.items()
                 for method in item if method != "parameters"}
    for path, method in sorted(served.keys() - described):
        yield Finding(ROUTES, served[path, method], "openapi", f"{method} {path} is not in {DESCRIPTION}")
    for path, method in sorted(described - served.keys()):
        yield Finding(DESCRIPTION, 1, "openapi", f"{method} {path} is not in {ROUTES}")


# --- Exceptions.

ALLOW_FILE = "tools/lint_allow.txt"


def allowed_entries(root: Path) -> Iterator[tuple[int, str, str, str]]:
    """Line number, rule, file and reason of each entry."""
    path = root / ALLOW_FILE
    lines = path.read_text(encoding="utf-8").splitlines() if path.is_file() else []
    for number, line in enumerate(lines, 1):
        if line.strip() and not line.startswith("#"):
            rule, file, reason = (line.split(None, 2) + ["", "", ""])[:3]
            yield number, rule, file, reason


def without_allowed(root: Path, findings: list[Finding]) -> Iterator[Finding]:
    entries = list(allowed_entries(root))
    excused = {(rule, file) for _, rule, file, _ in entries}
    found = {(finding.rule, finding.path) for finding in findings}
    for number, rule, file, reason in entries:
        if not reason:
            yield Finding(ALLOW_FILE, number, "allow", "an exception needs a rule, a file and a reason")
        if (rule, file) not in found:
            yield Finding(ALLOW_FILE, number, "allow", f"'{rule}' no longer happens in {file}; take the entry out")
    yield from (finding for finding in findings if (finding.rule, finding.path) not in excused)


def lint(root: Path) -> list[Finding]:
    every = list(sources(root))
    findings = [Finding(source.path, *row) for source in every for rule in RULES for row in rule(source)]
    findings += check_circles(every)
    findings += check_node_state(every)
    findings += check_listed(every)
    findings += check_function_lengths(root, every)
    findings += check_links(root, every)
    findings += check_manual_length(every)
    findings += check_guarantees(root, every)
    findings += check_routes(root, every)
    return sorted(without_allowed(root, findings))


def main() -> int:
    root = Path(sys.argv[1] if len(sys.argv) > 1 else Path(__file__).parent.parent)
    findings = lint(root)
    for finding in findings:
        print(f"{finding.path}:{finding.line}: {finding.rule}: {finding.text}")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
