"""A gantry-agent without clusterd, in its own network, mounts and processes.

A Box is the host; a Poke is what stands in for clusterd: it sends goals and heartbeats through the agent_poke
program and keeps the reports. Everything in a box ends with its first process. Needs root.
"""
import atexit
import glob
import json
import os
import queue
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time

from labkit.accel import machine_accel
from labkit.layout import find_build_dir
from labkit.linux import patience

DIRECTORIES = ("/etc/gantry", "/var/lib/gantry", "/var/log/gantry", "/run", "/dev/shm")
CLUSTER = "5f0c3cde-1111-4222-8333-000000000001"

# The programs end without taking their memory apart: with a sanitized build that is no leak.
ENVIRONMENT = {"ASAN_OPTIONS": "detect_leaks=0", **os.environ}

# Real-mode guest: a dot on COM1 at each timer tick, echoes what is typed; q powers off (ACPI of q35),
# r resets, p reports a panic.
BOOT_SECTOR = (
    bytes.fromhex(
        "fb f4 bafd03 ec a801 7424 baf803 ec ee"
        "3c71 7507 ba0406 b80020 ef"
        "3c72 7506 baf90c b006 ee"
        "3c70 7506 ba0505 b001 ee"
        "baf803 b02e ee ebca".replace(" ", "")
    ).ljust(510, b"\0")
    + b"\x55\xaa"
)


BUILD = str(find_build_dir())
AGENT = os.environ.get("GANTRY_AGENT", f"{BUILD}/agent/daemon/gantry-agent")
POKE = f"{BUILD}/tests/lab/agent_poke"
LINUX = (f"{BUILD}/tests/lab/guest.vmlinuz", f"{BUILD}/tests/lab/guest.initrd")


def children(pid):
    try:
        with open(f"/proc/{pid}/task/{pid}/children") as f:
            return [int(x) for x in f.read().split()]
    except OSError:
        return []


def wait_until(what, test, timeout=30.0):
    """timeout: s, on an idle machine."""
    began = time.monotonic()
    while True:
        got = test()
        if got:
            return got
        if time.monotonic() - began > patience(timeout):
            raise AssertionError(f"{what}: not within {time.monotonic() - began:.0f} s")
        time.sleep(0.02)


class Box:
    def __init__(self, name, address="10.78.0.1", shared=None):
        self.name, self.address = name, address
        self.directory = tempfile.mkdtemp(prefix=f"agentbox-{name}-")
        self.agent = None
        for path in DIRECTORIES:
            os.makedirs(path, exist_ok=True)
        init = (
            "import signal,ctypes\n"
            "signal.signal(signal.SIGCHLD, signal.SIG_IGN)\n"
            "ctypes.CDLL(None).prctl(1, 9)\n"
            "signal.pause()\n"
        )
        # The box dies with this process, whoever kills it.
        self.outer = subprocess.Popen(
            [
                "setpriv",
                "--pdeathsig",
                "KILL",
                "--",
                "unshare",
                "-m",
                "-n",
                "-p",
                "-f",
                "--kill-child",
                "--mount-proc",
                "/usr/bin/python3",
                "-c",
                init,
            ]
        )
        self.init = wait_until("the box", lambda: children(self.outer.pid))[0]
        atexit.register(self.close)
        wait_until("the box's init", lambda: "python3" in open(f"/proc/{self.init}/comm").read())
        for path in DIRECTORIES:
            self.run("mount", "-t", "tmpfs", "none", path)
        if shared:
            self.run("mkdir", "/run/share")
            self.run("mount", "--bind", shared, "/run/share")
        self.run("ip", "link", "set", "lo", "up")
        self.configure()

    def configure(self, **more):
        settings = {"name": self.name, "address": self.address, "accel": machine_accel(BUILD), "memory_mib": 4096}
        settings.update(more)
        text = "".join(f"{k}: {v}\n" for k, v in settings.items())
        self.write("/etc/gantry/host.yaml", text)

    def nsenter(self, *argv):
        return ["nsenter", "-t", str(self.init), "-m", "-n", "-p", "--", *argv]

    def run(self, *argv, check=True, **kw):
        return subprocess.run(
            self.nsenter(*argv), check=check, text=True, stdout=subprocess.PIPE, timeout=30, **kw
        ).stdout

    def write(self, path, data):
        mode = "b" if isinstance(data, bytes) else ""
        os.makedirs(os.path.dirname(self.path(path)), exist_ok=True)
        with open(self.path(path), "w" + mode) as f:
            f.write(data)

    def path(self, path):
        """The same file, seen from outside."""
        return f"/proc/{self.init}/root{path}"

    def read(self, path):
        with open(self.path(path), errors="replace") as f:
            return f.read()

    def start_agent(self, **env):
        log = open(f"{self.directory}/agent.log", "a")
        self.agent = subprocess.Popen(
            self.nsenter(AGENT, "--debug"), stdout=log, stderr=log, env={**ENVIRONMENT, **env}
        )
        wait_until(
            "the agent's socket",
            lambda: self.agent.poll() is not None
            or (children(self.agent.pid) and os.path.exists(self.path("/run/gantry/agent.sock"))),
        )
        assert self.agent.poll() is None, self.log()
        return self

    def agent_pid(self):
        return children(self.agent.pid)[0]

    def kill_agent(self, sig=signal.SIGKILL):
        os.kill(self.agent_pid(), sig)
        self.agent.wait(30)
        status, self.agent = self.agent.returncode, None
        if sig == signal.SIGKILL:
            os.unlink(self.path("/run/gantry/agent.sock"))
        return status

    def log(self):
        with open(f"{self.directory}/agent.log", errors="replace") as f:
            return f.read()

    def qemus(self):
        """Process ids, seen from outside, of the QEMUs of this box."""
        got = []
        for comm in glob.glob("/proc/[0-9]*/comm"):
            pid = comm.split("/")[2]
            try:
                if os.readlink(f"/proc/{pid}/ns/pid") != os.readlink(f"/proc/{self.init}/ns/pid"):
                    continue
                with open(f"/proc/{pid}/cmdline", "rb") as f, open(f"/proc/{pid}/stat") as s:
                    args = f.read()
                    # Not the agent's own questions to the binary (--version).
                    if (
                        args.startswith(b"qemu-system")
                        and b"-uuid" in args
                        and s.read().rsplit(")", 1)[1].split()[0] != "Z"
                    ):
                        got.append(int(pid))
            except OSError:
                pass
        return got

    def close(self):
        atexit.unregister(self.close)
        self.outer.kill()
        try:
            os.kill(self.init, signal.SIGKILL)
        except ProcessLookupError:
            pass
        self.outer.wait()
        if self.agent:
            self.agent.wait()
        if not os.environ.get("AGENTBOX_KEEP"):
            shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Poke:
    """clusterd's part. Goals are kept here as dictionaries and sent whole by push()."""

    def __init__(self, box, program="clusterd", quorum="on"):
        self.box = box
        self.proc = subprocess.Popen(
            box.nsenter(POKE, "/run/gantry/agent.sock", program, quorum),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=ENVIRONMENT,
        )
        self.goals = {
            "epoch": 1,
            "index": 0,
            "host": box.name,
            "cluster_name": "bench",
            "cluster_uuid": CLUSTER,
            "domains": [],
            "migrations": [],
            "volumes": [],
            "pools": [],
            "peers": [],
        }
        self.messages = queue.Queue()
        self.reports, self.errors, self.console = [], [], ""
        threading.Thread(target=self._reader, daemon=True).start()

    def _reader(self):
        for line in self.proc.stdout:
            got = json.loads(line)
            body = got["message"]
            if "report" in body:
                self.reports.append((got["ms"], body["report"]))
            elif "error" in body:
                self.errors.append(body["error"])
            elif "console_data" in body:
                self.console += body["console_data"]["data"]
            elif "console_close" in body:
                self.console += f"[closed: {body['console_close'].get('reason', '')}]"

    def send(self, line):
        self.proc.stdin.write((line if isinstance(line, str) else json.dumps(line)) + "\n")
        self.proc.stdin.flush()

    def push(self, **changes):
        """Returns the monotonic ms just before they went: no report of what they cause is older."""
        self.goals.update(changes)
        self.goals["index"] += 1
        line = json.dumps({"goals": self.goals})
        at = time.monotonic() * 1000
        self.send(line)
        return at

    def report(self):
        return self.reports[-1][1] if self.reports else {}

    def domain(self, uuid):
        for d in self.report().get("domains", []):
            if d["uuid"] == uuid:
                return d
        return {}

    def migration(self, task):
        for m in self.report().get("migrations", []):
            if int(m["task_id"]) == task:
                return m
        return {}

    def wait_domain(self, uuid, state, generation=None, timeout=30.0):
        def there():
            d = self.domain(uuid)
            return d if d.get("state") == state and generation in (None, int(d["generation"])) else None

        try:
            return wait_until(f"domain {uuid[:8]} {state}", there, timeout)
        except AssertionError as e:
            raise AssertionError(f"{e}; it is {self.domain(uuid)}; log:\n{self.box.log()[-3000:]}") from None

    def wait_migration(self, task, test, what, timeout=60.0):
        try:
            wait_until(f"task {task} {what}", lambda: self.migration(task) and test(self.migration(task)), timeout)
            return self.migration(task)
        except AssertionError as e:
            raise AssertionError(f"{e}; it is {self.migration(task)}; log:\n{self.box.log()[-3000:]}") from None

    def open_console(self, domain, **more):
        """Returns once it is open. The agent may say that a domain runs before it has the console of a QEMU that it
        found, or that has just
        arrived: it refuses until then, and is asked again. That it is open is told only by the refusal to open it
        twice.
        """

        def is_open():
            self.send({"console_open": {"domain": domain, **more}})
            return any("already watches" in e["text"] for e in self.errors)

        wait_until(f"the console of {domain}", is_open)

    def wait_verdict(self):
        """Of the lab's guest on its memory. What is typed before the agent has its end of a new console is lost, as
        on any line
        that nobody holds yet: it is typed again."""
        typed = []

        def read_verdict():
            if not typed or time.monotonic() - typed[-1] > 5:
                self.send("line verify")
                typed.append(time.monotonic())
            return re.search(r"VERIFY (ok|BAD)", self.console)

        return wait_until("the guest's verdict", read_verdict, 60)[1]

    def first(self, test, since=0):
        """Monotonic ms of the first report after `since` for which test is true."""
        for ms, report in self.reports:
            if ms >= since and test(report):
                return ms
        return None

    def close(self):
        self.proc.stdin.close()
        self.proc.wait(30)


def poke_of(box, **kw):
    """A Poke to whom the agent has described its host."""
    poke = Poke(box, **kw)
    wait_until("the host's report", lambda: poke.report().get("host", {}).get("accel"))
    return poke


def openssl(*argv):
    subprocess.run(["openssl", *argv], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def give_certificates(boxes, directory):
    """A CA of the cluster and a certificate for each box, as `clusterctl cluster init` and `join` would make them."""
    ca, key = f"{directory}/ca.crt", f"{directory}/ca.key"
    ec = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
    usage = ("-addext", "keyUsage=critical,keyCertSign")  # Python 3.13 requires it
    openssl("req", "-x509", *ec, *usage, "-keyout", key, "-out", ca, "-days", "30",
            "-subj", f"/CN=bench CA/O={CLUSTER}")
    for box in boxes:
        base = f"{directory}/{box.name}"
        openssl("req", *ec, "-keyout", f"{base}.key", "-out", f"{base}.csr", "-subj", f"/O={CLUSTER}/CN={box.name}")
        with open(f"{base}.ext", "w") as f:
            f.write(f"subjectAltName=DNS:{box.name}\n")
        openssl(
            "x509",
            "-req",
            "-in",
            f"{base}.csr",
            "-CA",
            ca,
            "-CAkey",
            key,
            "-CAcreateserial",
            "-days",
            "30",
            "-extfile",
            f"{base}.ext",
            "-out",
            f"{base}.crt",
        )
        for source, name in ((ca, "ca.crt"), (f"{base}.crt", "host.crt"), (f"{base}.key", "host.key")):
            with open(source) as f:
                box.write(f"/etc/gantry/pki/{name}", f.read())


class Pair:
    """Two boxes on one cable, with one directory as their shared pool, and a stand-in for clusterd at each."""

    def __init__(self, pool_mib=None):
        """pool_mib: so small is the shared pool, that it can be filled."""
        self.directory = tempfile.mkdtemp(prefix="agentbox-pair-")
        os.makedirs(f"{self.directory}/share")
        self.pool_mib = pool_mib
        if pool_mib:
            subprocess.run(
                ["mount", "-t", "tmpfs", "-o", f"size={pool_mib}M", "none", f"{self.directory}/share"], check=True
            )
            atexit.register(self.unmount)
        self.a = Box("hostA", "10.78.0.1", f"{self.directory}/share")
        self.b = Box("hostB", "10.78.0.2", f"{self.directory}/share")
        subprocess.run(
            [
                "ip",
                "link",
                "add",
                "name",
                "box0",
                "netns",
                f"/proc/{self.a.init}/ns/net",
                "type",
                "veth",
                "peer",
                "name",
                "box0",
                "netns",
                f"/proc/{self.b.init}/ns/net",
            ],
            check=True,
        )
        for box in (self.a, self.b):
            box.run("ip", "address", "add", f"{box.address}/24", "dev", "box0")
            box.run("ip", "link", "set", "box0", "up")
        give_certificates((self.a, self.b), self.directory)
        self.pools = [{"name": "p", "type": "dir", "target": "/run/share", "shared": True}]
        self.pokes = {}
        for box in (self.a, self.b):
            self.start(box)

    def start(self, box, **env):
        """Starts the box's agent (again); its goals are those of before."""
        old = self.pokes.get(box.name)
        box.start_agent(**env)
        poke = self.pokes[box.name] = poke_of(box)
        if old:
            poke.goals = old.goals
        else:
            poke.goals["pools"] = self.pools
            poke.goals["peers"] = [{"name": self.other(box).name, "address": self.other(box).address}]
        poke.push()
        return poke

    def other(self, box):
        return self.b if box is self.a else self.a

    def cable(self, state):
        self.a.run("ip", "link", "set", "box0", state)

    def volume(self, name, data=b"", size=1 << 20):
        with open(f"{self.directory}/share/{name}.raw", "wb") as f:
            f.write(data.ljust(size, b"\0"))
        return {"vdev": "xvda", "pool": "p", "volume": name, "format": "raw"}

    def fill_pool(self):
        """Not a byte more goes into it. Returns what has to be deleted."""
        path = f"{self.directory}/share/fill"
        with open(path, "wb", buffering=0) as f:
            while True:
                try:
                    f.write(b"x" * 4096)
                except OSError:
                    return path

    def run(self, s, source, generation):
        self.pokes[source.name].push(domains=[goal(s, generation)])
        return self.pokes[source.name].wait_domain(s["uuid"], "running", generation)

    def migration(self, s, source, task, generation, incoming, **more):
        """One side's goal; `generation` is the one the destination will own."""
        destination = self.other(source)
        peer = source if incoming else destination
        return {
            "task": {
                "id": task,
                "kind": "migrate",
                "state": "running",
                "domain_uuid": s["uuid"],
                "domain_name": s["name"],
                "source": source.name,
                "destination": destination.name,
                "generation": generation,
                "options": {"max_downtime_ms": 100},
                **more,
            },
            "incoming": incoming,
            "spec": s,
            "peer_host": peer.name,
            "peer_address": peer.address,
            "source_generation": generation - 1,
        }

    def begin(self, s, source, task, generation):
        for box, incoming in ((self.other(source), True), (source, False)):
            self.pokes[box.name].push(migrations=[self.migration(s, source, task, generation, incoming)])

    def commit(self, s, source, task, generation):
        """COMMIT is applied, at the destination first. Returns the monotonic ms of that."""
        destination = self.other(source)
        for box, incoming in ((destination, True), (source, False)):
            mine = (
                [
                    goal(
                        s,
                        generation,
                        lease_from=source.name,
                        lease_from_generation=generation - 1,
                        lease_confirmation=f"migrated by task {task}",
                    )
                ]
                if incoming
                else []
            )
            at = self.pokes[box.name].push(
                domains=mine, migrations=[self.migration(s, source, task, generation, incoming, committed=True)]
            )
            committed = at if incoming else committed
        return committed

    def end(self, *boxes):
        """The task is over (done or aborted): no goals for it any more."""
        for box in boxes or (self.a, self.b):
            self.pokes[box.name].push(migrations=[])

    def unmount(self):
        atexit.unregister(self.unmount)
        subprocess.run(["umount", "--lazy", f"{self.directory}/share"], check=False)

    def close(self):
        self.a.close()
        self.b.close()
        if self.pool_mib:
            self.unmount()
        if not os.environ.get("AGENTBOX_KEEP"):
            shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


def uuid_of(n):
    return f"0d0a0000-0000-4000-8000-{n:012d}"


def spec(n, **more):
    s = {
        "name": f"dom{n}",
        "uuid": uuid_of(n),
        "type": "hvm",
        "memory_bytes": 32 << 20,
        "vcpus": 1,
        "max_vcpus": 1,
        "spare_vcpu": True,
        "xenstore_port": True,
        "machine": "pc-q35-7.2",
        "boot_order": "c",
    }
    s.update(more)
    return s


def goal(s, generation=1, state="running", **more):
    return {"spec": s, "generation": generation, "goal": state, "ha": True, **more}
