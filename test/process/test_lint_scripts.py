# SPDX-License-Identifier: Apache-2.0
"""tools/lint_scripts.py on small trees without git history."""
import subprocess
import sys

import pytest

from cluster import ROOT
from programs import needs, needs_module

UNTYPED = "def double(x):\n    return 2 * x\n"
UNQUOTED = "#!/bin/sh\nls $1\n"


def lint(root, files):
    needs_module("flake8")
    needs_module("mypy")
    needs("shellcheck")
    for name, text in {"tools/lint_exempt.txt": "tools/old.py\nold.sh\n", **files}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return subprocess.run([sys.executable, ROOT / "tools" / "lint_scripts.py", root], capture_output=True, text=True)


@pytest.mark.parametrize("name, text, finding", [
    ("test/test_new.py", "import os\n", "F401"),
    ("tools/new.py", UNTYPED, "no-untyped-def"),
    (".ci/new", UNQUOTED, "SC2086"),
], ids=["flake8", "mypy", "shellcheck"])
def test_new_scripts_are_checked(tmp_path, name, text, finding):
    result = lint(tmp_path, {name: text})
    assert result.returncode == 1 and name in result.stdout and finding in result.stdout, result


def test_exempt_files_build_output_and_untyped_tests_pass(tmp_path):
    result = lint(tmp_path, {"tools/old.py": "import os\n" + UNTYPED, "old.sh": UNQUOTED, "build/a.sh": UNQUOTED,
                             "test/test_new.py": UNTYPED})
    assert (result.returncode, result.stdout) == (0, ""), result
