# SPDX-License-Identifier: Apache-2.0
"""Runs the README's first example in a shell, line by line, and compares each response with the line's comment."""
import os
import re
import signal
import subprocess

import pytest

from cluster import QUIPU, ROOT, clean_environment, free_port
from programs import needs
from waiting import eventually


@pytest.fixture
def shell(cluster):
    """Runs a line and returns its output. Discovery is off, so the nodes depend on PEERS."""
    (cluster.folder / "build").mkdir()
    (cluster.folder / "build" / "quipu").symlink_to(QUIPU)
    variables = {"no_proxy": "*", "QUIPU_CLUSTER": cluster.name, "QUIPU_DISCOVER": "off"}
    with subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=cluster.folder,
                          env=clean_environment(variables), start_new_session=True) as bash:
        def run(line):
            print(line, "printf '\\nend\\n'", sep="\n", file=bash.stdin, flush=True)
            return "".join(iter(lambda: bash.stdout.readline() or "end\n", "end\n")).strip()
        yield run
        os.killpg(bash.pid, signal.SIGKILL)


def test_first_example(shell):
    needs("curl")
    example = re.search(r"^```sh\n(.*?)^```", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)[1]
    ports = sorted(free_port() for _ in range(3))
    build, *lines = re.sub(r"\b800([012])\b", lambda port: str(ports[int(port[1])]), example).splitlines()
    assert build == "./dev build" and all(word in example for word in ("PEERS=", "/increment", "/count", "kill"))
    for line in lines:
        command, _, expected = map(str.strip, line.partition("# "))
        if not command.startswith("curl"):
            assert command.startswith("sleep") or shell(command) == ""
        elif "/increment" in command:
            assert shell(command) == expected
        else:  # reads are repeated instead of the sleep before them
            eventually(lambda: shell(command) == expected, 20, line)
