#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The keyspace in C goes through the histories of expiry.py beside the model, and must show the same after every step.
Run: core.py library [histories] [skew] [first seed]"""
import ctypes
import sys

from expiry import NEVER, Replica, Restarts, Turns, Windows, World

EPOCH = 10**9  # in ms: the model's clocks start at 0, and may be behind
NOTHING, ADD, SET, DELETE, DRAIN, LIFE = range(6)
KEEP, FOREVER, ENDS = range(3)


class Answer(ctypes.Structure):
    _fields_ = [(name, ctypes.c_int64) for name in ("value", "applied")] + [("expires_ms", ctypes.c_uint64)] + [
        (name, ctypes.c_uint32) for name in ("exists", "done")]


def load(path):
    lib = ctypes.CDLL(path)
    u32, u64, i64, pointer, size = ctypes.c_uint32, ctypes.c_uint64, ctypes.c_int64, ctypes.c_void_p, ctypes.c_size_t
    for name, result, arguments in (
            ("core_new", pointer, [u32, u32]), ("core_free", None, [pointer]),
            ("core_change", Answer, [pointer, u64, ctypes.c_int, i64, ctypes.c_int, u64]),
            ("core_commit", size, [pointer, ctypes.c_char_p, size]),
            ("core_hear", None, [pointer, u64, u32, ctypes.c_char_p, size])):
        function = getattr(lib, name)
        function.restype, function.argtypes = result, arguments
    return lib


class Beside(Replica):
    """What Redis has as "nothing to do" the model would write all the same, so it is not asked."""
    lib = None

    def __init__(self, index, skew, world):
        super().__init__(index, skew, world)
        self.latest = -10**15
        self.core = self.lib.core_new(index, 4)
        self.block = None

    def __del__(self):
        self.lib.core_free(self.core)

    def now(self): return (self.clock + EPOCH) * 1000

    def call(self, kind, amount=0, time=None):
        life = KEEP if time is None else FOREVER if time == NEVER else ENDS
        at = time + EPOCH if life == ENDS else 0
        return self.lib.core_change(self.core, self.now(), kind, amount, life, at)

    def check(self, what):
        got, view = self.call(NOTHING), self.view
        want = sum((view.shares[o] >> 3 * i & 7) << i for o, e in view.entries.items() for i in e["ids"])
        want += view.assigned or 0
        ends, wanted = got.expires_ms - EPOCH if got.expires_ms else None, view.expires() if view.exists else None
        if (got.value, bool(got.exists), ends) != (want, view.exists, wanted):
            self.world.bad.append(f"t={self.world.now} r{self.index} {what}: {got.value} until {ends}, not {want} "
                                  f"{view.exists} until {wanted}")

    def increment(self):
        self.call(ADD, 1 << len(self.world.born))
        super().increment()
        self.check("increment")

    def deadline(self, time):
        if self.call(LIFE, 0, time).done: super().deadline(time)
        self.check("deadline")

    def reset(self, value, time):
        if time == "keep":
            ends = self.call(NOTHING).expires_ms
            time = ends - EPOCH if ends else NEVER
        if self.call(DELETE if value is None else SET, value or 0, time).done: super().reset(value, time)
        self.check("reset")

    def drain(self):
        if self.call(DRAIN).done: super().drain()
        self.check("drain")

    def commit(self):
        bytes_ = ctypes.create_string_buffer(10000)
        length = self.lib.core_commit(self.core, bytes_, len(bytes_))
        if length: self.block = bytes_.raw[:length]
        if self.dirty: self.take_over()
        super().commit()
        if self.mine["seq"]: self.world.blocks[self.index, self.mine["seq"]] = self.block
        self.check("commit")

    def take_over(self):
        """What is written after its owner knew of a reset says so itself."""
        base = max((e["bases"].get(self.index, (0, 0)) for e in self.known.values()), default=(0, 0))
        if base[0] and base[0] >= self.mine["self_base"][0]: self.change(self_base=base)

    def hear(self, e):
        block = self.world.blocks[e["owner"], e["seq"]]
        self.lib.core_hear(self.core, self.now(), e["owner"], block, len(block))
        super().hear(e)
        self.check(f"hears {e['owner']}")


class WorldOfBoth(World):
    def __init__(self, *arguments):
        self.blocks = {}
        super().__init__(*arguments)


def main():
    Beside.lib = load(sys.argv[1])
    defaults = (2, 5000), (3, 4), (4, 0)
    count, skew, first = (int(sys.argv[i]) if len(sys.argv) > i else default for i, default in defaults)
    wrong = [(seed, bad) for seed in range(first, first + count)
             if (bad := WorldOfBoth(seed, skew, Beside).run() or Turns(seed, Beside, WorldOfBoth).run()
                 or Windows(seed, Beside, WorldOfBoth).run() or Restarts(seed, Beside, WorldOfBoth).run())]
    print(f"{count} histories, {len(wrong)} wrong" + (f", first: {wrong[0][0]}: {wrong[0][1][0]}" if wrong else ""))
    sys.exit(bool(wrong))


if __name__ == "__main__":
    main()
