# SPDX-License-Identifier: Apache-2.0
"""Shows a node the cgroup files of a container, in a private mount namespace. The kernel enforces nothing."""
import subprocess
from pathlib import Path

import pytest


def in_container(folder: Path, memory_bytes: int) -> list[object]:
    """Returns the prefix for a node's command line. It has the files of both cgroup versions."""
    groups = folder / f"cgroup-{memory_bytes}"
    (groups / "memory").mkdir(parents=True, exist_ok=True)
    for name in "memory.max", "memory/memory.limit_in_bytes":
        (groups / name).write_text(f"{memory_bytes}\n")
    prefix = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', groups]
    tried = subprocess.run([*prefix, "true"], capture_output=True, text=True, check=False)
    if tried.returncode != 0:
        pytest.skip(f"mount namespaces are not allowed here: {tried.stderr.strip()}")
    return prefix


def memory_limits(node) -> list[float]:
    """--max-memory, --max-client-memory and --id-memory."""
    return [node.metric(f"quipu_{kind}_memory_limit_bytes") for kind in ("counters", "clients", "ids")]
