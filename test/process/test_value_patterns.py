# SPDX-License-Identifier: Apache-2.0
"""Limiters that store text and fractions, against Redis (the control), one node, and three nodes under `exact`.

Django REST framework is the real library. The other tests send the kinds of commands that the named programs send.
Requests go to the servers in turn, without waiting for replication.
"""
import itertools
import json
import random
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest
import redis

from cluster import Cluster
from programs import needs_module
from waiting import eventually

LIMIT = 10


@pytest.fixture(scope="module", params=[0, 1, 3], ids=["control", "one_node", "three_nodes"])
def addresses(request, tmp_path_factory, redis_port):
    if request.param == 0:
        yield [("127.0.0.1", redis_port)]
        return
    cluster = Cluster(tmp_path_factory.mktemp("patterns"))
    try:
        nodes = cluster.start(request.param, "--consistency", "exact", "--barrier-timeout-ms", 10000)
        for node in nodes:
            node.wait_ready()
            eventually(lambda: node.http.get("/count").headers["Quipu-Consistency"] == "exact", 15, "it is exact")
        yield [(node.host, node.port) for node in nodes]
        assert cluster.unexpected_deaths() == []
        assert not any(node.log_lines("unsupported command|not an integer") for node in nodes)
    finally:
        cluster.discard()


@pytest.fixture
def turns(addresses):
    """next(turns) is a client of the next server."""
    return itertools.cycle([redis.Redis(*address) for address in addresses])


def admitted_at_once(addresses, hit) -> int:
    """Of three times the limit, sent by six clients."""
    with ThreadPoolExecutor(6) as pool:
        clients = [redis.Redis(*addresses[number % len(addresses)]) for number in range(6)]
        return sum(pool.map(lambda client: sum(bool(hit(client)) for _ in range(LIMIT // 2)), clients))


def test_django_rest_framework_throttles(addresses):
    """It keeps a pickled list of request times in the cache."""
    needs_module("rest_framework")
    needs_module("django_redis")
    from django.conf import settings
    from django.test import RequestFactory
    from django.utils.module_loading import import_string
    if not settings.configured:
        settings.configure(USE_I18N=False,
                           REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None})
    from rest_framework.response import Response
    from rest_framework.throttling import SimpleRateThrottle
    from rest_framework.views import APIView
    caches = itertools.cycle([import_string("django_redis.cache.RedisCache")(f"redis://{host}:{port}/1", {})
                              for host, port in addresses])
    now = 1798512833.5713

    class Throttle(SimpleRateThrottle):
        rate = f"{LIMIT}/min"

        def __init__(self):
            super().__init__()
            self.cache, self.timer = next(caches), lambda: now

        def get_cache_key(self, request, view):
            return self.get_ident(request)

    class View(APIView):
        throttle_classes = [Throttle]

        def get(self, request):
            return Response()

    def get(address="10.0.0.1"):
        return View.as_view()(RequestFactory().get("/", REMOTE_ADDR=address))

    assert [get().status_code for _ in range(LIMIT + 2)] == [200] * LIMIT + [429] * 2
    assert get("10.0.0.2").status_code == 200
    now += 45
    assert get()["Retry-After"] == "15"
    now += 15
    assert get().status_code == 200 and 0 < next(caches).ttl("10.0.0.1") <= 60


def test_litellm_mixes_whole_floats_with_integer_increments(turns):
    for tokens in (120, 350, 30):
        next(turns).pipeline().incrbyfloat("tokens", tokens).expire("tokens", 60).execute()
    assert next(turns).get("tokens") == b"500" and next(turns).incrby("tokens", 1) == 501
    assert [next(turns).incr("parallel") for _ in range(3)] == [1, 2, 3]
    assert [next(turns).incrbyfloat("parallel", -1) for _ in range(3)] == [2, 1, 0]
    assert next(turns).incr("parallel") == 1 and next(turns).ttl("tokens") > 0


def test_litellm_reserves_a_budget_and_refunds_the_rest(turns):
    next(turns).set("spend", "0.0")
    for _ in range(20):
        next(turns).execute_command("INCRBYFLOAT", "spend", "0.0075")
        next(turns).execute_command("INCRBYFLOAT", "spend", "-0.005100000000000102")
    assert round(Decimal(next(turns).get("spend").decode()), 12) == Decimal("0.048")


BUCKET_BY_POSITION = """
    local rate, burst, now = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
    local state = redis.call('hgetall', KEYS[1])
    local tokens = #state == 4 and math.min(burst, state[4] + rate * math.max(0, now - state[2])) or burst
    local admits = tokens >= 1
    redis.call('hset', KEYS[1], ARGV[4], now, 'tokens', admits and tokens - 1 or tokens)
    redis.call('expire', KEYS[1], 60)
    return admits"""


@pytest.mark.parametrize("time_field", ["last", "updated"])  # before and after "tokens" by name
def test_traefik_reads_a_token_bucket_by_position(addresses, turns, time_field):
    def hit(client):
        return client.eval(BUCKET_BY_POSITION, 1, time_field, 1e-6, LIMIT, now_us, time_field)

    now_us = 1798512833689571
    assert admitted_at_once(addresses, hit) == LIMIT
    now_us += 2_500_000
    assert [bool(hit(next(turns))) for _ in range(3)] == [True, True, False]
    assert list(next(turns).hgetall(time_field).items()) == [(time_field.encode(), b"%d" % now_us), (b"tokens", b"0.5")]


def test_redis_rate_stores_a_fractional_arrival_time(addresses, turns):
    script = """
        local now, interval = tonumber(ARGV[1]), 7 / 3
        local due = math.max(now, tonumber(redis.call('GET', KEYS[1]) or now)) + interval
        if due - now > interval * (ARGV[2] + 0.5) then return 0 end
        return redis.call('SET', KEYS[1], due, 'EX', math.ceil(due - now))"""
    now = 315283633.689571
    assert admitted_at_once(addresses, lambda client: client.eval(script, 1, "gcra", now, LIMIT)) == LIMIT
    assert float(next(turns).get("gcra")) == pytest.approx(now + LIMIT * 7 / 3, abs=1e-5)
    for stamp in (b"1798512833689.5713", b"315283657.02290428", b"0.30000000000000004"):
        assert next(turns).set("stamp", stamp) and next(turns).get("stamp") == stamp


def test_bucket4j_swaps_serialized_state(addresses):
    swap = """if (redis.call('get', KEYS[1]) or '') ~= ARGV[1] then return 0 end
              redis.call('psetex', KEYS[1], 60000, ARGV[2]) return 1"""

    def hit(client):
        while True:
            state = client.get("bucket") or b""
            taken = int.from_bytes(state[:8], "big")
            new_state = (taken + 1).to_bytes(8, "big") + random.randbytes(90)
            if taken == LIMIT or client.eval(swap, 1, "bucket", state, new_state):
                return taken < LIMIT

    assert admitted_at_once(addresses, hit) == LIMIT


def test_json_under_watch(addresses):
    def take(transaction):
        log = json.loads(transaction.get("log") or "[]")
        transaction.multi()
        if len(log) < LIMIT:
            transaction.set("log", json.dumps(log + [1798512833.5713]), ex=60)

    assert admitted_at_once(addresses, lambda client: client.transaction(take, "log")) == LIMIT


def test_tyk_takes_a_lock_with_a_token(addresses, turns):
    release = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])"
    assert admitted_at_once(addresses, lambda client: client.set("lock", "owner-a", nx=True, px=60000)) == 1
    assert [next(turns).eval(release, 1, "lock", token) for token in ("owner-b", "owner-a")] == [None, 1]
    assert next(turns).set("lock", "owner-b", nx=True)


def test_redisson_packs_its_permits(addresses, turns):
    script = """
        local rate, interval = unpack(redis.call('hmget', KEYS[1], 'rate', 'interval'))
        local free = tonumber(redis.call('get', KEYS[2]) or rate)
        for _, permit in ipairs(redis.call('zrangebyscore', KEYS[3], 0, ARGV[2] - interval)) do
            free = free + select(2, struct.unpack('Bc0I', permit))
        end
        redis.call('zremrangebyscore', KEYS[3], 0, ARGV[2] - interval)
        redis.call('set', KEYS[2], free)
        if free < tonumber(ARGV[1]) then return 0 end
        redis.call('zadd', KEYS[3], ARGV[2], struct.pack('Bc0I', #ARGV[3], ARGV[3], ARGV[1]))
        redis.call('decrby', KEYS[2], ARGV[1])
        return 1"""

    def acquire(client, permits, now_ms):
        return client.eval(script, 3, "r", "{r}:value", "{r}:permits", permits, now_ms, random.randbytes(16))

    assert next(turns).hsetnx("r", "rate", LIMIT) and next(turns).hsetnx("r", "interval", 1000)
    assert admitted_at_once(addresses, lambda client: acquire(client, 2, 5000)) == LIMIT // 2
    assert [acquire(next(turns), permits, 6000) for permits in (7, 4, 3)] == [1, 0, 1]
