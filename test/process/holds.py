# SPDX-License-Identifier: Apache-2.0
"""Writes budgets as clients could up to release 0.9.0: with the script holds.lua, or with any other command."""
import subprocess

from cluster import QUIPU, ROOT
from programs import missing, needs
from releases import listed_commits, release
from support.budgets import FLAGS
from support.levels import connect_at, wait_strict
from support.voters import wait_voters

UNGUARDED = "0.9.0"  # the last release that has the script


def released_source(version=UNGUARDED):
    """A shallow clone has to fetch the commit."""
    git, commit = [needs("git"), "-c", f"safe.directory={ROOT}", f"--git-dir={ROOT}/.git"], listed_commits()[version]
    show = [*git, "show", f"{commit}:packaging/scripts/holds.lua"]
    if subprocess.run(show, capture_output=True).returncode != 0:
        if subprocess.run([*git, "fetch", "--depth=1", "origin", commit], capture_output=True).returncode != 0:
            missing(f"this folder is not a git clone with commit {commit}")
    return subprocess.check_output(show, text=True)


def keys_of(budgets):
    return [f"{budget}:{part}" for budget in budgets for part in ("spent", "entries", "sums")]


class Holds:
    def __init__(self, node, version=UNGUARDED):
        self.script = connect_at(node, "strict").register_script(released_source(version))

    def step(self, request, budgets, *arguments):
        reply = self.script([request, *keys_of(budgets)], [str(argument) for argument in arguments])
        return reply[0] if len(reply) == 1 else reply


def start_unguarded(cluster, *flags, **options):
    """A single node of that release."""
    node = cluster.new(*FLAGS, *flags, **options)
    node.program = release(UNGUARDED)
    return wait_voters(wait_strict([node.start()]))[0]


def upgrade(node):
    node.stop()
    node.program = QUIPU
    return wait_voters(wait_strict([node.start()]))[0]
