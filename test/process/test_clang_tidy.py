# SPDX-License-Identifier: Apache-2.0
"""tools/tidy.py on a small project: it finds a fault under each compile command, and repeats no analysis."""
import json
import os
import shutil
import subprocess
import sys

import pytest

from programs import ROOT, needs

CLEAN = "int one(void) { return 1; }\n"
FAULTY = "int two(int x) { if (x) return 2; else return 2; }\n"


@pytest.fixture
def tidy(tmp_path):
    """Each file is compiled twice, like the core. Returns the exit status, the findings and the analysed files."""
    for folder in "tools", "build", "bin":
        (tmp_path / folder).mkdir()
    shutil.copy(ROOT / "tools/tidy.py", tmp_path / "tools")
    shutil.copy(ROOT / ".clang-tidy", tmp_path)
    calls, wrapper = tmp_path / "calls", tmp_path / "bin/clang-tidy"
    wrapper.write_text(f'#!/bin/sh\necho "${{4##*/}}" >>{calls}\nexec {needs("clang-tidy")} "$@"\n')
    wrapper.chmod(0o755)

    def run(**files):
        for name, text in files.items():
            (tmp_path / f"{name}.c").write_text(text)
        commands = [{"directory": str(tmp_path / "build"), "file": f"../{name}.c",
                     "command": f"cc {flag} -c ../{name}.c"} for flag in ("", "-DQUIPU_FORCE") for name in files]
        (tmp_path / "build/compile_commands.json").write_text(json.dumps(commands))
        calls.write_text("")
        result = subprocess.run([sys.executable, "tools/tidy.py", "build"], cwd=tmp_path, capture_output=True,
                                text=True, env={"PATH": f"{wrapper.parent}:{os.environ['PATH']}"}, check=False)
        return result.returncode, result.stdout.count("[bugprone-branch-clone"), sorted(calls.read_text().split())
    return run


@pytest.mark.parametrize("condition", ["ifdef", "ifndef"])
def test_a_fault_under_either_command_is_reported_once(tidy, condition):
    assert tidy(a=f"#{condition} QUIPU_FORCE\n{FAULTY}#endif\n") == (1, 1, ["a.c", "a.c"])


def test_other_files_are_analysed_once_and_again_only_if_they_change_or_fail(tidy):
    assert tidy(a=CLEAN, b=FAULTY) == (1, 1, ["a.c", "b.c"])
    assert tidy(a=CLEAN, b=FAULTY) == (1, 1, ["b.c"])
    assert tidy(a=CLEAN + "\n", b=CLEAN) == (0, 0, ["a.c", "b.c"])
