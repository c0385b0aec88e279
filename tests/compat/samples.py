"""The archive of a release's sample data. Beside the files it has content.json: what that release read from each."""

import json
import shutil
import subprocess
import tempfile
from pathlib import Path

from labkit.layout import find_build_dir

ARCHIVE = "samples.tar.xz"
CONTENT = "content.json"


class Unreadable(Exception):
    """The text is that of the product's reader."""


def run_tool(directory, argument):
    argv = [find_build_dir() / "tests/compat/sample_tool", argument]
    done = subprocess.run(argv, cwd=directory, capture_output=True, text=True, env={"ASAN_OPTIONS": "detect_leaks=0"})
    if done.returncode:
        raise Unreadable(done.stderr.strip() or f"sample_tool {argument} has ended with {done.returncode}")
    return done.stdout


def pack(directory, release):
    """Completes the files that sample_cluster.py has put into the directory, and writes the archive."""
    formats = run_tool(directory, "write").split()
    with tempfile.TemporaryDirectory() as copy:  # readers write, too
        shutil.copytree(directory, copy, dirs_exist_ok=True)
        content = {name: json.loads(run_tool(copy, name)) for name in formats}
    if empty := [name for name in formats if not content[name]]:
        raise Unreadable(f"these samples are empty: {', '.join(empty)}")
    (directory / CONTENT).write_text(json.dumps(content, indent=1))
    options = ["--sort=name", "--owner=0", "--group=0", "--sparse", "--hole-detection=raw"]
    subprocess.run(["tar", *options, "-C", directory, "-cJf", release / ARCHIVE, "."], check=True)


def unpack(release, directory):
    """Returns the content by format."""
    subprocess.run(["tar", "--touch", "-C", directory, "-xf", release / ARCHIVE], check=True)
    return json.loads(Path(directory, CONTENT).read_text())


def differences(old, new, path):
    """Yields "PATH: what differs". Only new keys do not count."""
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        old, new = dict(enumerate(old)), dict(enumerate(new))
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            yield from differences(value, new.get(key), f"{path} > {key}")
    elif old != new:
        yield f"{path}: was {old!r:.200}, is {new!r:.200}"


def first_difference(directory, name, content):
    """Reads a sample with this tree's code. Returns None if it has that content."""
    try:
        return next(differences(content, json.loads(run_tool(directory, name)), f"sample {name}"), None)
    except Unreadable as error:
        return f"sample {name}: {error}"


def violations(release):
    with tempfile.TemporaryDirectory() as directory:
        found = [first_difference(directory, *sample) for sample in unpack(release, directory).items()]
    return list(filter(None, found))
