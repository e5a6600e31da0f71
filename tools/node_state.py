# SPDX-License-Identifier: Apache-2.0
"""The lint rule that each part of the node owns its state (src/node/context.h). tools/lint.py runs it.

* A part in NODE_PARTS defines its struct in the source file that defines NAME_part, where no other file can see it.
* Each group of fields in a shared struct starts with a comment that says "Written by a.c, b.c", "Written by any part"
  or "Private to the part that declares the type".
* struct node gains no fields.

It matches text. It finds assignments and non-const pointer variables, but not a write by a function that is passed a
field's address."""
import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from typing import NamedTuple

CONTEXT = "src/node/context.h"
NODE_FIELDS_MAX = 38
# The header of each shared struct, and the expressions other than variables that lead to one of its fields.
SHARED = {
    "node": (CONTEXT, ()),
    "member": ("src/cluster/membership.h", (r"members\.members\[[^\]]*\]\.",)),
    "peer_link": ("src/node/peers/peer_link.h", (r"links\[[^\]]*\]->",)),
    "replica_sync": ("src/node/replication/replica_sync.h", (r"syncs\[[^\]]*\]\.", r"sync_of\([^()]*\)->")),
}
LOOPS = {"member": "FOR_EACH_MEMBER", "peer_link": "FOR_EACH_(?:LINK|PEER)"}  # macros that declare a variable
READS_ALL = "check.c"  # asserts the invariants that span parts
ALLOCATES_LINKS = "peer_link.c"  # passes each private struct of a link to its owner's release function

Problem = tuple[str, int, str]  # path, offset, message


class File(NamedTuple):
    text: str
    code: str  # the same, with comments and strings blanked


class Field(NamedTuple):
    name: str
    is_pointer: bool
    is_private: bool
    owners: tuple[str, ...]  # file names; none if any part may write it


def definers(files: Mapping[str, File], struct: str) -> list[str]:
    return [path for path, file in files.items() if re.search(rf"^struct {struct} {{", file.code, re.MULTILINE)]


def check_parts(files: Mapping[str, File]) -> Iterator[Problem]:
    listing = re.search(r"#define NODE_PARTS\(X\)(?:.*\\\n)*.*", files[CONTEXT].code)
    if not listing:
        yield CONTEXT, 0, "NODE_PARTS is missing"
        return
    for name in re.findall(r"\bX\((\w+)\)", listing.group()):
        owners = [path for path in definers(files, name) if f"struct node_part {name}_part =" in files[path].code]
        if len(owners) != 1:
            yield CONTEXT, listing.start(), f"define struct {name} in the source file that defines {name}_part"


def read_fields(files: Mapping[str, File], struct: str) -> tuple[list[Field], list[Problem]]:
    path = SHARED[struct][0]
    text, code = files[path]
    body = re.search(rf"^struct {struct} {{\n(.*?)^}};", code, re.MULTILINE | re.DOTALL)
    if not body:
        return [], [(path, 0, f"struct {struct} is missing")]
    fields, problems = [], []
    for group in re.compile(r"(?:.+\n)+").finditer(text, body.start(1), body.end(1)):
        if group.group().startswith("#define X"):
            continue
        rule = re.search(r"Written by (any part|\w+\.c(?:, \w+\.c)*)|Private to the part", group.group())
        if not rule:
            problems.append((path, group.start(), "these fields do not say which files write them"))
            continue
        for declaration in code[group.start():group.end()].split(";")[:-1]:
            is_private = rule.group(1) is None
            owners = tuple(re.findall(r"\w+\.c", rule.group()))
            if is_private:
                owners = tuple(PurePosixPath(found).stem + ".c" for found in definers(files, declaration.split()[1]))
            for stars, name in re.findall(r"(\**)(\w+)(?:\[[^\]]*\])?\s*(?:,|$)", declaration):
                fields.append(Field(name, bool(stars), is_private, owners))
    if struct == "node" and len(fields) > NODE_FIELDS_MAX:
        problems.append((path, body.start(), f"struct node has {len(fields)} shared fields; at most {NODE_FIELDS_MAX}. "
                                             "Put new state into the part that owns it"))
    return fields, problems


def check_uses(path: str, code: str, struct: str, fields: list[Field]) -> Iterator[Problem]:
    variables = set(re.findall(rf"\bstruct {struct} \*(\w+)\b(?!\()", code))
    if struct in LOOPS:
        variables |= set(re.findall(rf"{LOOPS[struct]} \(\w+, (\w+)\)", code))
    holder = "|".join([rf"(?<![\w>.]){name}->" for name in variables] + [f"(?:n->)?{e}" for e in SHARED[struct][1]])
    if not holder:
        return
    file_name = PurePosixPath(path).name
    for field in fields:
        if not field.owners or file_name in field.owners or not re.search(rf"[>.]{field.name}\b", code):
            continue
        use = rf"(?:{holder}){field.name}\b"
        place = use if field.is_pointer else use + r"(?:\.\w+|\[[^\]]*\])*"
        pattern = (rf"{place}\s*(?:[-+*/|&^]?=(?!=)|\+\+|--)|(?:\+\+|--){place}(?![-\[])"
                   rf"|(?<!const )\bstruct \w+ \*\w+ = &{place}[;,]")
        if field.is_private and file_name != READS_ALL:
            pattern = rf"(?<!_release\(&){use}" if file_name == ALLOCATES_LINKS else use
        for match in re.finditer(pattern, code):
            rule = "private to" if field.is_private else "written only by"
            yield path, match.start(), f"{struct}.{field.name} is {rule} {', '.join(field.owners)}"


def problems_of(files: Mapping[str, File]) -> Iterator[Problem]:
    """`files` are the C files of src/node and src/cluster, by path."""
    if CONTEXT not in files:
        return
    yield from check_parts(files)
    for struct in SHARED:
        fields, problems = read_fields(files, struct)
        yield from problems
        for path, file in files.items():
            if path.startswith("src/node/"):
                yield from check_uses(path, file.code, struct, fields)
