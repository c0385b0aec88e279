"""Tests that post-copy with QEMU 10 does not need vm.unprivileged_userfaultfd."""

from labkit.cluster import wait_until


def open_files(cluster, host):
    pid = wait_until("QEMU is known", lambda: cluster.domain("busy").get("report", {}).get("pid"), 30)
    return cluster.lab.exec(host, ["ls", "-l", f"/proc/{pid}/fd"]).stdout


def test_only_the_destination_of_a_post_copy_gets_the_device(cluster):
    for host in ("hostB", "hostC"):
        cluster.lab.install_qemu(host, "10")
        wait_until(f"{host} has QEMU 10", lambda host=host: cluster.host(host)["qemu_version"].startswith("10."), 90)
    cluster.add_guest("busy", host="hostB", bare=True, disk=False, memory=96, mb=48, extra="gw.touch=40")

    moved = cluster.json("migrate", "busy", "hostC", "--post-copy", "--deadline", "2s", "--bandwidth", "8M")
    assert moved["task"]["figures"]["post_copy"], moved
    assert "/dev/userfaultfd" in open_files(cluster, "hostC")

    cluster.ctl("migrate", "busy", "hostB")
    assert "/dev/userfaultfd" not in open_files(cluster, "hostB")
    assert "VERIFY ok" in cluster.console("busy", "verify", "VERIFY", timeout=60)
