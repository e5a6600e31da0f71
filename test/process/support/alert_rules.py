# SPDX-License-Identifier: Apache-2.0
"""The packaged alert rules, and promtool."""
import subprocess

from cluster import ROOT
from programs import needs, needs_module

FOLDER = ROOT / "packaging" / "monitoring"


def rules():
    groups = needs_module("yaml").safe_load((FOLDER / "alerts.yml").read_text())["groups"]
    return [rule for group in groups for rule in group["rules"]]


def promtool(*words, stdin=None):
    run = subprocess.run([needs("promtool"), *words], cwd=FOLDER, input=stdin, capture_output=True, timeout=60)
    assert run.returncode == 0, (run.stdout + run.stderr).decode()
