# SPDX-License-Identifier: Apache-2.0
"""Runs the examples in docs/guides against three nodes and compares their output with the page.

A `pycon` block is a doctest, and a `console` block has `$ command` lines, each followed by its output. Blocks run in
page order and share their variables. In expected output, `...` matches any text.
"""
import doctest
import re
import shutil
import subprocess

import pytest

from cluster import ROOT, clean_environment, wait_counts

GUIDES = sorted((ROOT / "docs" / "guides").glob("*.md"))
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def shell(command):
    print(subprocess.run(["bash", "-ec", command], check=True, stdout=subprocess.PIPE, text=True, timeout=60,
                         env=clean_environment({"no_proxy": "*"})).stdout.rstrip("\n"))


def as_doctest(block):
    """Replaces the fences with empty lines, so that failures have the page's line numbers."""
    language, body = block.groups()
    assert language in ("pycon", "console"), f"cannot run a '{language}' block; use pycon or console"
    if language == "console":
        body = re.sub(r"^\$ (.*)", lambda line: f">>> shell({line[1]!r})", body, flags=re.MULTILINE)
    return f"\n{body}"


@pytest.mark.parametrize("guide", GUIDES, ids=lambda path: path.stem)
def test_examples_print_what_the_guide_shows(cluster, guide):
    nodes = cluster.start(3)
    for node in nodes:
        node.wait_ready()
    text = re.sub(r"\b800([012])\b", lambda port: str(nodes[int(port[1])].port), guide.read_text())
    examples = doctest.DocTestParser().get_doctest(BLOCK.sub(as_doctest, text), {"shell": shell}, guide.stem,
                                                   str(guide), 0)
    report = []
    result = doctest.DocTestRunner(verbose=False, optionflags=doctest.ELLIPSIS).run(examples, out=report.append)
    assert result.attempted > 0 and result.failed == 0, "".join(report)


def test_usage_from_a_lost_disk_is_collected_with_getdel(cluster):
    """The recovery procedure in usage-metering.md."""
    nodes = lost, survivor = cluster.start(2, *cluster.QUICK)
    lost.increment(100, "usage")
    wait_counts(nodes, 100, counter="usage")
    lost.kill()
    shutil.rmtree(lost.data)
    lost.start("--peers", survivor.id).wait_ready()
    wait_counts(nodes, 100, counter="usage")
    assert [node.redis().execute_command("QUIPU.DRAIN", "usage")[3] for node in nodes] == [0, 0]
    assert survivor.redis().getdel("usage") == b"100"
    wait_counts(nodes, 0, counter="usage")
