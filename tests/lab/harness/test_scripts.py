"""Tests what tools/demo and tools/test tell a user before they install anything, and their lines of progress."""

import re
import subprocess

import pytest

from labkit.layout import TREE

SCRIPTS = ["tools/demo", "tools/test"]


def run(*argv):
    return subprocess.run(argv, cwd=TREE, capture_output=True, text=True, timeout=60, check=False)


def assert_refused(done, remedy):
    assert (done.returncode, done.stdout) == (1, "") and remedy in done.stderr, done


@pytest.mark.parametrize("script", SCRIPTS)
def test_non_root_user_gets_sudo_hint(script):
    may_read = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]  # the tree may be in /root
    assert_refused(run("setpriv", "--reuid=65534", *may_read, script), f"sudo {script}")


@pytest.mark.parametrize("script", SCRIPTS)
def test_error_names_unsupported_distribution(script, tmp_path):
    (tmp_path / "release").write_text("ID=fedora\nVERSION_ID=40\n")
    command = f"mount --bind {tmp_path}/release /etc/os-release && {script}"
    assert_refused(run("unshare", "--mount", "sh", "-c", command), "fedora 40")


@pytest.mark.parametrize("script", SCRIPTS)
def test_dev_scripts_refuse_to_run_in_unprivileged_container(script):
    assert_refused(run("setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin", script), "privileged container")


@pytest.mark.parametrize(
    "script", [*SCRIPTS, "tools/setup", "tools/build", "tools/release", "tools/in-debian", "tools/package"]
)
def test_dev_scripts_reject_unknown_option(script):
    assert_refused(run(script, "--wrong"), "--help")


def step(log, command):
    return run("bash", "-euo", "pipefail", "-c", f". tools/steps.sh; log={log}; step Work sh -c '{command}'; echo next")


def test_script_step_prints_one_progress_line_and_logs_its_output(tmp_path):
    done = step(tmp_path / "log", 'echo "[5/20] one"; echo noise; echo "[15/20] two"')
    assert re.fullmatch(r"Work: 20% 70% done in \d+ s\nnext\n", done.stdout) and not done.stderr, done
    assert "noise" in (tmp_path / "log").read_text()


def test_failed_step_shows_its_log_and_ends_the_script(tmp_path):
    done = step(tmp_path / "log", "echo the cause; exit 3")
    assert (done.returncode, done.stdout) == (1, "Work: FAILED\n") and "the cause" in done.stderr, done


@pytest.mark.parametrize(
    "file, template",
    [
        ("a.c", "int %s; /* a folder */\n"),
        ("a.py", "%s = open('folder').tell()\n"),
        ("a.ts", "const %s = Promise.resolve('folder');\n"),
    ],
)
def test_style_check_refuses_retired_terms_only_in_identifiers(tmp_path, file, template):
    for name, status in (("pool_folder", 1), ("poolFolder", 1), ("task_password", 0)):
        (tmp_path / file).write_text(template % name)
        (tmp_path / "empty.h").touch()  # without any file clang-format reads its standard input
        done = run("tools/check-style", tmp_path)
        assert (done.returncode, name in done.stdout) == (status, bool(status)), done
