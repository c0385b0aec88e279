"""Tests script= of vif and disk with Debian's own hotplug scripts, which tools/setup unpacks."""

import subprocess
import time
from pathlib import Path

import pytest

from labkit.cluster import POOL, wait_until
from labkit.layout import SYSROOT

XEN = SYSROOT / "etc/xen/scripts"
SCRIPTS = "/etc/xen/scripts"
HOSTS = ("hostA", "hostB")
XVDA, XVDB = 51712, 51728

# A block script of the older kind. It notes its calls, and does what its target says.
OWN = """#!/bin/bash
. /etc/xen/scripts/block-common.sh
target=$(xenstore_read "$XENBUS_PATH/params")
echo "$command $XENBUS_TYPE $XENBUS_PATH $script" >> /run/calls
case "$command $target" in
"add silent") exit 3 ;;
"add idle") success ;;
"add /"*)
    while [ -e /run/hold ]; do sleep 0.1; done
    node=$(losetup -f --show "$target")
    xenstore_write "$XENBUS_PATH/physical-device" "$(device_major_minor "$node")"
    success ;;
"remove /"*) losetup -n -O NAME -j "$target" | xargs -r losetup -d ;;
esac
"""


class Image:
    def __init__(self, path):
        self.path = path
        with open(path, "wb") as file:
            file.truncate(64 << 20)

    def loops(self):
        return subprocess.check_output(["losetup", "-n", "-O", "NAME", "-j", self.path], text=True).split()

    def wait_loops(self, n):
        wait_until(f"{self.path} has {n} loop devices", lambda: len(self.loops()) == n, 60)


def give_scripts(cluster, host):
    for directory in (SCRIPTS, "/var/log/xen"):
        cluster.lab.exec(host, ["mount", "--mkdir", "-t", "tmpfs", "-o", "mode=755", "none", directory])
    cluster.lab.exec(host, ["cp", "-rT", str(XEN), SCRIPTS])
    cluster.put_file(host, f"{SCRIPTS}/own", OWN)
    cluster.lab.exec(host, ["chmod", "755", f"{SCRIPTS}/own"])


@pytest.fixture(scope="module")
def image(cluster, tmp_path_factory):
    """Gives two hosts the scripts, and makes images. Loop devices belong to the machine, and outlast a lab."""
    for host in HOSTS:
        give_scripts(cluster, host)
    directory, images = tmp_path_factory.mktemp("images"), []

    def make(name):
        images.append(Image(directory / name))
        return images[-1]

    yield make
    for loop in [loop for made in images for loop in made.loops()]:
        subprocess.run(["losetup", "-d", loop], check=False)


def sh(cluster, host, line):
    return cluster.lab.exec(host, ["sh", "-c", line], check=False).stdout.strip()


def node(cluster, name, kind, device, key):
    d = cluster.domain(name)
    return sh(cluster, d["host"], f"xenstore-read backend/{kind}/{d['id']}/{device}/{key}")


def refusal(cluster, *arguments):
    done = cluster.ctl(*arguments, check=False, timeout=180)
    assert done.returncode != 0, done.stdout
    return done.stderr


def ticks(cluster, name):
    return cluster.lab.observer.wait_tick(cluster.guests[name], since=time.monotonic(), timeout=60)


def config(cluster, name, *more):
    cluster.put_file("hostA", f"/run/{name}.cfg", cluster.guest_config(name, "10.80.0.9", disk=False, more=more))
    return f"/run/{name}.cfg"


@pytest.fixture(scope="module")
def root(cluster, image):
    """The disk of the guest web."""
    disk = image("root")
    more = [f"disk = ['script=block-dummy,vdev=xvda,target=dummy:{disk.path}']", "vif = ['script=vif-bridge']"]
    cluster.add_guest("web", host="hostA", disk=False, mb=8, more=more)
    return disk


def test_hotplug_scripts_run_on_both_hosts_of_migration(cluster, root):
    domid = cluster.domain("web")["id"]
    for here, there in (HOSTS, HOSTS[::-1]):
        assert [node(cluster, "web", "vbd", XVDA, "physical-device-path")] == root.loops()
        assert node(cluster, "web", "vif", 0, "hotplug-status") == "connected"
        # Only the script gives a tap this address.
        assert sh(cluster, here, f"cat /sys/class/net/vif{domid}.0/address") == "fe:ff:ff:ff:ff:ff"
        cluster.ctl("migrate", "web", there)
        assert ticks(cluster, "web")
        wait_until("the tap is gone", lambda: not sh(cluster, here, f"ip link show vif{domid}.0"), 60)
        root.wait_loops(1)

    assert f"script {SCRIPTS}/block-dummy on host 'hostC'" in refusal(cluster, "migrate", "web", "hostC")
    assert cluster.domain("web")["host"] == "hostA" and ticks(cluster, "web")


def test_hotplugged_devices_are_cleaned_up_after_agent_and_xenstored_restart(cluster, root, image):
    more, tap = image("more"), f"vif{cluster.domain('web')['id']}.1"
    cluster.ctl("block-attach", "web", f"script=block,vdev=xvdb,target={more.path}")
    cluster.ctl("network-attach", "web", "script=vif-nat,ip=10.9.0.5")
    loops = more.loops()
    assert len(loops) == 1 and f"10.9.0.5 dev {tap} scope link src 10.9.0.132" in sh(cluster, "hostA", "ip route")

    cluster.lab.service("hostA", "restart", "gantry-agent")
    cluster.lab.service("hostA", "restart", "gantry-xenstored")
    wait_until("the node is back", lambda: [node(cluster, "web", "vbd", XVDB, "node")] == loops, 60)
    wait_until("the tree is back", lambda: node(cluster, "web", "vbd", XVDB, "state") == "4", 60)
    cluster.wait_online("hostA")
    assert more.loops() == loops

    cluster.put_file("hostA", "/run/hook", 'echo "$command $dev" > /run/hooked')
    sh(cluster, "hostA", f"install -D /run/hook {SCRIPTS}/vif-post.d/note.hook")
    cluster.ctl("block-detach", "web", "xvdb")
    cluster.ctl("network-detach", "web", "1")
    more.wait_loops(0)
    assert sh(cluster, "hostA", "cat /run/hooked") == f"offline {tap}"
    wait_until("the backend is gone", lambda: not node(cluster, "web", "vbd", XVDB, "params"), 60)


def test_hotplug_script_error_is_shown_to_user(cluster, root):
    def attach(script, target):
        return refusal(cluster, "block-attach", "web", f"script={script},vdev=xvdb,target={target}")

    assert "block-dummy add' failed: /no/image does not exist." in attach("block-dummy", "dummy:/no/image")
    assert "status 3" in attach("own", "silent")
    assert "wrote neither physical-device-path" in attach("own", "idle")
    tail = f"vbd backend/vbd/{cluster.domain('web')['id']}/{XVDB} {SCRIPTS}/own"
    assert sh(cluster, "hostA", "cat /run/calls; rm /run/calls").splitlines() == [f"add {tail}", f"remove {tail}"] * 2
    assert "No such file" in attach("block-none", "a")
    assert f"a file in {SCRIPTS}" in attach("/bin/sh", "a")
    sh(cluster, "hostA", f"install -m 757 {SCRIPTS}/own {SCRIPTS}/open")
    assert "only root can change" in attach("open", "silent") and not sh(cluster, "hostA", "cat /run/calls")
    assert "vif-route online' failed" in refusal(cluster, "network-attach", "web", "script=vif-route,gatewaydev=eth9")
    assert sh(cluster, "hostA", "ls /sys/class/net | grep -c ^vif") == "1" and ticks(cluster, "web")


def test_failed_start_undoes_hotplug_scripts(cluster, image):
    disk = image("failed")
    more = f"disk = ['script=block,vdev=xvda,target={disk.path}', 'script=block-dummy,vdev=xvdb,target=x:y']"
    assert "Invalid type: x" in refusal(cluster, "create", config(cluster, "failed", more), "--host", "hostA")
    assert not disk.loops()


def test_vif_route_guest_is_reachable_and_filtered(cluster, image):
    nic = "vif = ['script=vif-route,ip=10.79.0.77,gatewaydev=eth0,vifname=routed0']"
    cluster.add_guest("routed", host="hostB", address="10.79.0.77", wait=False, disk=False, mb=8, more=[nic])
    wait_until("it answers", lambda: "1 packets rec" in sh(cluster, "hostB", "busybox ping -c1 -W1 10.79.0.77"), 90)
    assert not sh(cluster, "hostB", "readlink /sys/class/net/routed0/master")
    assert '"routed0" . 10.79.0.77' in sh(cluster, "hostB", "nft list table netdev gantry")
    cluster.ctl("destroy", "routed")
    assert "10.79.0.77" not in sh(cluster, "hostB", "ip route")


def test_start_is_retried_after_agent_crash_in_hotplug_script(cluster, image):
    disk = image("cut")
    sh(cluster, "hostA", "rm -f /run/calls; touch /run/hold")
    more = f"disk = ['script=own,vdev=xvda,target={disk.path}']"
    cluster.ctl("create", "--no-start", config(cluster, "cut", more), host="hostA")
    start = cluster.start_ctl("start", "cut", "--host", "hostA")
    wait_until("the script runs", lambda: sh(cluster, "hostA", "cat /run/calls"), 60)
    cluster.lab.service("hostA", "restart", "gantry-agent")
    wait_until("the next one waits", lambda: sh(cluster, "hostA", "pgrep -cx flock") == "2", 60)
    sh(cluster, "hostA", "rm /run/hold")
    cluster.wait_state("cut", "running")
    start.communicate(timeout=60)
    assert sh(cluster, "hostA", "cut -d' ' -f1 /run/calls").split() == ["add", "remove", "add"]
    assert len(disk.loops()) == 1
    cluster.ctl("destroy", "cut")
    assert not disk.loops()


def test_hung_hotplug_script_is_killed_and_blocks_nothing(cluster, root, image):
    sh(cluster, "hostA", "touch /run/hold")
    text = refusal(cluster, "block-attach", "web", f"script=own,vdev=xvdb,target={image('hung').path}")
    assert "did not end within 40 s" in text and not sh(cluster, "hostA", "pgrep -x own")
    assert cluster.lab.services("hostA")["gantry-agent"]["hangs"] == 0 and ticks(cluster, "web")


def has_its_devices(cluster, name, disk):
    statuses = [node(cluster, name, kind, device, "hotplug-status") for kind, device in (("vbd", XVDA), ("vif", 0))]
    return statuses == ["connected"] * 2 and node(cluster, name, "vbd", XVDA, "physical-device-path") in disk.loops()


def test_domain_save_removes_hotplug_script_devices_and_restore_adds_them(cluster, root):
    cluster.ctl("save", "web", f"{POOL}/web-saved")
    root.wait_loops(0)
    wait_until("the tap is gone", lambda: not sh(cluster, "hostA", "ls /sys/class/net | grep ^vif"), 60)
    assert f"script {SCRIPTS}/block-dummy on host 'hostC'" in refusal(cluster, "restore", "web", "--host", "hostC")
    cluster.ctl("restore", "web", "--host", "hostB")
    assert ticks(cluster, "web") and has_its_devices(cluster, "web", root) and len(root.loops()) == 1


def test_block_nbd_script_gets_no_server_arguments(cluster, root):
    """It wants the server as arguments, which xl does not give either. The stand-in for nbd-client notes its own."""
    host = cluster.domain("web")["host"]
    sh(cluster, host, "mount -t tmpfs none /usr/local/bin")
    cluster.put_file(host, "/usr/local/bin/nbd-client", '#!/bin/sh\necho "$@" >> /run/nbd\nexit 1\n')
    sh(cluster, host, "chmod 755 /usr/local/bin/nbd-client")
    text = refusal(cluster, "block-attach", "web", "script=block-nbd,vdev=xvdb,target=192.0.2.1 10809")
    calls = sh(cluster, host, "cat /run/nbd; umount /usr/local/bin")
    assert "block-nbd add' failed" in text and calls.startswith("/dev/nbd") and "192.0.2.1" not in calls


def test_stopping_domain_removes_its_script_devices(cluster, root):
    cluster.ctl("destroy", "web")
    assert not root.loops()


def test_failover_picks_host_with_hotplug_scripts(cluster, image):
    """The lost host's loop device stays, because it belongs to the machine."""
    disk = image("ha")
    more = [f"disk = ['script=block-dummy,vdev=xvda,target=dummy:{disk.path}']", "vif = ['script=vif-bridge']"]
    cluster.add_guest("ha", host="hostA", disk=False, mb=8, more=more)
    cluster.add_guest("ballast", host="hostB", memory=512, mb=4, bare=True, disk=False)  # hostC is tried first
    cluster.lab.kill("hostA")

    def runs_on_b():
        domain = cluster.domain("ha") or {}
        return (domain.get("host"), domain.get("state")) == ("hostB", "running")

    wait_until("it runs on hostB", runs_on_b, 120, 0.3)
    assert ticks(cluster, "ha") and has_its_devices(cluster, "ha", disk)
    for name in ("ha", "ballast"):
        cluster.ctl("destroy", name)
    disk.wait_loops(1)
    cluster.switch_on("hostA")
    give_scripts(cluster, "hostA")
