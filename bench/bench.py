#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The measurements behind ./dev bench: Quipu beside what its targets name, in one run, on one file system.

Nothing is asserted: machines differ and are shared. What is measured stands in rows.py; docs/BENCHMARKS.md says how to
read the table."""

import argparse
import contextlib
import dataclasses
import json
import os
import platform
import resource
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from plot import chart
from report import quantile, table
from rows import ROWS, Scope, figures_of
from servers import BenchError, Workplace

SYNC_SAMPLES = 300
FILE_SYSTEMS_IN_MEMORY = ("tmpfs", "ramfs")
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def say(text):
    print(f"bench: {text}", file=sys.stderr, flush=True)


# --- Circumstances

def sync_times_ms(folder):
    """Times of a write of 4 KiB into room that is there already, and its fdatasync."""
    path = os.path.join(folder, "fdatasync")
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        block = os.urandom(4096)
        for at in range(SYNC_SAMPLES):
            os.pwrite(file, block, at * len(block))
        os.fsync(file)
        times = []
        for at in range(SYNC_SAMPLES):
            began = time.perf_counter()
            os.pwrite(file, block, at * len(block))
            os.fdatasync(file)
            times.append((time.perf_counter() - began) * 1000)
        return times
    finally:
        os.close(file)
        os.unlink(path)


def file_system_of(folder):
    return said_by(["findmnt", "-n", "-o", "FSTYPE", "-T", folder])[-1]  # of mounts in one place the last is seen


def processor():
    with contextlib.suppress(OSError), open("/proc/cpuinfo", encoding="utf-8", errors="replace") as file:
        for line in file:
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.machine()


def said_by(words):
    """The lines of a small program's output."""
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode != 0 or not done.stdout.strip():
        raise BenchError(f"failed: {' '.join(words)}\n{done.stdout}{done.stderr}")
    return done.stdout.splitlines()


def circumstances(place, scope):
    syncs = sync_times_ms(place.folder)
    return {
        "date": time.strftime("%Y-%m-%d %H:%M:%S %z"),
        "machine": f"{os.cpu_count()} x {processor()}, Linux {platform.release()}",
        "file_system": file_system_of(place.folder),
        "fdatasync_ms": {"p50": round(quantile(syncs, 0.5), 3), "p99": round(quantile(syncs, 0.99), 3)},
        "quipu": said_by([place.program, "--version"])[0],
        "rivals": {title: said_by([shlex.split(command)[0], "--version"])[0] for title, command in place.rivals_known},
        "pairs": scope.pairs, "seconds_a_run": scope.seconds,
        "load_average_before": [round(value, 2) for value in os.getloadavg()],
    }


def circumstances_text(about):
    syncs = about["fdatasync_ms"]
    return "\n".join([
        f"{about['date']}: {about['machine']}",
        f"{about['file_system']}, fdatasync of 4 KiB {syncs['p50']:.2f} ms, p99 {syncs['p99']:.2f} ms",
        "; ".join([about["quipu"], *(f"{title}: {version}" for title, version in about["rivals"].items())]),
        f"{about['pairs']} pairs of runs of about {about['seconds_a_run']} s; load average of the last minute "
        f"{about['load_average_before'][0]} before, {about['load_average_after'][0]} after; took "
        f"{about['took_seconds']} s",
    ])


def cpu_seconds_of_all():
    """What all processes of the machine have used so far, and what its hypervisor has given to other machines."""
    with open("/proc/stat", encoding="ascii") as file:
        user, nice, system, _idle, _iowait, irq, softirq, steal = map(int, file.readline().split()[1:9])
    return (user + nice + system + irq + softirq + steal) / TICKS_PER_SECOND


def cpu_seconds_of_us():
    """This program's, and that of the servers and generators that have ended."""
    used = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    return sum(one.ru_utime + one.ru_stime for one in used)


def measure_row(row, place, scope):
    """Its figures, each with how many cores other work had meanwhile."""
    say(f"{row.name} ...")
    all_before, ours_before, began = cpu_seconds_of_all(), cpu_seconds_of_us(), time.monotonic()
    figures = figures_of(row, place, scope)
    others = cpu_seconds_of_all() - all_before - (cpu_seconds_of_us() - ours_before)
    for figure in figures:
        figure.other_cores = max(0.0, others / (time.monotonic() - began))
    return figures


def measure_all(place, scope, rows):
    """A row that cannot be measured is named in `failed`; the others' time is not lost for that."""
    about, figures, began = {**circumstances(place, scope), "failed": []}, [], time.monotonic()
    for row in rows:
        try:
            figures += measure_row(row, place, scope)
        except BenchError as error:
            say(f"{row.name}: {error}")
            about["failed"].append(row.name)
    about["load_average_after"] = [round(value, 2) for value in os.getloadavg()]
    about["took_seconds"] = round(time.monotonic() - began)
    return about, figures


# --- The command

def rival(text):
    title, equals, command = text.partition("=")
    if not title or not equals or not command:
        raise argparse.ArgumentTypeError("takes NAME=COMMAND, as in valkey=/opt/valkey/valkey-server")
    return title, command


def parse_arguments():
    build = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "build")
    known = {row.name: row for row in ROWS}
    parser = argparse.ArgumentParser(prog="./dev bench", description="Measures Quipu beside redis-server and others.")
    parser.add_argument("--quick", action="store_true", help="all rows in a few minutes, with smaller numbers")
    parser.add_argument("--pairs", type=int, metavar="N", help="pairs of runs a row (7; 3 with --quick)")
    parser.add_argument("--many", type=int, metavar="N",
                        help="counters in the rows whose targets speak of 10 M (that many; 500,000 with --quick)")
    parser.add_argument("--only", metavar="ROW,...", help=f"these rows alone, out of: {', '.join(known)}")
    parser.add_argument("--rival", type=rival, action="append", default=[], metavar="NAME=COMMAND",
                        help="another server that takes redis-server's options, to be measured beside it")
    parser.add_argument("--dir", default=build, help="where to put data directories; they are removed (build)")
    parser.add_argument("--json", metavar="FILE", help="all that was measured, for programs")
    parser.add_argument("--plot", metavar="FILE", help="figures against their targets, and the curves, as SVG")
    parser.add_argument("--program", default=os.path.join(build, "quipu"), help="the quipu to measure (build/quipu)")
    parser.add_argument("--tools", default=os.path.join(build, "release", "bench"), help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    names = arguments.only.split(",") if arguments.only else list(known)
    for name in names:
        if name not in known:
            parser.error(f"there is no row '{name}'; there are: {', '.join(known)}")
    arguments.rows = [known[name] for name in names]
    if min(arguments.pairs or 1, arguments.many or 1) < 1:
        parser.error("--pairs and --many take numbers from 1 on")
    return arguments


def scope_of(arguments):
    scope = (Scope(pairs=3, seconds=0.4, rounds=1, arrivals=50, many=500000) if arguments.quick else
             Scope(pairs=7, seconds=3.0, rounds=8, arrivals=400, many=10000000))
    return dataclasses.replace(scope, pairs=arguments.pairs or scope.pairs, many=arguments.many or scope.many)


def run(arguments):
    for needed in ("redis-server", "redis-benchmark", "wrk"):
        if not shutil.which(needed):
            raise BenchError(f"{needed} is missing; run ./dev setup --test")
    with tempfile.TemporaryDirectory(prefix="quipu-bench-", dir=arguments.dir) as folder:
        place = Workplace(os.path.abspath(arguments.program), arguments.tools, os.path.abspath(folder), arguments.rival)
        if file_system_of(folder) in FILE_SYSTEMS_IN_MEMORY:
            raise BenchError(f"{arguments.dir} is in memory, where syncing costs nothing; choose a disk with --dir")
        about, figures = measure_all(place, scope_of(arguments), arguments.rows)
    print(f"{circumstances_text(about)}\n\n{table(figures)}")
    if arguments.json:
        with open(arguments.json, "w", encoding="utf-8") as file:
            json.dump({**about, "figures": [figure.as_json() for figure in figures]}, file, indent=1)
            file.write("\n")
    if arguments.plot:
        with open(arguments.plot, "w", encoding="utf-8") as file:
            file.write(chart(figures))
    if about["failed"]:
        raise BenchError(f"not measured: {', '.join(about['failed'])}")


def end_on_signal(number, _frame):
    """As an exception, so that every server is ended on the way out."""
    sys.exit(128 + number)


def main():
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, end_on_signal)
    try:
        run(parse_arguments())
    except (BenchError, OSError) as error:
        say(str(error))
        return 1
    except KeyboardInterrupt:
        say("interrupted")
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
