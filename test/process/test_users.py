# SPDX-License-Identifier: Apache-2.0
"""Users: who gets in, what each may do, and what strangers cannot do to the others meanwhile."""
import itertools
import re
import select
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest
import redis

from canary import Canary
from cluster import QUIPU, clean_environment
from contract import CONTRACT
from http_client import Http
from programs import needs
from raw_resp import Raw, encode, read_reply
from waiting import SLOW, eventually, pass_time

# name: role, prefixes; the password is the name with a word behind it
USERS = {"eve": ("admin", "*"), "ann": ("writer", "user:,page:"), "rob": ("reader", "user:"),
         "default": ("writer", "*")}
NOAUTH = b"-NOAUTH Authentication required.\r\n"
WRONGPASS = b"-WRONGPASS invalid username-password pair or user is disabled.\r\n"
TIME_TO_LOG_IN_S = 30


def password(name: str) -> str:
    return f"{name}-opens-sesame"


def hash_of(text: str) -> str:
    return subprocess.run([QUIPU, "hash-password"], input=text + "\n", capture_output=True, text=True, timeout=20,
                          check=True, env=clean_environment()).stdout.strip()


@pytest.fixture(scope="module")
def users_text() -> str:
    rows = [f"{name} {role} {prefixes} {hash_of(password(name))}" for name, (role, prefixes) in USERS.items()]
    return "\n".join(["# who may count", "", *rows, ""])


@pytest.fixture
def node(cluster, users_text):
    """Its own clients are eve's."""
    file = cluster.folder / "users"
    file.write_text(users_text)
    made = cluster.new("--users-file", file).start()
    made.wait_ready()
    made.login = ("eve", password("eve"))
    made.http = made.new_http()
    return made


def http_as(node, name: str) -> Http:
    return Http(node.host, node.port, 30, CONTRACT, (name, password(name)))


def redis_as(node, name: str, **options) -> redis.Redis:
    return node.redis(username=name, password=password(name), decode_responses=True, **options)


# --- who gets in, and what he may do

def test_redis_clients(node):
    eve, ann, rob = (redis_as(node, name) for name in ("eve", "ann", "rob"))
    assert ann.incr("user:1") == 1 and eve.incr("secret") == 1 and rob.get("user:1") == "1"
    assert [client.execute_command("ACL WHOAMI") for client in (eve, ann, rob)] == ["eve", "ann", "rob"]
    assert redis.Redis(node.host, node.port, password=password("default")).acl_whoami() == "default"
    for refused in (lambda: ann.incr("secret"), lambda: ann.flushall(), lambda: ann.config_get("save"),
                    lambda: rob.incr("user:1"), lambda: rob.mget("user:1", "secret"), rob.client_list):
        with pytest.raises(redis.exceptions.NoPermissionError):
            refused()
    assert ann.keys("*") == rob.keys("*") == list(rob.scan_iter()) == ["user:1"]
    for wrong in ({"username": "ann", "password": "x"}, {"username": "nobody", "password": password("ann")},
                  {"password": password("ann")}, {}):
        with pytest.raises(redis.exceptions.RedisError, match="WRONGPASS|Authentication required"):
            redis.Redis(node.host, node.port, **wrong).incr("user:1")
    assert {client["user"] for client in eve.client_list()} >= {"eve", "ann", "rob"}
    assert node.count("user:1") == 1


def test_redis_cli(node):
    def ask(*words: str) -> str:
        run = subprocess.run([needs("redis-cli"), "-p", str(node.port), "--no-auth-warning", *words],
                             capture_output=True, text=True, timeout=20, check=False, env=clean_environment())
        return run.stdout.strip()
    assert ask("incr", "a") == NOAUTH.decode()[1:].strip()
    assert ask("-a", password("default"), "incr", "a") == "1"
    assert ask("--user", "ann", "--pass", password("ann"), "incr", "user:1") == "1"
    assert ask("-3", "--user", "rob", "--pass", password("rob"), "incr", "user:1").startswith("NOPERM")


def test_http(node):
    stranger, ann, rob = Http(node.host, node.port), http_as(node, "ann"), http_as(node, "rob")
    assert [stranger.get(path).status for path in ("/ping", "/livez", "/readyz")] == [200, 200, 200]
    refused = stranger.post("/increment", {})
    assert refused.status == 401 and refused.headers["Content-Type"] == "application/problem+json"
    assert refused.headers["WWW-Authenticate"].startswith("Basic realm=")
    assert ann.post("/v1/counters/user:1/increment", {}).json["value"] == 1
    assert ann.post("/v1/counters/secret/increment", {}).status == 403
    assert rob.get("/v1/counters/user:1").json["value"] == 1 and rob.get("/metrics").status == 200
    assert rob.post("/v1/counters/user:1/increment", {}).status == 403
    assert node.http.post("/increment", {}).json["count"] == 1
    assert [one["name"] for one in rob.get("/v1/counters").json["counters"]] == ["user:1"]
    assert Http(node.host, node.port, login=("ann", "x")).get("/peers").status == 401


def test_every_route_has_its_right(node):
    """An admin is refused nowhere, a stranger everywhere but where health is asked for."""
    eve, stranger = http_as(node, "eve"), Http(node.host, node.port, 30)
    for method, path in CONTRACT.operations:
        target = path.replace("{name}", "a").replace("{node}", "nobody")
        if path == "/v1/cluster/leave":
            target += "?unknown=1"  # it is known who asks, and the query is refused
        is_open = path in ("/", "/ping", "/livez", "/readyz", "/readyz/synced", "/readyz/strict", "/readyz/primary")
        assert stranger(method, target).status == (200 if is_open else 401), (method, path)
        assert eve(method, target, b"" if method in ("POST", "PUT") else None).status not in (401, 403), (method, path)


def test_only_an_admin_accepts_usage_and_the_log_names_the_user(node):
    statuses = [http_as(node, name).post("/v1/cluster/accept-usage").status for name in ("rob", "ann", "eve")]
    assert statuses == [403, 403, 200]
    eventually(lambda: node.log_lines(r"\beve\b.*accept-usage|accept-usage.*\beve\b"))


def test_a_password_in_a_browser_does_not_help_foreign_pages(node):
    """The browser sends it along with whatever a page sends."""
    answer = node.http.post("/increment", "{}", Origin="https://evil.example")
    assert answer.status == 403 and "WWW-Authenticate" not in answer.headers
    assert node.http.post("/increment", {}, Origin=f"http://{node.host}:{node.port}").json["count"] == 1


def test_command_line(node, tmp_path):
    file = tmp_path / "password"
    file.write_text(password("ann") + "\n")

    def ask(*words: str, **environment: str) -> tuple[int, str, str]:
        run = subprocess.run([QUIPU, *words], capture_output=True, text=True, timeout=20, check=False,
                             env=clean_environment({"NODE_ID": node.id, **environment}), stdin=subprocess.DEVNULL)
        return run.returncode, run.stdout, run.stderr
    login = ("--user", "ann", "--password-file", str(file))
    assert ask("incr", "user:1", "2", *login) == (0, "2\n", "")
    assert ask("get", "user:1", QUIPU_USER="ann", QUIPU_PASSWORD_FILE=str(file)) == (0, "2\n", "")
    assert ask("list", *login)[0] == 0
    for words, status, complaint in (
            (("get", "user:1"), 1, "401"), (("get", "x", *login), 1, "403"), (("verify", *login), 1, "403"),
            (("get", "x", "--user", "ann"), 2, "--password-file"), (("get", "x", "--user"), 2, "value is missing"),
            (("get", "x", "--password-file", str(file)), 1, "401"),
            (("get", "x", "--user", "ann", "--password-file", "/nowhere"), 1, "/nowhere")):
        result = ask(*words)
        assert result[0] == status and complaint in result[2] and result[2].count("\n") == 1, result


def test_hash_password():
    one, other = hash_of("secret"), hash_of("secret")
    assert one != other and re.fullmatch(r"\$y\$[./0-9A-Za-z]+\$[./0-9A-Za-z]+\$[./0-9A-Za-z]{43}", one)
    for wrong in ("", "\n", "x" * 512, "a\0b"):
        run = subprocess.run([QUIPU, "hash-password"], input=wrong, capture_output=True, text=True, timeout=20,
                             check=False, env=clean_environment())
        assert (run.returncode, run.stdout, run.stderr.count("\n")) == (1, "", 1), run


# --- the file

@pytest.mark.parametrize("line, reason", [
    ("ann writer user: secret-password", "hash"), ("ann chief * HASH", "role"), ("ann writer * HASH more", "four"),
    ("eve reader * HASH", "earlier"), ("ann writer HASH", "four"), ("ann writer user:* HASH", "contains *")])
def test_a_bad_line_ends_the_start(cluster, users_text, line, reason):
    """With exit status 2 and one line that says where it is, and nothing that may be secret."""
    rows = users_text.splitlines()[:3]  # eve's is the last
    file = cluster.folder / "users"
    file.write_text("\n".join([*rows, line.replace("HASH", rows[2].split()[3])]))
    node = cluster.new("--users-file", file).start(wait=False)
    assert node.wait_end() == 2
    complaint, = node.log_text().splitlines()
    assert f"{file}, line 4: " in complaint and reason in complaint
    assert "secret-password" not in complaint and rows[2].split()[3] not in complaint
    assert not node.data.exists()


def test_a_file_that_is_not_there_ends_the_start(cluster):
    for path in ("/nowhere/users", cluster.folder, "/dev/null"):
        node = cluster.new("--users-file", path).start(wait=False)
        assert node.wait_end() == 2 and str(path) in node.log_text() and node.log_text().count("\n") == 1


# --- as Redis does it

STORY = [command.split() for command in """
    PING
    NONSENSE
    GET
    GET a
    HELLO
    HELLO 3
    HELLO 4
    HELLO 3 NONSENSE
    EXEC
    MULTI
    ACL WHOAMI
    SUBSCRIBE a
    RESET
    AUTH
    AUTH x
    AUTH ann x
    AUTH nobody x
    AUTH a b c
    HELLO 2 AUTH ann x
    HELLO 2 AUTH ann
    AUTH ann ann-opens-sesame
    AUTH ann x
    ACL WHOAMI
    GET user:1
    GET other
    MGET user:1 other
    SET other 1
    CONFIG GET save
    CLIENT LIST
    CLIENT KILL USER nobody
    SLOWLOG GET
    MULTI
    GET other
    EXEC
    RESET
    GET user:1
    AUTH default-opens-sesame
    ACL WHOAMI
    AUTH rob rob-opens-sesame
    ACL WHOAMI
    GET user:1
    INCR user:1
    QUIT
""".strip().splitlines()]


def test_same_replies_as_redis(node, redis_port):
    admin = Raw("127.0.0.1", redis_port)
    for name, rules in (("ann", "~user:* ~page:* +@all -@admin"), ("rob", "~user:* +@read +@connection +acl|whoami"),
                        ("default", "~* +@all")):
        assert admin.ask("ACL", "SETUSER", name, "on", "resetpass", ">" + password(name), *rules.split()) == b"+OK\r\n"
    servers = [Raw("127.0.0.1", redis_port), Raw(node.host, node.port)]
    try:
        for command in STORY:
            theirs, ours = (server.ask(*command) for server in servers)
            assert ours == theirs, command
        for broken in (b"*11\r\n", b"*100\r\n", b"*1\r\n$16385\r\n", b"*2\r\n$4\r\nAUTH\r\n$20000\r\n"):
            theirs, ours = (end_of(host, port, broken) for host, port in
                            (("127.0.0.1", redis_port), (node.host, node.port)))
            assert ours == theirs and ours.startswith(b"-ERR Protocol error: unauthenticated"), broken
    finally:
        assert admin.ask("ACL", "SETUSER", "default", "nopass") == b"+OK\r\n"


def end_of(host: str, port: int, sent: bytes) -> bytes:
    """All that comes until the other side closes the connection."""
    with socket.create_connection((host, port), 30) as connection:
        connection.sendall(sent)
        return b"".join(iter(lambda: connection.recv(65536), b""))


# --- beside others

def test_what_follows_a_login_waits_for_it(node):
    """Also when all of it comes at once, and whatever protocol it is."""
    client = Raw(node.host, node.port)
    commands = [("AUTH", "ann", password("ann")), ("INCR", "user:1"), ("MGET", *["user:1"] * 100),
                ("AUTH", "ann", "x"), ("INCR", "user:1"), ("RESET",), ("INCR", "user:1")]
    client.socket.sendall(b"".join(map(encode, commands)))
    replies = [read_reply(client.stream) for _ in commands]
    assert replies[:2] + replies[3:] == [b"+OK\r\n", b":1\r\n", WRONGPASS, b":2\r\n", b"+RESET\r\n", NOAUTH]
    client.close()


def test_strangers_have_limits(node):
    """A client that does not log in is disconnected, whether or not it reads its replies."""
    with Canary(node) as canary:
        assert end_of(node.host, node.port, b"*100\r\n").startswith(b"-ERR Protocol error: unauthenticated")
        for reads in (True, False):
            with socket.create_connection((node.host, node.port), 30) as stranger:
                reader = threading.Thread(target=drain, args=(stranger,))
                if reads:
                    reader.start()
                sent = 0
                with pytest.raises(ConnectionError):
                    for _ in range(60000):  # ten million
                        sent += stranger.send(b"PING\r\n" * 167)
                assert sent < 8 << 20  # what the sockets hold, too
                if reads:
                    reader.join()
            assert node.memory_bytes() - canary.memory < (32 << 20) * SLOW
        assert len(node.log_lines("too much data before authentication")) == 2


def drain(connection: socket.socket) -> None:
    try:
        while connection.recv(1 << 20):
            pass
    except OSError:
        pass


def test_time_to_log_in(node):
    """30 s, over HTTP too. Who has logged in may be silent for longer."""
    began = time.monotonic()
    ann, stranger = Raw(node.host, node.port), Raw(node.host, node.port, timeout=60 * SLOW)
    web, probe = http_as(node, "rob"), node.connect(60 * SLOW)
    assert ann.ask("AUTH", "ann", password("ann")) == b"+OK\r\n" and stranger.ask("PING") == NOAUTH
    assert web.get("/peers").status == 200
    probe.sendall(b"GET /peers HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert probe.recv(65536).startswith(b"HTTP/1.1 401")
    assert stranger.stream.read() == b"" and probe.recv(1) == b""
    assert TIME_TO_LOG_IN_S - 1 <= time.monotonic() - began < (TIME_TO_LOG_IN_S + 3) * SLOW
    pass_time(2)
    assert ann.ask("INCR", "user:1") == b":1\r\n"
    connection = web._connection
    assert web.get("/peers").status == 200 and web._connection is connection
    ann.close()


def test_many_wrong_passwords(node):
    """They wait for each other, and keep up neither the others' work nor who was here before."""
    with Canary(node) as canary:
        assert redis_as(node, "ann").incr("user:1") == 1
        answers, guessers = canary.answers, [Raw(node.host, node.port, timeout=120 * SLOW) for _ in range(200)]
        for number, guesser in enumerate(guessers):
            guesser.send("AUTH", "ann", f"guess {number}")
        assert redis_as(node, "ann").incr("user:1") == 2
        assert http_as(node, "ann").get("/v1/counters/user:1").json["value"] == 2
        answered = select.select([guesser.socket for guesser in guessers], [], [], 0)[0]
        replies = [guesser.read() for guesser in guessers]
        checked_first = [guesser.socket in answered for guesser, reply in zip(guessers, replies) if reply == WRONGPASS]
        assert sum(checked_first) < len(checked_first) / 3, "the valid logins waited for the guesses"
        assert set(replies) <= {WRONGPASS, b"-ERR too many concurrent logins, try again\r\n"}
        assert canary.answers - answers > 100
        for guesser in guessers:
            guesser.close()


def test_a_user_hears_of_his_counters_only(node):
    eve, ann = redis_as(node, "eve"), redis_as(node, "ann")
    eve.config_set("notify-keyspace-events", "KEA")
    listener = ann.pubsub(ignore_subscribe_messages=True)
    listener.psubscribe("*")
    listener.subscribe("__keyspace@0__:secret")
    eventually(lambda: eve.pubsub_numpat() == 1 and eve.pubsub_numsub("__keyspace@0__:secret")[0][1] == 1, 5)
    eve.incr("secret")
    eve.incr("user:1")
    heard = [message["channel"] for message in itertools.islice(listener.listen(), 2)]
    assert heard == ["__keyspace@0__:user:1", "__keyevent@0__:incrby"]
    listener.close()


def memory_has(pid: int, secret: bytes, excluded: int = 0) -> bool:
    """Whether the process holds these bytes anywhere that it can write to, outside the mapping at that address."""
    with open(f"/proc/{pid}/mem", "rb", 0) as memory:
        for row in Path(f"/proc/{pid}/maps").read_text().splitlines():
            first, last = (int(part, 16) for part in row.split()[0].split("-"))
            if "w" not in row.split()[1] or first == excluded:
                continue
            try:
                memory.seek(first)
                if secret in memory.read(last - first):
                    return True
            except (OSError, ValueError):  # a part that cannot be read
                continue
    return False


def test_key_of_cached_logins_stays_out_of_core_dumps_and_swap(node):
    if redis_as(node, "eve").info("memory")["mem_allocator"] != "jemalloc":
        pytest.skip("a sanitizer ignores mlock")
    for _ in range(2):  # verified in the pool, and then recognized by a worker
        assert redis_as(node, "ann").ping()
    maps = Path(f"/proc/{node.pid}/smaps").read_text()
    mappings = re.findall(r"^(\w+)-\w+ .*?^VmFlags:(.*?)$", maps, re.MULTILINE | re.DOTALL)
    [address] = [int(start, 16) for start, flags in mappings if {"lo", "dd"} <= set(flags.split())]
    with open(f"/proc/{node.pid}/mem", "rb", 0) as memory:
        memory.seek(address)
        key = memory.read(32)
    assert len(set(key)) > 16
    for pad in 0, 0x36, 0x5c:  # of HMAC
        assert not memory_has(node.pid, bytes(byte ^ pad for byte in key), excluded=address)


def test_passwords_are_not_kept(node):
    """After a login, right or wrong, in whatever form, no copy is left in the node's memory or log."""
    secrets = [password("ann"), "wrong-and-long-password"]
    web = http_as(node, "ann")
    assert web.get("/peers").status == 200
    encoded = web.headers["Authorization"].split()[1]
    assert memory_has(node.pid, encoded.encode())  # as long as the connection lasts; and the search works
    web.close()
    client = Raw(node.host, node.port)
    for secret in secrets:
        client.ask("AUTH", "ann", secret)
        client.ask("HELLO", "3", "AUTH", "ann", secret)
        client.socket.sendall(f"AUTH ann {secret}\r\n".encode())
        client.read()
        for byte in encode(("AUTH", "ann", secret)):
            client.socket.sendall(bytes([byte]))
        client.read()
    for secret in [encoded, *secrets]:
        eventually(lambda secret=secret: not memory_has(node.pid, secret.encode()), 5, f"{secret} is gone")
        assert secret not in node.log_text()
    client.close()


def test_prefixes_apply_to_the_names_of_hashes_in_every_database(node):
    node.redis(db=1).hset("secret", "user:field", 1)
    ann = Raw(node.host, node.port)
    ann.ask_all([("AUTH", "ann", password("ann")), ("SELECT", "1")])
    assert ann.ask("HINCRBY", "user:1", "any", "1") == b":1\r\n"
    for command in ("HGET secret user:field", "HSCAN secret 0", "COPY secret user:2", "RENAME user:1 secret",
                    "ZUNIONSTORE user:2 2 user:3 secret", "ZUNIONSTORE secret 1 user:3", "SADD secret a",
                    "SUNION user:3 secret", "SINTERCARD 2 user:3 secret", "ZDIFF 1 secret", "SDIFFSTORE secret user:3",
                    "SINTERSTORE user:2 secret", "ZRANGESTORE user:2 secret 0 1", "SMOVE user:3 secret a",
                    "SSCAN secret 0", "PFCOUNT user:3 secret", "PFMERGE user:3 secret", "QUIPU.PFDUMP secret"):
        assert ann.ask(*command.split()).startswith(b"-NOPERM"), command
    assert ann.ask("ZUNIONSTORE", "user:2", 1, "user:3", "WEIGHTS", 2) == b":0\r\n"
    assert ann.ask("SINTERCARD", 1, "user:3", "LIMIT", 2) == b":0\r\n"
    assert ann.ask("KEYS", "*") == b"*1\r\n$6\r\nuser:1\r\n"
    ann.close()
    rob = http_as(node, "rob")
    assert rob.get("/v1/hashes?db=1").json == {"hashes": [{"name": "user:1", "length": 1}]}
    assert rob.get("/v1/hashes/secret/fields/user:field?db=1").status == 403
    assert rob.post("/v1/hashes/user:1/fields/any/increment?db=1").status == 403
