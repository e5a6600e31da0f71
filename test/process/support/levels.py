# SPDX-License-Identifier: Apache-2.0
"""Clusters and clients for tests of the consistency levels."""
import contextlib
from concurrent.futures import ThreadPoolExecutor

from raw_resp import Raw
from waiting import eventually

EXACT = ("--consistency", "exact")
PATIENT = ("--barrier-timeout-ms", 60000, "--peer-timeout-ms", 60000)  # so that a busy machine causes no fallback
STRICT = ("--consistency", "strict")
TOLERANT = ("--barrier-timeout-ms", 1000)  # so that a busy machine does not count as a second failure
REFUSED, UNCONFIRMED = b"-NOREPLICAS ", b"-UNCONFIRMED "
STALL_S = 0.9  # longer than an idle node can overlook
TOKEN_BUCKET = """local left = tonumber(redis.call('GET', KEYS[1]) or ARGV[1])
    if left == 0 then return 0 end
    redis.call('SET', KEYS[1], left - 1, 'EX', 600) return 1"""


def level(node, wanted="exact"):
    return node.http.get(f"/count?consistency={wanted}").headers["Quipu-Consistency"]


def wait_exact(nodes):
    for node in nodes:
        node.wait_ready()
        eventually(lambda: level(node) == "exact", 15, f"{node.id} has the whole region's permission")
    return nodes


def start(cluster, count, *flags):
    return wait_exact(cluster.start(count, *flags))


def connect(node):
    return Raw(node.host, node.port)


def connect_at(node, level, **options):
    """A client of redis-py, every connection of which has this consistency level."""
    def on_connect(connection):
        connection.on_connect()
        connection.send_command("QUIPU.CONSISTENCY", level)
        connection.read_response()
    return node.redis(redis_connect_func=on_connect, decode_responses=True, **options)


def ask(node, *command):
    with contextlib.closing(connect(node)) as client:
        return client.ask(*command)


def wait_strict(nodes):
    for node in nodes:
        eventually(lambda: node.http.get("/count?consistency=strict").status == 200, 15, f"{node.id} has a majority")
    return nodes


def on_all(nodes, function, clients_per_node=4):
    """Calls function with each of several concurrent clients, and joins the lists that it returns."""
    clients = [node.redis() for node in nodes for _ in range(clients_per_node)]
    with ThreadPoolExecutor(len(clients)) as pool:
        return [item for items in pool.map(function, clients) for item in items]
