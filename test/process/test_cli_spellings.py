# SPDX-License-Identifier: Apache-2.0
"""Each way to write a command line has the same exit status, output and effect as in the previous release."""
import shlex
import subprocess
from datetime import date, timedelta

import pytest

from cluster import QUIPU, clean_environment
from releases import previous_release

FILES = {"rows.csv": "name,value\nx,1\ny,2\n", "-rows.csv": "name,value\nz,3\n",
         "events.csv": "name,amount,id\nm,,first\n"}
TODAY = date.today()
DAYS = f"--from {TODAY - timedelta(2)} --to {TODAY - timedelta(1)}"
# The lines of each group run in order. NODE stands for the address of the node, which is also in the environment.
ACCEPTED = [
    # Values, switches and their positions
    "incr a", "incr a --db 1", "incr a --db=1", "--db 1 incr a", "incr --db=2 a --db 1 5", "--json get a",
    "get a --json --json", "incr a --hash=h=i", "incr a --hash --check", "incr a --hash -- --db 1", "list --match=",
    "list --match a*", "list --match=a*", "hashes", "peers --db 0", "help get --json --node NODE", "-V", "get -V",
    "--version nothing", "get a -h", "-h", "--help get",
    # Operands that start with a dash
    "incr a -5", "incr a -0.5 --json", "incr -5 -5", "incr -", "incr -- -x -2", "-- incr --json", "get -- -x --json",
    "incr -- --", "get -5 -- --",
    # The subcommands with options of their own
    "import rows.csv", "import --set --set rows.csv", "import rows.csv --format csv --skip=2", "import -- -rows.csv",
    "import --match x --dry-run rows.csv", "import --encoding=utf-8 rows.csv --db 3", "import --unknown --help",
    "export --format csv --match x --types all", "export --format=tsv --match=-x --types=all", "export --match -x",
    "export --match -- -x", "export --format --db 0 csv --match x --types all",
    "export --match --format", "export --format -h",
    "record m", "record m -2 --id=e", "record -- -m 2", "record m -V",
    f"record --file events.csv --at={TODAY - timedelta(2)}T12:00:00 --tz -05:00 --amount -3",
    f"usage m {DAYS}", f"usage {DAYS} --tz -05:00 --format=csv -- -m", f"usage --json {DAYS} --by=day",
    # What all those have written
    "list --types all --match ?", "list --match -*", "list --db 1", "list --db 2", "list --db 3",
    "bench --connections 1 --seconds=9 resp --counters=01 --pipeline 2 -- --seconds 1 --keep", "bench -h",
]
REFUSED = [
    "", "get", "get a --jso", "get a --js=1", "get a --json=1", "get a -json", "get a -hV", "get -x", "get -x --help",
    "get a --no NODE", "get a --node", "get a --db", "get a --db=", "get a --db 16", "get a --ttl 1s", "incr a -.5",
    "get a --check", "get a --format csv", "get a --keep", "peers --db 1", "list a --match b", "--json serve -h",
    "--db 0 serve -h", "--check serve -h", "--set import rows.csv", "--match x import rows.csv", "--match x export",
    "import --dry rows.csv", "import --dry-run=1 rows.csv", "import rows.csv --format", "import rows.csv rows.csv",
    "import rows.csv --skip 1 --skip 1", "import rows.csv --skip -1", "import rows.csv --single-shard",
    "import rows.csv --source-tls-ca ca", "import redis://NODE --format csv", "import rows.csv --keep",
    "import -rows.csv", "import rows.csv -- --set", "export rows.csv", "export --set", "export --format xml",
    "export --match a --match b", "export --hash h", "record", "record m 1 2", "record m --dry-run",
    "record m --tz UTC", "record m --at", "record m --match m", "record m --file events.csv",
    "record --file events.csv --dry-run --dry-run", "usage a b --last 1h", "usage --last", "usage --last 1h --last 1h",
    "usage --last 1h --complete=1", "usage --la 1h", "bench udp", "bench --seconds", "bench --seconds 0",
    "bench --seconds +1", "bench --seconds=1s", "bench --keep=1", "bench --connections 10001", "bench --second 1",
]


@pytest.fixture
def run(cluster, tmp_path):
    """Runs a line with both programs, each against a node of its own. Returns their exit statuses and outputs."""
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    nodes = {program: cluster.new().start() for program in (previous_release(), QUIPU.resolve())}

    def run_one(program, line):
        words = shlex.split(line.replace("NODE", nodes[program].id))
        result = subprocess.run([program, *words], cwd=tmp_path, stdin=subprocess.DEVNULL, capture_output=True,
                                env=clean_environment({"QUIPU_NODE": nodes[program].id}), text=True, timeout=30)
        if {"help", "--help", "-h", "--version", "-V"} & set(words):
            return result.returncode, result.stdout.split(" ")[0]  # the rest changes with each release
        if words[:1] == ["bench"]:
            return result.returncode, nodes[program].redis().keys("quipu-bench:*") != []
        return result.returncode, sorted(result.stdout.splitlines())  # each node has its own order of keys

    return lambda line: [run_one(program, line) for program in nodes]


def test_accepted_spellings(run):
    for line in ACCEPTED:
        old, new = run(line)
        assert new == old and old[0] == 0, line


def test_refused_spellings(run):
    for line in REFUSED:
        old, new = run(line)
        assert new == old and old[0] == 2, line
