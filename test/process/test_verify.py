# SPDX-License-Identifier: Apache-2.0
"""`./dev verify` on a small repository: its verdicts, which results it reuses, and the private checkout."""
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from programs import ROOT, needs
from waiting import eventually

# The real runner, with a suite that has only process tests.
ONLY_PROCESS_TESTS = """
Suites.full = lambda self, _: self.process_tests("release", sorted(path.name for path in FOLDER.glob("test_*.py")))
"""
HEADER = """import os, pytest, signal, subprocess, time
from pathlib import Path
OUTSIDE = Path(os.environ["OUTSIDE"])
(OUTSIDE / f"ran_{__name__}").touch()
"""
WAITS = """
def test_waits():
    child = subprocess.Popen(["tail", "-f", "/dev/null"], preexec_fn=lambda: signal.signal(2, signal.SIG_IGN))
    (OUTSIDE / "child").write_text(str(child.pid))
    while not (OUTSIDE / "go").exists():
        signal.sigtimedwait([], 0.01)
    assert Path("docs/A.md").read_text() == "a"
"""


class Project:
    def __init__(self, folder):
        self.outside, self.root = folder, folder / "my project"
        self.variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "OUTSIDE": str(folder),
                          "TMPDIR": str(folder), "PYTHONPATH": "tools"}
        shutil.copytree(ROOT / "tools", self.root / "tools", ignore=shutil.ignore_patterns("__pycache__"))
        (self.root / "dev").touch(0o755)
        self.git("init")
        self.commit({"dev": "#!/bin/sh\nmkdir -p build/release/src && cp source build/release/src/quipu", "source": "1",
                     "tools/verify/suites.py": (ROOT / "tools/verify/suites.py").read_text() + ONLY_PROCESS_TESTS,
                     ".gitignore": "/build\n__pycache__", "docs/VERSIONS.md": "0.1.0 HEAD\n", "docs/A.md": "a",
                     "test/skips.txt": ""})

    def git(self, *words):
        return subprocess.check_output([needs("git"), "-c", "user.name=test", "-c", "user.email=test@invalid", *words],
                                       cwd=self.root, env=self.variables, text=True).strip()

    def commit(self, files={}, **tests):
        for name, text in {**files, **{f"test/process/test_{n}.py": HEADER + t for n, t in tests.items()}}.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        self.git("add", ".")
        self.git("commit", "-m", "change")
        return self.git("rev-parse", "--short=12", "HEAD")

    def start(self, *arguments):
        for path in self.outside.glob("ran_*"):
            path.unlink()
        return subprocess.Popen([sys.executable, "-m", "verify.checkout", *arguments], cwd=self.root, text=True,
                                env=self.variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def finish(self, process):
        """Returns the verdict, and the test files that ran."""
        self.output = process.communicate(timeout=120)[0]
        print(self.output)
        verdict = self.output.splitlines()[-1].split()[0]
        assert process.returncode == {"PASS": 0, "FAIL": 1, "INCOMPLETE": 3}[verdict]
        return verdict, {path.name.removeprefix("ran_test_") for path in self.outside.glob("ran_*")}

    def verify(self, *arguments):
        return self.finish(self.start(*arguments))

    def waiting_child(self):
        return eventually((self.outside / "child").read_text, 60)


@pytest.fixture
def project(tmp_path):
    yield Project(tmp_path)
    (tmp_path / "go").touch()


def test_a_change_reruns_only_the_jobs_that_read_it(project):
    first = project.commit({"test/process/helper.py": "", "docs/B.md": "b"},
                           opens="def test(): assert Path('docs/A.md').read_text()",
                           lists="def test(): assert list(Path('docs').glob('*.md'))",
                           child="def test(): subprocess.check_call(['cat', Path('docs/B.md').resolve()])",
                           imports="def test(): import helper")
    everything = {"opens", "lists", "child", "imports"}
    assert project.verify() == ("PASS", everything)
    for path, expected in [("docs/A.md", {"opens"}), ("docs/B.md", {"child"}), ("docs/C.md", {"lists"}),
                           ("test/process/helper.py", {"imports"}), ("test/process/other.py", set()),
                           ("source", everything)]:
        project.commit({path: "2"})
        assert project.verify() == ("PASS", expected), path
    assert project.verify(first) == ("PASS", set())
    assert project.output.endswith(f"PASS {first}: 4 of 4 jobs ok, 0 failing, 0 incomplete, 4 reused; "
                                   "tests: 4 passed, 0 failed, 0 skipped\n")


def test_a_failure_stays_until_its_inputs_change(project):
    project.commit(flaky="def test_luck(): assert (OUTSIDE / 'go').exists()")
    assert project.verify() == ("FAIL", {"flaky"})
    (project.outside / "go").touch()
    project.commit({"docs/A.md": "unrelated"})
    assert project.verify() == ("FAIL", set()) and "test_flaky.py::test_luck" in project.output
    project.commit(flaky="def test_luck(): assert OUTSIDE")
    assert project.verify() == ("PASS", {"flaky"})


def test_adding_a_missing_file_reruns_the_jobs_that_failed_for_it(project):
    project.commit(opens="def test(): open('docs/N.md')", imports="import helper\ndef test(): pass")
    assert project.verify() == ("FAIL", {"opens", "imports"})
    project.commit({"docs/N.md": "", "test/process/helper.py": ""})
    assert project.verify() == ("PASS", {"opens", "imports"}) and "it failed before" in project.output
    damaged = next(project.root.glob("build/verify/results/*/*/result.json"))
    damaged.write_text("{")
    assert project.verify()[0] == "INCOMPLETE" and f"delete {damaged.parent}" in project.output


def test_a_file_that_does_not_finish_its_tests_fails(project):
    project.commit(empty="", syntax="def test(", crashes="def test(): os.abort()",
                   exits="def test_a(): pass\ndef test_b(): os._exit(0)", quits="def test(): pytest.exit('', 0)",
                   teardown="@pytest.fixture\ndef f(): yield; assert False\ndef test(f): pass")
    assert project.verify()[0] == "FAIL" and "0 of 6 jobs ok, 6 failing" in project.output


def test_only_a_listed_skip_passes(project):
    project.commit({"test/skips.txt": "test_one.py::*: another reason\ntest_all.py: no GPU"},
                   one="@pytest.mark.parametrize('n', [1])\ndef test(n): pytest.skip('no IPv6')",
                   all="pytest.skip('no GPU', allow_module_level=True)")
    assert project.verify() == ("INCOMPLETE", {"one", "all"})
    assert project.verify() == ("INCOMPLETE", {"one"})
    project.commit({"test/skips.txt": "test_one.py::test[1]: no IPv6\n*: no GPU"})
    assert project.verify() == ("PASS", set())


def test_a_run_resumes_after_its_time_limit(project):
    project.commit(quick="def test(): pass")
    project.verify()
    project.commit(long=WAITS)
    assert project.verify("--minutes", "0.03")[0] == "INCOMPLETE"
    (project.outside / "go").touch()
    assert project.verify() == ("PASS", {"long"})


def has_ended(pid):
    stat = Path(f"/proc/{pid}/stat")
    return not stat.exists() or stat.read_text().split()[2] == "Z"


def test_a_killed_run_keeps_its_failures_and_ends_pytest(project):
    project.commit(long="def test_fails(): assert (OUTSIDE / 'go').exists()\n"
                        "def test_waits(): (OUTSIDE / 'child').write_text(str(os.getpid())); signal.pause()")
    with project.start() as run:
        child = project.waiting_child()
        run.kill()
    eventually(lambda: has_ended(child), 30)
    (project.outside / "go").touch()
    assert project.verify() == ("FAIL", set())


def test_a_stopped_run_keeps_its_failures_and_leaves_no_process(project):
    project.commit(long="def test_fails(): assert (OUTSIDE / 'go').exists()" + WAITS)
    run = project.start()
    child = project.waiting_child()
    run.send_signal(signal.SIGINT)
    assert project.finish(run)[0] == "FAIL"
    eventually(lambda: has_ended(child))
    (project.outside / "go").touch()
    assert project.verify() == ("FAIL", set())


def test_work_and_settings_beside_a_run_do_not_affect_it(project):
    commit = project.commit(long=WAITS + "def test_seed(): assert 'QUIPU_TEST_SEED' not in os.environ")
    project.variables["QUIPU_TEST_SEED"] = "7"
    (project.root / "docs/A.md").write_text("uncommitted")
    (project.root / "pytest.ini").write_text("[pytest]\naddopts = -k nothing")
    run = project.start()
    project.waiting_child()
    project.commit({"docs/A.md": "committed"})
    assert project.verify()[0] == "INCOMPLETE" and "another ./dev verify" in project.output
    (project.outside / "go").touch()
    assert project.finish(run)[0] == "PASS" and f"PASS {commit}" in project.output and "uncommitted" in project.output


def test_a_run_without_jobs_does_not_pass(project):
    assert project.verify()[0] == "INCOMPLETE"
    assert project.verify("typo")[0] == "INCOMPLETE" and "no such git commit" in project.output
    project.commit({"dev": '#!/bin/sh\n[ "$1" != compile ]'})
    assert project.verify()[0] == "FAIL" and "cannot build" in project.output
    project.commit({"dev": "#!/bin/sh\nexit 1"})
    assert project.verify()[0] == "INCOMPLETE"
