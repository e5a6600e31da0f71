# SPDX-License-Identifier: Apache-2.0
"""The rules of the process tests: missing dependencies, which files stay, seeds, what CI runs, and the index."""
import importlib
import os
import re
import subprocess
import sys

import pytest

from programs import ROOT

FOLDER = ROOT / "test" / "process"


def run_tests(folder, source, **variables):
    (folder / "test_sample.py").write_text(f"from programs import needs, needs_module\n{source}")
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(FOLDER), **variables}
    return subprocess.run([sys.executable, "-m", "pytest", "-q", "-p", "conftest", "--basetemp", folder / "files"],
                          cwd=folder, env=environment, capture_output=True, text=True, timeout=120).stdout


@pytest.mark.parametrize("ci, summary", [("", "2 skipped"), ("true", "2 failed")])
def test_a_missing_dependency_fails_only_under_ci(tmp_path, ci, summary):
    source = "def test_program(): needs('no-such-program')\ndef test_module(): needs_module('no_such_module')"
    assert summary in run_tests(tmp_path, source, CI=ci)


@pytest.mark.parametrize("passes, left", [(True, []), (False, ["second"])])
def test_only_a_failed_test_leaves_files(tmp_path, passes, left):
    source = ("def test_first(tmp_path): (tmp_path / 'first').touch()\n"
              f"def test_second(tmp_path): (tmp_path / 'second').touch(); assert {passes}\n")
    assert f"{1 + passes} passed" in run_tests(tmp_path, source)
    assert [path.name for path in (tmp_path / "files").rglob("*") if path.is_file()] == left
    assert (tmp_path / "files").exists() != passes


def test_random_numbers_repeat_unless_another_seed_is_given(tmp_path):
    source = "import random\ndef test_draw(): assert False, f'drew {random.random()}'"
    first, again, other = (re.search(r"drew (\d\S+)", run_tests(tmp_path, source, **variables))[1]
                           for variables in ({}, {}, {"QUIPU_TEST_SEED": "2"}))
    assert first == again != other


def test_ci_runs_every_test_of_a_guarantee_once(monkeypatch):
    """CI runs all scenarios, and the unit tests outside the slow modules."""
    monkeypatch.chdir(ROOT)
    monkeypatch.syspath_prepend(ROOT / "tools")
    selected = [f"test/process/{test}" for test in importlib.import_module("verify.suites").ci_tests()]
    slow = re.findall(r"\w+", re.search(r"slow_tests = (.*)", (ROOT / "test/unit/meson.build").read_text())[1])
    modules = [path for path in ROOT.glob("test/unit/*/*.[ch]") if path.stem.removeprefix("test_") not in slow]
    whole = [ROOT / path for path in selected if "::" not in path]
    single = [path.split("::") for path in selected if "::" in path]
    run = {name for path in modules + whole for name in re.findall(r"(?:def|void) (test_\w+)\(", path.read_text())}
    named = set(re.findall(r"`(test_\w+)`", (ROOT / "docs/internals/GUARANTEE_TESTS.md").read_text()))
    assert len(named) > 100 and named - run - {name for _, name in single} == set()
    assert [path for path, _ in single if ROOT / path in whole] == []


def test_the_index_lists_each_test_file_once():
    rows = re.findall(r"^\|.*", (FOLDER / "README.md").read_text(), re.MULTILINE)
    listed = [f"test_{name}.py" for row in rows for name in re.findall(r"`(\w+)`", row)]
    assert sorted(listed) == sorted(path.name for path in FOLDER.glob("test_*.py"))
