# SPDX-License-Identifier: Apache-2.0
"""Drivers of real rate-limiting libraries."""
import subprocess
import sys

from cluster import ROOT, clean_environment
from npm_clients import start_node_js
from programs import needs, needs_module

LIMIT = 10
LONG_WINDOW_S = 1_000_000


def start_driver(language):
    script, pipes = f"libraries/limiters.{language}", {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    if language == "js":
        return start_node_js(script, **pipes)
    if language == "py":
        needs_module("limits")
        needs_module("django_redis")
    program = needs({"py": sys.executable, "php": "/usr/bin/php", "rb": "/usr/bin/ruby"}[language])
    return subprocess.Popen([program, ROOT / "test" / "clients" / script], text=True, env=clean_environment(), **pipes)
