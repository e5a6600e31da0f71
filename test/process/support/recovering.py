# SPDX-License-Identifier: Apache-2.0
"""A node that takes as long to load its data directory as a test wants."""
import contextlib
import fcntl

from cluster import PRELOAD
from waiting import eventually


@contextlib.contextmanager
def recovering(node):
    """Starts the node and stalls its recovery, at the first write to disk, until the block ends."""
    faults = node.cluster.folder / "faults"
    faults.mkdir()
    node.data.mkdir(exist_ok=True)
    node.environment |= {"LD_PRELOAD": str(PRELOAD), "QUIPU_POWER_DIR": str(node.data),
                         "QUIPU_POWER_LOG": str(faults / "log"), "QUIPU_POWER_FAULTS": str(faults)}
    with open(faults / "stuck", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        node.start(wait=False)
        eventually(lambda: node.http.get("/livez").status == 200, 10)
        yield node
