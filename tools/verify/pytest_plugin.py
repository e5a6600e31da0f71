# SPDX-License-Identifier: Apache-2.0
"""A pytest plugin that logs each test's outcome, and each source file that the process reads, as lines of JSON.

It writes them at once, so that the failures of an interrupted run are not lost. Python's audit events reveal the reads.
They do not cover child processes, so a path among a child's arguments counts as read too."""
import json
import os
import sys
import time
from typing import Any

from .tree import NOT_SOURCES, Tree


class Recorder:
    def __init__(self, path: str) -> None:
        self.file = open(path, "a", buffering=1)
        self.root = os.getcwd()
        self.seen: set[str] = set()

    def write(self, kind: str, text: str) -> None:
        self.file.write(json.dumps([time.monotonic(), kind, text]) + "\n")

    def note_read(self, path: object, prefix: str = "") -> None:
        if not isinstance(path, (str, bytes, os.PathLike)):
            return
        absolute = os.path.normpath(os.path.join(self.root, os.fsdecode(path)))
        if not (absolute + "/").startswith(self.root + "/"):
            return
        name = os.path.relpath(absolute, self.root)
        if NOT_SOURCES.isdisjoint(name.split("/")) and prefix + name not in self.seen:
            self.seen.add(prefix + name)
            self.write("read", f"{Tree().digest(prefix + name)} {prefix}{name}")

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open" and arguments[1] is not None:  # os.open has no mode, and may be relative to another folder
            self.note_read(arguments[0])
        elif event == "exec":  # an import need not open the source
            if (source := getattr(arguments[0], "co_filename", "")).endswith(".py"):
                self.note_read(source)
        elif event in ("os.listdir", "os.scandir") and "importlib" not in sys._getframe(1).f_code.co_filename:
            self.note_read(arguments[0], "names:")
        elif event == "subprocess.Popen":
            for word in filter(os.path.isabs, arguments[1]):
                self.note_read(word)

    def pytest_runtest_logreport(self, report: Any) -> None:
        name = report.nodeid.removeprefix("test/process/")
        if report.skipped:
            reason = report.wasxfail if hasattr(report, "wasxfail") else report.longrepr[2]
            self.write("skipped", f"{name}: {reason.removeprefix('Skipped: ')}")
        elif report.failed or report.when == "call":
            self.write(report.outcome, name)

    def pytest_collectreport(self, report: Any) -> None:
        self.pytest_runtest_logreport(report)

    def pytest_exception_interact(self, call: Any) -> None:
        if "ImportError" in str(call.excinfo.value) or call.excinfo.errisinstance(ImportError):
            self.note_read("test/process")  # the missing module may be added anywhere in it

    def pytest_collection_finish(self, session: Any) -> None:
        for item in session.items:
            self.write("selected", item.nodeid)

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        self.write("finished", nodeid)


def pytest_addoption(parser: Any) -> None:
    parser.addoption("--events", help="the file that gets the outcomes and the files read")
    parser.addoption("--first-case", action="append", default=[], metavar="TEST",
                     help="run this test function only with the first of its sets of parameters")


def pytest_collection_modifyitems(config: Any, items: list[Any]) -> None:
    for name in config.getoption("first_case"):
        for item in [item for item in items if item.originalname == name][1:]:
            items.remove(item)


def pytest_load_initial_conftests(early_config: Any) -> None:
    recorder = Recorder(early_config.known_args_namespace.events)
    early_config.pluginmanager.register(recorder)
    sys.addaudithook(recorder.audit)
