"""Tests that a debugger finds the symbols of each packaged program, which it looks up by the build ID."""

import re
import subprocess
from pathlib import Path

import pytest


def is_elf(path):
    return path.is_file() and not path.is_symlink() and path.read_bytes().startswith(b"\x7fELF")


def readelf(option, path):
    return subprocess.run(["readelf", "--wide", option, path], capture_output=True, text=True, check=True).stdout


def extract(package, directory):
    (file,) = Path("build-packages").glob(f"{package}_*.deb")
    subprocess.run(["dpkg-deb", "--extract", file, directory], check=True)


@pytest.mark.parametrize("package", ["gantry", "gantry-client", "gantry-guest"])
def test_dbgsym_package_has_debug_symbols_of_each_program(package, tmp_path):
    extract(package, tmp_path)
    programs = filter(is_elf, tmp_path.rglob("*"))
    build_ids = {path.name: re.search(r"Build ID: (..)(\w+)", readelf("--notes", path)) for path in programs}
    assert build_ids and all(build_ids.values()), build_ids
    extract(f"{package}-dbgsym", tmp_path)
    for program, build_id in build_ids.items():
        symbols = tmp_path / "usr/lib/debug/.build-id" / build_id[1] / f"{build_id[2]}.debug"
        assert ".debug_info" in readelf("--sections", symbols), program
