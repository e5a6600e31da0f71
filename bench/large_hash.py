# SPDX-License-Identifier: Apache-2.0
"""What a command on a large hash costs the other clients of three nodes. Exits with status 1 if a target is missed."""
import argparse
import itertools
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from load import FILL_BATCH, spread
from servers import HOST, BenchError, Config, Product, Server, running

COMMANDS = {"HGETALL": ["large"], "DEL": ["large"], "EXPIRE": ["large", "1"], "RENAME": ["large", "other"]}
DELAY_S_MAX, MEMORY_RATIO_MAX = 0.1, 2
PROBE_PERIOD_S = 0.005


def peak_resident_bytes(server: Server) -> int:
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return 1024 * int(re.findall(r"VmHWM:\s+(\d+) kB", status)[0])


def longest_delay_s(server: Server, over: threading.Event) -> float:
    """Increments other keys, which lie in all shards."""
    longest = 0.0
    for number in itertools.cycle(range(500)):
        began = time.perf_counter()
        server.call("INCR", f"probe:{number}")
        longest = max(longest, time.perf_counter() - began)
        if over.wait(PROBE_PERIOD_S):
            break
    return longest


def measure(product: Product, command: str, fields: int, after_s: float) -> bool:
    with running(product, Config(nodes=3, workers=2, sync=True, consistency="local")) as servers:
        first = servers[0]
        spread([first], "HINCRBY large {n} 1", range(fields), FILL_BATCH, 1)
        for server in servers:
            server.wait_for("it had all fields", lambda: server.call("HLEN", "large") == fields)
        first.run_for(1)
        before = [server.resident_bytes() for server in servers]
        logged = [server.log.stat().st_size for server in servers]
        for server in servers:
            Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")  # resets the peak
        over = threading.Event()
        with ThreadPoolExecutor(len(servers)) as pool:
            probes = [pool.submit(longest_delay_s, server, over) for server in servers]
            try:
                began = time.monotonic()
                subprocess.run(["redis-cli", "-e", "-h", HOST, "-p", str(first.port), command, *COMMANDS[command]],
                               stdout=subprocess.DEVNULL, check=True)
                seconds = time.monotonic() - began
                first.run_for(after_s)
            finally:
                over.set()
        delay_s = max(probe.result() for probe in probes)
        ratio = max(peak_resident_bytes(server) / size for server, size in zip(servers, before))
        lost = sum(len(re.findall(rb"is down|is reachable only", server.log.read_bytes()[size:]))
                   for server, size in zip(servers, logged))
    print(f"| `{command}` | {seconds:.1f} | {delay_s * 1000:,.0f} ms | {ratio:.2f} | {lost} |", flush=True)
    return delay_s < DELAY_S_MAX and ratio <= MEMORY_RATIO_MAX and lost == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commands", nargs="*", metavar="COMMAND", help=f"of {', '.join(COMMANDS)}; default: all")
    parser.add_argument("--program", default=str(Path(__file__).resolve().parents[1] / "build" / "quipu"))
    parser.add_argument("--fields", type=int, default=1_000_000)
    parser.add_argument("--after", type=float, default=6, metavar="SECONDS", help="how long to watch after the reply")
    options = parser.parse_args()
    if unknown := set(options.commands) - set(COMMANDS):
        parser.error(f"unknown command {unknown.pop()}")
    product = Product("quipu", [options.program], is_quipu=True)
    print("| Command | Seconds | Longest delay of another client | Peak memory, relative to before | Peers lost |")
    print("|---|--:|--:|--:|--:|")
    try:
        met = [measure(product, command, options.fields, options.after) for command in options.commands or COMMANDS]
    except (BenchError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))
    return int(not all(met))


if __name__ == "__main__":
    sys.exit(main())
