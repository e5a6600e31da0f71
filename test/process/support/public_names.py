# SPDX-License-Identifier: Apache-2.0
"""Lists the public names of a program: its subcommands, flags, variables, commands, routes, fields and metrics."""
import re
import subprocess

from cluster import Cluster, clean_environment, free_port, wait_mesh
from http_client import Http
from raw_resp import Raw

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


def parse_result(program, subcommand, flag):
    """How the program treats a flag of a subcommand: its exit status, and which errors it reports."""
    nobody = f"localhost:{free_port()}"
    value = {"--json": [], "--tls": [], "--node": [nobody]}.get(flag, ["1"])
    pair = ["--tls-cert", "c", "--tls-key", "k"] if flag in ("--tls-cert", "--tls-key") else []
    # The surplus arguments end the command after the options are checked.
    run = subprocess.run([program, subcommand, flag, *value, *pair, "--password-file" if flag == "--user" else "a",
                          *"aaaaaa"], capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL,
                         env=clean_environment({"NODE_ID": nobody}), timeout=60)
    errors = [error for error in ("does not apply", "unknown") if error in run.stderr]
    return ", ".join([f"status {run.returncode}", *errors])


def paths_of(names):
    return sorted({name.split()[1] for kind, name in names if kind == "route"})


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
