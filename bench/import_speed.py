# SPDX-License-Identifier: Apache-2.0
"""Times `quipu import` against `redis-cli --pipe`, which sends the same keys to a node as prepared SET commands."""
import argparse
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from servers import HOST, BenchError, Config, Product, Server, running

BASELINE = "redis-cli --pipe"
FORMATS = ("jsonl", "csv", "tsv")


def write_commands(path: Path, keys: int) -> None:
    """Every second key has a TTL."""
    with path.open("w", newline="") as file:
        for number in range(keys):
            words = ["SET", f"user:{number:010}", str(number + 1), *(["PX", "86400000"] if number % 2 else [])]
            file.write(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words))


def pipe(server: Server, commands: Path) -> None:
    with commands.open("rb") as file:
        subprocess.run(["redis-cli", "-h", HOST, "-p", str(server.port), "--pipe"], stdin=file,
                       stdout=subprocess.DEVNULL, check=True)


def client(node: Server, *words: str) -> bytes:
    return subprocess.check_output([*node.product.command, *words, "--node", f"{HOST}:{node.port}"])


def measure(quipu: Product, source: Server, folder: Path, keys: int, runs: int) -> dict[str, list[float]]:
    commands = folder / "commands"
    write_commands(commands, keys)
    pipe(source, commands)
    with running(quipu, Config()) as (node,):
        pipe(node, commands)
        for form in FORMATS:
            (folder / form).write_bytes(client(node, "export", "--format", form))
    inputs = {"Redis": f"redis://{HOST}:{source.port}/0", **{form: str(folder / form) for form in FORMATS}}
    seconds: dict[str, list[float]] = {name: [] for name in (BASELINE, *inputs)}
    for name in list(seconds) * runs:
        with running(quipu, Config(sync=True)) as (node,):
            began = time.monotonic()
            if name == BASELINE:
                pipe(node, commands)
            else:
                client(node, "import", inputs[name], "--set")
            seconds[name].append(time.monotonic() - began)
            if node.call("DBSIZE") != keys:
                raise BenchError(f"{name} did not load all {keys} keys")
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quipu", default=str(Path(__file__).resolve().parent.parent / "build" / "quipu"))
    parser.add_argument("--keys", type=int, default=200000)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    quipu, redis = Product("Quipu", [options.quipu], True), Product("Redis", ["redis-server"], False)
    with tempfile.TemporaryDirectory() as folder, running(redis, Config(aof=False)) as (source,):
        seconds = measure(quipu, source, Path(folder), options.keys, options.runs)
    print("| Input | Median | Range | Ratio |\n|---|---|---|---|")
    for name, times in seconds.items():
        median = statistics.median(times)
        print(f"| {name} | {median:.2f} s | {min(times):.2f}-{max(times):.2f} s "
              f"| {median / statistics.median(seconds[BASELINE]):.2f} |")


if __name__ == "__main__":
    main()
