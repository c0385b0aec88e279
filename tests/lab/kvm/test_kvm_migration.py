"""Tests each kind of migration, and a failover, with KVM."""

from lab.support.post_copy import allow_post_copy
from labkit.cluster import POOL, wait_until

DIRECTORY = "/var/lib/gantry/local"


def test_running_guest_migrates_on_each_plane_and_with_several_channels(cluster, guests):
    cluster.ctl("cluster", "set", "migration-trusted=yes")
    guest = guests.add("mover", extra="gw.tick_ms=100 gw.touch=1")
    guest.assert_intact()
    for plane in ("secure", "direct"):
        for channels in (1, 2):
            figures = guest.migrate("--plane", plane, "--channels", channels, "--no-post-copy", "--max-pause", "60s")
            assert figures["plane"] == plane and not figures["post_copy"]
            guest.assert_intact()
    assert guest.migrate("--plane", "secure", "--compression", "zstd")["compression"] == "zstd"
    guest.assert_intact()


def test_busy_guest_migrates_by_post_copy(cluster, guests):
    """KVM's own faults on the missing pages reach QEMU only through a privileged userfaultfd."""
    allow_post_copy(cluster)
    cluster.ctl("cluster", "set", "migration-trusted=yes")
    guest = guests.add("busy", mb=8, extra="gw.tick_ms=100 gw.touch=20")
    for plane in ("secure", "direct"):
        assert guest.migrate("--plane", plane, "--bandwidth", "1M", "--post-copy", "--deadline", "5s")["post_copy"]
        guest.assert_intact()


def test_paused_guest_migrates_and_running_guest_migrates_offline(cluster, guests):
    guest = guests.add("still")
    guest.ctl("pause")
    guest.migrate()
    assert cluster.domain("still")["state"] == "paused"
    guest.ctl("unpause")
    guest.assert_intact()
    guest.migrate("--offline")
    guest.assert_intact()


def test_live_update_keeps_guest_and_confinement(cluster, guests):
    guest = guests.add("patched", "gantry_live_update = 1")
    describe = "p=$(pgrep -nx qemu:patched); echo $p; cat /proc/$p/cgroup /proc/$p/attr/apparmor/current"

    def process():
        return cluster.lab.exec(cluster.domain("patched")["host"], ["sh", "-c", describe]).stdout.splitlines()

    for _ in range(2):
        old = process()
        guest.ctl("live-update", "--in-place")
        new = process()
        assert new[0] != old[0] and new[1:] == old[1:] and "(enforce)" in new[-1]
        guest.assert_intact()
    guest.migrate()
    guest.assert_intact()


def test_guest_migrates_with_its_local_disk(cluster, guests):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", DIRECTORY])
    cluster.ctl("pool", "create", "local", f"dir:{DIRECTORY}")
    guest = guests.add("nomad", pool="local", volume_format="raw")
    guest.migrate("--storage", "local")
    guest.assert_intact()
    cluster.ctl("vol", "move", f"local/{cluster.domain('nomad')['spec']['disks'][0]['volume']}", POOL, timeout=180)
    guest.assert_intact()


def test_power_loss_restarts_guest_on_other_host(cluster, guests):
    guest = guests.add("survivor", host="hostB", volume_format="raw")  # the bare guest never flushes
    cluster.lab.kill("hostB")
    guest.wait_booted()
    cluster.wait_state("survivor", "running", host="hostA")
    guest.assert_intact()
    cluster.switch_on("hostB", timeout=300)
    wait_until("it may migrate", lambda: guest.ctl("migrate", "hostB", "--dry-run", check=False).returncode == 0, 120)
    guest.migrate()
    guest.assert_intact()
