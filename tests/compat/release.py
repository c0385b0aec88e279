"""The frozen releases, and the commands of tools/release."""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from labkit.layout import TREE, LabError

from . import rules, sample_cluster, samples, schemas

RELEASES = "tests/compat/releases"
# Where the version is written. The programs have it from Meson, and the provider from debian/changelog.
VERSIONS = {
    "meson.build": r"^  version : '(.*)'",
    "debian/changelog": r"^gantry \((.*)\)",
    "docs/changelog.md": r"^## (\d\S*)",
    "api/python/gantry/__init__.py": r'^__version__ = "(.*)"',
    "api/python/ansible_collections/gantry/cluster/galaxy.yml": r"^version: (.*)",
}


class ReleaseError(Exception):
    """The text is for the user."""


def version(tree=TREE):
    found = {path: re.search(pattern, (tree / path).read_text(), re.M)[1] for path, pattern in VERSIONS.items()}
    if len(set(found.values())) > 1:
        raise ReleaseError("the versions differ: " + ", ".join(f"{its} in {path}" for path, its in found.items()))
    return found["meson.build"]


def version_key(text):
    return tuple(map(int, text.split(".")))


def frozen(tree=TREE):
    """Returns the directories of the releases, the oldest first."""
    return sorted((tree / RELEASES).glob("*"), key=lambda path: version_key(path.name))


def commit(tree=TREE):
    """Returns the commit of the newest release: the last one that changed its directory. Unlike a tag or a recorded
    hash, that survives a rebase."""
    release = frozen(tree)[-1]
    done = subprocess.run(["git", "log", "-1", "--format=%H %P", "--", release], cwd=tree, capture_output=True)
    hashes = done.stdout.decode().split()
    if len(hashes) < 2:  # the first commit of a shallow clone seems to add every file
        raise ReleaseError(f"the history lacks release {release.name}: commit it, or use a full git clone")
    return hashes[0]


def check(releases, exceptions=Path(__file__).with_name("exceptions.txt")):
    current, allowed = schemas.describe(schemas.read_sources()), exceptions.read_text().splitlines()
    for release in releases:
        found = rules.violations(schemas.load(release), current) + samples.violations(release)
        if lines := [line for line in found if line not in allowed]:
            title = f"this tree is incompatible with release {release.name}; see docs/internals/releasing.md"
            raise ReleaseError("\n".join([title, *lines]))
        print(f"compatible with release {release.name}")


def freeze(again):
    release = TREE / RELEASES / version()
    if release.exists() and not again:
        raise ReleaseError(f"{release.name} is frozen: raise the version, or add --again if it was never published")
    check(earlier for earlier in frozen() if earlier != release)
    with tempfile.TemporaryDirectory() as files, tempfile.TemporaryDirectory() as result:
        sample_cluster.write_samples(Path(files))
        samples.pack(Path(files), Path(result))
        schemas.save(schemas.describe(schemas.read_sources()), Path(result))
        shutil.rmtree(release, ignore_errors=True)
        shutil.copytree(result, release).chmod(0o755)
    check([release])
    print(f"Commit {release.relative_to(TREE)}: that commit is the release.")


def main(command, *options):
    try:
        if command == "freeze":
            freeze("--again" in options)
        elif command == "commit":
            print(commit())
        else:
            check(frozen())
    except (ReleaseError, LabError, samples.Unreadable) as error:
        sys.exit(f"tools/release: {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
