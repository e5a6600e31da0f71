# SPDX-License-Identifier: Apache-2.0
"""The options of the client subcommands: variables, the config file, patterns, TTLs and the help."""
import json
import re
import shlex
import socket
import subprocess

import pytest

from certificates import Authority
from cluster import QUIPU, clean_environment, free_port
from programs import needs
from sharding import start_shards
from test_cli import fails, on_terminal, out, quipu
from test_users import hash_of
from waiting import eventually

NAMES = ["usage:1:acme", "usage:2:acme", "usage:2:beta", "usage:10:beta", "acme", "ip:[::1]", "ip:1", "a*b", "a*bc",
         "axb", "q?x", "qqx", "ü:acme"]
PATTERNS = ["*:acme", "usage:*", "usage:?:*", "*:[12]:[^a]*", "*acme*", r"ip:\[*", r"a\*b", "??:acme", "*[", "[z-t]*e"]


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls"))


@pytest.fixture
def node(cluster):
    return cluster.new().start()


def subcommands() -> list[str]:
    return re.findall(r"^  (\S+)", out("help").split("verbs:\n")[1].split("\n\n")[0], re.MULTILINE)


# --- variables and the config file

def test_every_client_variable_acts_like_its_flag(cluster, authority, tmp_path):
    """Each option is moved to its variable in turn, in a command that cannot succeed without it."""
    server, client = authority.vouch("node"), authority.vouch("client", "clientAuth")
    users, password, token, config = (tmp_path / name for name in ("users", "password", "token", "config"))
    users.write_text(f"ann writer * {hash_of('sesame')}\n")
    password.write_text("sesame")
    token.write_text("ann.sesame")
    node = cluster.new("--users-file", users, "--tls-cert", server.cert, "--tls-key", server.key, "--tls-ca",
                       authority.ca, "--tls-client-auth", "required").start(wait=False)
    config.write_text(f"node-id {node.id}\ntls-cert {server.cert}\ntls-ca {authority.ca}\n")
    identity = {"--tls-cert": client.cert, "--tls-key": client.key}
    commands = [{"--node": node.id, "--tls-ca": authority.ca, "--user": "ann", "--password-file": password, **identity},
                {"--config": config, "--token-file": token, **identity}]
    variables = dict(re.findall(r"^  (--[a-z-]+)(?:.|\n   )*?\((QUIPU_\w+)", out("help"), re.MULTILINE))
    assert set(variables) == {"--tls", *commands[0], *commands[1]}
    eventually(lambda: node.log_lines("listening on"), 10)
    count = 0
    for command in commands:
        for moved in [[], *([flag] for flag in command), list(command)]:
            flags = [f"{flag}={value}" for flag, value in command.items() if flag not in moved]
            count += 1
            assert out("incr", "a", *flags, environment={variables[flag]: str(command[flag]) for flag in moved}) == \
                f"{count}\n", moved


def first_bytes(*words, **environment) -> bytes:
    """What a server receives from the command."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(20)
        address = f"127.0.0.1:{server.getsockname()[1]}"
        with subprocess.Popen([QUIPU, "get", "a", "--node", address, *words], stderr=subprocess.DEVNULL,
                              env=clean_environment({name: str(value) for name, value in environment.items()})):
            with server.accept()[0] as connection:
                return connection.recv(3)


def test_any_tls_option_keeps_the_token_out_of_plain_text(authority, tmp_path):
    client, handshake = authority.vouch("client", "clientAuth"), b"\x16\x03"
    (tmp_path / "token").write_text("ann.sesame")
    (tmp_path / "config").write_text(f"tls-cert {client.cert}\n")
    login = ["--token-file", tmp_path / "token"]
    for variables in ({"QUIPU_TLS_CA": authority.ca}, {"QUIPU_TLS_CERT": client.cert, "QUIPU_TLS_KEY": client.key},
                      {"QUIPU_CONFIG": tmp_path / "config"}, {"QUIPU_TLS": "yes"}):
        assert first_bytes(*login, **variables).startswith(handshake), variables
    assert first_bytes("--tls-ca", authority.ca, QUIPU_TLS=0).startswith(handshake)
    assert first_bytes(QUIPU_TLS_CA=authority.ca, QUIPU_TLS=0) == first_bytes(QUIPU_TLS_CA="") == b"GET"
    address = ["--node", f"localhost:{free_port()}"]
    assert "QUIPU_TLS: " in fails(2, "get", "a", *address, environment={"QUIPU_TLS": "enabled"})
    assert "QUIPU_TLS_KEY: also" in fails(2, "get", "a", *address, environment={"QUIPU_TLS_KEY": "k"})


def test_address_comes_from_the_first_source_that_has_one(tmp_path):
    ports = [free_port() for _ in range(5)]
    (tmp_path / "flag").write_text(f"port {ports[1]}\n")
    (tmp_path / "variable").write_text(f"listen 127.0.0.1:{ports[4]}\n")
    sources = [("--node", f"localhost:{ports[0]}"), ("--config", tmp_path / "flag"),
               ("QUIPU_NODE", f"localhost:{ports[2]}"), ("NODE_ID", f"localhost:{ports[3]}"),
               ("QUIPU_CONFIG", tmp_path / "variable")]
    for first, port in enumerate(ports):
        flags = [f"{name}={value}" for name, value in sources[first:] if name.startswith("-")]
        variables = {name: str(value) for name, value in sources[first:] if not name.startswith("-")}
        assert f":{port}: Connection refused" in fails(1, "peers", *flags, environment=variables)
    (tmp_path / "flag").write_text("\nnode-id a b\n")
    assert "flag, line 2: node-id" in fails(2, "peers", "--config", tmp_path / "flag")


def test_own_address_variable_does_not_affect_a_node(cluster, node):
    other = cluster.new(environment={"QUIPU_NODE": node.id}).start()
    assert other.log_lines("unknown variable") == [] and list(other.members()) == [other.id]


def test_packaged_config_is_used_unless_a_node_has_the_default_address(tmp_path):
    """In a network namespace of its own, with its own /etc."""
    needs("ip")
    namespaces = ["unshare", "--mount", "--net"]
    if subprocess.run([*namespaces, "true"], check=False).returncode != 0:
        pytest.skip("namespaces are not available")
    (tmp_path / "etc" / "quipu").mkdir(parents=True)
    (tmp_path / "etc" / "hosts").write_text("127.0.0.1 localhost\n")
    (tmp_path / "etc" / "quipu" / "quipu.conf").write_text("node-id 127.0.0.2:9000\n")
    script = """ip link set lo up && mount --bind etc /etc || exit
        trap 'kill $pids; wait' EXIT
        serve() {
            "$0" serve --data-dir none --discover off --workers 1 "$@" 2>log & pids="$pids $!"
            until grep -qs 'listening on' log; do kill -0 $! || exit; done; rm log
        }
        serve --config /etc/quipu/quipu.conf; "$0" incr a 5; serve; "$0" incr a; "$0" get a --node 127.0.0.2:9000"""
    run = subprocess.run([*namespaces, "bash", "-c", script, QUIPU], cwd=tmp_path, capture_output=True, text=True,
                         timeout=30, check=False, env=clean_environment())
    assert run.stdout.split() == ["5", "1", "5"], run


# --- patterns

def listed(node, *words) -> set[str]:
    return {json.loads(line)["name"] for line in out(*words, "--json", node=node).splitlines()}


def test_list_matches_like_keys(node):
    node.redis().mset(dict.fromkeys(NAMES, 1))
    for name in NAMES:
        node.redis(db=1).hset(name, "f", 1)
        node.redis(db=2).hset("h", name, 1)
    for pattern in PATTERNS:
        expected = {name.decode() for name in node.redis().keys(pattern)}
        for words in (["list"], ["hashes", "--db", 1], ["list", "--hash", "h", "--db", 2]):
            assert listed(node, *words, "--match", pattern) == expected, (words, pattern)
    assert listed(node, "list", "*:acme") == {"usage:1:acme", "usage:2:acme", "ü:acme"}
    assert listed(node, "list", "usage:?*:b*") == {"usage:2:beta", "usage:10:beta"}
    assert on_terminal("list", "*:nobody", node=node) == ""
    assert "not both" in fails(2, "list", "a", "--match", "b", node=node)


def test_list_still_takes_any_prefix_literally(node):
    node.redis().mset(dict.fromkeys(NAMES, 1))
    node.redis().hset("views", "f", 1)
    assert listed(node, "list", "ip:[::1]") == {"ip:[::1]"} and listed(node, "list", "q?") == {"q?x"}
    assert listed(node, "list", "a**") == {"a*b", "a*bc"} and listed(node, "list", "a*b") == {"a*b", "a*bc", "axb"}
    assert "--match" in fails(0, "list", "usage:?", node=node)
    assert "hashes are not shown" in fails(0, "list", "*ews", node=node)


@pytest.mark.parametrize("words", [["*:acme"], ["--match", "usage:?:acme"]])
def test_watch_and_top_take_patterns(node, words):
    client = node.redis()
    with subprocess.Popen([QUIPU, "watch", *words, "--node", node.id], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          env=clean_environment()) as watch, \
         subprocess.Popen([QUIPU, "top", *words, "--node", node.id, "--json"], stdout=subprocess.PIPE,
                          env=clean_environment()) as top:
        def write_until_top_ends() -> bool:
            client.pipeline().incr("usage:1:beta").hincrby("usage:h", "f").incr("usage:1:acme").execute()
            return top.poll() is not None
        try:
            eventually(write_until_top_ends, 20)
        finally:
            top.kill()
            watch.kill()
        assert [row["name"] for row in json.loads(top.stdout.read())] == ["usage:1:acme"]
        assert {line.split()[0] for line in watch.stdout} == {b"usage:1:acme"} and watch.stderr.read() == b""


# --- TTLs

def test_set_and_incr_take_durations(node):
    node.wait_ready()
    for words, ttl_s in (("set a 5 2h", 7200), ("set b 5 3600000", 3600), ("set c 5 --ttl 1h30m", 5400),
                         ("incr d --ttl 1d", 86400), ("incr e 5 --ttl=2h --id x", 7200),
                         ("incr --hash f x --ttl 1h", 3600)):
        out(*words.split(), node=node)
        assert ttl_s - 600 < node.redis().ttl(re.search(r" ([a-f]) ", words)[1]) <= ttl_s, words
    for words, cause in (("incr g --ttl 60", "needs a unit"), ("incr g --ttl soon", "soon"),
                         ("set g 1 1s --ttl 1s", "not both"), ("get g --ttl 1s", "does not apply")):
        assert cause in fails(2, *words.split(), node=node)
    assert "ttl_ms" in fails(1, "incr", "g", "--ttl", "0s", node=node) and not node.redis().exists("g")


# --- long tables

def assert_one_table(node, *words, rows):
    lines = on_terminal(*words, node=node, environment={"NO_COLOR": "1"}).split("\r\n")[:-1]
    lines = [line.split("\x1b[K")[-1] for line in lines]  # after any progress display
    assert [line.startswith("NAME ") for line in lines] == [True] + [False] * rows
    return {re.match(r"\S+ +", line).end() for line in lines}  # where the second column starts


def test_table_of_many_pages_has_one_heading(node):
    pipeline = node.redis().pipeline(transaction=False)
    pipeline.mset({f"n:c{i % 10}:{i}": i for i in range(12000)} | {"n:c7:" + "long" * 9: 1})
    pipeline.hset("fields", mapping={f"f{i}": i for i in range(500)})
    for i in range(1100):
        pipeline.hset(f"h:{i}", "f", 1)
    pipeline.execute()
    for words, rows in [("list *:c7:* --types all", 1201), ("list *:c7:*", 1201), ("hashes h:", 1100),
                        ("list --hash fields", 500), ("get fields --types all", 500)]:
        assert len(assert_one_table(node, *words.split(), rows=rows)) == 1, words
    assert_one_table(node, "list", "n:", rows=12001)


def test_table_of_several_shards_has_one_heading(cluster):
    node = start_shards(cluster, 2, 1)[0].nodes[0]
    for name in ("{a}", "{b}:longer"):
        out("incr", name, node=node)
    assert len(assert_one_table(node, "list", rows=2)) == 1


# --- help

def test_help_fits_80_columns_and_has_examples():
    for words in [[], *([name] for name in subcommands())]:
        text = out("help", *words)
        assert max(map(len, text.splitlines())) <= 80, words
        if words:
            examples = text.split("examples:\n")[1].split("\n\n")[0]
            assert all(f"quipu {words[0]}" in line for line in examples.splitlines())
            assert [flag for flag in shlex.split(examples) if flag.startswith("--") and f"\n  {flag}" not in text] == []
    assert len(re.findall(r"^[a-z ]+ settings:$", out("help", "serve"), re.MULTILINE)) >= 8


def test_overview_shows_how_to_form_a_cluster_and_to_limit_a_rate(node):
    needs("curl")
    needs("redis-cli")
    text = out("help")
    assert re.search(r"NODE_ID=\S+ PEERS=\S+ quipu serve", text) and "Rate limits" in text
    over_http, over_redis = (subprocess.check_output(shlex.split(command.replace("8000", str(node.port))), text=True,
                                                     env=clean_environment({"no_proxy": "*"}))
                             for command in re.findall(r"^  ((?:curl|redis-cli) .*)", text, re.MULTILINE))
    assert json.loads(over_http)["remaining"] == 99 and over_redis.split()[:2] == ["1", "98"]


def test_help_lists_exactly_the_options_that_apply(tmp_path):
    options = {"--hash": ["h"], "--db": [1], "--id": ["x"], "--ttl": ["1s"], "--match": ["*"], "--check": [],
               "--replace": []}
    nobody = {"QUIPU_NODE": f"localhost:{free_port()}"}
    for name in set(subcommands()) - {"serve"}:
        text = out("help", name)
        for flag, value in options.items():
            run = quipu(name, flag, *value, environment=nobody, cwd=tmp_path)
            is_refused = b"does not apply" in run.stderr or b"unknown" in run.stderr
            assert is_refused == (f"\n  {flag} " not in text), (name, flag, run)
    assert "--node" not in out("help", "restore") and "--json" not in out("help", "export")


def test_summary_of_a_single_member(node):
    assert out("verify", node=node).splitlines()[-1] == "equal: the node is the only member"
