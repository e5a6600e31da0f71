# SPDX-License-Identifier: Apache-2.0
"""Reloading a node with SIGHUP."""
import signal

from waiting import eventually


def reload(node, expected):
    before = len(node.log_lines(expected))
    node.process.signal(signal.SIGHUP)
    eventually(lambda: len(node.log_lines(expected)) > before, 10, expected)
