# SPDX-License-Identifier: Apache-2.0
"""The compatibility policy of docs/VERSIONS.md: every public name of every release still exists."""
import re
import subprocess

import pytest

from cluster import QUIPU, Cluster, clean_environment, wait_mesh
from http_client import Http
from raw_resp import Raw
from releases import listed_versions, release

# One name of each kind that all releases have, so that a broken extraction cannot pass by finding nothing.
KNOWN = {"subcommand": "incr", "flag": "serve --peers", "variable": "serve QUIPU_DATA_DIR", "command": "config|get",
         "route": "POST /v1/counters/{}/increment", "INFO field": "Server redis_version",
         "metric": "quipu_peer_up gauge", "metric label": "quipu_peer_up peer"}


def help_text(program, *words):
    return subprocess.run([program, "help", *words], capture_output=True, text=True, check=True).stdout


def cli_names(program):
    listing = help_text(program).split("\nverbs:\n")[1].split("\n\n")[0]
    for subcommand in re.findall(r"^  (\S+)", listing, re.MULTILINE):
        yield "subcommand", subcommand
        unwrapped = re.sub(r"\n   +", "  ", help_text(program, subcommand))
        for usage, rest in re.findall(r"^  (-.*?)(  .*|)$", unwrapped, re.MULTILINE):
            for flag in re.findall(r"(?<!\S)--?[A-Za-z][\w-]*", usage):
                yield "flag", f"{subcommand} {flag}"
            for variable in re.findall(r"\b(?:QUIPU_\w+|NODE_ID|PEERS)\b", usage + rest):
                yield "variable", f"{subcommand} {variable}"


def unlisted_names(old, new, missing):
    """Releases up to 0.3.0 list all client options for every subcommand. One that a subcommand no longer lists must be
    parsed as before. Its variable must still be in the overview."""
    def result(program, subcommand, flag):
        value = {"--json": [], "--tls": [], "--node": ["localhost:1"]}.get(flag, ["1"])
        pair = ["--tls-cert", "c", "--tls-key", "k"] if flag in ("--tls-cert", "--tls-key") else []
        # The surplus arguments end the command after the options are checked.
        run = subprocess.run([program, subcommand, flag, *value, *pair, "--password-file" if flag == "--user" else "a",
                              *"aaaaaa"], capture_output=True, text=True, check=False, env=clean_environment(),
                             stdin=subprocess.DEVNULL)
        return run.returncode, "does not apply" in run.stderr, "unknown" in run.stderr

    for kind, name in missing:
        subcommand, _, word = name.partition(" ")
        if kind == "flag" and word in help_text(old) and result(old, subcommand, word) == result(new, subcommand, word):
            yield kind, name
        if kind == "variable" and "--node" not in help_text(new, subcommand) and word in help_text(new):
            yield kind, name


def redis_names(node):
    client = Raw("localhost", node.port)
    commands, info = client.ask("COMMAND", "LIST").decode(), client.ask("INFO", "everything").decode()
    client.close()
    for command in commands.split()[2::2]:
        yield "command", command
    for section in info.split("# ")[1:]:
        for field in re.findall(r"^([^:\s]+):", section, re.MULTILINE):
            yield "INFO field", f"{section.split()[0]} {field}"


def http_names(node, paths):
    http = Http("localhost", node.port, contract=None)
    for path in paths:
        # No route accepts PATCH, so this lists a route's methods without running it.
        for method in re.findall(r"\w+", http("PATCH", path.replace("{}", "a")).headers.get("Allow", "")):
            yield "route", f"{method} {path}"
    metrics = http.get("/metrics").body.decode()
    http.close()
    for name_and_type in re.findall(r"^# TYPE (.+)$", metrics, re.MULTILINE):
        yield "metric", name_and_type
    for name, labels in re.findall(r"^(\w+)\{(.*)\}", metrics, re.MULTILINE):
        for label in re.findall(r'(\w+)="', labels):
            yield "metric label", f"{name} {label}"


def public_names(node, paths):
    node.increment()  # INFO omits an empty database
    return {*cli_names(node.program), *redis_names(node), *http_names(node, paths)}


def start_with_peer(cluster, program):
    """Some metrics exist only per peer."""
    peer = cluster.new(*Cluster.QUICK)
    node = cluster.new(*Cluster.QUICK, peers=[peer])
    peer.program = node.program = program
    wait_mesh([peer.start(), node.start()])
    node.wait_ready()
    return node


@pytest.mark.parametrize("version", dict(listed_versions()))
def test_every_name_of_a_release_still_exists(cluster, version):
    old = start_with_peer(cluster, release(version))
    new = start_with_peer(cluster, QUIPU)
    # 0.1.0 serves no OpenAPI document, so the paths come from the release's route table.
    router = old.program.parents[2] / "src" / "http" / "router.c"
    paths = re.findall(r'\{ "(/[^"]*)",', router.read_text())

    released = public_names(old, paths)
    assert set(KNOWN.items()) <= released
    assert {name.split()[1] for kind, name in released if kind == "route"} == set(paths)
    missing = released - public_names(new, paths)
    assert sorted(missing - set(unlisted_names(old.program, new.program, missing))) == []
