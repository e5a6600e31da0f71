# SPDX-License-Identifier: Apache-2.0
"""Events with an id and a time, and the end of their id window."""
import time

from cluster import Node
from waiting import eventually

DAY = 86_400_000
TODAY = int(time.time() * 1000) // DAY * DAY


def send(node: Node, events: range, meter: str = "m") -> int:
    """Returns how many were new. They are spread over three days, two months ago."""
    pipeline = node.redis().pipeline(transaction=False)
    for event in events:
        at = TODAY - 60 * DAY + event * 7919 % (3 * DAY)
        pipeline.execute_command("QUIPU.RECORD", meter, 1, "AT", at, "ID", f"e{event}")
    return sum(pipeline.execute())


def total(node: Node, meter: str = "m") -> int:
    def reply():
        usage = node.http.get(f"/v1/meters/{meter}?from={TODAY - 70 * DAY}&to={TODAY}").json
        return usage["complete"] and usage
    return eventually(reply, 30, f"the usage of {meter} is complete")["total"]


def pass_window(nodes: list[Node]) -> None:
    eventually(lambda: not any(node.metric("quipu_ids_memory_bytes") for node in nodes), 30, "the receipts expire")
