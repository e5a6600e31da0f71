#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Where a server's time goes: sorts the samples of `perf record -g` by what they were for.

    perf record -g -p PID -- sleep 5 && bench/where.py perf.data

A sample in the kernel goes by the system call that it is in, any other by the name of its function."""

import re
import subprocess
import sys
from collections import Counter

# The first that fits counts.
KERNEL = {
    "sockets": r"sock_(read|write)_iter|epoll|eventfd|net_rx_action",
    "files": r"pwrite|pread|fsync|fdatasync|ext4|unlink|fallocate",
    "page faults": r"page_fault",
    "scheduler and other": r"",
}
PROGRAM = {
    "tables growing": r"^table_(move|step|put|zero|grow|reserve)",
    "snapshots, sweeps": r"snapshot|collect|keyspace_walk|shard_visit|cell_read|sweep|sift_down|run_sort|visit_|gather",
    "finding counters": r"prefetch|ahead_load|^table_|XXH3_64bits_withSeed|spinlock|thrd_",
    "peers' entries": r"join|gossip|read_plain|read_any|parse_|block_(next|open|skip)|cell_entry|_create|held_",
    "packed shares": r"packed|(get|put)_share|find_place|slab_|shard_(put|pack|arrange)|put_inside",
    "sending": r"lanes|recent|fresh|frame|LZ4|put_entry|link",
    "commits": r"commit|publish|block_|settle|replicas_|journal|segment|keeper|^step|^visit|XXH3|cell_",
    "adding": r"keyspace_add|shard_(add|open|mark)|counter_",
    "sockets": r"^(read|epoll_wait|uv_|0x)|libc_write|asynccancel|connection|outbox",
    "parsing, replies": r"pipeline|pars|reply|resp_|feed|session|http|exchange|answer|json|request|command|plain_text",
    "copying, malloc": r"mem|alloc|free|buffer_",
    "scheduler and other": r"",
}
KERNEL_ADDRESS = "ffff"


def stacks(path):
    """Of each sample its frames as (address, function), the innermost first."""
    text = subprocess.run(["perf", "script", "-i", path, "-F", "ip,sym"], capture_output=True, text=True,
                          check=True).stdout
    samples = ([line.split(None, 1) for line in sample.strip().splitlines()] for sample in text.split("\n\n"))
    return filter(None, samples)


def purpose(frames):
    address, function = frames[0]
    is_kernel = address.startswith(KERNEL_ADDRESS)
    names = " ".join(name for _, name in frames) if is_kernel else function.replace("[unknown]", "0x")
    return next(what for what, pattern in (KERNEL if is_kernel else PROGRAM).items() if re.search(pattern, names))


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        samples = Counter(map(purpose, stacks(sys.argv[1])))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"perf, of Debian's package linux-perf, could not read it: {getattr(error, 'stderr', error)}")
    for what, count in samples.most_common():
        print(f"{100 * count / samples.total():3.0f} %  {what}")


if __name__ == "__main__":
    main()
