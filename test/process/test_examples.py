# SPDX-License-Identifier: Apache-2.0
"""Builds the paid API of examples/ in both languages, and uses it as its customers would."""
import contextlib
import http.server
import itertools
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest

from cluster import ROOT, Cluster, Process, clean_environment, free_port
from http_client import Http, NoAnswer
from npm_clients import node_js
from programs import needs, needs_module, needs_npm
from support.budgets import Clock
from support.guides import PAID_API, erasure_commands, run_examples, shell
from support.voters import list_each_other, start_together, wait_probes, wait_voters
from waiting import eventually

PRICE = Decimal("0.0003")
TEXT, RESULT = "Knots count. Cords hang.", {"summary": "Knots count.", "tokens": 6}
NOW, MONTH, NEXT_MONTH = "2030-12-15T12:00:00", "2030-12", "2031-01-01T00:10:00"


@pytest.fixture(scope="module", params=["typescript", "python"])
def command(request, tmp_path_factory):
    """Generates the types from a node's document and checks them. Returns the command that starts the application."""
    folder = tmp_path_factory.mktemp(request.param)
    shutil.copytree(ROOT / "examples" / request.param, folder, dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("node_modules", "generated"))
    assert '"resolved"' not in (folder / "package-lock.json").read_text()
    (folder / "node_modules").symlink_to(needs_npm(f"example-{request.param}"))
    if request.param == "typescript":
        build, start = "npm run --no-update-notifier build", [node_js(), folder / "app.ts"]
    else:
        for module in "fastapi", "httpx", "uvicorn", "mypy":
            needs_module(module)
        build = f"bash generate.sh && {sys.executable} -m mypy --follow-imports=silent --ignore-missing-imports *.py"
        start = [sys.executable, folder / "app.py"]
    cluster = Cluster(folder)
    try:
        variables = {"QUIPU_OPENAPI": f"http://{cluster.new().start().id}/openapi.json", "no_proxy": "*",
                     "PATH": f"{node_js().parent}:{os.environ['PATH']}"}
        subprocess.run(build, shell=True, check=True, cwd=folder, env=clean_environment(variables))
    finally:
        cluster.discard()
    return start


class Application:
    def __init__(self, command, folder):
        self.command, self.folder, self.port, self.process = command, folder, free_port(), None
        self.log = folder / "application.log"
        self.log.touch()

    def start(self, *addresses):
        variables = {"PORT": str(self.port), "QUIPU_URLS": ",".join(f"http://{a}" for a in addresses), "no_proxy": "*"}
        self.process = Process(self.command, self.log, clean_environment(variables), self.folder)
        eventually(lambda: not self.process.alive or self.ask("nobody", "GET", "/"), 60)
        assert self.process.alive

    def kill(self):
        if self.process:
            self.process.popen.kill()
            self.process.wait(30)

    def ask(self, customer, method, path, body=None, key=""):
        with contextlib.closing(Http("127.0.0.1", self.port, 90, contract=None)) as client:
            return client(method, path, body, {"X-Api-Key": f"key-{customer}", "Idempotency-Key": key})

    def summarize(self, customer, key, text=TEXT):
        return self.ask(customer, "POST", "/summaries", text, key)

    def invoice(self, customer, month=MONTH):
        return self.ask(customer, "GET", f"/invoices/{month}")


@pytest.fixture
def app(command, tmp_path):
    application = Application(command, tmp_path)
    yield application
    application.kill()
    print(application.log.read_text()[-4000:])


@pytest.fixture
def clock(tmp_path):
    return Clock(tmp_path, NOW)


@pytest.fixture
def node(cluster, clock):
    started = cluster.new(environment=clock.environment).start()
    wait_probes([started])
    return started


def check_billed(app, node, customer, tokens):
    """The invoice, the budget, the meter of tokens and their limit all agree with what was served."""
    budget = node.http.get(f"/v1/budgets/{customer}").json
    assert Decimal(app.invoice(customer).json["total"]) == Decimal(budget["spent"]) == tokens * PRICE
    assert budget["held"] == "0"
    assert node.http.get(f"/v1/meters/usage:{customer}:tokens?from={MONTH}-01").json["total"] == tokens
    limit = node.http.get(f"/v1/limits/rate:tokens:{customer}?limit=1000000&window=1d&cost=0").json
    assert limit["remaining"] == 1_000_000 - tokens
    return True


def test_the_invoice_equals_the_spending_after_crashes_under_load(app, cluster, clock):
    nodes = list_each_other([cluster.new(*Cluster.QUICK, environment=clock.environment) for _ in range(3)])
    addresses = [node.id for node in wait_voters(start_together(nodes))]
    app.start(*addresses)
    served, stop = [], threading.Event()

    def client(name):
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            def attempt():
                answer = app.summarize("bob", f"{name}-{number}", TEXT + " more" * (number % 7))
                return answer.status not in (429, 503) and answer
            answer = eventually(attempt, 120)
            assert answer.status == 200, answer
            served.append(answer.json["tokens"])

    def serve_more():
        goal = len(served) + 30
        eventually(lambda: len(served) >= goal or any(future.done() for future in clients), 120)

    with ThreadPoolExecutor(8) as pool:
        clients = [pool.submit(client, name) for name in range(8)]
        try:
            serve_more()
            nodes[0].kill()  # the one that the application uses
            for _ in range(2):
                serve_more()
                app.kill()
                app.start(*addresses)
            serve_more()
        finally:
            stop.set()
        for future in clients:
            future.result()
    eventually(lambda: check_billed(app, nodes[1], "bob", sum(served)), 30)
    clock.move_to(NEXT_MONTH)
    assert not app.invoice("bob").json["final"]
    nodes[0].start()
    invoice = eventually(lambda: (found := app.invoice("bob").json).get("final") and found, 60)
    assert Decimal(invoice["total"]) == sum(served) * PRICE


def start_proxy(stack, node, on_event):
    """Reports each call before and after the node runs it, and drops the connection if `on_event` returns true."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            step, body = self.path.split("/")[-1], self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if on_event(f"before {step}"):
                return
            with contextlib.closing(node.new_http(60)) as client:
                answer = client(self.command, self.path, body, self.headers)
            if not on_event(f"after {step}"):
                self.send_response_only(answer.status)
                self.end_headers()
                self.wfile.write(answer.body)
        do_GET = do_PUT = do_POST = forward

    server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", free_port()), Handler))
    threading.Thread(target=server.serve_forever).start()
    stack.callback(server.shutdown)
    return f"127.0.0.1:{server.server_port}"


def test_a_crash_at_each_point_bills_once_and_keeps_a_scheduled_plan(app, node, stack):
    events, crash_at = [], set()

    def on_event(event):
        events.append(event)
        if event in crash_at:
            crash_at.clear()
            app.kill()
            return True

    proxy = start_proxy(stack, node, on_event)
    app.start(proxy)
    node.http("PUT", "/v1/budgets/bob", {"allowance": 7, "period": "month", "start": "2031-01-01"})
    events.clear()
    assert app.summarize("bob", "first").json == RESULT
    assert set(events) == {"before reserve", "after reserve", "before settle", "after settle"}
    for point in "after reserve", "before settle", "after settle":
        crash_at.add(point)
        with pytest.raises(NoAnswer):
            app.summarize("bob", point)
        app.start(proxy)
        assert app.summarize("bob", point).json == RESULT
    check_billed(app, node, "bob", 4 * 6)
    assert node.http.get("/v1/budgets/bob").json["next_allowance"] == "7"

    app.kill()
    (app.folder / "results.db").unlink()
    app.start(node.id)
    assert app.summarize("bob", "first").status == 410
    node.kill()
    assert app.summarize("bob", "without a node").status == 503


def test_only_served_work_is_billed(app, node):
    app.start(node.id)
    assert app.summarize("nobody", "k").status == app.invoice("nobody").status == 401
    for key, text in ("", TEXT), ("k", " "), ("k", "x" * 10_001):
        assert app.summarize("bob", key, text).status == 400
    for month in "x", "2030-13", "2030-00", "2030-1", "1999-01", "0000-01":
        assert app.invoice("bob", month).status == 400, month
    with ThreadPoolExecutor(8) as pool:
        assert set(pool.map(lambda _: app.summarize("bob", "k", "no sentence").status, range(16))) == {422}
        assert app.log.read_text().count("the text has no sentence") == 1  # the job ran once
        check_billed(app, node, "bob", 0)
        assert list(pool.map(lambda _: app.summarize("bob", "k").json, range(8))) == [RESULT] * 8
    assert app.summarize("bob", "k" * 1000, b"\xff.").json["tokens"] == 2
    assert app.summarize("ada", "k").json == RESULT
    check_billed(app, node, "bob", 8)
    check_billed(app, node, "ada", 6)


def test_refusals_reach_the_caller(app, node):
    app.start(node.id)
    assert "q=5;w=60" in app.summarize("ada", "paid").headers["ratelimit-policy"]
    assert app.summarize("ada", "k", "a " * 5000).status == 402
    node.http.post("/v1/budgets/ada/reserve", {"id": "job", "amount": 0.1, "ttl_ms": 600_000})
    busy = app.summarize("ada", "k")
    assert (busy.status, busy.headers["retry-after"]) == (429, "1")
    node.http.post("/v1/budgets/ada/release", {"id": "job"})
    check_billed(app, node, "ada", 6)
    for name, window, policy in ("requests", "1m", "q=5;w=60"), ("tokens", "1d", "q=10000;w=86400"):
        node.http.post(f"/v1/limits/rate:{name}:ada?limit=10000&window={window}&cost=10000&force=true")
        limited = app.summarize("ada", "k")
        assert limited.status == 429 and policy in limited.headers["ratelimit-policy"]
        assert "r=0" in limited.headers["ratelimit"] and int(limited.headers["retry-after"]) > 0
    assert app.summarize("ada", "paid").json == RESULT


def test_erasing_a_customer_leaves_no_key_and_no_name_in_the_ledger(app, node):
    shell("quipu ledger enable", node)
    app.start(node.id)
    for customer in "ada", "bob":
        assert app.summarize(customer, "k").json == RESULT
    client = node.redis()
    client.incr("visits:bobby")
    kept = {key for key in client.keys() if key not in client.keys("*bob*")} | set(client.keys("*bobby"))
    assert all(client.keys(pattern) for pattern in ("bob*", "rate:*:bob*", "usage:bob:*"))

    shell(erasure_commands()[0].replace("acme", "bob"), node)
    assert set(client.keys()) == kept
    check_billed(app, node, "ada", 6)
    shell("quipu ledger export ledger.db", node)
    with contextlib.closing(sqlite3.connect(node.cluster.folder / "ledger.db")) as ledger:
        assert any("bob" in line for line in ledger.iterdump())
        shell(erasure_commands()[2].replace("acme", "bob"), node)
        assert [line for line in ledger.iterdump() if "bob" in line] == []
        assert any("'ada'" in line for line in ledger.iterdump())


def test_the_guide_shows_what_the_application_prints(app, node, clock):
    needs("curl")
    shell(re.search(r"Run `(.*?)`", PAID_API.read_text())[1], node)
    app.start(node.id)
    text = re.sub(r"localhost:800\d\b", node.id, PAID_API.read_text())
    text = text.replace("localhost:3000/", f"127.0.0.1:{app.port}/").replace("date -u", f"date -u -d {NOW}")
    during_month, after_month = text.split("## Close a month")
    assert run_examples(PAID_API, during_month, lambda line: shell(line, node)) > 0
    clock.move_to(NEXT_MONTH)
    shell("quipu ledger export ledger.db", node)
    after_month = after_month.replace("2027-01", MONTH).replace("2027-02", NEXT_MONTH[:7])
    assert run_examples(PAID_API, after_month, lambda line: shell(line, node)) > 0
