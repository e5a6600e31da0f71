# SPDX-License-Identifier: Apache-2.0
"""Python rate limiters for test_libraries.py, which describes the protocol on stdin and stdout."""
import functools
import json
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor

import limits
import redis
from django.conf import settings
from django.utils.module_loading import import_string


class Limits:
    def __init__(self, strategy, url, limit, seconds, **options):
        self.storage = limits.storage.storage_from_string(url, **options)
        self.limiter = strategy(self.storage)
        self.item = limits.RateLimitItemPerSecond(limit, seconds)

    def hit(self, key):
        return self.limiter.hit(self.item, key)

    def reset(self, key):
        self.limiter.clear(self.item, key)

    def flush(self, _key):
        self.storage.reset()


class Django:
    def __init__(self, url, limit, seconds):
        backend = import_string("django_redis.cache.RedisCache")
        self.cache = backend(f"{url}/1", {"OPTIONS": {"CLIENT_CLASS": "django_redis.client.DefaultClient"}})
        self.limit, self.seconds = limit, seconds

    def hit(self, key):
        self.cache.add(key, 0, self.seconds)
        try:
            return self.cache.incr(key) <= self.limit
        except ValueError:  # the window ended between the two calls
            return self.hit(key)

    def burst(self, key):
        """As many concurrent hits as the limit allows. Returns the count afterwards."""
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(self.hit, [key] * self.limit))
        return self.cache.get(key)

    def reset(self, key):
        self.cache.delete_pattern(key)

    def flush(self, _key):
        self.cache.clear()


# With dynamic startup nodes, redis-py 4.3 cannot reload its map once the first of them has failed.
CLUSTER_OPTIONS = {"dynamic_startup_nodes": False}


def limits_on_cluster(url, limit, seconds):
    return Limits(limits.strategies.FixedWindowRateLimiter, url.replace("redis", "redis+cluster", 1), limit, seconds,
                  **CLUSTER_OPTIONS)


class Transaction:
    """The cluster client of redis-py 4.3 has no MULTI of its own, so this uses its connection to the key's master."""

    def __init__(self, url, limit, seconds):
        self.client, self.limit, self.seconds = redis.RedisCluster.from_url(url, **CLUSTER_OPTIONS), limit, seconds

    def hit(self, key):
        master = self.client.get_redis_connection(self.client.get_node_from_key(key))
        try:
            return master.pipeline().incr(key).expire(key, self.seconds, nx=True).execute()[0] <= self.limit
        except redis.ConnectionError:
            self.client.nodes_manager.initialize()
            raise


class Meter:
    def __init__(self, url, _limit, _seconds):
        self.client = redis.RedisCluster.from_url(url, **CLUSTER_OPTIONS)

    def hit(self, event):
        name, event_id = event.split()
        return self.client.execute_command("QUIPU.RECORD", name, 3, "ID", event_id) == 1


FACTORIES = {
    "limits-cluster": limits_on_cluster,
    "transaction": Transaction,
    "meter": Meter,
    "limits": functools.partial(Limits, limits.strategies.FixedWindowRateLimiter),
    "limits-moving-window": functools.partial(Limits, limits.strategies.MovingWindowRateLimiter),
    "django-redis": Django,
}


@functools.cache
def limiter(name, host, port, limit, seconds, **_others):
    return FACTORIES[name](f"redis://{host}:{port}", limit, seconds)


settings.configure()
for line in sys.stdin:
    config, action, key = json.loads(line)
    try:
        reply = {"result": getattr(limiter(**config), action)(key)}
    except Exception:
        reply = {"error": traceback.format_exc()}
    print(json.dumps(reply), flush=True)
