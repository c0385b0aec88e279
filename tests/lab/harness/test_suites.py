"""Tests tests/suites.py and conftest.py: every test has a suite, no failure is lost, and nothing is left behind."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from xml.etree import ElementTree

import pytest

import suites
from labkit.cluster import wait_until
from labkit.layout import TREE
from test_labkit import processes_of

TIMED = """
import time
import pytest

def log(word):
    with open({log!r}, "a") as log:
        print(word, file=log)

@pytest.mark.parametrize("n", range(4))
def test_beside(n):
    log("begin"); time.sleep(0.1); log("end")

@pytest.mark.alone
def test_alone():
    log("alone"); time.sleep(0.3); log("alone ends")
"""


@pytest.fixture
def run(tmp_path):
    """Starts the runner in a tree that installs and builds nothing. files: the lab tests of its suite "base"."""
    for directory in ("tests/lab", "tools"):
        (tmp_path / directory).mkdir(parents=True)
    for name in ("tests/lab/conftest.py", "tests/labkit"):
        (tmp_path / name).symlink_to(TREE / name)
    for name in ("tools/setup", "tools/build"):
        (tmp_path / name).symlink_to("/bin/true")
    runner = shutil.copy(suites.__file__, tmp_path / "tests")

    def start(*arguments, table="", **files):
        for name, text in files.items():
            (tmp_path / f"tests/lab/{name}.py").write_text(text)
        lab = [name.removeprefix("test_") for name in files]
        (tmp_path / "tests/suites.toml").write_text(f"[base]\nlab = {lab}\n{table}")
        argv = [sys.executable, runner, *arguments]
        return subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    return start


def assert_ends(runner, passed, failed):
    """Returns its output."""
    output = runner.communicate(timeout=180)[0]
    assert output.splitlines()[-1] == f"{passed} passed, {failed} failed, 0 skipped", output
    assert runner.returncode == bool(failed)
    return output


def test_each_lab_file_belongs_to_exactly_one_suite():
    listed = [TREE / suites.node_id(entry) for suite in suites.load().values() for entry in suite.lab]
    assert sorted(listed) == sorted((TREE / suites.LAB).rglob("test_*.py"))


def test_summary_names_a_unit_test_that_has_timed_out(run, tmp_path):
    (tmp_path / "meson.build").write_text(
        "project('a')\ntest('slow', find_program('sleep'), args : '60', suite : 'unit', timeout : 1)"
    )
    subprocess.run(["meson", "setup", "build"], cwd=tmp_path, check=True)
    assert "slow timeout" in assert_ends(run(table='meson.unit = ["build", "unit"]'), 0, 1)


def test_summary_reports_where_a_unit_test_has_failed(capsys):
    case = "<testcase><failure/><system-err>noise\n[   LINE   ] --- test_a.c:7: error</system-err></testcase>"
    report = f'<testsuites name="a"><testsuite time="1">{case}</testsuite></testsuites>'
    suites.summarize([ElementTree.fromstring(report)])
    summary = capsys.readouterr().out
    assert "test_a.c:7" in summary and "noise" not in summary


def test_each_meson_test_belongs_to_a_suite():
    stages = [stage for suite in suites.load().values() for stage in suite.meson.values()]
    listed = {f"gantry:{name}" for _, *names in stages for name in names}
    tests = json.loads((TREE / "build/meson-info/intro-tests.json").read_text())
    assert {name for test in tests for name in test["suite"]} == listed


def test_suite_runner_reports_failed_tests_and_continues(run, tmp_path):
    runner = run(
        table="commands = {first = 'false', second = 'sleep 0.2'}",
        test_good="def test_a(): pass",
        test_bad="def test_b():\n    print('its', 'output')\n    assert 1 == 2",
    )
    output = assert_ends(runner, passed=2, failed=2)
    assert "its output" in output and "test_b assert 1 == 2" in output.splitlines()[-2]
    report = ElementTree.parse(tmp_path / "build/test-results/base.xml")
    assert float(report.find(".//testcase[@name='second']").get("time")) >= 0.2


@pytest.mark.parametrize(
    "text",
    [
        "import missing",
        "import os\ndef test_a(): os._exit(0)",
        "import pytest\ndef test_a(): pytest.skip('no server')",
        "import pytest\npytest.importorskip('missing')",
        "",
    ],
    ids=["import-error", "early-exit", "skip", "skipped-module", "no-test"],
)
def test_file_without_passing_tests_fails_suite(run, text):
    assert_ends(run(test_one=text), passed=0, failed=1)


def test_suite_runner_continues_with_next_suite_after_failed_build(run):
    table = "prepare = ['false', 'true']\ncommands.stale = 'true'\n[next]\ncommands.one = 'true'"
    assert_ends(run("full", table=table), passed=1, failed=1)


def test_resume_repeats_only_the_suites_that_have_not_passed(run, tmp_path):
    table = "commands.one = 'echo base >> log'\n[next]\ncommands.one = 'echo next >> log; test -e fixed'"
    assert_ends(run("full", table=table), passed=1, failed=1)
    (tmp_path / "fixed").touch()
    assert_ends(run("full", "--resume", table=table), passed=2, failed=0)
    assert_ends(run("full", table=table), passed=2, failed=0)
    assert (tmp_path / "log").read_text().split() == ["base", "next", "next", "base", "next"]
    (tmp_path / "fixed").unlink()
    assert_ends(run("next", table=table), passed=0, failed=1)
    assert_ends(run("full", "--resume", table=table), passed=1, failed=1)


def test_interrupted_suite_runner_reports_earlier_failures(run):
    table = "commands = {first = 'false', second = 'sleep 1; kill $PPID; sleep 60'}\n[next]\ncommands.one = 'true'"
    assert_ends(run("full", table=table), passed=0, failed=2)


def test_shared_fixtures_are_recreated_after_failure(run):
    """Else one failure would be six: what the tests of a file share is as the failed one left it."""
    runner = run(
        test_shared="""
import pytest

labs = []

@pytest.fixture(scope="module")
def lab():
    labs.append("lab")
    return len(labs)

def test_fails(lab): assert lab == 2
def test_has_a_new_one(lab): assert lab == 2
def test_shares_it(lab): assert lab == 2
"""
    )
    assert_ends(runner, passed=2, failed=1)


def test_exclusive_test_never_overlaps_other_files(run, tmp_path):
    text = TIMED.format(log=str(tmp_path / "log"))
    assert_ends(run(test_one=text, test_two=text), passed=10, failed=0)
    entries = (tmp_path / "log").read_text().splitlines()
    assert entries.count("alone") == 2 and len(entries) == 20
    under_way = 0
    for entry, following in zip(entries, [*entries[1:], ""]):
        under_way += {"begin": 1, "end": -1}.get(entry, 0)
        assert entry != "alone" or (under_way == 0 and following == "alone ends"), entries


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_interrupted_suite_runner_leaves_no_lab_processes(run, tmp_path, how):
    lab = f"stopped{os.getpid()}"
    runner = run(
        test_quick="def test_a(): pass",
        test_slow=f"""
import os, time
from labkit import Lab

def test_long():
    with Lab({lab!r}, hosts=1, with_parent=os.getpid()) as lab:
        open({str(tmp_path / "up")!r}, "w").close()
        time.sleep(600)
"""
    )
    wait_until("the lab is up", (tmp_path / "up").exists, 60)
    runner.send_signal(how)
    output = runner.communicate(timeout=60)[0]
    assert runner.returncode and "test_long" in output
    wait_until("pytest and its lab are gone", lambda: not processes_of(tmp_path) and not processes_of(lab), 30)


def test_no_lab_test_imports_conftest():
    """web/ and vm/ have their own conftest.py, which takes that module name when they are collected, too."""
    files = (TREE / "tests/lab").rglob("*.py")
    assert not [file for file in files if re.search(r"^\s*(from|import) conftest\b", file.read_text(), re.M)]
