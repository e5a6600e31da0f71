# SPDX-License-Identifier: Apache-2.0
"""`./dev release` in a copy of the project. Mock programs replace docker, gh and helm's uploads. Also checks
which suites the workflows run."""
import os
import re
import shutil
import subprocess

import pytest

from cluster import QUIPU, ROOT
from programs import needs_helm, needs_module

TOKEN, IMAGE = "secret-token", "registry.invalid/acme/quipu"
WORKFLOWS = ROOT / ".github" / "workflows"
MOCK = """#!/bin/sh
call="${0##*/} $*"
echo "$call" >>"$CALLS"
case "$call" in
*"${FAILING:-no call}"*) echo "the mock refuses" >&2; exit 1 ;;
*--password-stdin*) [ "$(cat)" = "$GH_TOKEN" ] ;;
"gh release list"*) echo "${IS_DRAFT:-}" ;;
"docker manifest create"*) echo "the source is a manifest list" >&2; exit 1 ;;
"docker save"*) echo image >"$3" ;;
"helm package"*) exec "$HELM" "$@" ;;
esac
"""


class Project:
    def __init__(self, folder):
        self.root, self.mocks, self.log = folder / "project", folder / "mocks", folder / "calls"
        self.output = self.root / "build" / "dist"
        self.version = subprocess.check_output([QUIPU, "--version"], text=True).split()[1]
        shutil.copytree(ROOT / "packaging", self.root / "packaging")
        for name in ("dev", "meson.build", "src/http/routes/openapi.json"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)
        self.mocks.mkdir()
        for name in ("docker", "gh", "helm"):
            (self.mocks / name).write_text(MOCK)
            (self.mocks / name).chmod(0o755)
        self.variables = {"PATH": f"{self.mocks}:/usr/bin:/bin", "CALLS": str(self.log), "HOME": str(folder),
                          "GITHUB_REPOSITORY": "Acme/Quipu", "GITHUB_ACTOR": "robot", "GH_TOKEN": TOKEN,
                          "REGISTRY": "registry.invalid"}

    def release(self, step, tag=None, **variables):
        self.log.write_text("")
        return subprocess.run([self.root / "dev", "release", step, tag or f"v{self.version}"], capture_output=True,
                              text=True, env=self.variables | variables, check=False)

    def calls(self, prefix=""):
        return [line for line in self.log.read_text().splitlines() if line.startswith(prefix)]


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


@pytest.fixture
def built(project):
    """With the files that the workflow's other jobs produce."""
    project.variables["HELM"] = str(needs_helm())
    project.output.mkdir(parents=True)
    names = [f"quipu-{project.version}-{kind}.tar.gz" for kind in ("linux-x86_64", "linux-aarch64", "sources")]
    for cpu in ("amd64", "arm64"):
        names += [f"image-{cpu}.tar", *(f"quipu_{project.version}_debian{debian}_{cpu}.deb" for debian in (12, 13))]
    for name in names:
        (project.output / name).write_text(name)
    return project


def test_every_file_has_the_version_of_the_program(project):
    assert project.release("check").returncode == 0
    chart = project.root / "packaging/helm/quipu/Chart.yaml"
    chart.write_text(chart.read_text().replace("appVersion: ", "appVersion: 1"))
    assert f"Chart.yaml has version 1{project.version}" in project.release("check").stderr


@pytest.mark.parametrize("step", ["check", "package", "image", "publish"])
def test_a_wrong_tag_stops_every_step(project, step):
    result = project.release(step, "v9.9.9")
    assert result.returncode == 1 and "the tag is v9.9.9" in result.stderr and project.calls() == []


def test_building_the_image_uploads_nothing(project):
    assert project.release("image").returncode == 0
    assert [call.split()[1] for call in project.calls()] == ["build", "run", "save"]
    assert [file.name for file in project.output.iterdir()] in (["image-amd64.tar"], ["image-arm64.tar"])


def test_the_package_is_named_after_its_debian_release(built):
    builder = built.root / "packaging/build-deb.sh"
    builder.write_text("#!/bin/sh\necho new >build/quipu_0_any.deb\n")
    (built.root / "dev").write_text((ROOT / "dev").read_text().replace("    verb_setup --package\n", ""))
    before = sorted(os.listdir(built.output))
    assert built.release("package").returncode == 0
    assert sorted(os.listdir(built.output)) == before
    assert [file.read_text() for file in built.output.glob("*.deb")].count("new\n") == 1


def test_publishing_uploads_everything_and_then_shows_the_release(built):
    result = built.release("publish")
    assert result.returncode == 0, result.stderr
    version, chart = built.version, built.output / f"quipu-{built.version}.tgz"
    [upload] = built.calls("gh release upload")
    uploaded = {os.path.basename(word) for word in upload.split() if word.startswith(str(built.output))}
    assert uploaded == {name for name in os.listdir(built.output) if not name.startswith("image-")}
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=built.output, text=True)
    assert {line.removesuffix(": OK") for line in checked.splitlines()} == uploaded - {"SHA256SUMS"}
    parts = [f"{IMAGE}:{version}-amd64", f"{IMAGE}:{version}-arm64"]
    assert [call.split()[-1] for call in built.calls("docker push")] == parts
    assert built.calls()[-3:] == [f"docker buildx imagetools create --tag {IMAGE}:{version} {' '.join(parts)}",
                                  f"helm push {chart} oci://{IMAGE}/charts",
                                  f"gh release edit v{version} --draft=false --repo Acme/Quipu"]
    assert "--draft " in built.calls("gh release create")[0] and TOKEN not in built.log.read_text()
    values = needs_module("yaml").safe_load(subprocess.check_output([needs_helm(), "show", "values", chart]))
    assert values["image"]["repository"] == IMAGE


@pytest.mark.parametrize("failing", ["gh release upload", "docker login", "docker push", "docker buildx", "helm push"])
def test_a_failed_upload_leaves_a_draft_that_the_next_run_completes(built, failing):
    result = built.release("publish", FAILING=failing)
    assert result.returncode == 1 and "the mock refuses" in result.stderr and TOKEN not in result.stderr
    assert built.calls()[-1].startswith(failing)
    assert built.release("publish", IS_DRAFT="true").returncode == 0
    assert not built.calls("gh release create") and built.calls("gh release edit")


def test_a_published_release_is_not_changed(built):
    assert "is already published" in built.release("publish", IS_DRAFT="false").stderr
    assert built.calls()[-1].startswith("gh release list") and not built.calls("docker")


def test_nothing_is_published_without_every_file_and_variable(built):
    assert "GH_TOKEN is not set" in built.release("publish", GH_TOKEN="").stderr and built.calls() == []
    (built.output / "image-arm64.tar").unlink()
    assert "lacks image-arm64.tar" in built.release("publish").stderr and built.calls() == []


def workflow(name):
    """Every scalar stays a string. Otherwise the key `on` would become True."""
    yaml = needs_module("yaml")
    return yaml.load((WORKFLOWS / name).read_text(), yaml.BaseLoader)


def suites(jobs):
    """The commands that these jobs pass to debian.yml. No condition may skip one, or let it fail unnoticed."""
    commands = set()
    for job in jobs:
        assert not {"if", "continue-on-error"} & set(job)
        if job.get("uses") == "./.github/workflows/debian.yml":
            command = job["with"]["command"]
            commands.update(job["strategy"]["matrix"]["command"] if command == "${{ matrix.command }}" else [command])
    return commands


def test_the_release_workflow_publishes_only_after_every_other_job():
    jobs = workflow("release.yml")["jobs"]
    assert {"check", "publish", *jobs["publish"]["needs"]} == set(jobs)
    assert [name for name, job in jobs.items() if "permissions" in job] == ["publish"]


def test_publishing_needs_lint_and_the_full_suite_but_no_new_seeds():
    jobs = workflow("release.yml")["jobs"]
    required = suites(jobs[name] for name in ["publish", *jobs["publish"]["needs"]])
    assert required == {".ci/run", "./dev test --all --mutants"}
    assert "./dev lint" in (ROOT / ".ci/run").read_text()


@pytest.mark.parametrize("name, triggers, commands", [
    ("ci.yml", {"push", "pull_request"}, {".ci/run"}),
    ("nightly.yml", {"schedule", "workflow_dispatch"},
     {"./dev test --all --mutants", "./dev soak --minutes 20", "./dev soak --minutes 20 --scenario all",
      "QUIPU_TEST_SEED=${{ github.run_id }} ./dev test --ci"})])
def test_each_tier_has_its_triggers(name, triggers, commands):
    assert set(workflow(name)["on"]) == triggers and suites(workflow(name)["jobs"].values()) == commands


def test_the_suites_get_history_and_privileges_and_fail_without_a_dependency():
    [job] = workflow("debian.yml")["jobs"].values()
    *_, checkout, command = job["steps"]
    assert checkout["with"]["fetch-depth"] == "0" and command == {"run": "${{ inputs.command }}"}
    assert "--privileged" in job["container"]["options"] and job["env"]["CI"] == "true"
    assert not {"if", "continue-on-error"} & set(job)


def test_no_action_runs_on_node_20():
    first_with_node_24 = {"actions/checkout": 5, "actions/upload-artifact": 6, "actions/download-artifact": 7}
    used = {use for file in WORKFLOWS.iterdir() for use in re.findall(r"uses: (\S+)@v(\d+)", file.read_text())}
    assert used and [(name, major) for name, major in used if int(major) < first_with_node_24[name]] == []
