#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The man page, made of what the program says of itself: man.py PROGRAM writes roff to standard output."""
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


def said(program: str, *words: str) -> str:
    return subprocess.run([program, *words], check=True, capture_output=True, text=True).stdout


def roff(text: str) -> str:
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return re.sub(r"^([.'])", r"\\&\1", text)


def part(text: str, title: str) -> list[str]:
    """The lines under a title that ends with a colon, up to an empty one."""
    lines = text.splitlines()
    start = next(number for number, line in enumerate(lines) if line.startswith(title) and line.endswith(":"))
    return lines[start + 1:(lines + [""]).index("", start)]


def entries(lines: list[str]) -> Iterator[str]:
    """Each begins two spaces in; what belongs to it is behind two more, or on lines that begin further in."""
    for line in lines:
        if line.startswith("      "):
            yield f".br\n{roff(line.strip())}"
            continue
        term, _, text = line.strip().partition("  ")
        is_note = not text and not term.startswith("-")
        yield f".PP\n{roff(term)}" if is_note else f".TP\n.B {roff(term)}\n{roff(text.strip())}"


def page(program: str) -> str:
    everything, serve = said(program, "help"), said(program, "help", "serve")
    shared = set(part(everything, "options"))
    verbs = part(everything, "verbs")
    sections = [("SUBCOMMANDS", verbs), ("OPTIONS", part(everything, "options"))]
    for verb in (line.split()[0] for line in verbs):
        options = [] if verb == "serve" else part(said(program, "help", verb), "options")
        if own := [line for line in options if line not in shared]:
            sections.append((f"{verb.upper()} OPTIONS", own))
    sections.append(("SERVE SETTINGS", part(serve, "settings")))
    body = "".join(f".SH {title}\n" + "\n".join(entries(lines)) + "\n" for title, lines in sections)
    return HEAD.format(version=said(program, "--version").strip()) + body + TAIL


if __name__ == "__main__":
    sys.stdout.write(page(sys.argv[1]))
