"""Imports machines from a server that answers as ESXi does, and cuts the import in each of its phases."""

import json
import random
import re
import subprocess

import pytest

import esxi_guest
from esxi_server import DATASTORE, PASSWORD, Cut, Esxi
from lab.support.labs import make_lab
from labkit.cluster import Cluster, patience, wait_until
from labkit.codes import Status
from labkit.layout import HOST_BIN, HOST_PATH
from test_import import boot_disk, volumes, wait_boot

HOST = "hostA"
MIB = 1 << 20
PART = 16 * MIB  # of a file, in one request
READ_ONLY = {"RetrieveServiceContent", "Login", "Logout", "CreateContainerView", "RetrievePropertiesEx", "GET",
             "ContinueRetrievePropertiesEx"}
# These stand in for programs that take minutes without KVM, or that Debian does not have.
STAND_INS = "/media"  # the sandbox does not see /run
GUESTFISH = f"""#!/bin/sh
[ ! -e {STAND_INS}/encrypted ] || {{ echo 'guestfish: no operating system was found on this disk'; exit 1; }}
"""
VIRT_V2V = f"""#!/bin/sh
qemu-io -c 'write -P 0x76 512k 4k' $(grep -o -m 1 '/var/tmp/[a-z0-9/.]*' machine.xml)
[ ! -e /run/gantry ] || {{ echo "virt-v2v-in-place: error: it reaches the host's sockets"; exit 1; }}
echo "virt-v2v-in-place: warning: $(id -u) $(ip -o address | wc -l) $(cat ${{VIRTIO_WIN:-/dev/null}}) $*"
[ ! -e {STAND_INS}/fail ] || {{ echo 'virt-v2v-in-place: error: not enough free space'; exit 1; }}
[ ! -e {STAND_INS}/hang ] || {{ touch scratch/hangs; sleep 1000; }}
echo 'This guest has virtio drivers installed.'
"""
NBDKIT = f"""#!/bin/sh
for word; do
    case $word in
    password=+*) cat "${{word#*+}}"; echo ;;
    file=*) echo "$word"; file=${{word#*] }} ;;
    *) echo "$word" ;;
    esac
done > {STAND_INS}/arguments
exec qemu-nbd --read-only --format vmdk "$DATASTORE/$file"
"""


class World:
    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.esxi = Esxi(cluster.lab, HOST, directory)
        self.pool, self.spool = directory / "pool", cluster.lab.host_path(HOST, "/var/lib/gantry/esxi-imports")
        self.pool.mkdir()
        self.path = None
        (directory / "password").write_text(PASSWORD + "\n")
        cluster.ctl("pool", "create", "own", f"dir:{self.pool}")
        self.shell(f"mount -t tmpfs -o mode=755 tmpfs {STAND_INS}")
        for name, text in {"guestfish": GUESTFISH, "virt-v2v-in-place": VIRT_V2V, "nbdkit": NBDKIT}.items():
            self.shell(f"cat > {STAND_INS}/{name}; chmod 755 {STAND_INS}/{name}", text)

    def shell(self, script, text=None):
        return self.cluster.lab.exec(HOST, ["sh", "-c", script], input=text).stdout

    def machine(self, name, sample="debian", sizes=(36 * MIB,)):
        """Its disks have data in the first half of each MiB. Its guest says its name."""
        images = [boot_disk(self.directory / f"image{i}", f"{name} has booted") for i in range(len(sizes))]
        for image, size in zip(images, sizes):
            data = random.Random(image.name).randbytes(MIB // 2)
            with image.open("ab") as file:
                for number in range(1, size // MIB):
                    file.write((bytes([number]) + data).ljust(MIB, b"\0"))
        return self.esxi.add(name, *images, sample=sample)

    def set_path(self, path):
        """gantry-import has the environment of clusterd."""
        if path != self.path:
            self.path = path
            self.cluster.lab.setenv(HOST, PATH=path, DATASTORE=str(self.esxi.datastore), VIRT_TOOLS_DATA_DIR=STAND_INS)
            for action in ("stop", "start"):
                self.cluster.lab.service(HOST, action, "clusterd")
            self.cluster.wait_quorate()
            self.cluster.wait_online(HOST)

    def start(self, machine, *args, pool="own", trust=None, path=f"{STAND_INS}:{HOST_PATH}", network="VM Network="):
        self.set_path(path)
        argv = ["clusterctl", "import"]
        argv += [f"{self.esxi.url}/{machine.name}" if machine else self.esxi.url, "--pool", pool, "--network", network]
        argv += ["--thumbprint", self.esxi.thumbprint()] if trust is None else trust
        argv += ["--password-file", self.directory / "password", *args]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "stdin": subprocess.DEVNULL}
        self.process = self.cluster.lab.spawn(HOST, list(map(str, argv)), text=True, **pipes)

    def finish(self, status=0, timeout=90):
        """Returns all that it has printed. status: None: any but 0."""
        output = "".join(self.process.communicate(timeout=patience(timeout)))
        with self.esxi.turn:  # the server may still carry out the request of a client that was killed
            assert self.process.returncode != 0 if status is None else self.process.returncode == status, output
        assert PASSWORD not in output
        return output

    def run(self, machine, *args, status=0, timeout=90, **options):
        self.start(machine, *args, **options)
        return self.finish(status, timeout)

    def kill(self):
        self.shell("kill -9 $(pidof gantry-import)")

    def cancel(self):
        (task,) = [task for task in self.cluster.json("task", "list") if task["state"] == "running"]
        self.cluster.ctl("task", "cancel", task["id"], "--no-wait")

    def at(self, pattern, action):
        """Once, before the next request of this pattern is answered."""

        def before(request):
            if re.match(pattern, request):
                self.esxi.before = lambda _: None
                return action()

        self.esxi.before = before

    def findings(self, machine, *args, **options):
        self.start(machine, "--dry-run", "-o", "json", *args, **options)
        plan, found = self.process.communicate(timeout=patience(90))[0].split("\n", 1)
        assert json.loads(plan)["spec"]["name"]
        return {finding["kind"] for finding in json.loads(found)["findings"]}

    def check_copy(self, disk, volume, converted=False):
        """QEMU reads the files of the source by itself."""
        pool, name = volume.split("/")
        file = self.pool / f"{name}.qcow2" if pool == "own" else self.cluster.lab.store_path(f"{name}.qcow2")
        images = []
        for path in (disk.top.descriptor, file):
            subprocess.run(["qemu-img", "convert", "-U", path, self.directory / "raw"], check=True)
            images.append(bytearray((self.directory / "raw").read_bytes()))
        if converted:
            images[0][MIB // 2 : MIB // 2 + 4096] = b"v" * 4096
        same = images[0] == images[1]  # pytest would try to show the difference
        assert same, f"{volume} differs from its source"

    def check_tidy(self):
        assert not list(self.pool.glob(".gantry-import-*")) and not list(self.spool.iterdir())

    def fetched(self, file):
        """The parts of the file that were asked for, by their numbers."""
        ranges = [re.fullmatch(rf"GET {file} (\d+)-[1-9]\d*", request) for request in self.esxi.requests]
        return [int(found[1]) // PART for found in ranges if found]


@pytest.fixture(scope="module")
def cluster():
    with make_lab("esxi", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        yield cluster


@pytest.fixture(scope="module")
def shared_world(cluster, tmp_path_factory):
    world = World(cluster, tmp_path_factory.mktemp("esxi"))
    yield world
    world.esxi.shutdown()
    world.esxi.server_close()


@pytest.fixture
def world(shared_world):
    shared_world.esxi.reset()
    yield shared_world
    assert {request.split()[0] for request in shared_world.esxi.requests} <= READ_ONLY | {"ShutdownGuest"}


def test_esxi_password_is_sent_only_after_thumbprint_check(world):
    esxi = world.esxi
    for name in ("a", "b & c", "d"):
        world.machine(name, sizes=[2 * MIB])
    assert f"--thumbprint {esxi.thumbprint()}" in world.run(None, "--list", trust=[], status=Status.PERMISSION)
    output = world.run(None, "--list", trust=["--thumbprint", "00:11"], status=Status.PERMISSION)
    assert "has another SHA-256 thumbprint" in output
    url, esxi.url = esxi.url, esxi.url.replace("127.0.0.1", "localhost")
    world.run(None, "--list", trust=["--ca-file", esxi.certificate], status=Status.PERMISSION)
    esxi.url = url
    assert esxi.requests == []

    listed = json.loads(world.run(None, "--list", "-o", "json", trust=["--ca-file", esxi.certificate]))
    assert [(m["name"], m["state"], m["memory_bytes"]) for m in listed] == [
        (name, "off", 512 * MIB) for name in ("a", "b & c", "d")
    ]
    assert esxi.requests[-1] == "Logout"
    (world.directory / "password").write_text("wrong")
    assert "incorrect user name or password" in world.run(None, "--list", status=Status.PERMISSION)
    (world.directory / "password").write_text(PASSWORD)


def test_esxi_precheck_lists_missing_prerequisites(world):
    web = world.machine("checked", sizes=[2 * MIB]).power_on()
    assert world.findings(web) == {"running"}
    assert world.findings(web, "--warm", network="Other=") == {"snapshot", "network"}
    assert "take a snapshot on ESXi" in world.run(web, "--warm", status=Status.CONSTRAINT)
    web.take_snapshot()
    assert world.findings(web, "--warm") == set()
    assert world.findings(web, "--warm", pool="vms") == {"slow-pool"}
    assert world.findings(web, "--warm", pool="none") == {"name"}
    world.esxi.locks_snapshots = web.autostart = True
    assert world.findings(web, "--warm") == {"locked", "autostart"}

    huge = world.machine("huge", sizes=[2 * MIB])
    huge.stored = huge.disks[0].size = huge.disks[0].top.size = 60 << 40
    huge.shut_down()
    assert world.findings(huge) == {"capacity"}
    output = world.run(huge, path=HOST_BIN, status=Status.CONSTRAINT)
    assert "install the package virt-v2v" in output and "install the package guestfish" in output
    assert web.running
    world.check_tidy()


def test_powered_off_esxi_vm_with_snapshots_is_imported(world):
    """It has a delta of each kind, one with more than 4096 grains. The pool's volumes are no files of the host."""
    web = world.machine("cold").power_on().take_snapshot("vmfsSparse").take_snapshot()
    web.work(3000)
    web.shut_down()
    world.run(web, "--no-convert", "--start", "--set", "memory=64", pool="vms")
    wait_boot(world.cluster, "cold", "cold has booted")
    world.check_copy(web.disks[0], "vms/cold")
    spec = world.cluster.domain("cold")["spec"]
    assert (spec["uuid"], spec["disks"][0]["vdev"]) == (web.uuid, "sda")
    assert [(nic["mac"], nic["model"]) for nic in spec["nics"]] == [(web.macs[0], "vmxnet3")]
    assert "ShutdownGuest" not in world.esxi.requests
    assert "already exists" in world.run(web, "--no-convert", pool="vms", status=Status.EXISTS)
    world.check_tidy()
    world.cluster.ctl("destroy", "cold")


def test_warm_esxi_import_after_trial_copies_only_last_delta_in_downtime(world):
    cluster, esxi = world.cluster, world.esxi
    web = world.machine("warm").power_on().take_snapshot()
    world.run(web, "--trial", "--set", "memory=64")
    wait_boot(cluster, "warm-trial", "warm has booted")
    assert cluster.domain("warm-trial")["spec"]["isolated"] and web.running
    assert "clusterctl destroy" in world.run(web, "--warm", status=Status.CONSTRAINT) and web.running
    cluster.ctl("destroy", "warm-trial")
    cluster.ctl("undefine", "warm-trial")

    web.take_snapshot()
    output = world.run(web, "--warm", "--start", "--set", "memory=64")
    assert re.search(r"Hard disk 1: .* of .*/s", output)
    assert "warning: 1899999998 0 " in output, "virt-v2v runs without rights and without an address"
    wait_boot(cluster, "warm", "warm has booted")
    assert not web.running
    world.check_copy(web.disks[0], "own/warm", converted=True)
    assert world.fetched("warm-flat.vmdk") == [0, 1, 2]
    downtime = esxi.requests[esxi.requests.index("ShutdownGuest") :]
    assert set(re.findall(r"\S+-(?:flat|sesparse)", " ".join(downtime))) == {"warm-000002-sesparse"}
    spec = cluster.domain("warm")["spec"]
    assert (spec["disks"][0]["vdev"], spec["nics"][0]["model"], spec["nics"][0]["mac"]) == ("xvda", "virtio", *web.macs)
    assert not spec.get("isolated")
    world.check_tidy()
    cluster.ctl("destroy", "warm")


def test_import_resumes_after_interruption_in_each_phase(world):
    """Each run gets a little further than the one before."""
    cluster, esxi = world.cluster, world.esxi
    web = world.machine("cut").power_on().take_snapshot()
    kill = world.kill

    def fails(status, *, running):
        output = world.run(web, "--warm", status=status)
        assert web.running == running and cluster.domain("cut") is None
        return output

    world.at(f"GET cut-flat.vmdk {PART}-", kill)
    fails(None, running=True)
    esxi.requests.clear()
    world.at(f"GET cut-flat.vmdk {2 * PART}-", lambda: 404)
    assert "the same command continues" in fails(1, running=True)
    world.shell(f"touch {STAND_INS}/encrypted")
    assert "cannot be converted" in fails(1, running=True)
    world.shell(f"rm {STAND_INS}/encrypted")
    world.at("ShutdownGuest", kill)
    fails(None, running=False)
    assert world.fetched("cut-flat.vmdk")[-2:] == [2, 2]
    esxi.requests.clear()
    world.at("GET cut-000001-sesparse.vmdk 0-[1-9]", kill)
    fails(None, running=False)

    world.shell(f"touch {STAND_INS}/fail")
    assert "virt-v2v-in-place has failed: not enough free space" in fails(1, running=False)
    world.shell(f"mv {STAND_INS}/fail {STAND_INS}/hang")
    hangs = world.pool / ".gantry-import-cut/guest/scratch/hangs"
    for end, expected in ((world.cancel, "was cancelled"), (kill, "killed by signal 9")):
        hangs.unlink(missing_ok=True)
        world.start(web, "--warm")
        wait_until("the conversion runs", hangs.exists, 60)
        end()
        assert expected in world.finish(None)
    world.shell(f"rm {STAND_INS}/hang")

    # After the volume is made, and before the domain is.
    esxi.before = lambda _: kill() if (world.pool / "cut.qcow2").exists() else None
    fails(None, running=False)
    esxi.before = lambda _: None
    assert "own/cut" not in volumes(cluster)
    world.run(web, "--warm")
    assert world.fetched("cut-flat.vmdk") == []
    world.check_copy(web.disks[0], "own/cut", converted=True)
    world.check_tidy()


def test_cancelled_esxi_import_leaves_neither_copy_nor_password(world):
    web = world.machine("dropped")
    world.esxi.before = lambda request: 503 if request.startswith(f"GET dropped-flat.vmdk {PART}-") else None
    world.start(web, "--no-convert")

    def copied():
        tasks = json.loads(world.cluster.ctl("task", "list", "-o", "json").stdout)
        return any((task["progress"] or {}).get("transferred_bytes") == PART for task in tasks)

    wait_until("its progress is known", copied, 60)
    world.cancel()
    assert "was cancelled" in world.finish(Status.FAILED)
    world.check_tidy()
    stored = b"".join(path.read_bytes() for path in world.spool.parent.glob("*.db*"))
    assert b"/dropped" in stored and PASSWORD.encode() not in stored


def test_import_handles_flaky_network_and_free_esxi_license(world):
    esxi = world.esxi
    web = world.machine("free").power_on().take_snapshot()
    esxi.free_licence = True

    def cut():
        raise Cut

    faults = {f"GET free-flat.vmdk {PART}-": cut, f"GET free-flat.vmdk {2 * PART}-": lambda: 503,
                "GET free-flat.vmdk 0-1": esxi.sessions.clear, "ShutdownGuest": esxi.sessions.clear}

    def before(request):
        for begin in list(faults):
            if request.startswith(begin):
                return faults.pop(begin)()
        if web.running and "ShutdownGuest" in esxi.requests and esxi.requests[-2:] == ["RetrievePropertiesEx"] * 2:
            web.shut_down()  # by its administrator

    esxi.before = before
    assert "shut down free yourself" in world.run(web, "--warm", "--no-convert")
    assert not faults
    world.check_copy(web.disks[0], "own/free")


def test_esxi_import_restarts_disk_copy_if_snapshot_is_deleted(world):
    web = world.machine("merged").power_on().take_snapshot()

    def renew():
        web.work(100)
        web.delete_snapshot()
        web.take_snapshot()

    world.at(f"GET merged-flat.vmdk {2 * PART}-", renew)
    assert "its copy begins again" in world.run(web, "--warm", "--no-convert")
    world.check_copy(web.disks[0], "own/merged")
    assert not any("flat" in request for request in world.esxi.requests[world.esxi.requests.index("ShutdownGuest") :])


def test_source_vm_restarted_during_import_never_runs_twice(world):
    web = world.machine("twice", sizes=[4 * MIB]).power_on().take_snapshot()

    def start_at_the_last_moment(_):
        if (world.pool / "twice.qcow2").exists():
            web.power_on()

    world.esxi.before = start_at_the_last_moment
    world.run(web, "--warm", "--no-convert", "--start", status=Status.CONSTRAINT)
    assert web.running and world.cluster.domain("twice") is None

    # Its copy lacks what it has written since.
    world.esxi.before = lambda _: None
    web.shut_down()
    assert "own/twice" not in volumes(world.cluster)
    world.run(web, "--no-convert")
    world.check_copy(web.disks[0], "own/twice")


def test_esxi_import_reads_locked_snapshots_via_datastore_mount_or_vddk(world):
    esxi = world.esxi
    esxi.locks_snapshots = True
    web = world.machine("mounted", sizes=[4 * MIB]).power_on().take_snapshot()
    world.run(web, "--warm", "--no-convert", "--datastore", f"{DATASTORE}={esxi.datastore}")
    world.check_copy(web.disks[0], "own/mounted")

    web = world.machine("vddk", sizes=[4 * MIB]).power_on().take_snapshot().take_snapshot()
    world.run(web, "--copy-only", "--vddk", "/opt/vddk")
    assert web.running and world.shell(f"cat {STAND_INS}/arguments").splitlines() == [
        "--readonly", "--exit-with-parent", "vddk", "libdir=/opt/vddk", "server=127.0.0.1", f"port={esxi.server_port}",
        "user=root", PASSWORD, f"thumbprint={esxi.thumbprint('sha1')}", f"vm=moref={web.id}",
        f"snapshot={web.snapshots[1]}", f"file=[{DATASTORE}] vddk/vddk-000001.vmdk"]
    web.take_snapshot()
    world.run(web, "--warm", "--no-convert", "--vddk", "/opt/vddk")
    world.check_copy(web.disks[0], "own/vddk")
    assert world.fetched("vddk-flat.vmdk") == []


def test_import_follows_no_symlink_out_of_datastore(world):
    web = world.machine("thief", sizes=[2 * MIB])
    extent = web.disks[0].top.extent
    extent.rename(world.directory / "secret")
    extent.symlink_to(world.directory / "secret")
    mounted = f"{DATASTORE}={world.esxi.datastore}"
    output = world.run(web, "--no-convert", "--datastore", mounted, status=Status.CONSTRAINT)
    assert "cannot open" in output and "thief-flat.vmdk" in output


def test_imported_windows_gets_virtio_drivers_and_keeps_address(world):
    sql = world.machine("SQL Server", "windows", [2 * MIB, 4 * MIB]).power_on().take_snapshot()
    networks = "Office=,dvportgroup-1014="
    drivers = world.directory / "virtio-win.iso"
    args = ["--warm", "--virtio-win", drivers]
    assert world.findings(sql, *args, network=networks) == {"virtio-win", "rhsrvany"}
    drivers.write_text("the drivers")
    drivers.chmod(0o644)
    world.shell(f"touch {STAND_INS}/rhsrvany.exe")
    output = world.run(sql, *args, network=networks)
    assert "the drivers" in output and f"--mac={sql.macs[0]}:ip:192.0.2.40,192.0.2.1,24,192.0.2.10,192.0.2.11" in output
    assert "the contents of the TPM are not imported" in output
    world.check_copy(sql.disks[1], "own/SQL-Server", converted=True)
    world.check_copy(sql.disks[0], "own/SQL-Server-xvdb")


def test_imported_debian_boots_on_virtio_and_keeps_its_nic(world, tmp_path):
    """With the real virt-v2v: tools/setup v2v."""
    web = world.esxi.add("debian", esxi_guest.sata_only_image(tmp_path))
    web.busy = False  # random writes would damage its file system
    web.power_on().take_snapshot()
    print(world.run(web, "--warm", "--start", path=HOST_PATH, timeout=3600))

    def report():
        log = world.cluster.lab.host_path(HOST, "/var/log/gantry/console-debian.log")
        return re.search(r"REPORT (.*) END", log.read_text(errors="replace"))

    assert wait_until("Debian has booted", report, 900, interval=2)[1] == f"/dev/vda1 ens192 {esxi_guest.ADDRESS}/24"
    ping = ["busybox", "ping", "-c", "1", "-w", "60", esxi_guest.ADDRESS]
    assert world.cluster.lab.spawn_in_hub(ping, stdout=subprocess.DEVNULL).wait() == 0
    world.check_tidy()
    world.cluster.ctl("destroy", "debian")
