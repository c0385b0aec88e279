"""Tests how the upgrade tests find the commit of the last release."""

import subprocess

import pytest

from compat import release


def git(tree, *arguments):
    argv = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments]
    return subprocess.check_output(argv, cwd=tree, text=True).strip()


@pytest.fixture
def tree(tmp_path):
    git(tmp_path, "init")
    for path in ("first", f"{release.RELEASES}/1.10.0/x", f"{release.RELEASES}/1.9.1/x", "later"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).touch()
        git(tmp_path, "add", path)
        git(tmp_path, "commit", "-m", path)
    return tmp_path


def test_release_is_the_commit_that_froze_the_highest_version(tree):
    assert release.commit(tree) == git(tree, "rev-parse", "HEAD~2")


def test_shallow_clone_does_not_pass_for_the_release(tree):
    git(tree, "clone", "--depth=1", f"file://{tree}", "shallow")
    with pytest.raises(release.ReleaseError, match="full git clone"):
        release.commit(tree / "shallow")
