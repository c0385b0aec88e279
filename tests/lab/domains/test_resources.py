"""Tests CPU pins, weight and cap, which have to apply on every host."""

import os
import time
from pathlib import Path

import pytest
from lab.support import uefi_guest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("worker", host="hostA", memory=96, mb=8)
    return "worker"


def allowed(cluster, guest):
    """The processors on which the vCPU's thread may run, by the kernel's own word."""
    domain = cluster.domain(guest)
    script = (
        "import os, sys\n"
        "for tid in os.listdir(f'/proc/{sys.argv[1]}/task'):\n"
        "    if open(f'/proc/{sys.argv[1]}/task/{tid}/comm').read().startswith('CPU 0/'):\n"
        "        print(*sorted(os.sched_getaffinity(int(tid))))\n"
    )
    return cluster.lab.exec(
        domain["host"], ["python3", "-c", script, str(domain.get("report", {}).get("pid"))], check=False
    ).stdout.strip()


def test_vcpu_pinning_survives_migration(cluster, guest):
    everywhere = wait_until("its vCPU is found", lambda: allowed(cluster, guest), 30)
    assert len(everywhere.split()) > 1, "this machine has one processor: nothing can be seen here"
    cluster.ctl("vcpu-pin", guest, "0", "1", host="hostB")
    wait_until("the pin holds", lambda: allowed(cluster, guest) == "1", 30)
    (row,) = cluster.json("vcpu-list", guest)
    assert row["hard"] == "1" and row["soft"] == "all" and row["host"] == "hostA"
    wait_until("it runs there", lambda: cluster.json("vcpu-list", guest)[0]["cpu"] == 1, 30)

    refused = cluster.ctl("vcpu-pin", guest, "0", "^0", check=False)
    assert_refused(refused, Status.BAD_DATA, "selects no CPU")
    refused = cluster.ctl("vcpu-pin", guest, "0", "", check=False)
    assert_refused(refused, Status.USAGE, "empty")

    cluster.ctl("migrate", guest, "hostB")
    wait_until("the pin came along", lambda: allowed(cluster, guest) == "1", 30)
    # A new agent closes the difference that arose without it.
    cluster.lab.service("hostB", "stop", "gantry-agent")
    cluster.ctl("vcpu-pin", guest, "all", "0", host="hostA")
    cluster.lab.service("hostB", "start", "gantry-agent")
    wait_until("the new agent pins it", lambda: allowed(cluster, guest) == "0", 60)
    # Free again, but rather elsewhere: it is brought there, and not held.
    cluster.ctl("vcpu-pin", guest, "all", "all", "1")
    wait_until(
        "it is brought to the processor where it should rather run",
        lambda: cluster.json("vcpu-list", guest)[0]["cpu"] == 1,
        60,
    )
    wait_until("it is free again", lambda: allowed(cluster, guest) == everywhere, 30)
    cluster.ctl("vcpu-pin", guest, "all", "-", "all")


def test_cpu_weight_and_cap_are_stored_and_guest_keeps_running(cluster, guest):
    cluster.ctl("sched", guest, "--weight", "512", "--cap", "150")
    assert cluster.json("sched", "-d", guest) == [
        {"name": guest, "id": cluster.domain(guest)["id"], "weight": 512, "cap": 150}
    ]
    began = time.monotonic()
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=began), "the guest is silent"


def process_status(cluster, name):
    """User and rights of the domain's QEMU."""
    domain = cluster.domain(name)
    status = cluster.lab.exec(
        domain["host"], ["cat", f"/proc/{domain.get('report', {}).get('pid')}/status"], check=False
    ).stdout
    return {line.split(":")[0]: line.split()[1] for line in status.splitlines() if line.startswith(("Uid", "CapEff"))}


@pytest.fixture
def setting_of_machine(request):
    """Changes a file below /proc/sys for the time of a test. The hosts of all labs have the same kernel."""
    assert request.node.get_closest_marker("alone"), "mark it alone: other scenarios would see the change come and go"
    before = {}

    def change(path, value):
        before.setdefault(path, path.read_text())
        path.write_text(f"{value}\n")

    yield change
    for path, value in before.items():
        path.write_text(value)


@pytest.mark.alone
def test_unprivileged_qemu_migrates_and_survives_agent_restart(cluster, guest, setting_of_machine):
    """It arrives, is found again by a new agent, and leaves, writing to its disk all the while."""
    setting_of_machine(Path("/proc/sys/vm/unprivileged_userfaultfd"), 1)
    began = time.monotonic()
    cluster.ctl("migrate", guest, "hostC")
    wait_until(
        "QEMU has a user of its own",
        lambda: 1900000000 <= int(process_status(cluster, guest).get("Uid", 0)) < 1900065536,
        30,
    )
    assert int(process_status(cluster, guest)["CapEff"], 16) == 0
    cluster.lab.service("hostC", "restart", "gantry-agent")
    cluster.wait_online("hostC")
    cluster.ctl("pause", guest)
    cluster.ctl("unpause", guest)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)
    # Memory that follows is taken with few rights, too.
    back = cluster.json("migrate", guest, "hostA", "--post-copy", "--deadline", "2s", "--bandwidth", "16M")
    assert back["task"]["figures"]["post_copy"], back
    wait_until(
        "QEMU has a user of its own there, too",
        lambda: int(process_status(cluster, guest).get("Uid", 0)) >= 1900000000,
        30,
    )
    assert cluster.lab.observer.wait_tick(
        cluster.guests[guest], since=time.monotonic(), timeout=20
    ), "the guest is silent"
    assert not cluster.lab.observer.faults(cluster.guests[guest], since=began)


@pytest.mark.alone
def test_migrated_qemu_is_not_root_without_unprivileged_userfaultfd(cluster, guest, setting_of_machine):
    setting_of_machine(Path("/proc/sys/vm/unprivileged_userfaultfd"), 0)
    home = cluster.domain(guest)["host"]
    for host in ("hostC" if home == "hostB" else "hostB", home):
        if cluster.host(host)["qemu_version"].startswith("7."):
            refused = cluster.ctl("migrate", guest, host, "--post-copy", check=False)
            assert refused.returncode and "vm.unprivileged_userfaultfd=1" in refused.stdout + refused.stderr
        cluster.ctl("migrate", guest, host)
        assert int(wait_until("QEMU is known", lambda: process_status(cluster, guest), 30)["Uid"]) >= 1900000000


@pytest.mark.alone
def test_huge_pages_work_or_are_rejected_with_reason(cluster, setting_of_machine):
    """With GANTRY_NEW_QEMU=PROGRAM, a QEMU from 9 on, a domain runs in them and moves; older ones cannot without KVM,
    and the answer says so."""
    new_qemu = os.environ.get("GANTRY_NEW_QEMU")
    pages = Path("/proc/sys/vm/nr_hugepages")
    setting_of_machine(pages, int(pages.read_text()) + 100)  # the hosts of a lab share the machine's
    for host in ("hostB", "hostC") if new_qemu else ():
        cluster.lab.exec(host, ["sed", "-i", f"s,^qemu_binary:.*,qemu_binary: {new_qemu},", "/etc/gantry/host.yaml"])
        cluster.lab.service(host, "restart", "gantry-agent")
        wait_until(
            f"{host} tells of its new QEMU", lambda: int(cluster.host(host)["qemu_version"].split(".")[0] or 0) >= 9, 60
        )
    wait_until(
        "the hosts tell of their pages",
        lambda: all(int(cluster.host(host)["huge_2m_bytes"]) >= 64 << 20 for host in ("hostB", "hostC")),
        30,
    )
    config = "name = 'huge'\ntype = 'hvm'\nvnc = 0\ngantry_hugepages = 1\nmemory = %d\n"
    cluster.put_file("hostB", "/run/huge.cfg", config % 64)
    created = cluster.ctl("create", "/run/huge.cfg", "--host", "hostB", host="hostB", check=False)
    if cluster.accel == "tcg" and int(cluster.host("hostB")["qemu_version"].split(".")[0]) < 9:
        assert_refused(created, Status.CONSTRAINT, "QEMU 9")
        return
    assert created.returncode == 0, created.stderr

    def huge_kib():
        domain = cluster.domain("huge")
        text = cluster.lab.exec(
            domain["host"], ["cat", f"/proc/{domain.get('report', {}).get('pid')}/smaps_rollup"], check=False
        ).stdout
        return sum(int(line.split()[1]) for line in text.splitlines() if "_Hugetlb" in line)

    wait_until("its memory is in huge pages", lambda: huge_kib() > 0, 30)
    cluster.ctl("migrate", "huge", "hostC")
    wait_until("there, too", lambda: huge_kib() > 0, 30)
    cluster.ctl("live-update", "huge", "--in-place")
    wait_until("after a live update, too", lambda: huge_kib() > 0, 30)
    assert "hugetlb" in cluster.ctl("showcmd", "huge", host="hostA").stdout
    cluster.put_file("hostB", "/run/huge.cfg", config % 8000)
    refused = cluster.ctl("create", "/run/huge.cfg", "name=more", host="hostB", check=False)
    assert_refused(refused, Status.CONSTRAINT, "huge pages")
    cluster.ctl("destroy", "huge")
    cluster.ctl("undefine", "huge")


def test_uefi_variables_persist_across_restart_and_migration(cluster):
    """The firmware writes its variables at the first boot; they are there at the next one, on another host, and after
    a migration."""
    store = cluster.lab.store_path(uefi_guest.create(cluster, "efi1"))
    cluster.ctl("migrate", "efi1", "hostB")
    cluster.ctl("destroy", "efi1")
    assert uefi_guest.VARIABLE in store.read_bytes()
    cluster.ctl("start", "efi1", "--host", "hostC")
    cluster.ctl("pause", "efi1")
    assert uefi_guest.VARIABLE in store.read_bytes()  # a new store has none so early
    cluster.ctl("destroy", "efi1")
    cluster.ctl("undefine", "efi1")
    wait_until("the store has gone with the domain", lambda: not store.exists(), 30)


def test_clone_of_stopped_domain_copies_disk_gets_new_uuid_and_mac_and_boots(cluster, guest):
    refused = cluster.ctl("clone", guest, "twin", check=False)
    assert_refused(refused, Status.CONSTRAINT, "shut it down first")
    cluster.ctl("destroy", guest, host="hostB")
    cluster.ctl("clone", guest, "twin", "--no-start", host="hostB")
    assert cluster.lab.store_path("twin.raw").read_bytes() == cluster.lab.store_path(f"{guest}.raw").read_bytes()
    old, new = cluster.domain(guest, "hostB")["spec"], cluster.domain("twin", "hostB")["spec"]
    assert old["uuid"] != new["uuid"] and old["nics"][0]["mac"] != new["nics"][0]["mac"]
    began = time.monotonic()
    cluster.ctl("start", "twin")
    assert cluster.lab.observer.wait_tick(
        cluster.guests[guest], since=began, timeout=60
    ), "the clone does not run"  # its address is the old one
