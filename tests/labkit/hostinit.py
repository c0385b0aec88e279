"""PID 1 of a lab host: builds the host's namespaces and is its service manager.

Started by the supervisor as `python3 -m labkit.hostinit CONFIG`, with the listening control socket and two
pipes as inherited descriptors (CONFIG names them). The process that is started stays outside as the host's
mains lead: it ends when PID 1 has ended, which is only when no process of the host is left.

Control protocol: one JSON object per line and connection, {"action": ..., "service": ...};
the answer is {"ok": true, ...} or {"ok": false, "error": TEXT}.

As systemd does for units with WatchdogSec, it ends a service that has said "WATCHDOG=1" by NOTIFY_SOCKET and then
falls silent.
"""

import contextlib
import json
import os
import selectors
import signal
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

from . import linux, qemu_release
from .layout import (
    CLOCK_FILE,
    DURABLE,
    HOST_BIN,
    HOST_PATH,
    NOTIFY_SOCKET,
    SYNC_DELAY_FILE,
    SYSTEM_PATH,
    WATCHDOG_FIFO,
    add_address_command,
    chosen_addresses,
)

RESTART_DELAY_S = 1.0
STOP_TIMEOUT_S = 10.0
CONDITION_POLL_S = 0.1
REQUEST_MAX = 4096
REQUEST_TIMEOUT_S = 2.0
# Not at real-time priority: corosyncs of a dozen hosts on two cores would starve each other and the rest. But ahead
# of all else.
NOT_REALTIME = ["/usr/bin/setpriv", "--bounding-set", "-sys_nice", "--inh-caps", "-sys_nice"]
COROSYNC_NICE = -15
CLUSTERD_WATCHDOG_S = 10.0  # as in the units
AGENT_WATCHDOG_S = 7.0
STARVED_PAUSE_S = 3.0  # a starved service waits so long for the CPU, less than the units' watchdogs allow
STARVED_RUN_S = 0.1
LATE_S = 1.0  # the init itself stood still (a frozen host): silence in that time proves nothing


def accept_weak_confinement(path):
    """Namespace hosts have neither AppArmor nor the kernel's NFS client. A test may set the key itself."""
    if b"weak_confinement" not in Path(f"{HOST_BIN}/gantry-agent").read_bytes():  # the baseline of a benchmark
        return
    with open(path, "r+") as settings:
        if "\nweak_confinement:" not in settings.read():
            settings.write("\nweak_confinement: accept\n")


class Service:
    """One daemon that is kept running while it is wanted and its condition file exists."""

    def __init__(self, name, argv, condition, log, watchdog_s=0.0, nice=0):
        self.name = name
        self.argv = argv
        self.condition = condition
        self.log = log
        self.watchdog_s = watchdog_s  # 0: not watched
        self.nice = nice
        self.silent_at = None  # when its silence becomes too long; None until it has spoken
        self.hangs = 0
        self.wanted = True
        self.pid = 0
        self.starts = 0
        self.last_exit = None
        self.not_before = 0.0
        self.kill_at = None
        self.start_after_stop = False
        self.waiting = []
        self.starved = False
        self.has_cpu = True
        self.turn_at = 0.0  # when a starved one gets or loses the CPU
        self.sync_library = None  # of a slow disk

    def missing(self):
        """What keeps the service from starting, or None."""
        for path in (self.condition, self.argv[0]):
            if not os.path.exists(path):
                return path
        return None

    def start(self, environment):
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        if self.sync_library:
            preload = f"{environment.get('LD_PRELOAD', '')} {self.sync_library}".strip()
            environment = {**environment, "LD_PRELOAD": preload, "LAB_SYNC_DELAY": SYNC_DELAY_FILE}
        if self.watchdog_s:
            environment = {
                **environment,
                "NOTIFY_SOCKET": NOTIFY_SOCKET,
                "WATCHDOG_USEC": str(int(self.watchdog_s * 1e6)),
            }
        files = [
            (os.POSIX_SPAWN_OPEN, 0, "/dev/null", os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, self.log, flags, 0o644),
            (os.POSIX_SPAWN_DUP2, 1, 2),
        ]
        self.pid = os.posix_spawn(
            self.argv[0],
            self.argv,
            environment,
            file_actions=files,
            setsid=True,
            setsigmask=[],
            setsigdef=[signal.SIGPIPE, signal.SIGINT],
        )
        if self.nice:
            set_nice(self.pid, self.nice)
        self.starts += 1

    def starve(self, now):
        if self.starved and self.pid and now >= self.turn_at:
            self.has_cpu = not self.has_cpu
            self.turn_at = now + (STARVED_RUN_S if self.has_cpu else STARVED_PAUSE_S)
            os.kill(self.pid, signal.SIGCONT if self.has_cpu else signal.SIGSTOP)

    def describe(self):
        return {
            "name": self.name,
            "pid": self.pid,
            "wanted": self.wanted,
            "starts": self.starts,
            "last_exit": self.last_exit,
            "missing": self.missing(),
            "hangs": self.hangs,
        }


class Init:
    """The main loop: children, control connections, restarts. Nothing in it blocks for long."""

    def __init__(self, config, listener, more=(), poll_s=CONDITION_POLL_S):
        """more: services of this kind of host beside Gantry's."""
        self.poll_s = poll_s
        self.environment = config["environment"]
        self.clock_library = config["clock_library"]
        self.clock_file = config.get("clock_file")
        self.listener = listener
        self.notices = notify_socket()
        log = "/var/log/gantry"
        self.services = {
            service.name: service
            for service in (
                Service(
                    "corosync",
                    [*NOT_REALTIME, "/usr/sbin/corosync", "-f"],
                    "/etc/corosync/corosync.conf",
                    f"{log}/corosync.log",
                    nice=COROSYNC_NICE,
                ),
                Service(
                    "gantry-xenstored",
                    [f"{HOST_BIN}/gantry-xenstored"],
                    "/etc/gantry/host.yaml",
                    f"{log}/gantry-xenstored.log",
                ),
                Service(
                    "gantry-agent",
                    [f"{HOST_BIN}/gantry-agent"],
                    "/etc/gantry/host.yaml",
                    f"{log}/gantry-agent.log",
                    AGENT_WATCHDOG_S * config["deadline_scale"],
                ),
                Service(
                    "clusterd",
                    [f"{HOST_BIN}/clusterd"],
                    "/etc/gantry/host.yaml",
                    f"{log}/clusterd.log",
                    CLUSTERD_WATCHDOG_S * config["deadline_scale"],
                ),
                Service(
                    "gantry-httpd",
                    [f"{HOST_BIN}/gantry-httpd", "--web", f"{HOST_BIN}/web"],
                    "/etc/gantry/host.yaml",
                    f"{log}/gantry-httpd.log",
                ),
                *more,
            )
        }

    def run(self):
        wake, wake_write = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(wake_write, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        selector = selectors.DefaultSelector()
        selector.register(wake, selectors.EVENT_READ)
        selector.register(self.listener, selectors.EVENT_READ)
        selector.register(self.notices, selectors.EVENT_READ)
        polled_at = time.monotonic()
        while True:
            for key, _ in selector.select(self.poll_s):
                if key.fileobj is self.listener:
                    self.accept()
                elif key.fileobj is self.notices:
                    self.hear()
                else:
                    os.read(wake, 4096)
            self.reap()
            now = time.monotonic()
            self.watch(now - polled_at)
            polled_at = now
            self.supervise()

    def hear(self):
        """One notice of a service; the kernel says of which process it is."""
        text, sender = receive_notice(self.notices)
        for service in self.services.values():
            if (
                service.pid
                and service.pid == sender
                and service.watchdog_s
                and ("WATCHDOG=1" in text or "READY=1" in text)
            ):
                service.silent_at = time.monotonic() + service.watchdog_s

    def watch(self, passed_s):
        """End what has been silent for too long, by SIGABRT as systemd does; `tend` kills what survives it."""
        now = time.monotonic()
        for service in self.services.values():
            if service.silent_at is None:
                continue
            if passed_s > LATE_S:
                service.silent_at += passed_s
            if now >= service.silent_at:
                service.silent_at = None
                service.hangs += 1
                print(f"lab: {service.name} hangs", flush=True)
                service.kill_at = now + STOP_TIMEOUT_S
                os.kill(service.pid, signal.SIGABRT)
                os.kill(service.pid, signal.SIGCONT)

    def reap(self):
        """Collect every dead child: services, and orphans such as the QEMUs of a restarted agent."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            for service in self.services.values():
                if service.pid == pid:
                    self.ended(service, os.waitstatus_to_exitcode(status))

    def ended(self, service, code):
        if code < 0 and -code not in (signal.SIGKILL, signal.SIGTERM):
            print(f"lab: {service.name} has crashed with signal {-code}", flush=True)
        service.pid = 0
        service.last_exit = code
        service.kill_at = service.silent_at = None
        service.not_before = time.monotonic() + RESTART_DELAY_S
        if service.start_after_stop:
            service.start_after_stop = False
            service.wanted = True
            service.not_before = 0.0
            self.start_if_possible(service)
        for connection in service.waiting:
            send_reply(connection, {"ok": True, **service.describe()})
        service.waiting.clear()

    def supervise(self):
        now = time.monotonic()
        for service in self.services.values():
            if service.kill_at is not None and now >= service.kill_at:
                service.kill_at = None
                os.kill(service.pid, signal.SIGKILL)
            if service.wanted and not service.pid and now >= service.not_before:
                self.start_if_possible(service)
            service.starve(now)

    def start_if_possible(self, service):
        if service.missing():
            return
        try:
            if service.name == "gantry-agent":
                accept_weak_confinement(service.condition)
            # Like QEMU, corosync's knet has the kernel wait until times of day.
            is_shifted = self.clock_file and service.name != "corosync"
            clock = {"LD_PRELOAD": self.clock_library, "LAB_CLOCK": self.clock_file} if is_shifted else {}
            service.start(self.environment | clock)
        except OSError as error:
            service.last_exit = str(error)
            service.not_before = time.monotonic() + RESTART_DELAY_S

    def accept(self):
        connection, _ = self.listener.accept()
        connection.settimeout(REQUEST_TIMEOUT_S)
        try:
            request = json.loads(connection.makefile("rb").readline(REQUEST_MAX))
            reply = self.act(request, connection)
        except (OSError, ValueError, KeyError, TypeError) as error:
            reply = {"ok": False, "error": f"bad request: {error!r}"}
        if reply is not None:
            send_reply(connection, reply)

    def act(self, request, connection):
        """Do one request; None means that the answer comes when the service has ended."""
        action = request["action"]
        if action == "status":
            return {"ok": True, "services": [service.describe() for service in self.services.values()]}
        if action == "setenv":
            self.environment = {**self.environment, **request["variables"]}
            return {"ok": True}
        if action == "clock":
            return self.set_clock(request["seconds"])
        if action == "slow-disk":
            return self.slow_disk(request["seconds"], request["library"], connection)
        name = {"agent": "gantry-agent"}.get(request["service"], request["service"])
        service = self.services.get(name)
        if service is None:
            return {"ok": False, "error": f"no service {name!r}; there are: {', '.join(self.services)}"}
        if action in ("stop", "restart", "pause", "cont", "starve"):
            service.starved = action == "starve"
        if action == "start":
            service.wanted = True
            service.not_before = 0.0
            if not service.pid:
                self.start_if_possible(service)
        elif action in ("stop", "restart"):
            return self.stop(service, action == "restart", connection)
        elif action in ("kill", "pause", "cont"):
            return self.signal(service, action, connection)
        elif action != "starve":
            known = "start, stop, restart, kill, pause, starve or cont"
            return {"ok": False, "error": f"no action {action!r}; use {known}"}
        return {"ok": True, **service.describe()}

    def set_clock(self, seconds):
        """Shift the wall clock of all that is started from the first call on, and of what was started so before."""
        write_number(CLOCK_FILE, seconds)
        self.environment = {**self.environment, "LD_PRELOAD": self.clock_library, "LAB_CLOCK": CLOCK_FILE}
        return {"ok": True}

    def slow_disk(self, seconds, library, connection):
        write_number(SYNC_DELAY_FILE, round(seconds * 1000))
        clusterd = self.services["clusterd"]
        had_library, clusterd.sync_library = clusterd.sync_library, library
        return self.stop(clusterd, True, connection) if clusterd.pid and not had_library else {"ok": True}

    def stop(self, service, restart, connection):
        if not service.pid:
            service.wanted = restart
            if restart:
                self.start_if_possible(service)
            return {"ok": True, **service.describe()}
        service.wanted = False
        service.start_after_stop = restart
        service.kill_at = time.monotonic() + STOP_TIMEOUT_S
        service.waiting.append(connection)
        os.kill(service.pid, signal.SIGTERM)
        os.kill(service.pid, signal.SIGCONT)
        return None

    def signal(self, service, action, connection):
        if not service.pid:
            return {"ok": False, "error": f"{service.name} is not running"}
        numbers = {"kill": signal.SIGKILL, "pause": signal.SIGSTOP, "cont": signal.SIGCONT}
        os.kill(service.pid, numbers[action])
        if action == "kill":
            service.waiting.append(connection)
            return None
        return {"ok": True, **service.describe()}


def write_number(path, number):
    """In place: a daemon may have mapped the file."""
    with open(path, "r+b" if os.path.exists(path) else "w+b") as file:
        file.write(struct.pack("=q", number))


def set_nice(pid, nice):
    """For the leader of a session. Where the kernel shares the CPU by session (sched_autogroup), nice means nothing
    to others."""
    os.setpriority(os.PRIO_PROCESS, pid, nice)
    with contextlib.suppress(OSError), open(f"/proc/{pid}/autogroup", "w") as group:
        group.write(str(nice))


def notify_socket():
    notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC)
    notices.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    notices.bind(NOTIFY_SOCKET)
    return notices


def receive_notice(notices):
    """(text, pid of the sender)"""
    data, ancillary, _, _ = notices.recvmsg(REQUEST_MAX, socket.CMSG_SPACE(struct.calcsize("3i")))
    sender = next(
        (
            struct.unpack("3i", value[:12])[0]
            for level, kind, value in ancillary
            if (level, kind) == (socket.SOL_SOCKET, socket.SCM_CREDENTIALS)
        ),
        0,
    )
    return data.decode(errors="replace"), sender


def send_reply(connection, reply):
    """Answer and hang up; a caller that has gone away is no concern of the host's."""
    try:
        connection.sendall(json.dumps(reply).encode() + b"\n")
    except OSError:
        pass
    connection.close()


def make_run():
    """The host's memory: empty at each boot."""
    linux.mount_tmpfs("/dev/shm", 0o1777)
    linux.mount_tmpfs("/run", 0o755)
    os.makedirs(HOST_BIN)
    for directory, mode in (("/run/lock", 0o1777), ("/run/gantry", 0o755), ("/run/corosync", 0o755)):
        os.mkdir(directory)
        os.chmod(directory, mode)


def link_programs(programs):
    for name, target in programs.items():
        path = f"{HOST_BIN}/{name}"
        if os.path.isdir(target):  # gantry-httpd drops its privileges, and could not follow a link into /root
            os.mkdir(path)
            linux.mount(target, path, None, linux.MS_BIND)
        else:
            os.symlink(target, path)


def allow_post_copy():
    """QEMU 7.2 cannot use /dev/userfaultfd. The setting is the machine's, and lasts until its next boot."""
    if not qemu_release.is_current("7.2"):
        return
    try:
        Path("/proc/sys/vm/unprivileged_userfaultfd").write_text("1")
    except OSError as error:
        print(f"lab: migrations may be unable to use post-copy: {error}", flush=True)


def mount_host(config):
    """Give the host its own /proc, /sys, /run and disks. Sources are opened first: /run will cover them."""
    state = Path(config["state"])
    sources = {path: os.open(state / directory, os.O_PATH) for path, directory in DURABLE.items()}
    sources["/etc/hosts"] = os.open(state / "hosts", os.O_PATH)
    linux.make_mounts_private()
    linux.mount_proc()
    linux.mount_sysfs()
    if (state / "qemu").exists():  # from Lab.install_qemu()
        qemu_release.switch((state / "qemu").read_text())
    for path, source in sources.items():
        linux.bind(source, path)
        os.close(source)
    # The host uses libnfs on any machine: a hard mount would outlive its power failure, and the lab.
    if os.path.exists("/sbin/mount.nfs"):
        linux.mount("/dev/null", "/sbin/mount.nfs", None, linux.MS_BIND)
    allow_post_copy()
    make_run()
    link_programs(config["bin"])
    os.mkfifo(WATCHDOG_FIFO, 0o600)
    # Kept open and never read here: a feeder can open it at any moment. The supervisor reads it.
    os.open(WATCHDOG_FIFO, os.O_RDONLY | os.O_NONBLOCK)


def raise_network(addresses):
    lines = ["link set lo up", *map(add_address_command, addresses), "link set eth0 up", "link set eth1 up"]
    subprocess.run(
        ["ip", "-batch", "-"], input="\n".join(lines) + "\n", text=True, check=True, env={"PATH": SYSTEM_PATH}
    )


def become_host(config):
    linux.die_with_parent(signal.SIGKILL)
    os.read(config["go_fd"], 1)  # the supervisor plugs the cables in between
    os.close(config["go_fd"])
    socket.sethostname(config["name"])
    addresses = chosen_addresses(config["state"], config["address"])  # the host's /run will hide the file
    mount_host(config)
    os.chdir("/")
    raise_network(addresses)
    os.environ.clear()
    os.environ["PATH"] = HOST_PATH
    listener = socket.socket(fileno=config["control_fd"])
    os.set_inheritable(listener.fileno(), False)
    os.write(config["report_fd"], b"up\n")
    os.close(config["report_fd"])
    Init(config, listener).run()


def main():
    config = json.loads(Path(sys.argv[1]).read_text())
    linux.unshare(linux.CLONE_NEWPID | linux.CLONE_NEWNS | linux.CLONE_NEWNET | linux.CLONE_NEWUTS | linux.CLONE_NEWIPC)
    pid = os.fork()
    if pid == 0:
        become_host(config)
        os._exit(1)
    os.write(config["report_fd"], f"{pid}\n".encode())
    for name in ("report_fd", "go_fd", "control_fd"):
        os.close(config[name])
    os.waitpid(pid, 0)


if __name__ == "__main__":
    main()
