# SPDX-License-Identifier: Apache-2.0
"""Pipelines of budget steps and reads are forwarded, and get the replies that a single node gives, in order."""
import contextlib
import itertools
import random
import re
import select
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from certificates import Authority, Visitor
from cluster import Cluster, wait_digests, wait_mesh
from raw_resp import Raw, encode
from sharding import start_shards
from support.budgets import FLAGS, HOUR, PROTOCOLS, Resending, RespBudgets, start
from support.forwarding import (FORWARDED, RECALLED, SERVED, OtherRoute, by_name, forwarding, needs_route, offer,
                                start_three, start_with_users, wait_blocked, wait_forwarding)
from support.hosts import cut_inbound, start_hosts  # noqa: F401 (fixture)
from support.levels import PATIENT, ask, connect
from support.limit_clients import YEAR
from support.voters import wait_voters
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually, pass_time

CHARGED, CREDITED = b"*1\r\n$7\r\ncharged\r\n", b"*1\r\n$8\r\ncredited\r\n"


def steps(text, name="a"):
    """Commands that are separated by semicolons. A word in lower case is a step, and @ stands for the name."""
    commands = [part.replace("@", name).split() for part in text.split(";")]
    return [["QUIPU.BUDGET"] * words[0].islower() + words for words in commands]


def charges(name, count, first=0):
    return [("QUIPU.BUDGET", "CHARGE", name, id, 1, "CAP", 100_000) for id in range(first, first + count)]


def spent(node, name):
    return Resending(RespBudgets(node)).balance(name)[0]


def timeless(replies):
    """Without timestamps and the time until a limit's window ends."""
    return [re.sub(rb"(\$\d+\r\n)?\b\d{7,}", b"T", reply) for reply in replies]


def start_forwarding(cluster, *flags):
    runner, _, origin = start_three(cluster, *PATIENT, *flags)
    wait_forwarding(origin, runner)
    return runner, origin


def start_single(cluster):
    return start(cluster, 1, "--cluster", "single")[0]


@contextlib.contextmanager
def forwarding_some(origin, at_least=1):
    before = origin.metric(FORWARDED)
    yield
    if origin.metric(FORWARDED) < before + at_least:
        raise OtherRoute(f"{origin.metric(FORWARDED) - before} steps were forwarded, not {at_least}")


def wait_sent(origin, clients):
    """Until the origin has read their steps. It runs them itself if a freeze has made the runner's link seem slow."""
    sockets, observer = [client.socket for client in clients], origin.redis()
    eventually(lambda: select.select(sockets, [], [], 0)[0] or
               observer.info("clients")["blocked_clients"] == len(clients), 20, "the steps are open")


def send_whole(client, commands):
    client.socket.sendall(b"".join(map(encode, commands)))


def send_each(client, commands):
    for command in commands:
        client.send(*command)
        pass_time(0.001)


def send_split(client, commands):
    data = b"".join(map(encode, commands))
    cuts = sorted(random.sample(range(1, len(data)), 2 * len(commands)))
    for begin, end in zip([0, *cuts], [*cuts, len(data)]):
        client.socket.sendall(data[begin:end])
        pass_time(0.001)


def send_inline(client, commands):
    client.socket.sendall("".join(" ".join(map(str, command)) + "\r\n\r\n" for command in commands).encode())


SENDERS = send_whole, send_each, send_split, send_inline


def run(client, commands, send=send_whole):
    client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    send(client, commands)
    return timeless([client.read() for _ in commands])


def assert_same(client, reference, commands, send=send_whole):
    """The reference gets one command at a time."""
    expected = timeless([reference.ask(*command) for command in commands])
    assert list(zip(commands, run(client, commands, send))) == list(zip(commands, expected)), send.__name__


PREPARATION = f"topup @ first 10; reserve @ job 5 {HOUR} BUDGET @team CAP 50; reserve @ other 5 {HOUR}"
# After that preparation, each step has its own id and leaves a record. So all can be forwarded, and the reads too.
RECORDED = (f"topup @ pay 10; charge @ fee 3; settle @ job 2; release @ other; reserve @ next 5 {HOUR};"
            f"charge @ rest 5 LIMIT @rate 9 {YEAR} METER @calls 1; revoke @ first; get @; info @team; get @absent")
# Each has a step whose reply a later step would change, if it ran again.
DEPENDENT = [
    f"topup @ pay 9; reserve @ job 5 {HOUR}; settle @ job 2; refund @ job 1; get @",
    f"topup @ pay 9; reserve @ job 5 {HOUR}; renew @ job {HOUR}; release @ job; revoke @ pay; get @",
    "charge @ fee 5; topup @ pay 10; get @",
    "charge @ fee 5; topup @ pay 10; charge @ fee 5; charge @ fee 5; get @",
    "get @; topup @ pay 10; info @; charge @ fee 5; get @",
    f"topup @ pay 5; reserve @ job 5 {HOUR}; charge @ fee 1; release @ job; get @",
    "topup @ pay 5; charge @ first 5; charge @ second 5; refund @ first 5; get @",
    "topup @ pay 5; charge @ fee 5 BUDGET @team; topup @team pay 5; get @; get @team",
    f"topup @ pay 9; topup @team pay 5; reserve @ job 5 {HOUR} BUDGET @team; charge @team fee 1; release @ job;"
    "get @team",
    f"topup @ pay 9; reserve @ one 1 {HOUR}; reserve @ two 1 {HOUR} MAX_HOLDS 1; settle @ one 1; get @",
    f"charge @ one 0 LIMIT @rate 1 {YEAR}; charge @ two 0 LIMIT @rate 1 {YEAR};"
    f"settle @other job 0 LIMIT @rate 1 {YEAR} COST -1; get @",
    f"topup @ pay 9; renew @ job {HOUR}; reserve @ job 1 {HOUR}; get @",
    "revoke @ pay; topup @ pay 5; get @",
]
HTTP_PIPELINES = [f"{PREPARATION}; {RECORDED}", *DEPENDENT, "topup @ pay 9; charge @ bad many; PING; charge @ fee 1"]
# Commands that the runner does not run, or that fail there.
INTERRUPTIONS = ["PING", "GET @:spent", "INCR @:count", "NOSUCHCOMMAND", "charge @", "charge @ bad many",
                 "charge @ fee 4", "refund @ fee 99", "charge @ low 1 CONSISTENCY local", "get @ CONSISTENCY local",
                 "set @ 7 day", "delete @", "SELECT 3", "HELLO 3 SETNAME", "MULTI; INCR @:count; EXEC",
                 "MULTI; charge @ queued 1; EXEC", "QUIPU.CONSISTENCY local", "RESET",
                 f"charge @ long 1{''.join(f' METER @{at}' + 'm' * 600 + ' 1' for at in range(16))}"]


def assert_forwarded(origin, client, reference, name, send):
    for commands in steps(PREPARATION, name), steps(RECORDED, name):
        with forwarding(origin, len(commands)):
            assert_same(client, reference, commands, send)


@needs_route
def test_pipelines_and_streams_are_forwarded(cluster):
    (runner, origin), single = start_forwarding(cluster), start_single(cluster)
    for version, send in itertools.product((2, 3), SENDERS):
        client, reference = (Raw(node.host, node.port, version) for node in (origin, single))
        assert_forwarded(origin, client, reference, f"{send.__name__}{version}", send)
    assert runner.metric(SERVED) == origin.metric(FORWARDED)


@needs_route
def test_steps_are_forwarded_while_earlier_ones_are_open(cluster):
    """So they share their turns, although the client sends them one by one."""
    runner, origin = start_forwarding(cluster)
    client, turns = connect(origin), runner.metric("quipu_strict_turns_total")
    with forwarding(origin, 40):
        runner.freeze()
        send_each(client, charges("a", 40))
        wait_sent(origin, [client])
        runner.thaw()
        assert [client.read() for _ in range(40)] == [CHARGED] * 40
    if runner.metric("quipu_strict_turns_total") - turns > 10:
        raise OtherRoute("the steps did not share their turns")


@needs_route
def test_more_steps_than_can_be_open_keep_their_order(cluster):
    """Each charge needs the top-up before it. Together, the clients also exceed the limit of their node."""
    runner, origin = start_forwarding(cluster)
    clients = [connect(origin) for _ in range(4)]
    pipelines = [[command for id in range(300) for command in steps(f"topup @ t{id} 1; charge @ c{id} 1", f"a{number}")]
                 for number in range(len(clients))]
    with forwarding_some(origin, 100):
        runner.freeze()
        for part in slice(100), slice(100, None):
            for client, commands in zip(clients, pipelines):
                send_whole(client, commands[part])
            wait_sent(origin, clients)
        runner.thaw()
        for number, client in enumerate(clients):
            assert [client.read() for _ in range(600)] == [CREDITED, CHARGED] * 300
            assert RespBudgets(origin).balance(f"a{number}") == (300, 0, 0)


@needs_route
def test_no_step_sees_a_later_one_of_its_pipeline(cluster):
    (runner, origin), single = start_forwarding(cluster), start_single(cluster)
    client, reference = connect(origin), connect(single)
    for number, (text, send) in enumerate(itertools.product(DEPENDENT, SENDERS)):
        offer(runner)
        with forwarding_some(origin):
            assert_same(client, reference, steps(text, f"a{number}"), send)


@needs_route
def test_repeated_refusals_are_all_forwarded(cluster):
    (runner, origin), single = start_forwarding(cluster), start_single(cluster)
    commands = steps(f"get @; charge @ one 5; charge @ one 5; reserve @ two 5 {HOUR}; charge @ three 5; get @")
    offer(runner)
    with forwarding(origin, len(commands)):
        assert_same(connect(origin), connect(single), commands)


@needs_route
def test_other_commands_and_errors_keep_their_place(cluster):
    (runner, origin), single = start_forwarding(cluster), start_single(cluster)
    texts = [f"topup @ pay 10; charge @ fee 3; {text}; charge @ late 2; get @" for text in INTERRUPTIONS]
    for number, (text, send) in enumerate(itertools.product(texts, SENDERS)):
        assert_same(connect(origin), connect(single), steps(text, f"a{number}"), send)
    with forwarding_some(origin, 2 * len(texts)):
        for number, text in enumerate(texts):  # the rest arrives while two steps are open
            commands, client = steps(text, f"b{number}"), connect(origin)
            wait_forwarding(origin, runner)
            runner.freeze()
            send_whole(client, commands[:2])
            wait_sent(origin, [client])
            send_each(client, commands[2:])
            runner.thaw()
            assert timeless([client.read() for _ in commands]) == run(connect(single), commands), text


def random_step():
    name, id, amount = random.choice(["@", "@", "@team"]), random.randrange(12), random.randrange(1, 6)
    further = random.choice(["", "", " BUDGET @shared CAP 20", f" LIMIT @rate 4 {YEAR}"])
    return random.choice([f"charge {name} c{id} {amount}{further}", f"topup {name} t{id} {amount}",
                          f"topup {name} t{id} 3", f"reserve {name} h{id % 4} {amount} {HOUR}{further}",
                          f"settle {name} h{id % 4} {amount}", f"release {name} h{id % 4}", f"revoke {name} t{id}",
                          f"refund {name} c{id} 1", f"get {name}", "info @shared"])


@needs_route
def test_random_pipelines(cluster):
    (runner, origin), single = start_forwarding(cluster), start_single(cluster)
    reference = connect(single)
    for node in origin, runner:
        client = connect(node)
        with forwarding_some(origin, 30 if node is origin else 0):
            for number in range(40):
                offer(runner)
                text = ";".join(random_step() for _ in range(random.randrange(2, 16)))
                assert_same(client, reference, steps(text, f"{node.port}:{number // 4}"), random.choice(SENDERS))


@needs_route
def test_pipelines_over_http(cluster):
    (runner, origin), single = start_forwarding(cluster), start_single(cluster)
    for number, text in enumerate(HTTP_PIPELINES):
        offer(runner)
        found, expected = (node.http.post("/v1/redis/pipeline", steps(text, f"a{number}")) for node in (origin, single))
        assert found.status == 200 and timeless([found.body]) == timeless([expected.body]), text
    with forwarding(origin, 20):
        assert origin.http.post("/v1/redis/pipeline", charges("b", 20)).json == [{"result": ["charged"]}] * 20


@needs_route
def test_client_reply_omits_the_right_replies(cluster):
    runner, origin = start_forwarding(cluster)
    client = connect(origin)
    for name, send in zip("abcd", SENDERS):
        offer(runner)
        client.send("CLIENT", "REPLY", "SKIP")
        send(client, steps("topup @ pay 3; charge @ one 1; topup @ more 1", name))
        assert [client.read(), client.read()] == [CHARGED, CREDITED]
        client.send("CLIENT", "REPLY", "OFF")
        with forwarding_some(origin, send is send_each):
            send(client, steps("charge @ two 1; charge @ large 5; topup @ late 9; get @", name))
            eventually(lambda: RespBudgets(runner).balance(name) == (2, 0, 11))
        assert client.ask("CLIENT", "REPLY", "ON") == b"+OK\r\n"
        send(client, steps("charge @ three 1; CLIENT REPLY SKIP; charge @ four 1; topup @ last 1", name))
        assert [client.read(), client.read(), client.ask("PING")] == [CHARGED, CREDITED, b"+PONG\r\n"]
        assert spent(origin, name) == 4


@needs_route
def test_pipelines_over_tls(cluster):
    authority = Authority(cluster.folder)
    pair, visitor = authority.vouch("node"), Visitor(authority)
    _, origin = start_forwarding(cluster, "--tls-cert", pair.cert, "--tls-key", pair.key, "--tls-ca", authority.ca)
    client, reference = Raw(origin.host, origin.port, tls=visitor.context), connect(start_single(cluster))
    for send in SENDERS:
        assert_forwarded(origin, client, reference, send.__name__, send)
    assert run(client, charges("many", 1000)) == [CHARGED] * 1000  # several TLS records


@needs_route
def test_a_forbidden_step_does_not_run(cluster):
    (runner, origin), (admin, narrow, reader) = start_with_users(cluster, ("narrow", "writer", "a"),
                                                                 ("reader", "reader"))
    owner = RespBudgets(runner)
    owner.topup("team", "pay", 50)
    cases = [(narrow, "topup team gift 1"), (narrow, "get team"), (narrow, "charge @ fee 1 BUDGET team"),
             (narrow, "charge @ fee 1 METER team:calls 1"), (narrow, "settle @ job 1"),
             (admin, f"AUTH {' '.join(reader)}; charge @ fee 1; AUTH {' '.join(admin)}")]
    for number, ((login, text), send) in enumerate(itertools.product(cases, SENDERS)):
        name, client = f"a{number}", connect(origin)
        owner.reserve(name, "job", 0, HOUR, budgets=[{"name": "team"}])
        wait_forwarding(origin, runner)
        assert run(client, steps("topup @ early 1; get @", name), send)[0].startswith(b"-NOAUTH")
        client.ask("AUTH", *login)
        with forwarding_some(origin, send is send_each):
            first, *middle, last = run(client, steps(f"topup @ pay 5; {text}; charge @ late 2", name), send)
            assert (first, middle[len(middle) // 2][:7], last) == (CREDITED, b"-NOPERM", CHARGED), text
        assert (owner.balance(name), owner.balance("team")) == ((2, 0, 3), (0, 0, 50))
    # Only the origin knows the user's role.
    client.ask("AUTH", *reader)
    wait_forwarding(origin, runner)
    assert run(client, steps("get other; charge team fee 1; get other"))[1].startswith(b"-NOPERM")
    assert owner.balance("team") == (0, 0, 50)


@needs_route
def test_a_step_of_another_shard_does_not_run(cluster):
    shard, foreign = start_shards(cluster, 2, 2, *Cluster.QUICK, *PATIENT)
    runner, origin = by_name(shard.nodes)
    own, other = f"{{{shard.key()}}}", f"{{{foreign.key()}}}"
    cases = [(f"topup {other} pay 1", b"-MOVED"), (f"get {other}", b"-MOVED"),
             (f"charge @ fee 1 METER {other}calls 1", b"-CROSS")]
    for number, ((text, error), send) in enumerate(itertools.product(cases, SENDERS)):
        name = f"{own}{number}"
        wait_forwarding(origin, runner, f"{own}warm-up")
        with forwarding_some(origin, send is send_each):
            first, middle, last = run(connect(origin), steps(f"topup @ pay 5; {text}; charge @ late 2", name), send)
            assert (first, middle[:6], last) == (CREDITED, error, CHARGED)
        assert RespBudgets(runner).balance(name) == (2, 0, 3)
    assert not any(other.encode() in key for node in shard.nodes for key in node.redis().keys())


@needs_route
def test_clients_disconnect_while_their_pipelines_are_open(cluster):
    runner, origin = start_forwarding(cluster)
    closed, reset, killed, quitting, garbled, half_closed, staying = clients = [connect(origin) for _ in range(7)]
    killed_id = int(killed.ask("CLIENT", "ID")[1:])
    with forwarding_some(origin, 30):
        runner.freeze()
        for number, client in enumerate(clients):
            send_whole(client, charges(f"a{number}", 10))
        wait_sent(origin, clients)
        reset.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        closed.close()
        reset.close()
        assert ask(origin, "CLIENT", "KILL", "ID", killed_id) == b":1\r\n"
        quitting.send("QUIT")
        half_closed.socket.shutdown(socket.SHUT_WR)
        garbled.socket.sendall(b"*1\r\n$x\r\n")
        runner.thaw()
        for client in quitting, garbled, half_closed, staying:
            assert [client.read() for _ in range(10)] == [CHARGED] * 10
        assert quitting.read() == b"+OK\r\n" and garbled.read().startswith(b"-ERR Protocol error")
    wait_blocked(origin, 0)
    for number in range(len(clients)):
        assert run(staying, charges(f"a{number}", 10)) == [CHARGED] * 10 and spent(origin, f"a{number}") == 10
    origin.stop()


@needs_route
def test_a_forwarded_read_equals_the_local_one(cluster):
    runner, origin = start_forwarding(cluster)
    for db in 0, 7:
        owner = RespBudgets(runner, db=db)
        owner.topup("paid", "pay", "999999999999999.000000000001")
        owner.reserve("paid", "job", 2.5 + db, HOUR)
        owner.topup("debt", "back", -5)
        owner.set("plan", 100, "month", tz="Europe/Berlin")
        owner.charge("plan", "fee", 30)
        owner.set('odd "é"\n', 1, "day")
        for kind, name, options in itertools.product(PROTOCOLS, ["paid", "debt", "plan", 'odd "é"\n', "absent"],
                                                     [{}, {"cap": 7.5}]):
            api = kind(origin, db=db)
            for step in ("info", "get") if kind is RespBudgets else ("info",):
                offer(runner)
                with forwarding(origin, 1):
                    api.call(step, name, **options)
                    found = api.reply
                    assert kind is RespBudgets or api.answer.status == 404 or (
                        api.answer.headers["Quipu-Consistency"] == "strict")
                    api.call(step, name, **options, consistency="local")
                assert found == api.reply, (kind, step, name)
    runner.redis().sadd("set:spent", "member")
    command = "QUIPU.BUDGET", "GET", "set"
    assert ask(origin, *command) == ask(runner, *command)
    for number in range(1, 21):
        assert RespBudgets(runner).charge("a", number, 1, cap=99) == "charged"
        with forwarding(origin, 1):
            assert PROTOCOLS[number % 2](origin).balance("a")[0] == number


# --- Faults

# Any other order changes a reply. The first can be forwarded whole.
ROUNDS = ["topup @ t# 2; charge @ a# 1 BUDGET all CAP 999999; charge @ b# 1; get @",
          "charge @ a# 1; get @; topup @ t# 2; get @; charge @ b# 1 BUDGET all CAP 999999; charge @ c# 1; get @"]


def check_round(replies, number):
    def balance(spent, available):
        return [b"%d" % spent, b"0", b"%d" % available]
    found = [reply.split()[2::2][:3] if reply.startswith(b"*4") else reply.split()[2] for reply in replies]
    assert found == [[b"credited", b"charged", b"charged", balance(2 * number + 2, 0)],
                     [b"refused", balance(2 * number, 0), b"credited", balance(2 * number, 2), b"charged", b"charged",
                      balance(2 * number + 2, 0)]][number % 2], replies


def round_of(name, number):
    return steps(ROUNDS[number % 2].replace("#", str(number)), name)


@pytest.mark.parametrize("fault", ["kill", "freeze"])
@needs_route
def test_pipelines_keep_their_order_when_the_runner_fails(cluster, fault):
    runner, other, origin = nodes = start_three(cluster, *(PATIENT if fault == "kill" else ()))
    rounds, is_running = [0] * 4, True

    def work(user, node):
        client = connect(node)
        while is_running:
            check_round(run(client, round_of(f"user{user}", rounds[user]), SENDERS[user // 2]), rounds[user])
            rounds[user] += 1

    def wait_progress():
        goals = [count + 4 for count in rounds]
        eventually(lambda: any(map(lambda each: each.done(), workers)) or all(map(int.__ge__, rounds, goals)), 30)
    for node in other, origin:
        wait_forwarding(node, runner)
    with ThreadPoolExecutor(4) as pool:
        workers = [pool.submit(work, user, node) for user, node in enumerate([other, origin] * 2)]
        try:
            wait_progress()
            offer(runner)
            runner.freeze()
            if fault == "kill":
                wait_blocked(origin, 2)
                runner.kill()
            wait_progress()
            runner.start() if fault == "kill" else runner.thaw()
            wait_progress()
        finally:
            is_running = False
            for worker in workers:
                worker.result()
    for node in nodes:
        assert [spent(node, f"user{user}") for user in range(4)] == [2 * count for count in rounds]
        assert spent(node, "all") == sum(rounds)
    wait_digests(nodes, 30)
    if runner.metric(SERVED) + origin.metric(FORWARDED) < 10 or origin.metric(RECALLED) == 0:
        raise OtherRoute


def test_a_pipeline_that_both_nodes_run_gets_the_replies_of_a_single_run(start_hosts):  # noqa: F811
    """The runner's results are lost. It is frozen first, so that all steps fall into the turn that they permit."""
    runner, other, origin = wait_voters(start_hosts(3, *FLAGS, "--barrier-timeout-ms", 4000))

    def attempt(name):
        texts = [ROUNDS[0], *DEPENDENT]
        pipelines = [steps(text, f"{name}-{number}") for number, text in enumerate(texts)]
        expected = [[reply.replace(b"once", b"both") for reply in run(connect(runner), steps(
            text, f"{name}-{number}".replace("both", "once")))] for number, text in enumerate(texts)]
        wait_forwarding(origin, runner)
        served, clients = runner.metric(SERVED), [connect(origin) for _ in pipelines]
        runner.freeze()
        for client, commands in zip(clients, pipelines):
            send_whole(client, commands)
        wait_sent(origin, clients)
        with cut_inbound(origin, runner):
            runner.thaw()
            for client, commands, replies in zip(clients, pipelines, expected):
                assert timeless([client.read() for _ in commands]) == replies, commands
        wait_mesh([runner, other, origin], 30)
        return runner.metric(SERVED) - served > 2 * len(clients)
    assert any(attempt(f"both{number}") for number in range(8)), "the fault never met a forwarded pipeline"
