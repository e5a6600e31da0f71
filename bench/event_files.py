# SPDX-License-Identifier: Apache-2.0
"""CPU time of `quipu record --file` and its node, with the column options and for a plain file of the same events."""
import argparse
import json
import resource
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from servers import HOST, BenchError, Config, Product, running

RATIO_MAX = 1.2
NAME = "--name", "usage:{customer}:{model}"
# A header, a row, and the options. Each shape with options follows its plain one.
Shape = tuple[str, str, tuple[str, ...]]
PAIRS: dict[str, tuple[Shape, Shape]] = {
    "CSV with ids": (
        ("name,amount,time,id\n", "usage:c{c}:large,{n},{at},request-{i}\n", ()),
        ("customer,model,tokens,start,call\n", "c{c},large,{n},{at},request-{i}\n",
         (*NAME, "--amount-column", "tokens", "--time-column", "start", "--id-column", "call"))),
    "CSV with derived ids": (
        ("name,amount,time,region,host\n", "usage:c{c}:large,{n},{at},eu-west,host-{i}\n", ()),
        ("customer,model,tokens,start,region,host\n", "c{c},large,{n},{at},eu-west,host-{i}\n",
         (*NAME, "--amount-column", "tokens", "--time-column", "start"))),
    "JSON Lines, nested": (
        ("", '{{"name":"usage:c{c}:large","amount":{n},"time":"{at}","id":"request-{i}"}}\n', ()),
        ("", '{{"customer":"c{c}","model":"large","data":{{"tokens":{n}}},"time":"{at}","id":"request-{i}"}}\n',
         (*NAME, "--amount-column", "data.tokens"))),
}


def write_events(path: Path, shape: Shape, events: int) -> None:
    start = int(time.time()) - 86400
    with path.open("w") as file:
        file.write(shape[0])
        for i in range(events):
            at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start + i * 3600 // events))
            file.write(shape[1].format(c=i % 1000, n=1 + i % 997, at=at, i=i))


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def load(quipu: Product, path: Path, shape: Shape, events: int) -> tuple[float, float]:
    """CPU µs per event: in all, and of the command alone."""
    with running(quipu, Config(sync=True)) as (node,):
        node_before, before = node.cpu_seconds(), children_cpu_seconds()
        words = [*quipu.command, "record", "--file", str(path), "--json", "--node", f"{HOST}:{node.port}", *shape[2]]
        run = subprocess.run(words, capture_output=True, check=False)
        command = children_cpu_seconds() - before
        if run.returncode != 0 or json.loads(run.stdout)["recorded"] != events:
            raise BenchError(f"not all events were recorded: {run.stderr.decode()}")
        return (command + node.cpu_seconds() - node_before) * 1e6 / events, command * 1e6 / events


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quipu", default=str(Path(__file__).resolve().parent.parent / "build" / "quipu"))
    parser.add_argument("--events", type=int, default=500000)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    quipu = Product("Quipu", [options.quipu], True)
    print(f"| File | Plain, CPU µs/event | With options | Ratio (at most {RATIO_MAX}) | Ratio of the command alone |")
    print("|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as folder:
        for name, shapes in PAIRS.items():
            files = [(Path(folder) / str(number), shape) for number, shape in enumerate(shapes)]
            for path, shape in files:
                write_events(path, shape, options.events)
            runs = [[load(quipu, path, shape, options.events) for path, shape in files] for _ in range(options.runs)]
            plain, chosen = ([statistics.median(run[i][part] for run in runs) for part in (0, 1)] for i in (0, 1))
            print(f"| {name} | {plain[0]:.2f} | {chosen[0]:.2f} | {chosen[0] / plain[0]:.2f} "
                  f"| {chosen[1] / plain[1]:.2f} |")


if __name__ == "__main__":
    main()
