# SPDX-License-Identifier: Apache-2.0
"""Bearer tokens, the password prompt, and the ways to name nodes on the command line."""
import http.client
import os
import pty
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import QUIPU, clean_environment, free_port
from raw_resp import Raw
from support.cli import run_quipu as quipu
from waiting import eventually


def increment(node, token, name="page:a"):
    connection = http.client.HTTPConnection(node.host, node.port, timeout=10)
    connection.request("POST", f"/v1/counters/{name}/increment", headers={"Authorization": f"Bearer {token}"})
    response = connection.getresponse()
    result = response.status, response.read().decode()
    connection.close()
    return result


@pytest.fixture
def guarded(cluster):
    users = cluster.folder / "users"
    assert quipu("create-token", users, "root", "admin").returncode == 0
    token = quipu("create-token", users, "web.eu", "writer", "page:").stdout.strip()
    return cluster.new("--users-file", users).start(), users, token


def test_token_has_its_users_rights_until_it_is_revoked(guarded):
    node, users, token = guarded
    assert token.rpartition(".")[2] not in users.read_text()
    assert increment(node, token)[0] == 200
    assert increment(node, token, "other")[0] == 403
    for wrong in (token + "0", token.replace("web.eu", "root"), "nodot", "a." + "x" * 2000):
        status, body = increment(node, wrong)
        assert status == 401 and "The token is" in body
    users.with_name("token").write_text(f"\ufeff{token}\r\n")
    assert quipu("incr", "page:a", "--node", node.id, "--token-file", users.with_name("token")).stdout == "2\n"
    users.write_text(users.read_text().splitlines()[0])
    os.kill(node.pid, signal.SIGHUP)
    eventually(lambda: increment(node, token)[0] == 401)


def test_token_is_a_redis_password(guarded):
    node, _, token = guarded
    for login in (("AUTH", token), ("AUTH", "web.eu", token), ("HELLO", 3, "AUTH", "default", token)):
        assert Raw(node.host, node.port).ask_all([login, ("ACL", "WHOAMI")])[1] == b"$6\r\nweb.eu\r\n"
    for wrong in ([token + "0"], ["root", token], [token.replace("web.eu", "root")]):
        assert Raw(node.host, node.port).ask("AUTH", *wrong).startswith(b"-WRONGPASS")
    assert node.redis(password=token).config_get("databases") == {"databases": "16"}
    assert eventually(lambda: node.log_lines("login failed.*web.eu"))
    assert token.rpartition(".")[2] not in node.log_text()


def test_password_that_looks_like_a_token_still_works(cluster):
    hashed = subprocess.check_output([QUIPU, "hash-password"], input="web.long-secret-word\n", text=True).strip()
    users = cluster.folder / "users"
    users.write_text(f"default reader * {hashed}\nweb writer * {hashed}\n")
    node = cluster.new("--users-file", users).start()
    for name, expected in 2 * [(None, "default"), ("web", "web")]:  # the second time, from the cache
        assert node.redis(username=name, password="web.long-secret-word").acl_whoami() == expected


def test_refused_token_leaves_the_users_file_unchanged(tmp_path):
    users = tmp_path / "users"
    quipu("create-token", users, "a", "reader")
    before = users.read_text()
    for words, cause in ((["a", "reader"], "already defined"), (["b", "boss"], "role"), (["#b", "reader"], "NAME"),
                         (["b", "reader", "x\ny"], "blanks")):
        run = quipu("create-token", users, *words)
        assert run.returncode != 0 and cause in run.stderr and run.stdout == ""
    assert users.read_text() == before


def test_replaced_token_keeps_its_rights(guarded):
    node, users, old = guarded
    before = users.read_text().replace("web.eu writer page:", "  web.eu\twriter  a:, page:").rstrip() + " # shop\r\n"
    users.write_bytes(before.encode())
    users.chmod(0o604)
    new = quipu("create-token", "--replace", users, "web.eu").stdout.strip()
    assert re.sub(r"\$y\S+ #", "", users.read_bytes().decode()) == re.sub(r"\$y\S+ #", "", before)
    assert users.stat().st_mode & 0o777 == 0o604
    os.kill(node.pid, signal.SIGHUP)
    eventually(lambda: increment(node, old)[0] == 401)
    assert (increment(node, new)[0], increment(node, new, "other")[0]) == (200, 403)
    for words, fields in ((["reader"], "\treader  a:, page: $y"), (["writer", "b:"], "\twriter  b: $y")):
        assert quipu("create-token", users, "web.eu", *words, "--replace").returncode == 0
        assert fields in users.read_text()
    before = users.read_text()
    for words, cause in ((["web.us", "writer"], "no user web.us"), (["web.eu", "admin"], "prefixes")):
        run = quipu("create-token", "--replace", users, *words)
        assert run.returncode == 1 and cause in run.stderr and run.stdout == "" and users.read_text() == before


def test_concurrent_changes_of_the_users_file_are_all_kept(tmp_path):
    users = tmp_path / "users"
    quipu("create-token", users, "a", "reader")
    commands = [words for number in range(4) for words in (["--replace", "a"], [f"b{number}", "reader"])]
    with ThreadPoolExecutor(len(commands)) as pool:
        assert {run.returncode for run in pool.map(lambda words: quipu("create-token", users, *words), commands)} == {0}
    assert sorted(line.split()[0] for line in users.read_text().splitlines()) == ["a", "b0", "b1", "b2", "b3"]


def test_user_is_prompted_for_the_password_only_on_a_terminal(guarded):
    node, _, token = guarded
    words = ["incr", "page:a", "--node", node.id, "--user", "web.eu"]
    assert quipu(*words).returncode == 2
    keyboard, terminal = pty.openpty()
    with subprocess.Popen([QUIPU, *words], stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          env=clean_environment()) as client:
        assert client.stderr.read(10) == b"password: "
        os.write(keyboard, token.rpartition(".")[2].encode() + b"\n")
        assert client.communicate(timeout=30)[0] == b"1\n"
    os.close(keyboard)
    os.close(terminal)


def test_node_takes_urls_and_lists(cluster):
    node, = cluster.start(1)
    dead = f"localhost:{free_port()}"
    assert quipu("incr", "a", "--node", f"{dead}, http://{node.id}/").stdout == "1\n"
    assert quipu("incr", "a", 5, "--node", f"redis://{node.id}/3").stdout == "5\n"
    assert node.redis(db=3).incr("a") == 6
    assert "none of the 2 nodes" in quipu("get", "a", "--node", f"{dead},{dead}").stderr
    assert quipu("get", "a", "--node", f"https://{node.id}").returncode == 1
    for verb in (["leave"], ["drain", "a"]):
        assert quipu(*verb, "--node", f"{dead},{node.id}").returncode == 2
    run = quipu("get", "a", "--node", f"redis://:sesame@{node.id}")
    assert "sesame" not in run.stderr and "--password-file" in run.stderr
