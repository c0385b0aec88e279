"""Tests typical failures between a SAN and its hosts: guests wait, continue, and keep their data."""

import time

import pytest
from san_pool import DISK, GUEST, LUN, condition, has_disk

from labkit.cluster import STORE, wait_until
from labkit.layout import SAN_PORTALS, SAN_TARGET, host_address
from labkit.vm_lab import wait_pool

PATH = f"/dev/disk/by-path/ip-{SAN_PORTALS[0]}:3260-iscsi-{SAN_TARGET}-lun-{LUN}"
LAST_BLOCK = (512 << 20) // 4096 - 1  # behind the last extent of the volume group


def send_to_console(cluster, guest, command):
    cluster.lab.exec(cluster.any_host(), ["clusterctl", "console", guest], input=f"{command}\n", timeout=120)


def has_done(cluster, guest, command, expected):
    """Since it was told to, for the last time."""
    log = cluster.lab.host_path(cluster.domain(guest)["host"], f"/var/log/gantry/console-{guest}.log")
    output = log.read_text(errors="replace").rpartition(f"{command}\n")[2]
    assert expected not in output or " bad=0" in output
    return expected in output


def fill(cluster, guest):
    """It writes its whole disk from now on, for some 16 s."""
    send_to_console(cluster, guest, "fill")


def is_filled(cluster, guest):
    return has_done(cluster, guest, "fill", "DISK filled")


def check(cluster, guest):
    """All that it has written is there."""
    send_to_console(cluster, guest, "check")
    wait_until("the guest has read all", lambda: has_done(cluster, guest, "check", "DISK checked"), 180, 1)


def wait_written(cluster, guest):
    wait_until("the guest has written all", lambda: is_filled(cluster, guest), 180, 1)
    check(cluster, guest)


@pytest.mark.parametrize("seconds", [30, 300])
def test_guests_wait_while_all_iscsi_portals_are_down(cluster, san, guest, seconds):
    """Also for longer than open-iscsi waits for a session (some 2 minutes), and multipath then has no path left."""
    fill(cluster, guest)
    down = time.monotonic()
    for number in (1, 2):
        cluster.lab.san("portal", number=number, up=False)
    wait_until("the pool says so", lambda: "no portal of" in condition(cluster), 120, 1)
    time.sleep(max(0, seconds - (time.monotonic() - down)))
    assert not is_filled(cluster, guest)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)  # only its disk stands still
    for number in (1, 2):
        cluster.lab.san("portal", number=number, up=True)
    wait_written(cluster, guest)
    wait_pool(cluster, san)


def test_guests_survive_iscsi_target_restart(cluster, san, guest):
    fill(cluster, guest)
    cluster.lab.san("kill")
    assert not is_filled(cluster, guest)
    cluster.lab.san("start")
    wait_written(cluster, guest)
    wait_pool(cluster, san)


def test_removed_lun_is_reported(cluster, san, guest):
    fill(cluster, guest)
    cluster.lab.san("remove", number=LUN)
    wait_until("it is named", lambda: f"LUN {LUN}" in condition(cluster), 120, 1)
    assert not is_filled(cluster, guest)
    cluster.lab.san("lun", number=LUN, disk=DISK)
    wait_written(cluster, guest)
    wait_pool(cluster, san)


def test_pool_can_be_removed_after_its_lun_is_gone(cluster, san):
    """Whoever deletes a pool may have taken its disk away before; another one of the target stays in use."""
    where = f"iscsi://{','.join(SAN_PORTALS)}/{SAN_TARGET}"
    for _ in range(2):  # of the first one nothing is left that the second would meet
        cluster.lab.san("lun", number=LUN + 2, mib=64)
        cluster.ctl("pool", "create", "gone", where, "--lun", LUN + 2, "--create", host="hostA", timeout=120)
        wait_pool(cluster, "gone")
        cluster.lab.san("remove", number=LUN + 2)
        cluster.ctl("pool", "delete", "gone")
        for host in cluster.lab.hosts:
            wait_until(f"{host} has left it", lambda host=host: not has_disk(cluster, host, LUN + 2), 120, 1)


def test_pool_activates_when_iscsi_target_appears_after_boot(cluster, san):
    cluster.lab.kill("hostC")
    wait_until("it is dead", lambda: cluster.host("hostC")["state"] == "dead", 120, 1)
    cluster.lab.san("kill")
    cluster.switch_on("hostC", timeout=240)
    wait_until("it says why", lambda: "no portal of" in condition(cluster), 120, 1)
    cluster.lab.san("start")
    wait_pool(cluster, san)


def persist(cluster, host, *args):
    for _ in range(3):  # a unit attention fails one command
        done = cluster.lab.exec(host, ["sg_persist", "--no-inquiry", *args, PATH], check=False)
        if done.returncode == 0:
            return done.stdout
    raise AssertionError(done.stderr)


def can_write(cluster, host):
    write = ["dd", "if=/dev/zero", f"of={PATH}", "bs=4096", f"seek={LAST_BLOCK}", "count=1", "oflag=direct"]
    return cluster.lab.exec(host, write, check=False).returncode == 0


def wait_unreserved(cluster, host):
    has_no_keys = lambda: "NO registered" in persist(cluster, host, "--in", "--read-keys")  # noqa: E731
    wait_until("the disk has no keys, and so no reservation", has_no_keys, 60, 1)


def test_reservation_that_no_fence_device_uses_is_removed(cluster, san):
    """As if all hosts that had a key were switched off before they could remove it."""
    key = "0x47" + "a" * 14
    persist(cluster, "hostA", "--out", "--register-ignore", f"--param-sark={key}")
    persist(cluster, "hostA", "--out", "--reserve", "--prout-type=7", f"--param-rk={key}")
    assert not can_write(cluster, "hostC")
    cluster.lab.service("hostC", "restart", "agent")
    wait_until("the pool is unusable there", lambda: "SCSI reservation" in condition(cluster), 60, 0.5)
    wait_pool(cluster, san)
    assert can_write(cluster, "hostC")
    wait_unreserved(cluster, "hostB")


def cut_off(cluster, host):
    """From the other hosts, and not from the SAN."""
    others = ", ".join(host_address(other) for other in cluster.lab.hosts if other != host)
    rules = ["add table ip lab"]
    for hook, end in (("input", "saddr"), ("output", "daddr")):
        rules.append(f"add chain ip lab {hook} {{ type filter hook {hook} priority 0; }}")
        rules.append(f"add rule ip lab {hook} ip {end} {{ {others} }} drop")
    cluster.lab.exec(host, ["nft", "-f", "-"], input="\n".join([*rules, ""]))


def test_host_is_fenced_by_scsi_reservation(cluster, san, guest):
    """It is cut off from the others and not from the SAN, and its guest goes on elsewhere."""
    home = cluster.domain(guest)["host"]
    cluster.ctl("fence", "set", home, f"storage:{san}")
    client_host = next(host for host in cluster.lab.hosts if host != home)
    has_key = lambda: cluster.ctl("fence", "test", home, host=client_host, check=False).returncode == 0  # noqa: E731
    wait_until(f"{home} has its key on the disk", has_key, 120, 1)
    forget_key = ["rm", "/run/gantry/disk-key"]
    for host in cluster.lab.hosts:  # as after a reboot that the registration has outlasted
        wait_until("it has a key", lambda: not cluster.lab.exec(host, forget_key, check=False).returncode, 60, 1)
    fill(cluster, guest)
    wait_written(cluster, guest)
    cut_off(cluster, home)
    state = lambda: {one["name"]: one["state"] for one in cluster.json("host", "list", host=client_host)}[
        home
    ]  # noqa: E731
    wait_until("it is confirmed dead", lambda: state() == "dead", 180, 1)
    write = ["dd", "if=/dev/zero", f"of=/dev/{san}/web1.raw", "bs=4096", "count=1", "oflag=direct"]
    assert cluster.lab.exec(home, ["timeout", "20", *write], check=False).returncode != 0
    moved = lambda: cluster.json("list", host=client_host)[0].get("host") not in (None, home)  # noqa: E731
    wait_until("its guest is elsewhere", moved, 180, 1)
    cluster.lab.kill(home)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=180)
    check(cluster, guest)
    cluster.switch_on(home, timeout=240)
    device = ["fence", "set", home, "fence_lab", f"ip={STORE}", "ipport=6230", f"plug={home}"]
    wait_until("it has its switch back", lambda: cluster.ctl(*device, check=False).returncode == 0, 180, 2)
    wait_pool(cluster, san)
    assert can_write(cluster, home)
    wait_unreserved(cluster, client_host)
