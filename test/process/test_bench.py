# SPDX-License-Identifier: Apache-2.0
"""./dev bench at a tiny size: the shape of its table, not its figures."""
import os
import re
import subprocess
import sys
from pathlib import Path

from cluster import QUIPU, ROOT
from test_partition import network  # noqa: F401 (fixture)


def bench(*arguments):
    environment = {**os.environ, "BENCH_HELPERS": str(Path(QUIPU).resolve().parents[1] / "bench")}
    return subprocess.run([sys.executable, ROOT / "bench" / "bench.py", "--program", QUIPU, "--counters", "500",
                           "--runs", "2", "--seconds", "0.01", *arguments], capture_output=True, text=True, timeout=120,
                          env=environment)


def test_selected_rows_have_a_column_for_every_server():
    result = bench("hit-script", "random-ttl", "memory-tt?", "--baseline", QUIPU,
                   "--rival", "Other=redis-server --hz 20")
    assert result.returncode == 0, result.stderr
    header, _, *lines = [line for line in result.stdout.splitlines() if line.startswith("|")]
    assert re.findall(r"Quipu / (\w+)", header) == ["Redis", "Other", "baseline"]
    assert "`random-ttl`" in result.stdout and "`memory-ttl`" in result.stdout and "`hot`" not in result.stdout
    assert all(len(re.findall(r"\d \(\S+–\S+\)", line)) == 4 for line in lines)


def test_bad_link_row_compares_with_the_healthy_cluster(network):  # noqa: F811 (skips without namespaces)
    result = bench("link-slow", "--runs", "1", "--seconds", "0.4")
    assert result.returncode == 0, result.stderr
    for unit in "rate afterwards / healthy", "longest wait ms":
        assert re.search(rf"\| {unit} \| \d", result.stdout), result.stdout


def test_cloud_selects_its_group_of_rows():
    names = [line.split()[0] for line in bench("cloud", "--list").stdout.splitlines()]
    assert "cloud-strict-slow" in names and all(name.startswith("cloud-") for name in names)


def test_cloud_rows_delay_the_syncs_of_both_servers():
    result = bench("cloud-exact", "cloud-slow", "--runs", "1")
    assert result.returncode == 0, result.stderr
    ours, theirs = re.search(r"`cloud-exact`:.*\| p50 ms \| (\S+) \S+ \| (\S+)", result.stdout).groups()
    assert min(float(ms.replace(",", "")) for ms in (ours, theirs)) >= 2  # no machine shortens the delay
    assert re.search(r"\| p50 / healthy \| \d", result.stdout), result.stdout


def test_shards_row_compares_with_an_unsharded_node():
    result = bench("shards")
    assert result.returncode == 0, result.stderr
    assert len(re.findall(r"/ unsharded \| -?\d", result.stdout)) == 4, result.stdout


def test_budget_row_compares_with_a_new_budget():
    result = bench("budget-history")
    assert result.returncode == 0, result.stderr
    assert re.search(r"\| CPU / after one top-up \| \d", result.stdout), result.stdout


def test_error_replies_fail_the_row_and_later_rows_still_run():
    result = bench("get", "memory", "--rival", "Broken=redis-server --rename-command GET gone")
    assert result.returncode == 1 and "unknown command" in result.stderr and "not measured: get\n" in result.stderr
    assert "`get`" not in result.stdout and "`memory`" in result.stdout
