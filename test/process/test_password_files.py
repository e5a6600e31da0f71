# SPDX-License-Identifier: Apache-2.0
"""Password files as editors save them."""
import subprocess

from cluster import QUIPU
from support.recordings import recorded_literal
from test_cli import fails, out

PASSWORD, BOM = b"correct horse", b"\xef\xbb\xbf"
FILES = [BOM + PASSWORD + b"\r\n", PASSWORD + b" \n", BOM + PASSWORD + b"\t", b"# for the app\n\n" + PASSWORD,
         PASSWORD + b"\nnotes\n"]


def hash_of(text):
    return subprocess.run([QUIPU, "hash-password"], input=text, capture_output=True, check=True).stdout.decode()


def start_with_hashes(cluster, hashes):
    """User number n has the nth hash."""
    users = cluster.folder / "users"
    users.write_text("".join(f"{number} writer * {hashed}" for number, hashed in enumerate(hashes)))
    return cluster.new("--users-file", users).start()


def increment_as(cluster, user, text):
    path = cluster.folder / "password"
    path.write_bytes(text)
    return "incr", "a", "--user", user, "--password-file", path


def test_bom_blanks_and_comments_are_ignored(cluster):
    node = start_with_hashes(cluster, [hash_of(BOM + b"# for the app\r\n" + PASSWORD + b"\r\n")])
    for count, text in enumerate([PASSWORD, *FILES], 1):
        assert out(*increment_as(cluster, 0, text), node=node) == f"{count}\n"
    assert "401" in fails(1, *increment_as(cluster, 0, BOM + b"# for the app\nwrong"), node=node)
    assert "UTF-16" in fails(1, *increment_as(cluster, 0, "correct horse".encode("utf-16")), node=node)


def test_an_empty_file_is_reported_if_the_node_requires_a_login(cluster):
    node = start_with_hashes(cluster, [hash_of(PASSWORD)])
    for text in (b"", b"\n\n", BOM + b"\r\n"):
        assert "password: the file is empty" in fails(1, *increment_as(cluster, 0, text), node=node)
    assert out(*increment_as(cluster, 0, b""), node=cluster.new().start()) == "1\n"


def test_a_file_matches_the_hash_that_was_made_of_it(cluster):
    texts = [*FILES, b"#word\nnotes\n"]
    node = start_with_hashes(cluster, [hash_of(text) for text in texts])
    for user, text in enumerate(texts):
        assert out(*increment_as(cluster, user, text), node=node) == f"{user + 1}\n"
    for text in b"# two words\n", b"   \n":
        run = subprocess.run([QUIPU, "hash-password"], input=text, capture_output=True, check=False)
        assert run.returncode == 1 and b"# comment" in run.stderr


def test_a_hash_that_includes_blanks_gets_an_explanation(cluster):
    hashes = recorded_literal("0.2.0", "password_hashes.txt")
    node = start_with_hashes(cluster, [hashes[text] for text in FILES[:3] + FILES[-1:]])
    for user, text in enumerate(FILES[:3]):
        assert "without the blanks or byte order mark" in fails(1, *increment_as(cluster, user, text), node=node)
    assert out(*increment_as(cluster, 3, FILES[-1]), node=node) == "1\n"
