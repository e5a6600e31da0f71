# SPDX-License-Identifier: Apache-2.0
"""Measures Quipu beside Redis or PostgreSQL in alternating runs, and prints the median and range as Markdown."""
import argparse
import contextlib
import fnmatch
import math
import os
import platform
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from pathlib import Path
from statistics import median

import redis

import wide
from load import run_together
from markdown_table import number, print_cells
from rows import ROWS
from servers import BenchError, Product
from workloads import Size, Workload

BUILD = Path(__file__).resolve().parents[1] / "build"


def measure(row: Workload, products: list[Product], size: Size) -> dict[str, list[list[float]]]:
    """Returns, by unit, each product's values. The list is empty if the workload does not apply to the product."""
    values: dict[str, list[list[float]]] = {}
    with contextlib.ExitStack() as stack:
        results = [row.start(product, size, stack) for product in products]
        for _ in range(size.runs):
            for column, runs in enumerate(results):
                result: dict[str, float] = next(runs, {})
                for unit, value in result.items():
                    values.setdefault(unit, [[] for _ in products])[column].append(value)
    return values


def summary(values: list[float]) -> str:
    return f"{number(median(values))} ({number(min(values))}–{number(max(values))})" if values else ""


def print_row(row: Workload, values: dict[str, list[list[float]]]) -> None:
    label = f"`{row.name}`: {row.describe()}"
    for unit, (ours, *others) in values.items():
        cells = [label, unit, summary(ours)]
        for theirs in others:
            has_ratio = ours and theirs and median(theirs)
            cells += [summary(theirs), f"{median(ours) / median(theirs):.2f}" if has_ratio else ""]
        print_cells(cells)
        label = ""


def fdatasync_ms() -> float:
    times = []
    with tempfile.TemporaryFile() as file:
        for _ in range(50):
            began = time.monotonic()
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file.fileno())
            times.append((time.monotonic() - began) * 1000)
    return median(times)


def describe_disk() -> str:
    folder = tempfile.gettempdir()
    file_system = run_together([["findmnt", "-n", "-o", "FSTYPE", "-T", folder]])[0].split()[-1]
    if file_system in ("tmpfs", "ramfs"):
        raise BenchError(f"{folder} is on {file_system}, where fsync costs nothing; choose a disk with --dir")
    return f"{file_system} with an fdatasync of {fdatasync_ms():.2f} ms"


def print_header(rows: list[Workload], products: list[Product], size: Size) -> None:
    disk = "tmpfs with delayed syncs" if all(row.config.sync_ms for row in rows) else describe_disk()
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    outputs = run_together([[product.command[0], "--version"] for product in products])
    versions = [" ".join([product.name.partition(" with ")[0], *re.findall(r"\d+\.\d+\S*", output)[:1]])
                for product, output in zip(products, outputs)]
    print(textwrap.fill(
        f"{', '.join(versions)}; {time.strftime('%Y-%m-%d')}. {len(os.sched_getaffinity(0))} cores of "
        f"{model[1] if model else platform.machine()}, load average {os.getloadavg()[0]:.1f}, {disk}. "
        f"Median (range) of {size.runs} alternating runs of about "
        f"{size.seconds:g} s, with {size.counters:,} counters.", 120), end="\n\n")
    columns = ["Quipu", *(title for other in products[1:] for title in (other.name, f"Quipu / {other.name}"))]
    print_cells(["Workload", "Unit", *columns])
    print_cells(["---", "---"] + ["---:"] * len(columns))


def print_table(rows: list[Workload], products: list[Product], size: Size) -> list[str]:
    """Returns the names of the rows that could not be measured."""
    failed = []
    print_header(rows, products, size)
    for row in rows:
        try:
            print_row(row, measure(row, products, size))
        except (BenchError, OSError, redis.RedisError, subprocess.TimeoutExpired) as error:
            print(f"bench: {row.name}: {error}", file=sys.stderr)
            failed.append(row.name)
    print()
    return failed


def rival(text: str) -> Product:
    name, _, command = text.partition("=")
    if not name or not command.strip():
        raise argparse.ArgumentTypeError(f"expected NAME=COMMAND, such as Valkey=valkey-server, but got '{text}'")
    return Product(name, shlex.split(command), is_quipu=False)


def matching(pattern: str) -> list[str]:
    names = [row.name for row in ROWS]
    return fnmatch.filter(names, pattern) or fnmatch.filter(names, f"{pattern}-*")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev bench", description=__doc__)
    parser.add_argument("rows", nargs="*", default=["*"], metavar="ROW",
                        help="a name, a group such as cloud, or a pattern such as 'memory*'; or 'wide' for a "
                             "sweep over all commands, routes and subcommands, optionally followed by parts of the "
                             "cases that --list shows")
    parser.add_argument("--list", action="store_true", help="list the rows")
    parser.add_argument("--counters", type=int, default=1_000_000, metavar="N", help="number of keys (%(default)s)")
    parser.add_argument("--runs", type=int, default=5, metavar="N", help="runs per row and server (%(default)s)")
    parser.add_argument("--seconds", type=float, default=1.0, metavar="S", help="length of a run (%(default)s)")
    parser.add_argument("--program", default=str(BUILD / "quipu"), metavar="QUIPU", help="the binary to measure")
    parser.add_argument("--redis", default="redis-server", metavar="SERVER", help="the Redis to compare with")
    parser.add_argument("--baseline", metavar="QUIPU", help="another Quipu binary to compare with")
    parser.add_argument("--rival", type=rival, action="append", default=[], metavar="NAME=COMMAND",
                        help="another server that takes redis-server's options; repeatable")
    parser.add_argument("--alone", action="store_true", help="measure only Quipu, and the binary of --baseline")
    parser.add_argument("--dir", type=Path, default=BUILD, help="parent of the temporary data directories (build)")
    arguments = parser.parse_intermixed_args()
    arguments.is_wide = arguments.rows[0] == "wide"
    if arguments.is_wide:
        del arguments.rows[0]
    for pattern in arguments.rows:
        if not (wide.select([pattern]) if arguments.is_wide else matching(pattern)):
            parser.error(f"no row matches '{pattern}'; see --list")
    for option in ("counters", "runs", "seconds"):
        if not 0 < getattr(arguments, option) < math.inf:
            parser.error(f"--{option} must be a positive number")
    if not arguments.dir.is_dir():
        parser.error(f"--dir: {arguments.dir} is not a directory")
    return arguments


def run_rows(arguments: argparse.Namespace, products: list[Product]) -> list[str]:
    """Returns the names of the rows that could not be measured."""
    rows = [row for row in ROWS if any(row.name in matching(pattern) for pattern in arguments.rows)]
    if arguments.list:
        print("\n".join(f"{row.name:21} {row.describe()}" for row in rows))
        return []
    size, failed = Size(arguments.counters, arguments.runs, arguments.seconds), []
    tables: dict[tuple[str, ...], list[Workload]] = {}
    for row in rows:
        tables.setdefault(tuple(product.name for product in row.columns(products)), []).append(row)
    for table in tables.values():
        columns = [product for product in table[0].columns(products) if product.is_quipu or not arguments.alone]
        failed += print_table(table, columns, size)
    return failed


def run_wide(arguments: argparse.Namespace, products: list[Product]) -> list[str]:
    """Returns the cases that could not be measured."""
    selection = wide.select(arguments.rows)
    if arguments.list:
        print("\n".join(wide.label(data, case) for data, cases in selection for case in cases))
        return []
    return wide.sweep(selection, *products[:2])


def main() -> None:
    arguments = parse_arguments()
    products = [Product("Quipu", [arguments.program], True), Product("Redis", [arguments.redis], False)]
    products += arguments.rival + ([Product("baseline", [arguments.baseline], True)] if arguments.baseline else [])
    tempfile.tempdir = str(arguments.dir.resolve())
    if failed := (run_wide if arguments.is_wide else run_rows)(arguments, products):
        raise BenchError(f"not measured: {', '.join(failed)}")


if __name__ == "__main__":
    for signal_number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # unwind, to stop servers and remove data
        signal.signal(signal_number, lambda received, _: sys.exit(128 + received))
    try:
        main()
    except (BenchError, OSError) as failure:
        sys.exit(f"bench: {failure}")
