# SPDX-License-Identifier: Apache-2.0
"""The built-in budgets through either protocol, and nodes whose clock a test moves."""
import contextlib
import itertools
import time
from datetime import datetime
from urllib.parse import quote, urlencode

import pytest
import redis

from cluster import PRELOAD, Cluster
from support.levels import TOLERANT, connect, wait_strict
from support.limit_clients import YEAR
from support.meters import usage
from support.voters import wait_voters
from waiting import eventually

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
OPERANDS = {"charge": ("id", "amount"), "reserve": ("id", "amount", "ttl_ms"), "renew": ("id", "ttl_ms"),
            "release": ("id",), "settle": ("id", "amount"), "topup": ("id", "amount"), "refund": ("id", "amount"),
            "revoke": ("id",), "set": ("allowance", "period"), "import": ()}
FLAGS = (*Cluster.QUICK, *TOLERANT, "--peer-timeout-ms", 3000)


class Failure(Exception):
    """Its text is the error's code in the Redis protocol, and the message."""


class Budgets:
    """`api.reserve("a", "job", 1, MINUTE, cap=5, budgets=[{"name": "b"}])` returns the state, also of a refusal.

    The options are the fields of the HTTP body. `reply` is the whole reply to the latest call."""

    def __getattr__(self, step):
        if step not in (*OPERANDS, "info", "delete"):
            raise AttributeError(step)
        return lambda name, *operands, **options: self.call(step, name, *operands, **options)

    def fields(self, name, *fields, **options):
        """As numbers."""
        row = self.info(name, **options)
        return tuple(float(row[field]) for field in fields)

    def balance(self, name, **options):
        return self.fields(name, "spent", "held", "available", **options)

    def available(self, name, **options):
        return self.balance(name, **options)[2]

    def list(self, **options):
        return read_pages([self], "list", None, **options)

    def history(self, name, **options):
        return read_pages([self], "history", name, **options)


class RespBudgets(Budgets):
    def __init__(self, node, login=None, db=0):
        self.connection = node.redis(decode_responses=True, socket_timeout=30).connection_pool.get_connection("AUTH")
        self.connection._parser.parse_error = Failure  # redis-py would drop some codes
        if login:
            self.send("AUTH", *login)
        if db:
            self.send("SELECT", db)

    def send(self, *words):
        self.connection.send_command(*words)
        reply = self.connection.read_response()
        if isinstance(reply, Failure):
            raise reply
        return reply

    def call(self, step, name, *operands, budgets=(), limits=(), meters=(), **options):
        words = [word for option in options.items() for word in option if word is not True]  # a flag has no value
        for keyword, parts in ("budget", budgets), ("limit", limits), ("meter", meters):
            for field, value in itertools.chain(*(part.items() for part in parts)):
                words += {"name": [keyword], "limit": [], "window": [], "amount": []}.get(field, [field]) + [value]
        self.reply = reply = self.send("QUIPU.BUDGET", step, *[name] * (name is not None), *operands, *words)
        if step in ("list", "history"):
            return reply[0], [dict(zip(row[::2], row[1::2])) for row in reply[1]]
        return dict(zip(reply[::2], reply[1::2])) if step in ("info", "set") else reply[0]


class HttpBudgets(Budgets):
    CODES = {400: "ERR", 403: "NOPERM", 409: "ERR", 421: "WRONGREGION", 422: "IDREUSED", 424: "UNCONFIRMED",
             503: "NOREPLICAS", 507: "OOM"}

    def __init__(self, node, login=None, db=0):
        self.http, self.query = node.new_http(30), {"db": db} if db else {}
        if login:
            self.http.headers = {"Authorization": f"Bearer {login[1]}"}

    def call(self, step, name, *operands, **options):
        path = "/v1/budgets" + ("" if name is None else f"/{quote(name, safe='')}")
        path += "" if step in ("info", "set", "delete", "list") else f"/{step}"
        query, body = options, None
        if step in OPERANDS:
            query = {key: options.pop(key) for key in ["consistency"] if key in options}
            body = dict(zip(OPERANDS[step], operands), **options)
        method = {"set": "PUT", "delete": "DELETE"}.get(step, "GET" if body is None else "POST")
        self.answer = answer = self.http(method, f"{path}?{urlencode(query | self.query, quote_via=quote)}", body)
        self.reply = reply = answer.json
        if answer.status == 429:
            return {"rate-limited": "limited", "too-many-holds": "busy"}[reply["type"].split("urn:quipu:problem:")[1]]
        if "state" in reply or answer.status in (402, 404):
            return {402: "refused", 404: "absent"}.get(answer.status) or reply["state"]
        if answer.status != 200:
            raise Failure(f"{self.CODES.get(answer.status, answer.status)} {reply.get('detail')}")
        if step in ("list", "history"):
            return reply.get("cursor", ""), reply["budgets" if step == "list" else step]
        return reply


class Resending(Budgets):
    """Resends a step while the region is between two majorities."""

    def __init__(self, api):
        self.api = api

    def call(self, *words, **options):
        def attempt():
            try:
                return self.api.call(*words, **options)
            except Failure as error:
                if not str(error).startswith(("NOREPLICAS", "UNCONFIRMED")):
                    raise
        return eventually(attempt, 30)


PROTOCOLS = RespBudgets, HttpBudgets


@pytest.fixture(params=PROTOCOLS, ids=["resp", "http"])
def protocol(request):
    return request.param


def limit(name, units=100, window=YEAR, **options):
    return {"name": name, "limit": units, "window": window, **options}


def meter(name, amount=1):
    return {"name": name, "amount": amount}


def used(node, name, db=0):
    """The units that are in use, of a limit with the default window."""
    answer = node.http.get(f"/v1/limits/{quote(name)}?limit=1000000&window={YEAR}&cost=0&db={db}&consistency=local")
    assert answer.status == 200, answer
    return 1_000_000 - answer.json["remaining"]


def metered(node, name, db=0):
    today = node.redis().time()[0] * 1000 // DAY * DAY
    return float(usage(node, quote(name), today - 60 * DAY, today + 2 * DAY, step="none", db=db)["total_string"])


def keyspace(node):
    """The digest covers the values in all databases, but no TTLs."""
    client = node.redis()
    keys, pipeline = client.keys(), client.pipeline(transaction=False)
    for key in keys:
        pipeline.pexpiretime(key)
    return node.digest(), dict(zip(keys, pipeline.execute()))


def wait_equal(read, expected):
    def is_equal():
        found = read()
        assert found == expected, f"{found} is not {expected}"
        return True
    eventually(is_equal, 30)


def read_pages(apis, step, name, **options):
    """Asks the clients in turn."""
    rows, paging = [], {}
    for api in itertools.cycle(apis):
        paging["cursor"], page = api.call(step, name, **options, **paging)
        assert len(page) <= options.get("limit", 100)
        rows += page
        if not paging["cursor"]:
            return rows


def run_many(node, steps):
    """Pipelines these arguments of QUIPU.BUDGET, all of which must succeed."""
    with contextlib.closing(connect(node)) as client:
        replies = set(client.ask_all((("QUIPU.BUDGET", *step) for step in steps), batch=1000))
    assert all(reply.startswith(b"*1\r\n") for reply in replies), replies


def take_by_force(node, sources=("east", "west")):
    """Makes the node's region the home of all budgets that it has, without asking the other regions."""
    region = node.members()[node.id].get("region")

    def take(source):
        answer = node.http.post("/v1/budget-take-over", {"from": source, "to": region, "force": True})
        assert answer.status == 200 and "cursor" not in answer.json, answer
        return True
    for source in sources if region else ():
        if source != region:
            eventually(lambda source=source: take(source), 30)
    return node


def fails(pattern):
    return pytest.raises(Failure, match=pattern)


def start(cluster, count, *flags, **options):
    nodes = cluster.start(count, *FLAGS, *flags, **options)
    return wait_voters(wait_strict(nodes))


def fill_ids(client):
    client.eval("for i = 1, 40000 do redis.pcall('INCREX', 'filler', 'ID', i) end", 0)


def fill_keys(client):
    with pytest.raises(redis.ResponseError, match="maxmemory"):
        for number in itertools.count():
            client.set(f"filler:{number}", "x" * 50_000)
    client.eval("#!lua flags=allow-oom\nfor i = 1, 10 do redis.call('SET', i, string.rep('x', 50000)) end", 0)


each_memory_limit = pytest.mark.parametrize("flags, fill", [
    (("--id-memory", 1 << 20), fill_ids), (("--max-memory", 16 << 20), fill_keys)], ids=["ids", "keys"])


class Clock:
    """The clocks of the nodes that have its `environment`. They start at `now`, or at the real time, and run on.

    Time passes as in a suspend, because a running node does not follow a jump of the wall clock alone."""

    def __init__(self, folder, now=None, name="clock"):
        self.file = folder / name
        self.environment = {"LD_PRELOAD": str(PRELOAD.with_name("libclock.so")), "QUIPU_CLOCK_FILE": str(self.file),
                            "ASAN_OPTIONS": "verify_asan_link_order=0"}
        self.start_s, self.passed_s, self.error_s = seconds_until(now) if now else 0, 0, 0
        self.write()

    def move_to(self, utc):
        """Going back is a jump of the wall clock, which a node follows after a restart."""
        step_s = seconds_until(utc) - self.start_s - self.passed_s
        self.start_s += min(step_s, 0)
        self.advance(max(step_s, 0) * 1000)

    def advance(self, ms):
        assert ms >= 0, "only a wrong clock goes back"
        self.passed_s += ms // 1000
        self.write()

    def set_error(self, seconds):
        """Puts the wall clock that far ahead of the right time."""
        self.error_s = seconds
        self.write()

    def write(self):
        draft = self.file.with_suffix(".new")
        draft.write_text(f"{self.start_s + self.error_s} {self.passed_s}")
        draft.replace(self.file)


def seconds_until(utc):
    return int(datetime.fromisoformat(f"{utc}+00:00").timestamp()) - int(time.time())


@pytest.fixture
def clock(tmp_path):
    """It starts on a Wednesday."""
    return Clock(tmp_path, "2031-01-15T12:10")
