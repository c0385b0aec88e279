"""Tests the Hyper-V enlightenments with KVM."""

from labkit.cluster import wait_until


def test_guest_with_all_enlightenments_migrates_and_reports_its_crash(cluster, guests):
    guest = guests.add("enlightened", 'type = "hvm"', "viridian = 1", 'on_crash = "destroy"', pool=None)
    guest.migrate()
    guest.assert_intact()
    flags = guest.on_qemu("tr '\\0,' '\\n\\n' < /proc/$pid/cmdline").split()
    assert {"hv-tlbflush", "hv-ipi", "hv-runtime", "hv-reset", "hv-stimer-direct", "hv-crash"} <= set(flags)

    command = f"(echo crash; sleep 5) | clusterctl console {guest.name}"
    cluster.lab.exec(guest.host(), ["sh", "-c", command], check=False)
    cluster.wait_state(guest.name, "crashed")
    expected = "stop code 0x000000D1 (0xFFFFB00C2A4F7010, 0x2, 0x0, 0xFFFFF80312E51981)"
    wait_until("an event has the stop code", lambda: expected in cluster.ctl("events").stdout, 30)
