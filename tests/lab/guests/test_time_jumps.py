"""A Linux guest learns of jumps in its time: its clock is set, and its VM generation ID changes."""

import struct
import time
import uuid

import pytest

from labkit.cluster import POOL, wait_until
from labkit.io_guest import shell

PAUSE_S = 5
TOLERANCE_S = 2
HOUR_S = 3600
NOTIFICATIONS = "/sys/firmware/acpi/interrupts/gpe05"


def add_guest(cluster, name, *more):
    cluster.add_guest(name, host="hostA", mb=4, rate=1, volume_format="qcow2", more=more)
    wait_guest_agent(cluster, name)
    return name


def wait_guest_agent(cluster, name):
    wait_until("its agent answers", lambda: cluster.domain(name).get("report", {}).get("guest_addresses"), 60)


@pytest.fixture(scope="module")
def guest(cluster):
    return add_guest(cluster, "dc1")


def clock_error(cluster, name, command="busybox date +%s"):
    """The least and the most seconds by which the guest's clock can be ahead."""
    before = time.time()
    seconds = int(shell(cluster, name, command))
    return seconds - time.time(), seconds + 1 - before


def is_right(error, offset=0):
    return offset - TOLERANCE_S <= error[0] and error[1] <= offset + TOLERANCE_S


def wait_right_clock(cluster, name, offset=0):
    wait_until("its clock is right", lambda: is_right(clock_error(cluster, name), offset), 40)
    rtc = "cat /sys/class/rtc/rtc0/since_epoch"
    wait_until("its RTC is right", lambda: is_right(clock_error(cluster, name, rtc), offset), 20)


def pause(cluster, name, meanwhile=lambda: None):
    cluster.ctl("pause", name)
    time.sleep(PAUSE_S)
    meanwhile()
    cluster.ctl("unpause", name)


def genid(cluster, name):
    """The ID in the guest's memory. ACPI's VGIA is the address of the page that has it at byte 40."""
    table = bytes.fromhex(shell(cluster, name, "busybox od -An -v -tx1 -N64 /sys/firmware/acpi/tables/SSDT"))
    (page,) = struct.unpack("<I", table.partition(b"VGIA\x0c")[2][:4])
    halves = shell(cluster, name, f"for at in 40 48; do busybox devmem $(({page} + at)) 64; done").split()
    seen = str(uuid.UUID(bytes_le=struct.pack("<QQ", *(int(half, 16) for half in halves))))
    assert seen == cluster.domain(name)["spec"]["vm_genid"]
    return seen


def notifications(cluster, name):
    return int(shell(cluster, name, f"cat {NOTIFICATIONS}").split()[0])


def start_and_wait(cluster, name, *command):
    cluster.ctl(*command)
    wait_guest_agent(cluster, name)


def test_clock_is_set_after_pause_even_if_guest_agent_is_late(cluster, guest):
    pause(cluster, guest)
    wait_right_clock(cluster, guest)
    shell(cluster, guest, "echo > /tmp/slow-agent")
    pause(cluster, guest)
    wait_right_clock(cluster, guest)
    assert "No such file" in shell(cluster, guest, "ls /tmp/slow-agent")


def test_clock_is_set_by_next_agent_of_the_host(cluster, guest):
    """The first agent gets no further than a command that the guest carries out 6 s late."""
    host = cluster.domain(guest)["host"]
    shell(cluster, guest, "echo > /tmp/slow-agent")
    pause(cluster, guest)
    wait_until("the command is there", lambda: "No such file" in shell(cluster, guest, "ls /tmp/slow-agent"), 30)
    cluster.lab.service(host, "restart", "gantry-agent")
    cluster.wait_online(host)
    wait_right_clock(cluster, guest)


def test_migration_and_restore_set_clock_and_keep_genid(cluster, guest):
    first = genid(cluster, guest)
    pause(cluster, guest, lambda: cluster.ctl("migrate", guest, "hostB"))
    wait_right_clock(cluster, guest)
    assert genid(cluster, guest) == first
    cluster.ctl("save", guest)
    time.sleep(PAUSE_S)
    cluster.ctl("start", guest, "--host", "hostC")
    wait_right_clock(cluster, guest)
    assert genid(cluster, guest) == first
    cluster.ctl("edit", guest, 'gantry_notes="edited"')
    cluster.ctl("destroy", guest)
    start_and_wait(cluster, guest, "start", guest)
    assert genid(cluster, guest) == first
    assert f"<genid>{first}</genid>" in cluster.ctl("export", guest, "--format", "xml").stdout


def test_each_revert_sets_clock_and_notifies_guest_of_new_genid(cluster, guest):
    seen, notified = [genid(cluster, guest)], notifications(cluster, guest)
    cluster.ctl("snapshot", "create", guest, "before", "--memory")
    wait_right_clock(cluster, guest)
    assert genid(cluster, guest) == seen[0]
    time.sleep(PAUSE_S)
    for _ in range(2):
        cluster.ctl("snapshot", "revert", guest, "before", "--force", "--yes")
        wait_right_clock(cluster, guest)
        assert notifications(cluster, guest) == notified + 1
        seen.append(genid(cluster, guest))
    assert len(set(seen)) == 3


def test_clone_and_second_restore_get_new_genid(cluster, guest):
    first = genid(cluster, guest)
    cluster.ctl("save", guest, f"{POOL}/kept")
    cluster.ctl("restore", f"{POOL}/kept", "--keep")
    assert genid(cluster, guest) == first
    cluster.ctl("destroy", guest)
    cluster.ctl("restore", f"{POOL}/kept", "--force")
    second = genid(cluster, guest)
    cluster.ctl("destroy", guest)
    start_and_wait(cluster, "dc2", "clone", guest, "dc2")
    assert len({first, second, genid(cluster, "dc2")}) == 3
    cluster.ctl("destroy", "dc2")


def test_guest_keeps_its_rtc_offset_and_can_opt_out(cluster):
    name = add_guest(cluster, "apart", f'rtc_timeoffset = "-{HOUR_S}"', 'ms_vm_genid = "none"')
    assert "SSDT" not in shell(cluster, name, "ls /sys/firmware/acpi/tables")
    cluster.ctl("edit", name, 'ms_vm_genid="generate"')  # not for this guest, which has to stay able to migrate
    pause(cluster, name, lambda: cluster.ctl("migrate", name, "hostB"))
    wait_right_clock(cluster, name, -HOUR_S)

    cluster.ctl("edit", name, "gantry_clock_sync=0")
    pause(cluster, name, lambda: cluster.ctl("migrate", name, "hostC"))
    wait_guest_agent(cluster, name)  # its new host asks for the addresses only when it is done with the clock
    assert clock_error(cluster, name)[1] < -HOUR_S - TOLERANCE_S
    cluster.ctl("destroy", name)
