# SPDX-License-Identifier: Apache-2.0
"""Uses up the space that a node on a full disk has already allocated for its journal."""
from waiting import eventually


def fill_until_refused(node, within: float = 30) -> int:
    """Increments of new counters with long names, until one is refused; returns how many were answered, all of them
    pipelined. What was refused is known not to have counted."""
    answered = 0

    def refused() -> bool:
        nonlocal answered
        with node.connect() as connection, connection.makefile("rb") as replies:
            names = [f"fill-{answered + number}-" + "x" * 900 for number in range(200)]
            connection.sendall("".join(f"INCR {name}\r\n" for name in names).encode())
            lines = [replies.readline() for _ in names]
        good = [line for line in lines if line == b":1\r\n"]
        answered += len(good)
        assert all(b"space" in line for line in lines if line not in good), lines[-1]
        assert lines[:len(good)] == good, "a refusal came before an answer"
        return len(good) < len(lines)
    eventually(refused, within, "the disk is full")
    return answered
