# SPDX-License-Identifier: Apache-2.0
"""import and export: files as people save them, round trips, and copies from a real Redis."""
import csv
import http.server
import json
import threading

import pytest

from certificates import Authority
from cluster import free_port
from support.primary import agreed_primary
from support.redis_source import NAMES, contents, expiries, redis_server
from test_cli import fails, out, quipu
from test_users import hash_of

A_IS_ONE = [b"\xef\xbb\xbfa\t1\n", b"a\t1\r\n", b"name\tvalue\na\t1", b"a\t1 \n", b"a,1", b'"a";"1,00"\r\n;\r\n',
            b'"a"\t"1"', b"key,count\ra, +1\r", b"sep=;\na;1", b"Report,,\n,,\n,Value,Name\n,1,a\n",
            "a\t1\r\n".encode("utf-16"), "\ufeffa,1".encode("utf-16-be"),
            b'\n{"name":"a","value":1.0,"ttl_ms":null}\r\n',
            b'{"name":"a","value":1,"value_string":"1"}', b"name,value\na,2\nname,value\na,-1\n", b"a\t1\nb\t0\n",
            b"a,1.000", "name\tvalue\na\xa0\t1".encode(),
            b"name,value,expires_at\na,1,\nb,1,2001-01-01T00:00:00Z", "a\xa0,\u202f1\xa0".encode(), b"a|1",
            b"name\tvalue\texpires_at\tfield\na\t1\t\\N\t\\N\n", b'name,value,db,ttl_ms,field\n"a",1,NULL,\\N,\\N',
            b'[{"name":"a","value":1}]\n', b'\xef\xbb\xbf\n[\r\n {"name": "a",\r\n "value": 1}\r\n]\r\n[]',
            b'{\n "name": "a",\n "value": 2\n}\n{\n "name": "a",\n "value": -1\n}\n']
ODD_NAMES = [(b"auth0|123,5", b"auth0|123", 5, b""), (b"a,1,b|5", b"a,1,b", 5, b""), (b'"a;1",5', b"a;1", 5, b""),
             (b"auth0|123,0", b"auth0|123", 0, b"name|value"), (b"a|1,500", b"a|1", 500, b"name|value"),
             (b'[{"name":"}\\"]{","value":1}]', b'}"]{', 1, b""), (b"[],1", b"[]", 1, b""),
             ("a,\u22123".encode(), b"a", -3, b""), (b"a\t-1.200000e+03", b"a", -1200, b""),
             (b"a\xc2\xa0\t1", b"a\xc2\xa0", 1, b"spaces"),
             (b"name\tvalue\tdb\n\xc2\xa0a\t1\t0", b"\xc2\xa0a", 1, b"spaces")]
LIST_NAMES = {b'"a"': b"quotes", b"a ": b"spaces", b"caf\xe9": b"not UTF-8", b"tab\tname": b"tab", b'{"a":1}': b"",
              b"# a": b"", b"a,1": b"", b"name": b""}
REFUSED = [(b"a\t1\t60000", 1, "more than two columns"), (b"a\t\t1", 1, "more than two columns"),
           (b"CORP\\ann\t1", 1, "backslash"), (b"a;1\nb;1.000", 2, "thousands"), (b'a,"1,5"', 1, "--decimal comma"),
           (b"a,1.2E+12", 1, "scientific"), (b"a,x\nb,1", 1, "--skip 1"), (b'a,1\n"b,1\nc,1', 2, "not closed"),
           (b"caf\xe9,1", 1, "--encoding"), (b"name,value,ttl\na,1,5", 2, "no unit"), (b"a,%d" % 2**63, 1, "64-bit"),
           (b"name,value,\na,1,234", 2, "beyond"), (b'{"name":"a","value":1,}', 1, "column 23"),
           (b"name,value,expires_at_ms\na,1,1900000000", 2, "unit"), (b"a" * 1025 + b",1", 1, "1024"),
           (b'"a\xc2\xa0",1', 1, "outer spaces"), (b"a|1,234,567", 1, "thousands"),
           (b"name,value\na,\\N", 2, "no value"),
           ("a,1".encode("utf-16-be"), 1, "--encoding"), (b"a,1.234567890123456e+15", 1, "scientific"),
           (b'"a\nb",1', 1, "spans lines")]


def fill(client):
    client.mset({**{name: at for at, name in enumerate(NAMES)}, "min": -2**63, "max": 2**63 - 1})
    client.hset(b"hash\xff", mapping=dict.fromkeys([b"", *NAMES], 0))
    client.hset("large", mapping={at: at for at in range(12000)})
    for name, ttl_ms in (("plain", 900000), ("large", 800000), ("max", 10**15)):
        assert client.pexpire(name, ttl_ms)


@pytest.fixture
def node(cluster):
    return cluster.new().start()


@pytest.fixture
def load(node, tmp_path):
    def run(data, *flags):
        (tmp_path / "input").write_bytes(data)
        return quipu("import", tmp_path / "input", *flags, node=node)
    return run


def test_files_as_people_save_them(node, load):
    for data in A_IS_ONE:
        assert load(data).stderr == b"" and contents(node.redis()) == {b"a": b"1"}, data
        node.redis().flushall()


def test_list_format_keeps_names_verbatim(node, load):
    for name, warning in LIST_NAMES.items():
        run = load(name + b"\t1\n")
        assert node.redis().get(name) == b"1" and warning in run.stderr and bool(warning) == bool(run.stderr), run


def test_delimiters_and_spaces_in_names(node, load):
    for data, name, value, warning in ODD_NAMES:
        run = load(data)
        assert contents(node.redis()) == {name: b"%d" % value}, data
        assert warning in run.stderr and bool(warning) == bool(run.stderr), run
        node.redis().flushall()


def test_skipped_zeros_are_reported(node, load):
    assert load(b"a\t0\n").stdout.startswith(b"0 were added\nskipped 1: adding 0")
    assert json.loads(load(b"a\t0\n", "--json").stdout) == {"added": 0, "zeros": 1}
    assert load(b"a\t0\n", "--set").stdout == b"1 was set\n" and contents(node.redis()) == {b"a": b"0"}


def test_json_array_is_counted_in_items(node, load):
    """It is one line of more than 1 MiB, so line numbers could not resume it."""
    data = json.dumps([{"name": "a" * 500, "value": 1}] * 2500).encode()
    for broken, said in ((data[:-1], b"item 2501: the file ends"), (data[:-2], b"item 2500: the file ends"),
                         (data.replace(b"}, {", b"} {"), b"item 2: "), (b"[\n1]", b"item 1: ")):
        run = load(broken)
        assert run.returncode == 1 and said in run.stderr and node.redis().dbsize() == 0, run
    run = quipu("import", node=node, stdin=None, input=data[:-1])
    assert b"items 1 to 2000 were added; resume with --skip 2000" in run.stderr
    assert load(data, "--skip", 2000).stdout == b"500 were added\n" and node.count("a" * 500) == 2500


def test_invalid_file_writes_nothing(node, load):
    for data, line, cause in REFUSED:
        run = load(data)
        assert run.returncode == 1 and b"line %d: " % line in run.stderr and cause.encode() in run.stderr, (data, run)
    assert b"several databases" in load(b"name,value,db\na,1,1\na,1,2", "--db", 0).stderr
    assert node.redis().dbsize() == 0


def test_options(node, load):
    data = b"name,value,TTL (s)\na,1,\n\xe9,2,900\n"
    for flags, said in (("--dry-run", b"2 would be added"), ("--json", b'{"added":2}'), ("--set", b"2 were set"),
                        ("--skip=2", b"1 was added"), ("--match=x*", b"0 were added")):
        assert load(data, "--encoding", "windows-1252", flags).stdout == said + b"\n"
    assert node.redis().mget("a", "é") == [b"1", b"4"] and 800 < node.redis().ttl("é") <= 900
    assert "unknown option" in fails(2, "import", "--sett", node=node)
    assert "No such file" in fails(1, "import", "--", "--set", node=node)


def test_other_sources_get_advice(node, load, tmp_path):
    with redis_server(tmp_path) as (source, url):
        source.save()
        assert "write redis://" in fails(1, "import", url.removeprefix("redis://"), node=node)
    assert "a Redis dump" in fails(1, "import", tmp_path / "dump.rdb", node=node)
    assert b"quipu restore" in load(quipu("backup", node=node).stdout).stderr
    assert load(b"REDIS0010\t1\n").returncode == 0


def test_refused_row_leaves_the_key_alone(node, load):
    node.redis().set("a", 1)
    for row in (b"a,f,1,900000", b"a,,%d,900000" % (2**63 - 1)):
        assert b"line 2: a was not added" in load(b"name,field,value,ttl_ms\n" + row).stderr
        assert (node.redis().get("a"), node.redis().ttl("a")) == (b"1", -1)


@pytest.mark.parametrize("form, flags", [("jsonl", []), ("csv", ["--set"]), ("tsv", [])])
def test_round_trip(node, load, form, flags):
    clients = [node.redis(db=db) for db in (0, 15)]
    clients[0].set("plain", 7)
    fill(clients[1])
    before = [(contents(client), expiries(client)) for client in clients]
    assert out("export", "--db", 0, node=node) == '{"name":"plain","value":7,"db":0}\n'
    text = out("export", "--format", form, node=node)
    assert not set(text) & set("\x9b\u202e\x7f\U000e0041")
    if form != "jsonl":
        for row in csv.DictReader(text.splitlines(), delimiter="," if form == "csv" else "\t"):
            assert not any(row[column].lstrip().startswith(tuple("=+-@")) for column in ("name", "field"))
    clients[0].flushall()
    assert load(text.encode(), *flags).stderr == b""
    assert [(contents(client), expiries(client)) for client in clients] == before


def test_node_url_selects_database_0(node, tmp_path):
    url, file = f"redis://{node.id}/", tmp_path / "rows.csv"
    file.write_text("name,value,db\na,1,3\n")
    for path in ("", "0"):
        out("import", file, "--node", url + path)
    assert out("export", "--node", url + "0") == '{"name":"a","value":1,"db":0}\n'
    assert len(out("export", "--node", url).splitlines()) == 2


def test_cluster_mode_does_not_redirect(cluster):
    nodes = cluster.start(2, "--cluster-mode")
    agreed_primary(nodes)
    rows = [f'{{"name":"n{at}","value":1,"db":0}}' for at in range(10, 99)]
    out("import", node=nodes[0], stdin=None, input="\n".join(rows).encode())
    assert sorted(out("export", node=nodes[0]).splitlines()) == rows


def test_import_through_an_http_proxy(node, load):
    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            answer = node.http.post(self.path, self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(answer.status)
            self.end_headers()
            self.wfile.write(json.dumps(answer.json).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        address = f"--node=127.0.0.1:{proxy.server_port}"
        added, replaced = load(b"a\t1\n" * 1500, address), load(b"a\t1\n", address, "--set")
        proxy.shutdown()
    assert added.returncode == 0 and b"HTTP proxy" in replaced.stderr and node.count("a") == 1500


def test_copy_from_redis(node, tmp_path):
    with redis_server(tmp_path) as (source, url):
        fill(source)
        expected, times, target = contents(source), expiries(source), node.redis(db=3)
        many = {f"n:{at}": b"%d" % at for at in range(5000)}
        source.mset({**many, "text": "1" * 30 + "x", "padded": "007", "": 1})
        source.hset("mixed", mapping={"a": 1, "b": "x"})
        source.lpush("list", 1)
        assert b"database 3 also has keys" in quipu("import", url, node=node).stderr
        assert "would copy 5000 " in out("import", url + "/3", "--dry-run", "--match", "n:*", node=node)
        assert target.dbsize() == 0
        for _ in range(2):
            target.hset("large", "stale", 1)
            run = quipu("import", url + "/3", "--json", node=node)
            assert run.returncode == 1 and b"the skipped keys are missing" in run.stderr
    report = json.loads(run.stdout)
    assert sorted(entry["example"] for entry in report.pop("skipped")) == ["", "list"]
    assert {kind: count for kind, count in report.items() if count} == {
        "counters": 5018, "strings": 2, "hashes": 3, "fields": 12019, "with_ttl": 3}
    assert target.mget("text", "padded") == [b"1" * 30 + b"x", b"007"] and target.hget("mixed", "b") == b"x"
    target.delete("text", "padded", "mixed")
    assert target.mget(many) == list(many.values())
    target.delete(*many)
    assert contents(target) == expected and expiries(target) == pytest.approx(times, abs=30000)


def test_passwords_and_tls(cluster, tmp_path):
    authority, port = Authority(tmp_path), free_port()
    pair = authority.vouch("server")
    (tmp_path / "users").write_text(f"default writer * {hash_of('p@ss')}\n")
    (tmp_path / "password").write_text("p@ss\r\n")
    node = cluster.new("--users-file", tmp_path / "users", "--tls-cert", pair.cert, "--tls-key", pair.key).start()
    login = ["--password-file", tmp_path / "password", "--tls-ca", authority.ca, "--node", node.id, "--db", 0]
    with redis_server(tmp_path, "--requirepass", "p@ss", "--tls-port", port, "--tls-cert-file", pair.cert,
                      "--tls-key-file", pair.key, "--tls-auth-clients", "no", password="p@ss") as (source, url):
        source.mset(dict.fromkeys(range(3000), 1))
        secure = f"rediss://default:p%40ss@127.0.0.1:{port}/3"
        assert "requires a password" in fails(1, "import", url, *login)
        assert "WRONGPASS" in fails(1, "import", url, *login, environment={"REDISCLI_AUTH": "wrong"})
        assert "--source-tls-ca" in fails(1, "import", secure, *login)
        assert "write rediss://" in fails(1, "import", secure.replace("rediss", "redis"), *login)
        assert "copied 3000 " in out("import", secure, "--source-tls-ca", authority.ca, *login)
        from_file = ["import", url + "/3", "--source-password-file", tmp_path / "source", *login]
        for text in ("p@ss\r\n", "\ufeff# for Redis\n\n p@ss \n"):
            (tmp_path / "source").write_bytes(text.encode())
            assert "copied 3000 " in out(*from_file)
        for data, cause in ((b"", "is empty"), ("p@ss".encode("utf-16"), "UTF-16")):
            (tmp_path / "source").write_bytes(data)
            assert cause in fails(1, *from_file)
    assert "requires a login" in fails(1, "export", node=node)
    assert len(out("export", *login).splitlines()) == 3000


@pytest.mark.parametrize("second", [b"6", b"null"])
def test_repeated_member_is_refused(node, load, second):
    assert b"the same as an earlier one" in load(b'{"name":"a","value":5,"value":%s}\n' % second).stderr
    assert node.redis().get("a") is None
