"""How the lab decides between KVM and the emulator. A script stands in for QEMU."""

import os

import pytest

from labkit import accel
from labkit.layout import LabError, find_build_dir

QEMU = """\
#!/bin/sh
[ "$1" = --version ] && echo "QEMU emulator version 7.2.22" && exit
echo >> {0}/runs
exit $(cat {0}/status)
"""
GUEST_FINISHED = "85"


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Sets up a QEMU, and a build whose agent finds a /dev/kvm."""
    (tmp_path / "qemu-system-x86_64").write_text(QEMU.format(tmp_path))
    agent = tmp_path / "agent/daemon/gantry-agent"
    agent.parent.mkdir(parents=True)
    with_kvm = "mount -t tmpfs none /dev; mknod /dev/null c 1 3; touch /dev/kvm"
    real = find_build_dir() / "agent/daemon/gantry-agent"
    agent.write_text(f"""#!/bin/sh\nexec unshare -m sh -ec '{with_kvm}; exec {real} "$@"' sh "$@"\n""")
    for program in (agent, tmp_path / "qemu-system-x86_64"):
        program.chmod(0o755)
    (tmp_path / "kvm").touch()
    monkeypatch.setattr(accel, "KVM", tmp_path / "kvm")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("GANTRY_LAB_DIR", str(tmp_path / "labs"))
    monkeypatch.delenv("GANTRY_LAB_ACCEL", raising=False)
    return tmp_path


@pytest.mark.parametrize("status, expected", [(GUEST_FINISHED, "kvm"), ("1", "tcg")])
def test_lab_runs_kvm_test_once(machine, status, expected):
    (machine / "status").write_text(status)
    assert [accel.machine_accel(machine) for _ in range(3)] == [expected] * 3
    assert (machine / "runs").read_text() == "\n"


def test_lab_repeats_expired_kvm_failure(machine, monkeypatch):
    monkeypatch.setattr(accel, "FAILURE_VALID_S", 0)
    (machine / "status").write_text("1")
    assert accel.machine_accel(machine) == "tcg"
    (machine / "status").write_text(GUEST_FINISHED)
    assert accel.machine_accel(machine) == "kvm"


def test_environment_overrides_kvm_test(machine, monkeypatch):
    for chosen in ("kvm", "tcg"):
        monkeypatch.setenv("GANTRY_LAB_ACCEL", chosen)
        assert accel.machine_accel(machine) == chosen
    assert not (machine / "runs").exists()
    monkeypatch.setenv("GANTRY_LAB_ACCEL", "xen")
    with pytest.raises(LabError, match="use kvm or tcg"):
        accel.machine_accel(machine)
