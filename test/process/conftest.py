# SPDX-License-Identifier: Apache-2.0
"""Fixtures of the process tests, and the nodes' logs beside a failure."""
import contextlib
import os
import random
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from canary import Canary
from cluster import QUIPU, Cluster, free_port
from programs import needs, needs_redis_72
from raw_resp import Raw
from waiting import eventually

# Whoever starts the tests in the background may have these ignored, and what they start would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)

FAILED = pytest.StashKey[bool]()
LOCAL_LEVEL_FILES = Path(__file__).with_name("local_level.txt").read_text().splitlines()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failed test shows its nodes' logs and keeps its files. Any other test's files are removed."""
    outcome = yield
    report = outcome.get_result()
    fixtures = getattr(item, "funcargs", {})
    cluster = fixtures.get("cluster")
    if report.failed and cluster is not None:
        for node in cluster.nodes:
            report.sections.append((f"end of the log of {node.id}", node.log_tail(80)))
    item.stash[FAILED] = report.failed or item.stash.get(FAILED, False)
    if report.when == "teardown" and not item.stash[FAILED] and "tmp_path" in fixtures:
        # A killed process may still be writing here. remove_shared_files gets what is left.
        shutil.rmtree(fixtures["tmp_path"], ignore_errors=True)


@pytest.fixture
def stack():
    """Ends the proxies and clients that a test has started."""
    with contextlib.ExitStack() as made:
        yield made


@pytest.fixture(scope="session", autouse=True)
def remove_shared_files(request, tmp_path_factory):
    """Removes the folders of module fixtures after a run without failures."""
    yield
    if request.session.testsfailed == 0:
        shutil.rmtree(tmp_path_factory.getbasetemp(), ignore_errors=True)


@pytest.fixture(autouse=True)
def fixed_seed(request):
    """The `random` module gives a test the same numbers in every run. QUIPU_TEST_SEED selects other ones."""
    random.seed(f"{request.node.name} {os.environ.get('QUIPU_TEST_SEED', '')}")


@pytest.fixture(scope="module", autouse=True)
def level_of_the_file(request):
    """Nodes run at the program's default consistency level, except in the files that local_level.txt lists."""
    Cluster.level = "local" if request.path.name in LOCAL_LEVEL_FILES else None


@pytest.fixture
def cluster(tmp_path):
    """An empty cluster; whatever is started in it is ended with the test."""
    assert QUIPU.exists(), f"no program at {QUIPU}; run ./dev debug or ./dev build"
    made = Cluster(tmp_path)
    try:
        yield made
        deaths = made.unexpected_deaths()
    finally:
        made.discard()
    assert deaths == []


@pytest.fixture
def canary(node):
    """A client of the test's `node` that must come out exact, whatever others do to that node."""
    with Canary(node) as singing:
        yield singing


def run_redis(program, tmp_path_factory):
    port = free_port()
    process = subprocess.Popen([program, "--port", str(port), "--save", "", "--appendonly", "no"],
                               cwd=tmp_path_factory.mktemp("redis"), stdout=subprocess.DEVNULL)
    try:
        eventually(lambda: Raw("127.0.0.1", port).ask("PING") == b"+PONG\r\n", 10, "Redis answers")
        yield port
    finally:
        process.kill()
        process.wait()


@pytest.fixture(scope="module")
def redis_port(tmp_path_factory):
    """Where Debian's redis-server listens."""
    yield from run_redis(needs("redis-server"), tmp_path_factory)


@pytest.fixture(scope="module")
def redis_72_port(tmp_path_factory):
    """The same for the version that Quipu announces."""
    yield from run_redis(needs_redis_72(), tmp_path_factory)


@pytest.fixture
def small_disk(tmp_path):
    """A file system of its own, of 160 MiB."""
    where = tmp_path / "small"
    where.mkdir()
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=160m", "quipu-test", str(where)], capture_output=True,
                             text=True, check=False)
    if mounted.returncode != 0:
        pytest.skip(f"mounting a small file system is not allowed here: {mounted.stderr.strip()}")
    yield where
    subprocess.run(["umount", "-l", str(where)], check=True)
