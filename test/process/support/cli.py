# SPDX-License-Identifier: Apache-2.0
"""Runs the command-line client, with its output as text."""
import subprocess

from cluster import QUIPU, clean_environment


def run_quipu(*words, environment=None, stdin=""):
    return subprocess.run([QUIPU, *map(str, words)], input=stdin, capture_output=True, text=True, timeout=60,
                          check=False, env=clean_environment(environment or {}))


def run_at(node, *words, **options):
    return run_quipu(*words, "--node", node.id, **options)


def output_at(node, *words, status=0, **options):
    """Checks the exit status. Returns standard output after a success, and standard error after a failure."""
    run = run_at(node, *words, **options)
    assert run.returncode == status, run.stderr
    return run.stderr if status else run.stdout
