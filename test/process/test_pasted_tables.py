# SPDX-License-Identifier: Apache-2.0
"""Lines that are not data, as a chat, a report or a SQL shell adds them, in each command that reads a file."""
import json
import subprocess
from collections import namedtuple

import pytest

from cluster import QUIPU, Cluster, clean_environment
from support.levels import wait_strict
from test_record_file import AT

# `success` is the output for the two rows.
Reader = namedtuple("Reader", "words header rows units unnamed_totals success")
READERS = {
    "events": Reader(["record", "--file"], "name,amount,time", [f"a,5,{AT}", f"b,7,{AT}"],
                     ["-,tokens,UTC", ",(widgets),", "meter,widgets,yyyy-mm-dd"], [",12,", "All,$12.00,"], "2 valid"),
    "template": Reader(["record", "--name", "u:{customer}", "--file"], "time,customer,amount",
                       [f"{AT},a,5", f"{AT},b,7"], ["UTC,,widgets"], [",,12"], "2 valid"),
    "keys": Reader(["import"], "name,value", ["a,5", "b,7"], [",widgets", "[key],[widgets]"], [",12"], "2 would be"),
    "budgets": Reader(["budget", "import"], "name,allowance,period", ["a,5,month", "b,7,month"],
                      [",EUR,", "customer,USD,-"], [",12,"], "2 "),
}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("node"))
    yield wait_strict(cluster.start(1))[0]
    cluster.discard()


@pytest.fixture(params=READERS)
def reader(request):
    return READERS[request.param]


@pytest.fixture
def read(node, reader, tmp_path):
    def run(lines, *options, line_end="\n", file_end="\n"):
        (tmp_path / "file").write_bytes((line_end.join(lines) + file_end).encode())
        return subprocess.run([QUIPU, *reader.words, tmp_path / "file", "--dry-run", "--node", node.id, *options],
                              capture_output=True, text=True, timeout=60, env=clean_environment({}))
    return run


def test_code_fences_are_ignored(reader, read):
    table = [reader.header, *reader.rows]
    expected = read(table).stdout
    assert reader.success in expected
    objects = [json.dumps(dict(zip(reader.header.split(","), row.split(",")))) for row in reader.rows]
    for body in table, objects, ["[", objects[0] + ",", objects[1], "]"], [f'{{"data":[{",".join(objects)}]}}']:
        for lines in [*body, "```"], ["```text", *body, "```"], ["~~~~", *body, "~~~~ "]:
            for line_end, file_end in ("\n", "\n"), ("\r\n", ""):
                result = read(lines, line_end=line_end, file_end=file_end)
                assert (result.returncode, result.stdout) == (0, expected), (lines, result.stderr)
                assert result.stderr.count("code fence") == 1 and "line end" not in result.stderr


def test_a_fence_does_not_hide_other_text(reader, read):
    objects = [json.dumps(dict(zip(reader.header.split(","), row.split(",")))) for row in reader.rows]
    for lines in ["[", objects[0], "```"], [f"[{objects[0]}]", "`` `"], [f"[{objects[0]}]", f"```[{objects[1]}]"]:
        assert read(lines).returncode == 1, lines


@pytest.mark.parametrize("reader", [READERS["keys"]])
def test_a_fence_can_be_data(read):
    result = read(["name,value", "```,1", '"a', "```", 'b",2'])
    assert result.stdout.startswith("2 would be") and result.stderr == ""
    assert read(["```", "a\t1", "b\t2", "```"]).stdout.startswith("2 would be")


@pytest.mark.parametrize("reader", [READERS["keys"]])
def test_an_invalid_first_row_is_not_taken_for_units(read):
    for lines in ["name,value", "requests,many"], ["name,value", ",5"], ["name,type,value", "a,string,"]:
        result = read(lines)
        assert result.returncode == 1 and "looks like" not in result.stderr, result.stderr


def test_a_repeated_header_is_not_a_row(reader, read):
    result = read([reader.header, reader.rows[0], reader.header, reader.rows[1]])
    assert result.returncode == 0 and reader.success in result.stdout


def test_the_message_names_units_and_rulers(reader, read):
    ruler = ",".join(":---" for _ in reader.header.split(","))
    for line, kind in (ruler, "a ruler"), *((units, "a row of units") for units in reader.units):
        lines = [reader.header, line, *reader.rows]
        result = read(lines)
        assert result.returncode == 1 and kind in result.stderr and "--skip 2" in result.stderr, result.stderr
        result = read(lines, "--skip", "2")
        assert result.returncode == 0 and reader.success in result.stdout, result.stderr
        result = read([reader.header, reader.rows[0], reader.header, line, reader.rows[1]])
        assert result.returncode == 1 and kind in result.stderr and "--skip" not in result.stderr


def test_the_message_names_totals_and_notes(reader, read):
    table = [reader.header, *reader.rows]
    for line in reader.unnamed_totals:
        result = read([*table, line])
        assert result.returncode == 1 and "sum of" in result.stderr and "--at" not in result.stderr, result.stderr
        assert "sum of" not in read([*table, line.replace("12", "13")]).stderr
    if reader is READERS["events"]:  # a known label needs no matching amount, if the row has no time
        assert "sum of" in read([*table, "Sum,$13.00,"]).stderr
    assert ("has only a name" if reader.words[0] == "budget" else "a note") in read([*table, "(2 rows)"]).stderr
