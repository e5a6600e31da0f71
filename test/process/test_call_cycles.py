# SPDX-License-Identifier: Apache-2.0
"""tools/call_cycles.py on small compiled trees."""
import json
import runpy
import subprocess
import sys
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "tools" / "call_cycles.py"
TOOL = runpy.run_path(str(SCRIPT))


def findings(root, calls, allowed=(), tables=()):
    """calls={"a": "bc"} compiles src/a.c, whose function a calls b and c."""
    build = root / "build"
    (build / "src").mkdir(parents=True, exist_ok=True)
    (root / "src").mkdir(exist_ok=True)
    units = [{"file": f"../src/{name}.c", "output": f"src/{name}.o"} for name in calls]
    for unit, (name, callees) in zip(units, calls.items()):
        body = "".join(f"void {callee}(void); {callee}();" for callee in callees)
        (build / unit["file"]).write_text(f"void {name}(void) {{ {body} }}\n")
        subprocess.run(["gcc", "-c", unit["file"], "-o", unit["output"]], cwd=build, check=True)
    (build / "compile_commands.json").write_text(json.dumps(units))
    return TOOL["findings"](TOOL["read_graph"](root, build), allowed, tables)


def test_shared_callees_recursion_and_library_calls_are_not_cycles(tmp_path):
    assert findings(tmp_path, {"a": "bc", "b": "c", "c": "cz"}) == []


def test_cycle_is_reported_with_only_its_own_calls(tmp_path):
    [finding] = findings(tmp_path, {"a": "b", "b": "c", "c": "ad", "d": "", "e": "a"})
    assert finding.split("\n  ")[1:] == ["src/a.c -> src/b.c: b", "src/b.c -> src/c.c: c", "src/c.c -> src/a.c: a"]


def test_allowed_cycle_may_not_grow(tmp_path):
    assert findings(tmp_path, {"a": "b", "b": "a"}, allowed=["src/[ab].c"]) == []
    assert "among 3 files" in findings(tmp_path, {"a": "b", "b": "ac", "c": "a"}, allowed=["src/[ab].c"])[0]


def test_dispatch_table_does_not_excuse_a_cycle_between_handlers(tmp_path):
    assert findings(tmp_path, {"t": "ab", "a": "tb", "b": "t"}, tables=["src/t.c"]) == []
    assert "among 2 files" in findings(tmp_path, {"t": "ab", "a": "tb", "b": "ta"}, tables=["src/t.c"])[0]


def test_unused_exceptions_are_reported(tmp_path):
    assert findings(tmp_path, {"a": "b", "b": ""}, allowed=["src/*.c"], tables=["src/a.c"]) == [
        f"no call cycle matches {name}; remove that exception" for name in ("src/*.c", "src/a.c")]


def test_cycle_between_subfolders_is_reported_although_no_files_form_one():
    graph = {"k/low/a.c": {"k/high/b.c": ["up"]}, "k/low/c.c": {"other/e.c": ["out"]},
             "k/high/b.c": {}, "k/high/d.c": {"k/low/c.c": ["down"], "k/high/b.c": ["up"]}, "other/e.c": {}}
    [finding] = TOOL["subfolder_findings"](graph, "k/", tables=[])
    assert finding.split("\n  ")[1:] == ["k/high -> k/low: down", "k/low -> k/high: up"]
    assert TOOL["subfolder_findings"](graph, "k/", tables=["k/high/b.c"]) == []


def test_missing_build_is_an_error(tmp_path):
    run = subprocess.run([sys.executable, SCRIPT, tmp_path], capture_output=True, text=True, check=False)
    assert run.returncode == 1 and "build that folder first" in run.stderr
