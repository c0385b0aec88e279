"""The lab's interface for Python, with everything that `tools/lab` can do.

    with Lab("failover", hosts=3, build="build") as lab:
        lab.exec("hostA", ["clusterctl", "list"])
        lab.kill("hostB")

A Lab object keeps no connection: several may name the same lab, from any process of the same machine.
Every method raises LabError with the reason if the lab refuses or is not up.
"""

import contextlib
import fcntl
import functools
import json
import os
import secrets
import select
import shutil
import signal
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import linux, qemu_release
from .accel import machine_accel
from .capture import Capture
from .layout import (
    DURABLE,
    HOST_BIN,
    HOSTS_MAX,
    LINK_NETWORKS,
    PROGRAMS,
    PYTHON,
    SYSTEM_PATH,
    TESTS,
    TREE,
    LabError,
    add_address_command,
    chosen_addresses,
    find_build_dir,
    host_address,
    host_names,
    link_names,
    service_environment,
    state_dir,
)
from .observer import Observer

TOKEN_MS, TOKEN_MAX_MS = 1000, 5000  # the product's default and maximum
UP_TIMEOUT_S = 60
DOWN_TIMEOUT_S = 60
LOCK_TIMEOUT_S = 10
COMMAND_TIMEOUT_S = 60
REPLY_MAX = 1 << 20
SYNC_DELAY_MAX_S = 600

CUT_DIRECTIONS = {"both": ["both"], "in": ["in"], "out": ["out"], "guest": ["guest"], "all": ["both", "guest"]}

COROSYNC_CONF = """\
totem {{
    version: 2
    cluster_name: {name}
    transport: knet
    crypto_cipher: aes256
    crypto_hash: sha256
    token: {token}
    token_coefficient: 0
}}
quorum {{
    provider: corosync_votequorum
}}
system {{
    move_to_root_cgroup: no
    sched_rr: yes
}}
logging {{
    to_stderr: yes
    to_syslog: no
    timestamp: hires
}}
nodelist {{
{nodes}}}
"""

COROSYNC_NODE = """\
    node {{
        ring0_addr: {address}
        nodeid: {number}
        name: {name}
    }}
"""


class Lab:
    """One lab by its name. `hosts` and `build` matter only to `up`; a lab that is up knows its own."""

    vm_memory_mib = 0  # hosts are namespaces; vm_lab.py has the other kind
    systemd = False  # such hosts have services by it, and no programs but those that are installed in them
    deadline_scale = 1  # multiplies corosync's token timeout and the watchdog timeouts of the daemons
    remote = False  # spawn() is spawn_with_laptop()

    def __init__(self, name="lab", hosts=3, build=None, token=None, with_parent=None):
        self.name = name
        self.state = state_dir(name)
        self.hosts = host_names(hosts)
        self.build = find_build_dir(build)
        self.token = token or min(TOKEN_MS * self.deadline_scale, TOKEN_MAX_MS)
        self.with_parent = with_parent
        self.progress = lambda text: None
        self._mounted_disks = {}
        if self.is_up():
            known = json.loads((self.state / "lab.json").read_text())
            self.hosts, self.build, self.token = known["hosts"], Path(known["build"]), known["token"]
        self.observer = Observer(self.state / "observer.ticks")

    @functools.cached_property
    def accel(self):
        """What its hosts run their guests with: "kvm" or "tcg"."""
        return machine_accel(self.build)

    # -- the lab itself

    def up(self):
        """Start the lab and wait until every host has booted. Cleans what a dead lab of that name left."""
        if os.geteuid() != 0:
            raise LabError("the lab needs root: it makes namespaces, bridges and mounts")
        if not 1 <= len(self.hosts) <= HOSTS_MAX:
            raise LabError(f"a lab has 1 to {HOSTS_MAX} hosts, not {len(self.hosts)}")
        lock = self._take_state()
        try:
            self._start_supervisor(lock)
        except BaseException:
            self._kill_supervisor()
            shutil.rmtree(self.state, ignore_errors=True)
            raise
        finally:
            os.close(lock)
        return self

    def down(self):
        """End the lab and remove its directory; nothing happens if there is none."""
        if not self.state.exists():
            return
        for host in self.hosts:
            self._wake_entered(host)
        ended = self._kill_supervisor()
        deadline = time.monotonic() + (LOCK_TIMEOUT_S if ended else DOWN_TIMEOUT_S)
        while (lock := self._try_lock()) is None and self.state.exists():
            if time.monotonic() > deadline:
                if ended:  # seen once: all that was the lab is gone, and still the lock is not to be had
                    shutil.rmtree(self.state)
                    break
                raise LabError(f"lab {self.name}: its supervisor did not end; see {self.state}/supervisor.log")
            time.sleep(0.005)
        if lock is not None:
            shutil.rmtree(self.state)
            os.close(lock)
        with contextlib.suppress(OSError):
            self.state.parent.rmdir()

    def is_up(self):
        try:
            known = json.loads((self.state / "supervisor.json").read_text())
            return linux.process_start_time(known["pid"]) == known["start"]
        except (OSError, ValueError):
            return False

    def __enter__(self):
        return self.up()

    def __exit__(self, _, error, __):
        try:
            # The logs end with the lab, and a fixture that fails ends it before pytest makes its report.
            if isinstance(error, Exception):
                for title, text in self.log_tails():
                    print(f"---- {title}\n{text}")
        finally:
            self.down()

    def log_tails(self):
        """Yields (title, text): the end of each log of the daemons and guests."""
        for log in sorted(self.state.glob("hosts/*/var-log-gantry/**/*.log")):
            if log.parent.parent.name != "domains" and log.exists() and log.stat().st_size:
                yield str(log.relative_to(self.state)), "\n".join(log.read_text(errors="replace").splitlines()[-25:])

    # -- hosts

    def exec(self, host, argv, check=True, timeout=60, input=None, text=True):
        """Run a command in a host to its end; CompletedProcess. With `check`, LabError quotes what it said.
        timeout: seconds on an idle machine."""
        timeout = linux.patience(timeout)
        process = self.spawn(
            host,
            argv,
            stdin=subprocess.PIPE if input is not None else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=text,
        )
        try:
            output, errors = process.communicate(input, timeout=timeout)
        except subprocess.TimeoutExpired:
            process.kill()  # the command dies with its nsenter; a daemon it left may yet hold the pipes
            process.wait()
            for pipe in (process.stdin, process.stdout, process.stderr):
                if pipe:
                    pipe.close()
            raise LabError(f"{host}: {' '.join(argv)} did not end within {timeout:.3g} s") from None
        if check and process.returncode != 0:
            raise LabError(f"{host}: {' '.join(argv)} ended with {process.returncode}: {errors or output}")
        return subprocess.CompletedProcess(argv, process.returncode, output, errors)

    def spawn(self, host, argv, **popen):
        """Start a command in a host; a Popen whose kill() takes the command with it."""
        if self.remote:
            return self.spawn_with_laptop(host, argv, **popen)
        return subprocess.Popen(self.enter_argv(host, argv), env=service_environment(), **popen)

    def spawn_with_laptop(self, host, argv, **popen):
        """The same, but each clusterctl that the command starts runs outside the hosts (laptop.py)."""
        argv, env = self.enter_argv(host, argv), service_environment()
        with open(f"/proc/{json.loads((self.state / 'supervisor.json').read_text())['pid']}/ns/net") as hub:
            env["PATH"] = f"{Path(__file__).with_name('laptop_bin')}:{env['PATH']}"
            env["LAB_HUB_NETWORK"] = str(hub.fileno())
            return subprocess.Popen(argv, env=env, pass_fds=[hub.fileno()], **popen)

    def spawn_in_hub(self, argv, **popen):
        """Start a command in the hub, for what all hosts reach (a quorum device, say); its kill() takes the command
        with it."""
        self._require_up()
        supervisor = json.loads((self.state / "supervisor.json").read_text())["pid"]
        return subprocess.Popen(
            [
                "nsenter",
                "-t",
                str(supervisor),
                "-m",
                "-i",
                "-n",
                "-p",
                "--",
                "setpriv",
                "--pdeathsig",
                "KILL",
                "--",
                *argv,
            ],
            env=service_environment(),
            **popen,
        )

    def run_in_hub(self, argv):
        """Runs a short command in the hub to its end."""
        if status := self.spawn_in_hub(argv).wait(linux.patience(COMMAND_TIMEOUT_S)):
            raise LabError(f"hub: {' '.join(map(str, argv))} ended with {status}")

    def enter_argv(self, host, argv):
        """The argv that runs `argv` in a host; raises LabError if the host is off."""
        try:
            init = json.loads((self.host_state(host) / "pid").read_text())
            if linux.process_start_time(init["pid"]) != init["start"]:
                raise ProcessLookupError
            os.readlink(f"/proc/{init['pid']}/ns/ipc")  # one that is ending has no namespaces any more
        except (OSError, ValueError):
            self._require_up()
            raise LabError(f"{host} is off") from None
        return [
            "nsenter",
            "-t",
            str(init["pid"]),
            "-m",
            "-u",
            "-i",
            "-n",
            "-p",
            "--",
            "setpriv",
            "--pdeathsig",
            "KILL",
            "--",
            *argv,
        ]

    def kill(self, *hosts):
        """Power loss, of all of them at once: returns when no process of theirs is left. Their disks stay as they
        were."""
        for host in hosts:
            self._wake_entered(host)
        with ThreadPoolExecutor(len(hosts)) as pool:
            list(pool.map(lambda host: self.command("kill", host=host), hosts))

    def kill_silently(self, host):
        """The same as on real hardware: after kill() the kernel still closes the host's TCP connections, so the others
        take a worker for one whose clusterd restarts, and wait for it. Call heal() before on()."""
        self.cut(host)
        self.kill(host)

    def on(self, host):
        self.command("on", host=host)

    def cut(self, host, direction="both"):
        """Cut the cluster cable: both, in (host hears nothing), out (host is not heard), guest, or all."""
        if direction not in CUT_DIRECTIONS:
            raise LabError(f"no direction {direction!r}; use {', '.join(CUT_DIRECTIONS)}")
        self.command("cut", host=host, directions=CUT_DIRECTIONS[direction])

    def cut_link(self, link, *hosts):
        """Drops what these hosts (default: all) exchange with other hosts on one cluster link, as a dead switch would.
        They keep their carrier, the storage and the power controller."""
        if not 0 <= link < len(LINK_NETWORKS):
            raise LabError(f"no link {link}; the lab has links 0 to {len(LINK_NETWORKS) - 1}")
        for host in hosts:
            self._require_host(host)
        self.command("cut-many", cuts=dict.fromkeys(hosts or self.hosts, f"link{link}"))

    def cut_switch(self):
        """The only switch of the cluster's network reboots, until heal(): all hosts lose their carrier at once, and
        with it the storage and the power controller. The guests' network works."""
        self.command("cut-many", cuts=dict.fromkeys(self.hosts, "both"))

    def cut_pair(self, host, peer, one_way=False):
        """A partial partition: the two lose each other on all links, and reach everything else.
        one_way: only what `host` sends to `peer` is lost."""
        self._require_host(host)
        self._require_host(peer)
        if host == peer:
            raise LabError(f"{host} cannot be cut from itself; name two hosts")
        self.command("cut-many", cuts={host: f"to-{peer}"} | ({} if one_way else {peer: f"to-{host}"}))

    def choose_addresses(self, host, *addresses):
        """The host has exactly these addresses on its cluster cable from its next boot on."""
        (self.host_state(host) / "addresses").write_text(" ".join(addresses))

    def choose_network_script(self, host, text):
        """From the next boot of this namespace host on, the hub runs this shell script before the host's services
        start. Its argument is the process ID of the host's init."""
        (self.host_state(host) / "network.sh").write_text(text)

    def set_addresses(self, host, *addresses):
        """The same for a host that is on, at once."""
        former = chosen_addresses(self.host_state(host), host_address(host))
        self.choose_addresses(host, *addresses)
        lines = [f"addr del {old}/{64 if ':' in old else 24} dev eth0" for old in former if old not in addresses]
        self.exec(host, ["ip", "-batch", "-"], input="\n".join([*lines, *map(add_address_command, addresses), ""]))

    def heal(self, host=None, cut=None):
        """cut: only this one of the host: both, in, out, guest, linkN, or to-HOST."""
        self.command("heal", host=host, cut=cut)

    def freeze(self, host):
        """SIGSTOP to every process of the host; its kernel still answers pings."""
        self.command("freeze", host=host)

    def thaw(self, host):
        self.enter_argv(host, [])
        self.command("thaw", host=host)
        self._wake_entered(host)

    def service(self, host, action, name=None):
        """start, stop, restart, kill, pause, starve or cont a service, or status of all; the init's answer as a dict.
        A starved service runs for a moment every 3 s, until cont, stop or restart."""
        self._require_host(host)
        return self._request(self.host_state(host) / "init.sock", {"action": action, "service": name}, host)

    def install(self, host, build):
        """Give the host the programs of another build directory, as a package does it: both daemons are started anew.
        It keeps them over a power loss."""
        (self.host_state(host) / "release").write_text(str(Path(build).absolute()))
        for program, path in self.programs(host, Path(build).absolute()).items():
            self.exec(host, ["ln", "-sfn", path, f"{HOST_BIN}/{program}"])
        for service in ("gantry-agent", "clusterd"):
            self.service(host, "restart", service)

    def install_qemu(self, host, release):
        """Replaces the QEMU of a namespace host by "7.2" or "10", as apt does: nothing is restarted. The host keeps it
        over a power loss. Needs `tools/setup qemu`."""
        self.exec(host, qemu_release.argv(release))
        (self.host_state(host) / "qemu").write_text(release)

    def programs(self, _, build):
        """The programs of a build directory, as the host sees them."""
        return {program: str(build / directory / program) for program, directory in PROGRAMS.items()}

    def clock(self, host, seconds):
        """Set the wall clock of the host's daemons that many seconds off, until it boots again. Those that were
        started before the
        first call do not see it: call it with 0 and restart them, then it can be moved while they run."""
        self._require_host(host)
        self._request(self.host_state(host) / "init.sock", {"action": "clock", "seconds": seconds}, host)

    def slow_disk(self, host, seconds):
        """Each sync of the host's clusterd takes so much longer, until it boots again; 0 ends that. The first call of a
        boot restarts clusterd: call it with 0 and wait for the host, if the fault is to come without a restart."""
        if not 0 <= seconds <= SYNC_DELAY_MAX_S:
            raise LabError(f"a sync can take 0 to {SYNC_DELAY_MAX_S} s longer, not {seconds:g}")
        paths = (build / "tests/lab/libslow-sync.so" for build in (self.build, TREE / "build"))  # a release may lack it
        library = next((path for path in paths if path.exists()), None)
        if not library:
            raise LabError(f"no libslow-sync.so in {self.build}: run tools/build")
        request = {"action": "slow-disk", "seconds": seconds, "library": str(library)}
        self._request(self.host_state(host) / "init.sock", request, host)

    def choose_clock_file(self, host, path):
        """From its next boot on, this file has the offset of the clock of Gantry's daemons (shift_clock.c)."""
        (self.host_state(host) / "clock-file").write_text(str(path))

    def setenv(self, host, **variables):
        """Add to the environment of the daemons that the host starts from now on, until it boots again."""
        self._require_host(host)
        self._request(self.host_state(host) / "init.sock", {"action": "setenv", "variables": variables}, host)

    def services(self, host):
        return {service["name"]: service for service in self.service(host, "status")["services"]}

    # -- the hub

    def store(self, action):
        """start, stop (orderly) or kill the NFS server."""
        self.command("store", action=action)

    @contextlib.contextmanager
    def slow_store(self, seconds):
        """Meanwhile the NFS server answers only so often. The hub has a PID namespace of its own."""
        stutter = f"while pkill -STOP -x ganesha.nfsd; do sleep {seconds}; pkill -CONT -x ganesha.nfsd; done"
        process = self.spawn_in_hub(["sh", "-c", stutter])
        try:
            yield
        finally:
            process.kill()
            process.wait()
            self.run_in_hub(["pkill", "-CONT", "-x", "ganesha.nfsd"])

    def power(self, line):
        """One line to the power controller, past the network: `off hostB`, `delay 5`; its answer as text."""
        return self.command("power", line=line)["reply"]

    def capture(self, host):
        """Listen on a host's cluster cable: `with lab.capture("hostB") as wire: ...`, then wire.holds(BYTES)."""
        self._require_host(host)
        return Capture(self.spawn_in_hub, link_names(host)[0])

    def status(self):
        return self.command("status")

    def events(self):
        """Everything that was done to the lab, in order: dicts with time, monotonic, event and more."""
        with open(self.state / "events.jsonl") as lines:
            return [json.loads(line) for line in lines]

    def command(self, command, **arguments):
        return self._request(self.state / "control.sock", {"command": command, **arguments}, f"lab {self.name}")

    # -- files

    def host_state(self, host):
        self._require_host(host)
        return self.state / "hosts" / host

    def host_path(self, host, path):
        """Where a durable file of a host (below /etc/gantry, /var/lib/gantry, ...) really is, host on or off."""
        for prefix, directory in DURABLE.items():
            if path == prefix or path.startswith(prefix + "/"):
                disk = self.host_state(host) / directory
                return self._mounted_disks.get(disk, disk) / path[len(prefix) + 1 :]
        raise LabError(f"{path} is not on a durable disk of the host; those are: {', '.join(DURABLE)}")

    def mount_disk(self, host, path, source):
        """From its next boot on, the host has this directory of the hub as one of its durable disks."""
        disk = self.host_path(host, path)
        if self.spawn_in_hub(["mount", "--bind", str(source), str(disk)]).wait():
            raise LabError(f"cannot mount {source} as {path} of {host}")
        supervisor = json.loads((self.state / "supervisor.json").read_text())["pid"]
        self._mounted_disks[disk] = Path(f"/proc/{supervisor}/root{disk}")

    def wipe(self, host):
        """Takes what a cluster has left there from the system disk of a host that is off."""
        for directory in ("/var/lib/gantry", "/etc/gantry", "/etc/corosync"):
            for path in self.host_path(host, directory).rglob("*"):
                if path.is_file():
                    path.unlink()

    def store_path(self, name=""):
        """Where a file of the shared store (nfs://10.79.0.254/pool/NAME) really is."""
        return self.state / "store" / name

    def guest_files(self, bare=False):
        """(kernel, initramfs) of the lab's guest; both have the same path in every host. The bare guest is a kernel
        alone: None."""
        names = ("bareguest",) if bare else ("guest.vmlinuz", "guest.initrd")
        files = tuple(self.build / "tests" / "lab" / name for name in names)
        for path in files:
            if not path.exists():
                raise LabError(f"no lab guest in {self.build}: run tools/setup and tools/build")
        return (*files, None)[:2]

    def write_corosync(self, hosts=None):
        """Give the hosts one key and one corosync.conf; their inits start corosync at once."""
        hosts = hosts or self.hosts
        key = secrets.token_bytes(256)
        nodes = "".join(
            COROSYNC_NODE.format(address=host_address(host), number=number, name=host)
            for number, host in enumerate(self.hosts, 1)
            if host in hosts
        )
        conf = COROSYNC_CONF.format(name=self.name, token=self.token, nodes=nodes)
        for host in hosts:
            key_path = self.host_path(host, "/etc/corosync/authkey")
            key_path.write_bytes(key)
            key_path.chmod(0o400)
        for host in hosts:
            self.host_path(host, "/etc/corosync/corosync.conf").write_text(conf)

    # -- inside

    def _wake_entered(self, host):
        """Continues the nsenters of commands in a host that is frozen: each has stopped itself with its command.
        While one does not take note of
        its command's end, the kernel does not end the host."""
        try:
            init = str(json.loads((self.host_state(host) / "pid").read_text())["pid"]).encode()
        except (OSError, ValueError):
            return  # it is off
        for process in Path("/proc").iterdir():
            with contextlib.suppress(OSError):
                if process.name.isdigit() and (process / "cmdline").read_bytes().split(b"\0")[:3] == [
                    b"nsenter",
                    b"-t",
                    init,
                ]:
                    os.kill(int(process.name), signal.SIGCONT)

    def _require_host(self, host):
        if host not in self.hosts:
            raise LabError(f"no host {host!r} in lab {self.name}; there are: {', '.join(self.hosts)}")

    def _require_up(self):
        if not self.is_up():
            raise LabError(f"lab {self.name} is not up; start it with: tools/lab --name {self.name} up")

    def _request(self, path, request, whom):
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as control:
                control.settimeout(COMMAND_TIMEOUT_S)
                control.connect(str(path))
                control.sendall(json.dumps(request).encode() + b"\n")
                reply = json.loads(control.makefile("rb").readline(REPLY_MAX))
        except (OSError, ValueError) as error:
            self._require_up()
            reason = f"no answer within {COMMAND_TIMEOUT_S} s" if isinstance(error, TimeoutError) else error
            raise LabError(f"{whom}: {reason}") from None
        if not reply.pop("ok"):
            raise LabError(f"{whom}: {reply['error']}")
        return reply

    def _try_lock(self):
        """Lock the state directory: a descriptor, or None while a supervisor holds it (or it is being made)."""
        try:
            directory = os.open(self.state, os.O_RDONLY | os.O_DIRECTORY)
        except FileNotFoundError:
            return None
        try:
            fcntl.flock(directory, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if os.fstat(directory).st_ino == os.stat(self.state).st_ino:
                return directory
        except (BlockingIOError, FileNotFoundError):
            pass
        os.close(directory)
        return None

    def _take_state(self):
        """An empty, locked state directory."""
        self.state.mkdir(parents=True, exist_ok=True)
        lock = self._try_lock()
        if lock is None:
            raise LabError(f"lab {self.name} is up already; end it with: tools/lab --name {self.name} down")
        for entry in self.state.iterdir():
            if entry.is_dir():
                shutil.rmtree(entry)
            else:
                entry.unlink()
        return lock

    def _start_supervisor(self, lock):
        follow = os.pidfd_open(self.with_parent) if self.with_parent else -1
        report_read, report_write = os.pipe()
        config = {
            "state": str(self.state),
            "build": str(self.build),
            "hosts": len(self.hosts),
            "vm_memory_mib": self.vm_memory_mib,
            "systemd": self.systemd,
            "deadline_scale": self.deadline_scale,
            "report_fd": report_write,
            "lock_fd": lock,
            "follow_fd": follow,
        }
        (self.state / "lab.json").write_text(
            json.dumps(
                {
                    "name": self.name,
                    "hosts": self.hosts,
                    "build": str(self.build),
                    "token": self.token,
                    "vm_memory_mib": self.vm_memory_mib,
                }
            )
        )
        kept = {key: value for key, value in service_environment().items() if key not in ("PATH", "TERM")}
        with open(self.state / "supervisor.log", "ab") as log:
            starter = subprocess.Popen(
                [PYTHON, "-s", "-m", "labkit.supervisor", json.dumps(config)],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                env={**kept, "PATH": SYSTEM_PATH, "PYTHONPATH": str(TESTS)},
                pass_fds=[fd for fd in (report_write, lock, follow) if fd >= 0],
            )
        os.close(report_write)
        if follow >= 0:
            os.close(follow)
        starter.wait()
        with os.fdopen(report_read, "rb", 0) as report:
            ready, _, _ = select.select([report], [], [], UP_TIMEOUT_S)
            output = report.read(65536).decode() if ready else f"error not up after {UP_TIMEOUT_S} s"
        if output != "ok":
            tail = (self.state / "supervisor.log").read_text(errors="replace")[-2000:]
            raise LabError(
                f"lab {self.name}: {output.removeprefix('error ') or 'its supervisor died'}\n{tail}".rstrip()
            )

    def _kill_supervisor(self):
        """SIGKILL to the lab's PID 1, then wait until the kernel has taken everything down; True once it has."""
        try:
            known = json.loads((self.state / "supervisor.json").read_text())
            pidfd = os.pidfd_open(known["pid"])
        except (OSError, ValueError):
            return False
        try:
            if linux.process_start_time(known["pid"]) != known["start"]:
                return True
            signal.pidfd_send_signal(pidfd, signal.SIGKILL)
            return bool(select.select([pidfd], [], [], DOWN_TIMEOUT_S)[0])
        except OSError:
            return True  # it ended by itself in between
        finally:
            os.close(pidfd)
