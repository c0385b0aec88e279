"""Checks this tree against the frozen releases, and tests that check with changed releases."""

import shutil
import subprocess
import sys

import pytest

from compat import release, samples, schemas
from labkit.layout import TREE

# format: (its files, bytes in them, what another format might have there)
OTHER_FORMATS = {
    "cluster-backup": ("cluster.backup", b"cluster backup", b"cluster-backup"),
    "cluster-file": ("cluster.yaml", b"delay: 5s", b"delay: 5m"),
    "snapshot": ("snapshot.db", b"hostB", b"hostX"),
    "agent-record": ("state.json", b'"uid"', b'"user"'),
    "saved-image": ("saved.image", b"GANTRY-IMAGE", b"GANTRY_IMAGE"),
    "tpm-state": ("firmware.uefi", bytes(range(9)), bytes(9)),
    "repository": ("repository/chunks/**/*", b"", b"x"),
    "leases": ("leases/*", b"held", b"hold"),
    "replica": ("replica.map", b"replica map", b"replica-map"),
}


def test_tree_is_compatible_with_all_releases():
    assert release.frozen()
    release.check(release.frozen())


def test_all_parts_have_one_version():
    assert release.version_key(release.version()) >= release.version_key(release.frozen()[-1].name)


@pytest.mark.parametrize("forgotten", release.VERSIONS)
def test_forgotten_version_is_named(forgotten, tmp_path):
    for path in release.VERSIONS:
        text = (TREE / path).read_text()
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text if path == forgotten else text.replace(release.version(), "99.0.0"))
    with pytest.raises(release.ReleaseError, match=f"{release.version()} in {forgotten}"):
        release.version(tmp_path)


@pytest.mark.parametrize("name", OTHER_FORMATS)
def test_sample_that_is_read_differently_fails(name, tmp_path):
    content = samples.unpack(release.frozen()[-1], tmp_path)[name]
    pattern, old, new = OTHER_FORMATS[name]
    for file in (path for path in tmp_path.glob(pattern) if path.is_file()):
        file.write_bytes(file.read_bytes().replace(old, new))
    assert samples.first_difference(tmp_path, name, content)


def test_first_command_with_another_state_hash_is_named(tmp_path):
    content = samples.unpack(release.frozen()[-1], tmp_path)["log"]
    diverged = list(content)[20:]
    for entry in diverged:
        content[entry]["state hash"] = "0"
    assert f"{diverged[0]} > state hash" in samples.first_difference(tmp_path, "log", content)


def test_only_listed_exceptions_pass(tmp_path):
    older = shutil.copytree(release.frozen()[-1], tmp_path / "0.9.0")
    schemas.save({"clusterctl": {"fly": {}, "swim": {}}}, older)
    (tmp_path / "exceptions").write_text("clusterctl > fly: was removed\n")
    with pytest.raises(release.ReleaseError, match="swim: was removed") as raised:
        release.check([older], tmp_path / "exceptions")
    assert "clusterctl > fly" not in str(raised.value)


def test_release_is_not_frozen_twice_by_accident(monkeypatch):
    monkeypatch.setattr(release, "version", lambda: release.frozen()[-1].name)
    with pytest.raises(release.ReleaseError, match="--again"):
        release.freeze(again=False)


def test_marks_in_proto_files_reach_the_programs(tmp_path):
    proto = "message CmdX {\n  bytes key = 3;  // [secret] [LEVEL_A] x\n}\nenum Y {\n  Y_Z = 4;  // [LEVEL_B]\n}\n"
    (tmp_path / "x.proto").write_text(proto)
    subprocess.run([sys.executable, TREE / "lib/pb/field_marks.py", "x.c", "x.proto"], cwd=tmp_path, check=True)
    for row in ('cmd_x__descriptor, "key"', "cmd_x__descriptor, 3, LEVEL_A", "y__descriptor, 4, LEVEL_B"):
        assert f"{{&gantry__{row}}}" in (tmp_path / "x.c").read_text()
