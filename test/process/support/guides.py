# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of a page and compares their output with it.

A `pycon` block is a doctest, and a `console` block has `$ command` lines, each followed by its output. Blocks run in
page order and share their variables. In expected output, `...` matches any text.
A line that ends with a comma continues its command. `sql` blocks are left to test_ledger_docs.py.
"""
import doctest
import os
import re
import subprocess

from cluster import QUIPU, ROOT, clean_environment

PAID_API = ROOT / "docs" / "guides" / "paid-api.md"  # needs an application, so test_examples.py runs it
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def shell(command, node):
    variables = {"no_proxy": "*", "NODE_ID": node.id, "PATH": f"{QUIPU.parent}:{os.environ['PATH']}"}
    print(subprocess.run(["bash", "-ec", command], check=True, stdout=subprocess.PIPE, text=True, timeout=60,
                         env=clean_environment(variables), cwd=node.cluster.folder).stdout.rstrip("\n"))


def erasure_commands():
    """The blocks of "Erase a customer": they delete the keys of acme, write a snapshot, and erase it from ledger.db."""
    section = (ROOT / "docs" / "reference" / "recovery.md").read_text().split("## Erase a customer")[1]
    return [commands for _, commands in BLOCK.findall(section.split("\n## ")[0])]


def as_shell_call(command):
    lines = map(repr, command[1].splitlines(keepends=True))
    return ">>> shell(" + "\n... ".join(lines) + ")"


def as_doctest(block):
    """Replaces the fences with empty lines, so that failures have the page's line numbers."""
    language, body = block.groups()
    if language == "sql":
        return "\n" * (body.count("\n") + 1)
    assert language in ("pycon", "console", "sh"), f"cannot run a '{language}' block; use pycon, console or sh"
    if language == "console":
        body = re.sub(r"^\$ ((?:.*,\n)*.*)", as_shell_call, body, flags=re.MULTILINE)
    if language == "sh":  # shows no output, so the commands only have to succeed
        body = re.sub(r".+", lambda line: f">>> shell({'exec >&2; ' + line[0]!r})\n<BLANKLINE>", body)
    return f"\n{body}"


def run_examples(guide, text, run_command):
    """Returns how many there are."""
    examples = doctest.DocTestParser().get_doctest(BLOCK.sub(as_doctest, text), {"shell": run_command}, guide.stem,
                                                   str(guide), 0)
    report = []
    result = doctest.DocTestRunner(verbose=False, optionflags=doctest.ELLIPSIS).run(examples, out=report.append)
    assert result.failed == 0, "".join(report)
    return result.attempted
