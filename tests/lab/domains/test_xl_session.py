"""Tests the habits of xl's users, for whom a domain is its file on the host where they type."""

import json
import time

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status

HERE = "hostB"


def agent_starts(cluster, host):
    return cluster.lab.exec(host, ["cat", "/var/log/gantry/gantry-agent.log"]).stdout.count("domains found")


@pytest.fixture(scope="module")
def config(cluster):
    """A domain with a disk that only HERE has."""
    cluster.lab.exec(HERE, ["truncate", "-s", "16M", "/run/own.img", "/run/other.img"])
    text = (
        cluster.guest_config("own", "10.80.0.90", memory=128, mb=4, disk=False) + "disk = ['phy:/run/own.img,xvda,w']\n"
    )
    cluster.put_file(HERE, "/run/own.cfg", text)
    return "/run/own.cfg"


def refused(cluster, status, expected, *command):
    done = cluster.ctl(*command, check=False, host=HERE)
    assert done.returncode == status and expected in done.stderr, done


def test_create_starts_existing_stopped_domain_with_updated_config(cluster, config):
    """Where its disk is; with what the file says by now, and as the same machine."""
    quiet = cluster.ctl("create", "-p", "-q", config, host=HERE)
    first = cluster.domain("own", HERE)  # another host may know of it a moment later
    assert (quiet.stdout, quiet.stderr, first["state"], first["host"]) == ("", "", "paused", HERE), (quiet, first)
    refused(cluster, Status.EXISTS, f"already paused on {HERE}", "create", config)
    cluster.ctl("unpause", "own")
    cluster.ctl("destroy", "own", host=HERE)
    refused(cluster, Status.EXISTS, "with other disks", "create", config, "disk=['/run/other.img,,xvda']")
    assert "changed: memory" in cluster.ctl("create", config, "memory=144", host=HERE).stderr
    again = cluster.domain("own", HERE)
    assert again["state"] == "running" and again["host"] == HERE and again["spec"]["memory_bytes"] == 144 << 20
    assert (
        again["spec"]["uuid"] == first["spec"]["uuid"]
        and again["spec"]["nics"][0]["mac"] == first["spec"]["nics"][0]["mac"]
    )
    # Without its file it goes to its disk, too.
    cluster.ctl("destroy", "own")
    cluster.ctl("start", "own", host="hostA")
    assert cluster.domain("own")["host"] == HERE


@pytest.fixture
def own(cluster, config):
    """The domain of that file runs."""
    if (cluster.domain("own") or {}).get("state") != "running":
        cluster.ctl("create", config, host=HERE)


def test_domain_save_to_missing_directory_does_not_crash_agent(cluster, own):
    """The agent once ended whenever it was to clean up in a directory that is not there."""
    starts = agent_starts(cluster, HERE)
    why = f"on {HERE}, where the directory /nowhere cannot be used"
    refused(cluster, Status.FAILED, why, "save", "own", "/nowhere/own.save")
    wait_until("the image is forgotten", lambda: "/nowhere" not in cluster.ctl("image", "list", host=HERE).stdout, 20)
    assert agent_starts(cluster, HERE) == starts and cluster.domain("own", HERE)["state"] == "running"


def test_start_waits_for_free_space_in_pool(cluster):
    """In a full pool; the user is told what to do, and it goes on by itself."""
    cluster.lab.exec(HERE, ["sh", "-c", "mkdir /run/small && mount -t tmpfs -o size=4m none /run/small"])
    cluster.ctl("pool", "create", "small", "dir:/run/small", host=HERE)
    cluster.ctl("vol", "create", "small/v", "64K", "--format", "raw", host=HERE)
    cluster.put_file(
        HERE,
        "/run/small.cfg",
        cluster.guest_config("small", "10.80.0.91", memory=128, mb=4, disk=False) + "disk = ['small/v,,xvda']\n",
    )
    cluster.lab.exec(HERE, ["dd", "if=/dev/zero", "of=/run/small/filler", "bs=4096"], check=False)
    start = cluster.start_ctl("create", "/run/small.cfg", "--host", HERE, host=HERE)
    wait_until(
        "it waits", lambda: "it starts when there is capacity" in (cluster.domain("small") or {}).get("reason", ""), 30
    )
    cluster.lab.exec(HERE, ["rm", "/run/small/filler"])
    out, err = start.communicate(timeout=90)
    assert start.returncode == 0 and "pool 'small' is full" in err and f"running on {HERE}" in out, (out, err)
    for expected in (
        ["destroy", "small"],
        ["undefine", "small"],
        ["vol", "delete", "small/v", "--yes"],
        ["pool", "delete", "small"],
    ):
        cluster.ctl(*expected)


def test_detaching_disk_mounted_in_guest_requires_force(cluster):
    cluster.ctl("vol", "create", "vms/data", "16M", "--format", "raw")
    cluster.add_guest("mounts", host="hostA", memory=128, mb=4)
    wait_until(
        "its guest agent is heard",
        lambda: "mounts: its guest agent answers"
        in cluster.lab.exec("hostA", ["cat", "/var/log/gantry/gantry-agent.log"]).stdout,
        30,
    )
    cluster.ctl("block-attach", "mounts", "vms/data", "raw", "xvdb", "w")
    cluster.console("mounts", "echo `cat /sys/block/vdb/serial`", "xvdb")  # it has no end of line of its own
    cluster.console("mounts", "mkdir -p /srv; mount -t tmpfs /dev/vdb /srv; cat /proc/mounts", "/dev/vdb /srv tmpfs")
    refused(cluster, Status.FAILED, "the guest has it mounted at /srv", "block-detach", "mounts", "xvdb")
    assert "vms/data" in cluster.ctl("block-list", "mounts").stdout
    cluster.ctl("block-detach", "--force", "mounts", "xvdb")
    assert "vms/data" not in cluster.ctl("block-list", "mounts").stdout


def test_shutdown_all_stops_only_domains_of_local_host(cluster, own):
    if not cluster.domain("mounts"):
        cluster.add_guest("mounts", host="hostA", disk=False, memory=128, mb=4)
    done = cluster.ctl("shutdown", "-a", "-w", host="hostA")
    assert (
        "mounts is stopped" in done.stdout
        and cluster.domain("mounts")["state"] == "stopped"
        and cluster.domain("own")["state"] == "running"
    ), done
    cluster.ctl("start", "mounts", "--host", "hostA")
    output = cluster.ctl("shutdown", "-a", "--no-wait", "-o", "json", host="hostA").stdout
    assert json.loads(output)["task_id"], output


def test_xl_config_takes_format_of_volume_and_warns_of_missing_bridge(cluster):
    """To xl a disk that says nothing is raw, and its bridge is there or the domain does not start."""
    cluster.ctl("vol", "create", "vms/old", "16M")
    cluster.put_file(
        HERE,
        "/run/old.cfg",
        "name = 'old'\ntype = 'hvm'\nmemory = 64\nvnc = 0\nvif = ['bridge=xenbr0']\ndisk = ['vms/old,,hda']\n",
    )
    made = cluster.ctl("create", "/run/old.cfg", "--host", HERE, host=HERE)
    assert f"host {HERE} has no bridge 'xenbr0'" in made.stderr, made
    assert cluster.domain("old", HERE)["spec"]["disks"][0]["format"] == "qcow2"
    cluster.ctl("destroy", "old", host=HERE)
    again = cluster.ctl("create", "/run/old.cfg", "--host", HERE, host=HERE)
    assert "old is" not in again.stderr, again  # neither changed nor as it was: nothing to say
    cluster.ctl("destroy", "old")


def test_machine_readable_output_matches_man_page(cluster):
    """clusterctl(8), OUTPUT FOR PROGRAMS; typed where the domain is not."""
    waited, at_once, guest_command = (
        {"task", "ended", "domain"},
        {"status", "text", "task_id", "uuid"},
        {"name", "text"},
    )
    if cluster.domain("mounts"):
        cluster.wait_state("mounts", "stopped")
        began = time.monotonic()
        cluster.ctl("start", "mounts", "--host", "hostA")
        # It is given 20 s to hand memory back: not to boot as well.
        assert cluster.lab.observer.wait_tick(cluster.guests["mounts"], since=began, timeout=60), "the guest is silent"
    else:
        cluster.add_guest("mounts", host="hostA", memory=128, mb=4)
    for keys, command in (
        (waited, "pause mounts"),
        (waited, "unpause mounts"),
        (waited, "mem-set mounts 100"),
        (waited, "network-attach mounts mac=00:16:3e:00:77:01"),
        (waited, "network-detach mounts 1"),
        (at_once, "vcpu-pin mounts 0 all"),
        (at_once, "sched mounts -w 300"),
        (at_once, "rename mounts told"),
        (at_once, "rename told mounts"),
        (at_once, "autostart mounts on"),
        (guest_command, "trigger mounts nmi"),
        (guest_command, "sysrq mounts h"),
        (guest_command, "send-key mounts ret"),
        (guest_command, "reboot mounts"),
        (waited, "migrate mounts hostB"),
        (waited, "save mounts"),
        (waited, "restore mounts"),
        (at_once, "mem-set mounts 110 --no-wait"),
        (waited, "destroy mounts"),
    ):
        output = json.loads(cluster.ctl(*command.split(), "-o", "json", host="hostC").stdout)
        assert keys <= set(output), (command, output)
        assert "task" not in output or output["task"]["state"] == "done", output
