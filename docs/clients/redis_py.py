# SPDX-License-Identifier: Apache-2.0
"""redis-py: a client that fails over to the next node.

    client = connect([("10.0.0.1", 8000), ("10.0.0.2", 8000), ("10.0.0.3", 8000)])
    increment(client, "hits", 5)
"""
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

RETRY_S = 60  # must stay below --id-window-ms
UNSUPPORTED = ("syntax error", "unknown command", "does not support ids")
TEMPORARY = "writes are refused"  # the node is stopping, leaving or changing its replica ID


class AnyNode(redis.Connection):
    """Connects to the first reachable node that is not loading its data, starting with the last that replied."""

    def __init__(self, nodes, **options):
        super().__init__(**options)
        self.nodes = [tuple(node) for node in nodes]

    def connect(self):
        if self._sock:
            return
        for left in reversed(range(len(self.nodes))):
            self.host, self.port = self.nodes[0]
            try:
                super().connect()
                return self.check_loaded()
            except (redis.ConnectionError, redis.TimeoutError):
                self.disconnect()
                if left == 0:
                    raise
                self.skip_node()

    def read_response(self, *arguments, **options):
        try:
            return super().read_response(*arguments, **options)
        except redis.TimeoutError:
            self.skip_node()  # a node whose disk is stuck still accepts connections
            raise

    def skip_node(self):
        if self.nodes[0] == (self.host, self.port):
            self.nodes.append(self.nodes.pop(0))

    def check_loaded(self):
        """Raises BusyLoadingError, a ConnectionError, if the node answers LOADING."""
        self.send_command("DBSIZE", check_health=False)
        self.read_response()


def connect(nodes, **options):
    # No retries: an unacknowledged increment may have been applied, so the caller gets an error instead.
    once = {"retry": Retry(NoBackoff(), 0), "retry_on_timeout": False}
    once |= {"socket_connect_timeout": 2, "socket_timeout": 10}
    return redis.Redis(connection_pool=redis.ConnectionPool(AnyNode, nodes=nodes, **{**once, **options}))


def increment(client: redis.Redis, name: str, amount: int = 1) -> int:
    """Retries with one id until a node acknowledges the increment, and returns the value."""
    request_id, deadline, is_first = uuid.uuid4().hex, time.monotonic() + RETRY_S, True
    while True:
        try:
            return client.execute_command("INCREX", name, "BYINT", amount, "ID", request_id)[0]
        except redis.ResponseError as error:
            # An older cluster gets one plain increment, unless an earlier attempt may have been applied.
            if is_first and any(text in str(error) for text in UNSUPPORTED):
                return client.incrby(name, amount)
            if TEMPORARY not in str(error) or time.monotonic() > deadline:
                raise
        except (redis.ConnectionError, redis.TimeoutError) as error:
            if isinstance(error, redis.AuthenticationError) or time.monotonic() > deadline:
                raise
        is_first = False
        time.sleep(0.1)
