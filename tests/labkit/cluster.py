"""A Gantry cluster in a lab, configured and used only with the commands of a user.

    with Lab("x", hosts=3) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.add_guest("web1", host="hostB")
        cluster.ctl("migrate", "web1", "hostC")
"""

import contextlib
import json
import os
import select
import string
import subprocess
import time

from .layout import GUEST_OPTIONS, LabError, host_address, link_address
from .linux import patience

POOL = "vms"
STORE = "10.79.0.254"
POLL_PAUSE_MAX_S = 10
NEEDS_TOKEN = "whose root is no administrator"
DAEMON_START_S = 60  # clusterctl's default


def wait_until(what, condition, timeout, interval=0.1):
    """Polls until condition() is true and returns its value; LabError names what was waited for. timeout: s, on an
    idle machine.

    Asking takes at most a third of the time: on a busy machine it would keep the answer from coming.
    """
    began = time.monotonic()
    while True:
        requested_at = time.monotonic()
        value = condition()
        if value:
            return value
        now = time.monotonic()
        if now - began > patience(timeout):
            raise LabError(f"waited {now - began:.0f} s in vain: {what}")
        time.sleep(max(interval, min(2 * (now - requested_at), POLL_PAUSE_MAX_S)))


class Cluster:
    tick_ms = 10  # of Linux guests and all guests of virtual hosts, whose ticks are costly; their options prevail
    remote = False  # create_all() sets Lab.remote once the hosts have joined

    def __init__(
        self, lab, progress=lambda text: None, name="demo", hosts=None, accel=None, workers=(), links=1,
        default_token=False,
    ):
        """hosts: only these of the lab; others may form another cluster. workers: those of them that join as such.
        accel: of host.yaml; by default the lab's. links: the number of cluster links.
        default_token: corosync's token timeout is the default of the programs, and not the lab's."""
        self.lab = lab
        self.name = name
        self.accel = accel or lab.accel
        self.hosts = hosts or lab.hosts
        self.workers = workers
        self.token = None  # see admin_token()
        self.links = links
        self.default_token = default_token
        self.progress = progress
        self.guests = {}  # name -> the guest's address
        self.in_step = {}  # host -> the number of its boot in which it was seen in the quorum

    # ---- commands

    def ctl(self, *arguments, host=None, check=True, timeout=90):
        """Runs clusterctl on a host (default: any_host()). CompletedProcess with text."""
        host, argv = host or self.any_host(), ["clusterctl", *map(str, arguments)]
        try:
            done = self.lab.exec(host, argv, check=check, timeout=timeout)
            if NEEDS_TOKEN not in done.stderr:
                return done
        except LabError as error:
            if NEEDS_TOKEN not in str(error):
                raise
        return self.lab.exec(host, ["env", f"GANTRY_TOKEN={self.admin_token()}", *argv], check=check, timeout=timeout)

    def admin_token(self):
        """For commands on workers, whose root is no administrator. ctl() uses it after such a refusal."""
        if not self.token:
            member = next(host["name"] for host in self.json("host", "list") if host["leader"])
            self.ctl("user", "create", "lab", "--no-password", host=member)
            self.ctl("grant", "lab", "admin", host=member)
            self.token = self.ctl("token", "create", "lab", "--user", "lab", host=member).stdout.strip()
        return self.token

    def json(self, *arguments, host=None):
        """What the cluster has, whole: tests look behind what scripts may rely on (docs/admin/json.md)."""
        return json.loads(self.whole_json(*arguments, host=host))

    def whole_json(self, *arguments, host=None):
        return self.ctl("--all-fields", *arguments, "-o", "json", host=host).stdout

    def start_ctl(self, *arguments, host=None):
        """The same in the background: Popen with pipes of text."""
        return self.lab.spawn(
            host or self.any_host(),
            ["clusterctl", *map(str, arguments)],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def any_host(self):
        """The first that is powered and has been in the quorum since it booted: until then it tells what was before,
        or nothing. Rather one with all its cables."""
        awake = [host for host in self.status() if host["power"] == "on" and not host["frozen"]]
        awake.sort(key=lambda host: len(host["cuts"]))
        for host in awake:
            if self.in_step.get(host["name"]) == host["boots"] or self.is_quorate(host["name"]):
                self.in_step[host["name"]] = host["boots"]
                return host["name"]
        if not awake:
            raise LabError("no host of the cluster is powered")
        return awake[0]["name"]

    # ---- set-up

    def create_all(self, pool=True, fence=True):
        """init on the first host, join for the others, fence devices and the NFS pool."""
        self.init()
        for host in self.hosts[1:]:
            self.join(host)
        self.lab.remote = self.remote
        if fence:
            for host in self.hosts:
                self.ctl("fence", "set", host, "fence_lab", f"ip={STORE}", "ipport=6230", f"plug={host}")
        if pool:
            self.ctl("pool", "create", POOL, f"nfs://{STORE}/pool")

    def enroll(self, *arguments, host):
        """`cluster init` or `cluster join`. They wait for the daemons to start, for as long as the lab's scale says."""
        timeout = DAEMON_START_S * self.lab.deadline_scale
        return self.ctl("cluster", *arguments, "--timeout", timeout, host=host, timeout=timeout + 30)

    def address(self, host):
        return host_address(host)

    def address_options(self, host):
        """Gives the host its addresses on further links, and returns the options that name all of them."""
        further = [link_address(host, link) for link in range(1, self.links)]
        if further:
            self.lab.set_addresses(host, host_address(host), *further)
        return ["--address", host_address(host), *(["--link", ",".join(further)] if further else [])]

    def init(self):
        """Returns what the command has printed."""
        first = self.hosts[0]
        self.progress(f"clusterctl cluster init, on {first}")
        done = self.enroll(
            "init",
            self.name,
            *self.address_options(first),
            "--host-name",
            first,
            "--uplink",
            "eth1",
            "--accel",
            self.accel,
            *([] if self.default_token else ["--token", self.lab.token]),
            host=first,
        )
        self.wait_online(first)
        return done.stdout

    def join(self, host, *options):
        first = self.hosts[0]
        token = self.ctl("cluster", "token", host=first).stdout.split()[-1]
        self.progress(f"clusterctl cluster join, on {host}")
        self.enroll(
            "join",
            self.address(first),
            "--token",
            token,
            *self.address_options(host),
            "--host-name",
            host,
            "--uplink",
            "eth1",
            "--accel",
            self.accel,
            *(["--worker"] if host in self.workers else []),
            *options,
            host=host,
        )
        self.wait_online(host)

    def finish_rejoin(self, join, host):
        """Waits for the process of `cluster join` on a removed host, restarts the daemons in place of systemd, and
        returns its stderr."""
        output = ""
        with join:
            for line in join.stderr:
                output += line
                if "systemd is not running" in line:
                    for daemon in ("corosync", "gantry-agent", "clusterd", "gantry-httpd"):
                        self.lab.service(host, "restart", daemon)
        return output

    def overstate_cpus(self):
        """Each host measures the load of the whole machine as its own, and balancing avoids busy hosts. With more
        CPUs than the machine has, none looks busy."""
        cpus = 4 * os.cpu_count()
        for host in self.hosts:
            self.lab.exec(host, ["sed", "-i", "-e", f"$a cpus: {cpus}", "-e", "/^cpus:/d", "/etc/gantry/host.yaml"])
            self.lab.service(host, "restart", "gantry-agent")
        for host in self.hosts:
            wait_until(f"{host} has {cpus} CPUs", lambda: self.is_online(host) and self.host(host)["cpus"] == cpus, 60)

    # ---- looking

    def status(self):
        """What the lab knows of the cluster's hosts."""
        return [host for host in self.lab.status()["hosts"] if host["name"] in self.hosts]

    def host(self, name, seen_from=None):
        for host in self.json("host", "list", host=seen_from):
            if host["name"] == name:
                return host
        return None

    def domain(self, name, seen_from=None):
        for domain in self.json("list", host=seen_from):
            if domain["name"] == name:
                return domain
        return None

    def events(self, kind=None, after_ms=0, host=None):
        lines = self.whole_json("events", host=host).splitlines()  # one JSON object a line: it can be followed
        return [
            event
            for event in map(json.loads, lines)
            if int(event["time_ms"]) >= after_ms and kind in (None, event["kind"])
        ]

    def is_online(self, name):
        """The host says so itself, with its agent there and its QEMU probed."""
        now = self.cluster_status(name)
        if not now.get("quorate") or not now.get("agent_connected"):
            return False  # only just booting: what the model says is from before
        try:
            host = self.host(name, name)
        except LabError:
            return False  # fenced between two looks
        return host and host["state"] == "online" and host.get("agent_connected") and not host.get("probing")

    def wait_online(self, name, timeout=90):
        wait_until(f"{name} is online with its agent", lambda: self.is_online(name), timeout)

    def switch_on(self, *hosts, timeout=90):
        """Switches hosts on (default: all) and waits until they are online.

        One that lost its power a moment ago may only now be fenced, which switches it off again: every look switches
        on what is off, after a pause that doubles. A host that boots before the ring has noticed its absence keeps the
        cluster from recording the confirmation, and is fenced again. A command that the power controller has accepted
        can take effect after the host is online, so it is awaited, too.
        """
        hosts, pauses, due = hosts or self.hosts, {}, {}

        def all_online():
            off = [
                host["name"] for host in self.lab.status()["hosts"] if host["name"] in hosts and host["power"] != "on"
            ]
            for host in off:
                if due.setdefault(host, time.monotonic() + pauses.get(host, 0)) <= time.monotonic():
                    self.lab.on(host)
                    pauses[host] = 2 * pauses.get(host, 1)
                    del due[host]
            if off or not all(self.is_online(host) for host in hosts):
                return False
            now = self.lab.status()
            unsettled = {host["name"] for host in now["hosts"] if host["power"] != "on"} | set(now["power"]["pending"])
            return unsettled.isdisjoint(hosts)

        wait_until(f"{', '.join(hosts)} on and online", all_online, timeout)

    def was_fenced(self, name, timeout=60):
        """Whether a host that was missed for a moment has lost its power for it; waits until it has, or is online
        again."""

        def is_off():
            return any(host["name"] == name and host["power"] != "on" for host in self.lab.status()["hosts"])

        wait_until(f"{name} is fenced or online again", lambda: is_off() or self.is_online(name), timeout)
        return is_off()

    def wait_quorate(self, timeout=60):
        """Every host that has power is in the quorum and synced."""

        def all_are():
            return all(self.is_quorate(host["name"]) for host in self.status() if host["power"] == "on")

        wait_until("all that have power are in the quorum", all_are, timeout)

    def cluster_status(self, host):
        """What `cluster status` says there; {} if nobody answers."""
        try:
            done = self.ctl("cluster", "status", "-o", "json", host=host, check=False)
        except LabError:
            return {}  # it has no power any more
        return json.loads(done.stdout) if done.returncode == 0 else {}

    def is_quorate(self, host):
        return self.cluster_status(host).get("quorate", False)

    def wait_synced(self, count=3, host="hostA", timeout=90):
        """So many hosts have the whole log, as `host` sees it."""

        def synced():
            now = self.cluster_status(host)
            return now.get("quorate") and sum(member.get("synced", False) for member in now["members"]) == count

        wait_until(f"{count} hosts are synced", synced, timeout)

    def wait_state(self, name, state, timeout=60, host=None):
        def there():
            domain = self.domain(name)
            return domain if domain and domain["state"] == state and host in (None, domain.get("host")) else None

        return wait_until(f"{name} is {state}" + (f" on {host}" if host else ""), there, timeout)

    # ---- guests

    def guest_config(
        self, name, address, memory=160, mb=32, rate=4, disk=True, volume_format="raw", extra="", more=(), bare=False
    ):
        """An xl.cfg for the lab's Linux guest, as a file on the lab's store of shared files; returns its text.
        extra: for the kernel's command line; more: lines behind the others; bare: the guest without an operating
        system, which leaves its disk alone.
        """
        kernel, initrd = self.lab.guest_files(bare)
        if (not bare or self.lab.vm_memory_mib) and "gw.tick_ms=" not in extra:
            extra += f" gw.tick_ms={self.tick_ms}"
        config = [
            f'name = "{name}"',
            'type = "pv"',
            f"memory = {memory}",
            "vcpus = 1",
            f'kernel = "{kernel}"',
            *([f'ramdisk = "{initrd}"'] if initrd else []),
            f'extra = "{GUEST_OPTIONS} gw.ip={address} gw.mb={mb} gw.rate={rate} {extra}"',
            "vif = ['']",
        ]
        if disk:
            config.append(f"disk = ['{POOL}/{name},{volume_format},xvda,rw']")
        return "\n".join([*config, *more]) + "\n"

    def passphrase(self, host):
        """Returns the option that `cluster backup` and `cluster restore` need on this host."""
        self.put_file(host, "/run/passphrase", "not-a-secret-at-all\n")
        return "--passphrase-file=/run/passphrase"

    def put_file(self, host, path, text):
        self.lab.exec(host, ["tee", path], input=text)

    def add_guest(self, name, host=None, address=None, wait=True, volume_mib=64, at=None, **config):
        """vol create and create of a lab guest; waits for its first tick."""
        address = address or f"10.80.0.{51 + len(self.guests)}"
        self.guests[name] = address
        on = at or self.any_host()
        if config.get("disk", True):
            self.ctl(
                "vol",
                "create",
                f"{POOL}/{name}",
                f"{volume_mib}M",
                "--format",
                config.get("volume_format", "raw"),
                host=on,
            )
        self.put_file(on, f"/run/{name}.cfg", self.guest_config(name, address, **config))
        started = time.monotonic()
        self.ctl("create", f"/run/{name}.cfg", *(["--host", host] if host else []), host=on)
        if wait and not self.lab.observer.wait_tick(address, since=started, timeout=60):
            raise LabError(f"guest {name} was created but sent no tick within 60 s")
        return address

    def add_guest_with_disks(self, name, host, count, pool=POOL, memory=64, extra="gw.tick_ms=40"):
        """add_guest() for an idle bare guest with the volumes NAME0, NAME1 and so on."""
        for number in range(count):
            self.ctl("vol", "create", f"{pool}/{name}{number}", "4M", "--format", "raw")
        more = [f"disk = {[f'{pool}/{name}{n},raw,xvd{string.ascii_lowercase[n]},rw' for n in range(count)]}"]
        return self.add_guest(name, host, memory=memory, mb=4, rate=0, disk=False, bare=True, extra=extra, more=more)

    def silences(self, address, began):
        """Observer.silences() for the last migration of a guest."""
        subjects = {f"domain {name}" for name, its in self.guests.items() if its == address}
        event = [event for event in self.events("migration-committed") if event["subject"] in subjects][-1]
        committed = int(event["time_ms"]) / 1000 - time.time() + time.monotonic()
        return self.lab.observer.silences(address, began, committed)

    def console(self, name, command, expect, timeout=30, host=None, again=5):
        """Types a line at the guest's serial console by `clusterctl console`; returns the line that holds `expect`."""
        began = time.monotonic()
        while True:
            process = self.lab.spawn(
                host or self.any_host(),
                ["clusterctl", "console", name, "--history", "0"],  # an earlier answer must not count
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
            try:
                return console_talk(process, command, expect, timeout, again)
            except LabError as error:  # whoever left it a moment ago may still have it
                if "already open" not in str(error) or time.monotonic() - began > patience(timeout):
                    raise


def console_talk(process, command, expect, timeout, again=5):
    """Types command (`again` after so many seconds) until a whole line with `expect` comes that is not its echo."""
    seen, typed = b"", None
    deadline = time.monotonic() + patience(timeout)
    try:
        while time.monotonic() < deadline:
            if typed is None or time.monotonic() - typed > again:
                seen, typed = b"", time.monotonic()
                with contextlib.suppress(BrokenPipeError):  # it has ended: its last words follow
                    process.stdin.write(command.encode() + b"\n")
                    process.stdin.flush()
            if select.select([process.stdout], [], [], 0.2)[0]:
                data = os.read(process.stdout.fileno(), 65536)
                if not data:
                    break
                seen += data
            for line in seen.decode(errors="replace").split("\n")[:-1]:
                if expect in line and not line.strip().endswith(command):
                    return line.strip()
    finally:
        process.kill()
        process.wait()
    raise LabError(f"console: no line with '{expect}' after '{command}'; last seen: {seen[-400:]!r}")
