"""Tests what a guest gets from its host's KVM: the CPU, Hyper-V's interfaces, the accelerator itself.

hostB lacks AVX2.
"""

import json

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.io_guest import qemu_arguments

HVM = ("type = 'hvm'", "vga = 'none'", "vnc = 0", "vif = ['type=vif']")  # other types ignore nestedhvm and viridian
# (leaf, register, bit) of CPUID
AVX2, SVM = (7, "ebx", 5), (0x80000001, "ecx", 2)
HYPERV = {
    "runtime": (0x40000003, "eax", 0),
    "synic": (0x40000003, "eax", 2),
    "stimer": (0x40000003, "eax", 3),
    "reset": (0x40000003, "eax", 7),
    "time": (0x40000003, "eax", 9),
    "crash": (0x40000003, "edx", 10),
    "stimer-direct": (0x40000003, "edx", 19),
    "tlbflush": (0x40000004, "eax", 2),
    "ipi": (0x40000004, "eax", 10),
}


def cpuid(guest):
    """Returns what the guest reads now, as {(leaf, register): value}."""
    texts = guest.console("cpuid", "CPUID").partition("CPUID")[2].split()
    leaves = [[int(n, 16) for n in text.split(":")] for text in texts]
    return {(leaf, name): n for leaf, *values in leaves for name, n in zip(("eax", "ebx", "ecx", "edx"), values)}


def has(registers, feature):
    return bool(registers[feature[:2]] >> feature[2] & 1)


def conditions(cluster, *command):
    return {condition["type"] for condition in json.loads(cluster.ctl(*command, "-o", "json").stdout)["conditions"]}


@pytest.mark.parametrize("cpu,host", [("", "hostA"), ("gantry_cpu = 'host'", "hostB")], ids=["baseline", "host"])
def test_guest_keeps_its_cpuid_between_unequal_hosts(guests, cpu, host):
    guest = guests.add("steady", cpu, host=host)
    at_boot = cpuid(guest)
    assert not has(at_boot, AVX2) and not has(at_boot, SVM)
    guest.migrate()
    assert cpuid(guest) == at_boot
    for there in ("hostA", "hostB"):
        guest.ctl("save")
        guest.ctl("restore", "--host", there)
        assert cpuid(guest) == at_boot
    guest.assert_intact()


def test_guest_with_host_cpu_stays_off_a_host_with_fewer_features(guests):
    guest = guests.add("rich", "gantry_cpu = 'host'")
    assert has(cpuid(guest), AVX2)
    assert_refused(guest.ctl("migrate", "hostB", check=False), Status.CONSTRAINT, "avx2")
    guest.ctl("save")
    assert_refused(guest.ctl("restore", "--host", "hostB", check=False), Status.CONSTRAINT, "avx2")
    guest.ctl("start")
    assert guest.host() == "hostA"
    guest.assert_intact()


def test_nestedhvm_gives_svm(guests):
    assert has(cpuid(guests.add("nested", *HVM, "nestedhvm = 1", pool=None)), SVM)


def test_viridian_guest_keeps_its_enlightenments_and_reports_its_crash(cluster, guests):
    guest = guests.add("hyperv", *HVM, "viridian = 1", "on_crash = 'destroy'", pool=None)
    at_boot = cpuid(guest)
    assert [name for name, feature in HYPERV.items() if not has(at_boot, feature)] == []
    guest.migrate()
    assert cpuid(guest) == at_boot
    guest.assert_intact()
    cluster.lab.exec(guest.host(), ["sh", "-c", "(echo crash; sleep 5) | clusterctl console hyperv"], check=False)
    cluster.wait_state("hyperv", "crashed")
    expected = "stop code 0x000000D1 (0xFFFFB00C2A4F7010, 0x2, 0x0, 0xFFFFF80312E51981)"
    wait_until("an event has the stop code", lambda: expected in cluster.ctl("events").stdout, 30)


def test_vhost_threads_are_in_the_cgroup_of_their_domain(guests):
    guest = guests.add("capped", pool=None)
    guest.ctl("network-attach")
    guest.migrate()
    qemu, *threads = guest.on_qemu("for id in $pid $(pgrep -w vhost-$pid); do cat /proc/$id/cgroup; done").split()
    assert "gantry" in qemu and threads == [qemu, qemu]


def test_host_without_kvm_has_a_condition_and_its_guest_stays_emulated(cluster, guests):
    def wait_host(accel, *expected):
        def is_there():
            return cluster.is_online("hostB") and cluster.host("hostB")["accel"] == accel

        wait_until(f"hostB has {expected}", lambda: conditions(cluster, "host", "show", "hostB") == set(expected), 120)
        if accel:
            wait_until(f"hostB uses {accel}", is_there, 120)

    def configure(accel):
        cluster.lab.exec("hostB", ["sed", "-i", f"s/^accel:.*/accel: {accel}/", "/etc/gantry/host.yaml"])
        cluster.lab.service("hostB", "restart", "gantry-agent")

    cluster.lab.exec("hostB", ["modprobe", "-r", "kvm_amd"])
    wait_host(None, "qemu-unusable")
    configure("auto")
    wait_host("tcg", "kvm-unavailable")
    guest = guests.add("emulated", host="hostB", pool=None)

    cluster.lab.exec("hostB", ["modprobe", "kvm_amd"])
    configure("kvm")
    wait_host("kvm")
    wait_until("it is outdated", lambda: "qemu-outdated" in conditions(cluster, "show", "emulated"), 60)
    assert cluster.domain("emulated")["run"]["accel"] == "tcg" and "tcg" in qemu_arguments(cluster, "emulated")
    assert guest.tick().boot == guest.boot
    guest.ctl("destroy")
    guest.ctl("start", "--host", "hostB")
    guest.wait_booted()
    guest.assert_intact()


def test_selftest_passes(cluster):
    task = json.loads(cluster.ctl("cluster", "selftest", "-o", "json", timeout=600).stdout)["task"]
    assert {step["state"] for step in task["steps"]} == {"passed"}
    assert [step["host"] for step in task["steps"] if step["action"] == "verify"] == ["hostA", "hostB", "hostA"]
