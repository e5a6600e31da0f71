# SPDX-License-Identifier: Apache-2.0
"""The reply to a meter's event waits until a peer of the region has the event on disk."""
import json
import select
import shutil

import pytest

from cluster import wait_mesh
from raw_resp import Raw, encode
from support.meters import DAY, TODAY, rfc3339, usage
from waiting import always, eventually

AT = TODAY - DAY
# With these, only an answer of the frozen peer ends a wait.
PATIENT = ("--consistency", "local", "--barrier-timeout-ms", 60000, "--peer-timeout-ms", 60000)
TIMEOUTS = "quipu_barrier_timeouts_total"


def event(name, *options):
    return ["QUIPU.RECORD", "m", "1", "AT", str(AT), "ID", name, *options]


def post(path, body):
    text = json.dumps(body)
    return f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode()


def commands(*words):
    return b"".join(map(encode, words))


# Each gives the bytes that record one event with this id.
FORMS = {
    "command": lambda name: commands(event(name)),
    "before a blocked command": lambda name: commands(event(name), ["WAIT", 9, 0]),
    "before QUIT": lambda name: commands(event(name), ["QUIT"]),
    "transaction": lambda name: commands(["MULTI"], event(name), ["EXEC"]),
    "script": lambda name: commands(["EVAL", "return redis.call(unpack(ARGV))", 1, "m", *event(name)]),
    "route": lambda name: post("/v1/meters/m/record", {"at": AT, "id": name}),
    "batch": lambda name: post("/v1/records", [{"name": "m", "at": AT, "id": name}]),
    "redis route": lambda name: post("/v1/redis", event(name)),
    "redis pipeline": lambda name: post("/v1/redis/pipeline", [event(name)]),
    "redis transaction": lambda name: post("/v1/redis/multi-exec", [event(name)]),
}
CHARGE = commands(["QUIPU.BUDGET", "CHARGE", "b", "request", 1, "CAP", 10, "METER", "paid", 1, "CONSISTENCY", "local"])


def send(stack, node, request):
    connection = stack.enter_context(node.connect())
    connection.sendall(request)
    return connection


def is_success(connection):
    reply = connection.recv(65536)
    return reply.startswith((b":", b"+OK", b"*", b"HTTP/1.1 200")) and b"error" not in reply and b"\n-" not in reply


def start(cluster, count, *flags):
    """Until the first node takes events, and its peers have confirmed one."""
    nodes = cluster.start(count, *flags)
    for node in nodes:
        node.wait_ready()
    client = nodes[0].redis(single_connection_client=True)
    client.execute_command("QUIPU.RECORD", "first", 1, "ID", "first")
    assert client.wait(count - 1, 10000) == count - 1
    return nodes


@pytest.mark.parametrize("form, flags", [
    ("command", ()), ("route", ()), ("script", ()), ("command", ("--durability", "async")),
], ids=["command", "route", "script", "async"])
def test_acknowledged_events_survive_the_loss_of_their_node_and_its_disk(cluster, stack, form, flags):
    doomed, *others = start(cluster, 3, "--barrier-timeout-ms", 2000, *flags)
    connection = stack.enter_context(doomed.connect())
    for number in range(40):
        connection.sendall(FORMS[form](f"e{number}"))
        assert is_success(connection)
    doomed.kill()
    shutil.rmtree(doomed.data)
    doomed.start("--peers", others[0].id)

    def complete_answer():
        answer = usage(others[0], "m", AT, TODAY)
        assert answer["complete"], answer
        return answer
    assert eventually(complete_answer, within=30)["total"] == 40


def test_every_form_of_an_event_waits_for_a_peer_and_nothing_else_does(cluster, stack):
    node, peer = start(cluster, 2, *PATIENT)
    client = Raw(node.host, node.port)
    stack.callback(client.close)
    peer.freeze()
    assert client.ask(*event("unreplicated", "NOWAIT")) == b":1\r\n"
    requests = {name: form(name) for name, form in FORMS.items()}
    requests |= {"replay": FORMS["command"]("unreplicated"), "budget step": CHARGE, "resent step": CHARGE,
                 "bucket": commands(["QUIPU.SETBUCKET", "imported", f"day:{rfc3339(AT)}", 5])}
    waiting = {send(stack, node, request): name for name, request in requests.items()}
    assert client.ask("INCR", "n") == b":1\r\n"
    assert client.ask("QUIPU.RECORD", "other", 1, "NOWAIT", "ID", "nowait") == b":1\r\n"
    assert client.ask("QUIPU.RECORD", "other", 1, "NOWAIT", "NOWAIT") == b"-ERR syntax error\r\n"
    assert node.http.post("/v1/meters/other/record?ack=0", {}).status == 200
    assert node.http.post("/v1/records?ack=1&timeout_ms=1", [{"name": "other"}]).status == 202

    def none_is_answered():
        assert [waiting[connection] for connection in select.select(waiting, [], [], 0)[0]] == []
        return True
    always(none_is_answered, during=0.3)
    peer.thaw()
    assert [name for connection, name in waiting.items() if not is_success(connection)] == []
    assert node.metric(TIMEOUTS) == 0


def test_a_pipeline_of_events_runs_while_its_replies_wait(cluster, stack):
    node, peer = start(cluster, 2, *PATIENT)
    peer.freeze()
    count = 3000  # several reads
    connection = send(stack, node, commands(*(event(f"e{number}") for number in range(count))))
    eventually(lambda: node.metric("quipu_increments_total") > count)
    assert select.select([connection], [], [], 0)[0] == []
    peer.thaw()
    with connection.makefile("rb") as replies:
        assert replies.read(4 * count) == b":1\r\n" * count


def test_a_frozen_peer_costs_events_one_timeout(cluster):
    node, peer = start(cluster, 2, "--peer-timeout-ms", 60000)
    client = node.redis()
    peer.freeze()
    before = node.metric(TIMEOUTS)
    assert [client.execute_command(*event(f"e{number}")) for number in range(100)] == [1] * 100
    assert node.metric(TIMEOUTS) == before + 1


def test_events_wait_for_no_stopped_peer_and_no_other_region(cluster):
    node, peer = start(cluster, 2, *PATIENT, "--region", "eu")
    far = cluster.new(*PATIENT, "--region", "us", peers=[node]).start()
    wait_mesh([node, peer, far])
    far.wait_ready()
    peer.stop()
    far.freeze()
    assert node.redis().execute_command(*event("a")) == 1
    far.thaw()
    node.freeze()
    assert far.redis().execute_command(*event("b")) == 1
