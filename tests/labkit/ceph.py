"""A small Ceph cluster in the hub of a lab: one manager, and as many monitors and OSDs as are asked for."""

import contextlib
import json
import subprocess
import tempfile
import uuid
from pathlib import Path

from .cluster import wait_until
from .layout import LabError
from .linux import patience

ADDRESS = "10.79.0.254"
POOL = "vms"
USER = "gantry"
MONITOR_CAPS = 'profile rbd, allow command "osd blocklist" with blocklistop=rm'  # as docs/admin/storage.md says
MONITOR_PORT, MONITOR_V2_PORT = 6789, 3300

# Everything is in memory: how fast it is does not depend on this machine's disk, which others use as well.
CONF = """\
[global]
fsid = {fsid}
mon_host = {monitors}
public_addr = {address}
keyring = {directory}/keyring
run_dir = {directory}
admin_socket =
pid_file =
log_file = {directory}/$name.log
log_to_stderr = false
mon_data = {directory}/$name
mon_data_avail_warn = 1
mon_data_avail_crit = 1
mon_allow_pool_size_one = true
mon_warn_on_pool_no_redundancy = false
mon_osd_down_out_interval = 5
auth_allow_insecure_global_id_reclaim = false
mgr_data = {directory}/$name
mgr_stats_period = 1
# The manager only has to count. Its modules in Python would take most of the time of the start.
mgr_initial_modules =
mgr_module_path = {directory}/mgr.a
osd_data = {directory}/$name
osd_pool_default_size = {copies}
osd_pool_default_min_size = 1
osd_crush_chooseleaf_type = 0
osd_max_markdown_count = 1000
osd_heartbeat_grace = 10
osd_max_omap_entries_per_request = 100
osd_objectstore = memstore
memstore_device_bytes = {disk_bytes}
"""


class Ceph:
    def __init__(self, lab, directory, shared, size=1, disk_mib=2048):
        """directory: for the daemons; shared: a directory that the lab's hosts see, too; size: the number of monitors,
        and that of OSDs. With more than one OSD each object is on two."""
        self.lab = lab
        self.directory = Path(directory)
        self.shared = Path(shared)
        self.size = size
        self.monitors = {f"mon.{chr(ord('a') + i)}": f"{ADDRESS}:{MONITOR_PORT + i}" for i in range(size)}
        self.daemons = {}
        self.conf = self.directory / "ceph.conf"
        self.fsid = uuid.uuid4()
        self.conf.write_text(
            CONF.format(
                fsid=self.fsid,
                address=ADDRESS,
                monitors=",".join(self.monitors.values()),
                directory=directory,
                copies=min(size, 2),
                disk_bytes=disk_mib << 20,
            )
        )

    @property
    def target(self):
        """The pool, as `pool create` takes it."""
        return f"rbd:{POOL}@{','.join(self.monitors.values())}"

    @property
    def account(self):
        """The options of `pool create`."""
        return ["--user", USER, "--key-file", self.key_file]

    def run(self, *argv, check=True, timeout=60):
        """A command in the hub, with the administrator's key; its output."""
        process = self.lab.spawn_in_hub(
            [argv[0], "-c", str(self.conf), *map(str, argv[1:])],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        try:
            output, errors = process.communicate(timeout=patience(timeout))
        except subprocess.TimeoutExpired:
            process.kill()
            raise LabError(f"{' '.join(map(str, argv))} did not end within {timeout} s") from None
        if check and process.returncode != 0:
            raise LabError(f"{' '.join(map(str, argv))} ended with {process.returncode}: {errors or output}")
        return output

    def json(self, *argv):
        return json.loads(self.run(*argv, "--format", "json"))

    def start(self, name):
        """mon.a, mgr.a, osd.0 ..."""
        kind, which = name.split(".")
        self.daemons[name] = self.lab.spawn_in_hub(
            [f"ceph-{kind}", "-c", str(self.conf), "-i", which, "-f"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )

    def kill(self, name):
        self.daemons[name].kill()
        self.daemons.pop(name).wait()

    def add_key(self, name, *caps):
        self.run("ceph-authtool", self.directory / "keyring", "--gen-key", "-n", name, *caps)

    def start_monitors(self):
        monmap = self.directory / "monmap"
        each = []
        for i, (name, address) in enumerate(self.monitors.items()):
            each += ["--addv", name.split(".")[1], f"[v2:{ADDRESS}:{MONITOR_V2_PORT + i},v1:{address}]"]
        self.run("monmaptool", "--create", "--fsid", self.fsid, *each, monmap)
        for name in self.monitors:
            self.run("ceph-mon", "-n", name, "--mkfs", "--monmap", monmap, "--keyring", self.directory / "keyring")
            self.start(name)

    def add_pool(self, name):
        self.run("ceph", "osd", "pool", "create", name, 8)
        self.run("rbd", "pool", "init", name)

    def up(self):
        """Starts everything, and creates the pool and its user."""
        keyring = self.directory / "keyring"
        keyring.write_text("")
        for name in (*self.monitors, "mgr.a", *(f"osd.{i}" for i in range(self.size))):
            (self.directory / name).mkdir()
        self.add_key("mon.", "--cap", "mon", "allow *")
        self.add_key("client.admin", *(arg for kind in ("mon", "osd", "mgr") for arg in ("--cap", kind, "allow *")))
        self.add_key("mgr.a", "--cap", "mon", "allow profile mgr", "--cap", "osd", "allow *")
        for i in range(self.size):
            self.add_key(f"osd.{i}", "--cap", "mon", "allow profile osd", "--cap", "osd", "allow *")
        self.add_key(f"client.{USER}", "--cap", "mon", MONITOR_CAPS, "--cap", "osd", "profile rbd")
        key = self.run("ceph-authtool", keyring, "--print-key", "-n", f"client.{USER}")
        self.key_file.write_text(f"[client.{USER}]\n\tkey = {key}")
        self.start_monitors()
        for i in range(self.size):
            disk = str(uuid.uuid4())
            self.run("ceph", "osd", "new", disk, i)
            self.run("ceph-osd", "-i", i, "--mkfs", "--osd-uuid", disk)
            self.start(f"osd.{i}")
        self.start("mgr.a")
        if self.size > 1:  # a single one is up when the pool has been written to
            wait_until("its disks are up", lambda: self.json("ceph", "osd", "stat")["num_up_osds"] == self.size, 60)
        self.add_pool(POOL)
        wait_until("its manager counts", lambda: self.json("ceph", "df")["stats"]["total_bytes"] > 0, 60)

    @property
    def key_file(self):
        """The user's keyring, which every host of the lab can read at this path."""
        return self.shared / "gantry.keyring"

    def refused(self):
        """The addresses that are blocklisted, with the time when that ends."""
        output = self.run("ceph", "osd", "blocklist", "ls", "--format", "json").strip()
        entries, _ = json.JSONDecoder().raw_decode(output)  # how many there are follows
        return {entry["addr"]: entry["until"] for entry in entries}

    def writer(self, image):
        """The address of the client that has written last to an image of the pool, and so has its lock."""
        (lock,) = self.json("rbd", "lock", "ls", f"{POOL}/{image}")
        return lock["address"]

    def export(self, image):
        """The path of a file with the present content of an image of the pool."""
        path = self.directory / f"{image}.exported"
        path.unlink(missing_ok=True)
        self.run("rbd", "export", f"{POOL}/{image}", path)
        return path

    def down(self):
        for name in list(self.daemons):
            self.kill(name)


@contextlib.contextmanager
def small_ceph(lab, **options):
    """A running Ceph, until the block ends."""
    with tempfile.TemporaryDirectory(prefix="lab-ceph-", dir="/dev/shm", ignore_cleanup_errors=True) as directory:
        with tempfile.TemporaryDirectory(prefix="lab-ceph-") as shared:
            ceph = Ceph(lab, directory, shared, **options)
            try:
                ceph.up()
                yield ceph
            finally:
                ceph.down()
