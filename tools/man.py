#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The man page, made of what the program says of itself: man.py [EMULATOR...] PROGRAM prints it as roff."""
import re
import subprocess
import sys
from typing import Iterator

HEAD = """.TH QUIPU 1 "" "{version}" "User Commands"
.SH NAME
quipu \\- distributed counter server and command-line client
.SH SYNOPSIS
.B quipu
.I SUBCOMMAND
[\\fIARGUMENT\\fR...] [\\fIOPTION\\fR...]
.SH DESCRIPTION
Runs a Quipu node, or sends requests to one. Every node accepts increments, even during a network partition. Each
acknowledged increment counts exactly once, and all nodes converge on the same values. Clients use the Redis protocol or
HTTP with JSON, on one port.
"""
TAIL = """.SH EXIT STATUS
0 on success, 1 on failure, 2 on a usage error.
.SH FILES
The Debian package's service reads /etc/quipu/quipu.conf and keeps its data in /var/lib/quipu.
.SH SEE ALSO
.BR redis\\-cli (1),
.BR curl (1)
"""


def said(program: list[str], *words: str) -> str:
    return subprocess.run([*program, *words], check=True, capture_output=True, text=True).stdout


def roff(text: str) -> str:
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return re.sub(r"^([.'])", r"\\&\1", text, flags=re.MULTILINE).replace("'", "\\(aq")


def sections(text: str) -> dict[str, list[str]]:
    """The lines under each heading of a help text. src/cli/help.h describes the format."""
    return {title: body.splitlines() for title, body in re.findall(r"^(\w[\w ]*):\n((?:  .*\n)+)", text, re.MULTILINE)}


def entries(lines: list[str]) -> list[tuple[str, str]]:
    """Terms and their descriptions."""
    found: list[tuple[str, str]] = []
    for line in lines:
        if line.startswith("   "):
            term, text = found.pop()
            found.append((term, f"{text}\n{line.strip()}".strip()))
        else:
            term, _, text = line.strip().partition("  ")
            found.append((term, text.strip()))
    return found


def tagged(items: list[tuple[str, str]]) -> Iterator[str]:
    for term, text in items:
        # A setting's variable and its allowed values each get a line.
        body = re.sub(r"\A([A-Z_]+)\n", r"\1\n.br\n", roff(text)).replace("\nallowed:", "\n.br\nallowed:")
        yield f".TP\n.B {roff(term)}\n{body}"


def subcommand(text: str, shared: list[tuple[str, str]]) -> Iterator[str]:
    usage, *paragraphs = text.split("\nexamples:\n")[0].strip().split("\n\n")
    yield f".SS {roff(usage.removeprefix('usage: quipu '))}"
    yield "\n.PP\n".join(map(roff, paragraphs))
    for title, lines in sections(text).items():
        if title == "examples":
            yield "\n".join([".PP", ".nf", *map(roff, lines), ".fi"])
            continue
        if title.endswith("settings"):
            yield f".SS serve: {title}"
        yield from tagged([entry for entry in entries(lines) if entry not in shared])


def page(program: list[str]) -> str:
    overview = sections(said(program, "help"))
    shared = entries(overview["options"] + overview["connection options"])
    body = [".SH OPTIONS", *tagged(shared), ".SH SUBCOMMANDS"]
    for name, _ in entries(overview["verbs"]):
        body += subcommand(said(program, "help", name), shared)
    return HEAD.format(version=said(program, "--version").strip()) + "\n".join(body) + "\n" + TAIL


if __name__ == "__main__":
    sys.stdout.write(page(sys.argv[1:]))
