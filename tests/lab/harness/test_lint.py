"""tools/lint notices a planted fault in each language, and chooses only new files."""

import runpy
import subprocess
from pathlib import Path

import pytest

from labkit.layout import TREE

LINT = TREE / "tools/lint"


@pytest.mark.parametrize(
    ("name", "template", "right", "wrong", "finding"),
    [
        ("a.c", "int f(int a, int b)\n{\n\treturn a == %s;\n}\n", "b", "a", "misc-redundant-expression"),
        ("a.h", "#define TWICE(a) (%s * 2)\n", "(a)", "a", "bugprone-macro-parentheses"),
        ("a.py", "print(%s'')\n", "", "f", "F541"),
        ("a.py", "def f(a%s) -> None:\n    print(a)\n", ": int", "", "no-untyped-def"),
        ("script", "#!/bin/sh\nrm %s\n", '"$1"', "$1", "SC2086"),
    ],
)
def test_lint_fails_only_with_planted_fault(tmp_path, name, template, right, wrong, finding):
    for text, status in ((right, 0), (wrong, 1)):
        (tmp_path / name).write_text(template % text)
        done = subprocess.run([LINT, tmp_path / name], capture_output=True, text=True, check=False)
        assert (done.returncode, finding in done.stdout) == (status, bool(status)), done


def test_lint_skips_old_and_generated_files(tmp_path, monkeypatch):
    for name in ("tools/setup", "tools/build-more", "lib/new.c", "build/made.c", "api/web/node_modules/a.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)
    assert set(runpy.run_path(str(LINT))["new_files"]()) == {Path("tools/build-more"), Path("lib/new.c")}
