# SPDX-License-Identifier: Apache-2.0
"""Checks histories of requests and replies for strict serializability.

The model and the rules are those of sim/strict/serializability.h. In addition, a reply need not show the keys.
"""
import functools
import math
from dataclasses import dataclass
from typing import Optional, Sequence

KEYS = 3
State = tuple[tuple[int, int], ...]  # the value and the TTL of each key; 0: there is none
EMPTY: State = ((0, 0),) * KEYS


@dataclass
class Operation:
    kind: str  # read, add, create, swap, delete, pop or transfer
    key: int = 0
    to: int = 1
    amount: int = 0
    limit: float = 0
    ttl: int = 0
    id: int = 0
    sent: float = 0
    ended: float = math.inf  # unless a reply has arrived, the request may still be on its way
    effect: Optional[str] = None  # none, applied or replayed. None: the outcome is unknown
    seen: Optional[State] = None  # before the operation


def writes_of(op: Operation, state: State) -> dict[int, int]:
    """The sequential model: the new values, if the operation applies."""
    value, other = state[op.key][0], state[op.to][0]
    applies, writes = {
        "read": (False, {}),
        "add": (value + op.amount <= op.limit, {op.key: value + op.amount}),
        "create": (value == 0, {op.key: op.amount}),
        "swap": (value == op.limit, {op.key: op.amount}),
        "delete": (value != 0, {op.key: 0}),
        "pop": (value > 0, {op.key: value - 1}),
        "transfer": (value >= op.amount and other + op.amount <= op.limit,
                     {op.key: value - op.amount, op.to: other + op.amount}),
    }[op.kind]
    return writes if applies else {}


def execute(op: Operation, state: State) -> tuple[str, State]:
    writes, keys = writes_of(op, state), list(state)
    for key, value in writes.items():
        kept = state[key][1] if op.kind == "add" else 0
        keys[key] = (value, kept or op.ttl) if value else (0, 0)
    return "applied" if writes else "none", tuple(keys)


def is_serializable(history: Sequence[Operation], deletion_forgets_ids: bool = False) -> bool:
    ops = sorted(history, key=lambda op: (op.effect is None, op.ended))
    acknowledged = frozenset(at for at, op in enumerate(ops) if op.effect)
    earlier = [frozenset(at for at, other in enumerate(ops) if other.ended < op.sent) for op in ops]
    resolved = [frozenset(at for at in before if op.effect and op.id and ops[at].id == op.id)
                for op, before in zip(ops, earlier)]

    @functools.cache
    def can_continue(done: frozenset[int], state: State, counted: frozenset[tuple[int, int]]) -> bool:
        for at, op in enumerate(ops):
            if at in done or op.seen not in (None, state) or not earlier[at] & acknowledged <= done:
                continue
            effect, after = ("replayed", state) if (op.key, op.id) in counted else execute(op, state)
            ids = counted | {(op.key, op.id)} if op.id and effect == "applied" else counted
            if deletion_forgets_ids:
                ids = frozenset(item for item in ids if after[item[0]][0])
            if effect == (op.effect or "applied"):
                ordered = done | {at} | resolved[at]
                if acknowledged <= ordered or can_continue(ordered, after, ids):
                    return True
        return False
    return not acknowledged or can_continue(frozenset(), EMPTY, frozenset())
