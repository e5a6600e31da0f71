# SPDX-License-Identifier: Apache-2.0
"""The pages in docs/reference/ match the program. With QUIPU_WRITE_PAGE=1, these tests rewrite them."""
import os
import re
import subprocess
from collections import defaultdict

from certificates import Authority
from cluster import QUIPU, ROOT, clean_environment
from redis_stories import ALLOWED, ELSEWHERE, NOT_COMPARED, STORIES, command_of
from reference_pages import (ARGUMENTS, REGENERATE, Command, Metric, commands_page, metrics_page, parse_metrics,
                             settings_page)
from test_same_as_redis import LISTENED, NOTIFIED, all_commands, as_dict
from waiting import eventually

PAGES = ROOT / "docs" / "reference"


def check_page(name: str, text: str) -> None:
    if os.environ.get("QUIPU_WRITE_PAGE"):
        (PAGES / name).write_text(text, encoding="utf-8")
    assert (PAGES / name).read_text(encoding="utf-8") == text, f"docs/reference/{name} is outdated; run {REGENERATE}"


def test_settings_page_is_current():
    text = settings_page(subprocess.check_output([QUIPU, "help", "serve"], env=clean_environment(), text=True))
    defined = re.findall(r'\] = \{\s*"(--[a-z-]+)"', (ROOT / "src" / "config" / "settings_rows.c").read_text())
    assert sorted(re.findall(r"^\| `(--[a-z-]+)", text, re.MULTILINE)) == sorted(defined)
    check_page("settings.md", text)


def expected_differences() -> dict[str, list[str]]:
    differences = defaultdict(list)
    allowed = [(command_of(words), reason) for words, (_, reason) in ALLOWED.items()]
    for name, reason in [*allowed, *NOT_COMPARED.items(), *ELSEWHERE.items()]:
        if reason and reason not in differences[name]:
            differences[name].append(reason)
    return differences


def test_commands_page_is_current(cluster):
    client = cluster.new("--data-dir", "none").start().redis()
    compared = [command_of(words) for story in [*STORIES.values(), NOTIFIED, LISTENED] for words in story]
    differences, commands = expected_differences(), []
    for name in all_commands(client):
        docs = as_dict(client.execute_command("COMMAND DOCS", name.replace(" ", "|"))[1])
        is_extension = name.startswith("quipu.")
        assert is_extension or name in NOT_COMPARED or name in compared, f"{name} is not compared with Redis"
        if is_extension:
            required, optional = re.subn(r"\[.*\](\.\.\.)?", "", f"{name} {ARGUMENTS.get(name, '')}")
            arity = client.execute_command("COMMAND INFO", name.replace(" ", "|"))[0][1]
            assert arity == len(required.split()) * (-1 if optional else 1), f"update ARGUMENTS for {name}"
        notes = [docs["summary"].decode()] if is_extension else differences.pop(name, [])
        commands.append(Command(name, docs["group"].decode(), notes, is_extension))
    assert not differences, "these differences name no command"
    check_page("commands.md", commands_page(commands, len(compared)))


def metrics_in_source() -> set[str]:
    stats = (ROOT / "src" / "base" / "stats.h").read_text()
    names = {f"quipu_{name}_total" for name in re.findall(r'\bX\((\w+),[\s\\]*"', stats)}
    for path in (ROOT / "src").rglob("*.c"):
        source = path.read_text()
        if re.search(r"\bmetric_(header|gauge|total)\(", source):
            names.update(re.findall(r'"((?:quipu|process)_\w+)"', source))
    return names


def test_metrics_page_is_current(cluster, tmp_path):
    authority = Authority(tmp_path)
    cert, key = authority.vouch("node")
    node, _ = cluster.start(2, "--tls-cert", cert, "--tls-key", key, "--tls-ca", authority.ca)
    node.redis().incr("a")
    eventually(lambda: b"quipu_disk_free_bytes" in node.http.get("/metrics").body)
    metrics = parse_metrics(node.http.get("/metrics").body.decode())
    if os.stat("/proc/self/fd").st_size == 0:  # this kernel cannot report the metric, so its row stays as it is
        row = re.search(r"`process_open_fds` \| (.*) \|", (PAGES / "metrics.md").read_text(encoding="utf-8"))
        metrics["process_open_fds"] = Metric("gauge", [], row[1])
    assert set(metrics) == metrics_in_source(), "configure this test's node so that it reports every metric"
    check_page("metrics.md", metrics_page(metrics))
