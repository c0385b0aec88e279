"""gantry-guest between Xen's clients and gantry-xenstored: over a port that is cut, and in a real guest."""

import contextlib
import os
import random
import select
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import pyxs
from labkit import xenstore_raw as xs
from labkit.cluster import wait_until
from labkit.layout import GUEST_OPTIONS, find_build_dir
from xenstore_fixtures import server  # noqa: F401


@pytest.fixture
def host(server):
    return server.client()


class Cable(threading.Thread):
    """Stands in for QEMU: the guest's end stays open while the host's connections come and go."""

    def __init__(self, directory):
        super().__init__(daemon=True)
        self.host_port, self.guest_port = xs.Port(directory / "qemu"), xs.Port(directory / "virtio")
        self.budget = None  # a function: after how many bytes to cut a connection
        self.cuts = 0

    def run(self):
        with contextlib.suppress(TimeoutError):  # the test has ended
            guest = self.guest_port.listener.accept()[0]
            while self.carry(guest, host := self.host_port.listener.accept()[0]):
                host.close()
                self.cuts += 1

    def carry(self, guest, host):
        """Returns False when the guest has gone."""
        left = None
        while left is None or left > 0:
            left = self.budget() if left is None and self.budget else left
            source = select.select([guest, host], [], [])[0][0]
            try:
                data = source.recv(65536 if left is None else min(left, 65536))
                (host if source is guest else guest).sendall(data)
            except OSError:
                return source is host or bool(data)
            if not data:
                return source is host
            left = None if left is None else left - len(data)
        return True


@pytest.fixture
def cable(server, host):
    cable = Cable(server.directory)
    cable.start()
    xs.add_domain(host, 3, cable.host_port.path)
    return cable


def start_relay(server, cable, *options):
    """Its PATH has nothing of this machine, whose poweroff it must never find."""
    program = find_build_dir() / "hypervisor/xenstore/gantry-guest"
    argv = [program, "--port", cable.guest_port.path, *options]
    return xs.Server(server.directory / "guest", argv, PATH=str(server.directory))


@pytest.fixture
def relay(server, cable):
    relay = start_relay(server, cable)
    yield relay
    assert relay.stop() == 0


def migrate(host, cable, old, new):
    assert host.query(xs.RELEASE, old) == "OK"
    xs.add_domain(host, new, cable.host_port.path)


def test_xenstore_tools_in_guest_have_only_permissions_of_their_domain(host, relay):
    host.write("/local/domain/3/name", "web1")
    assert relay.tool("read", "name").stdout == "web1\n"
    assert relay.tool("write", "data/a", "1", "data/b", "2").returncode == 0
    assert relay.tool("list", "data").stdout == "a\nb\n"
    assert relay.tool("write", "name", "other").returncode == 1
    assert relay.tool("read", "/tool").returncode == 1
    assert host.read("/local/domain/3/data/b") == "2"
    with pyxs.Client(unix_socket_path=str(relay.path)) as client:
        assert client[b"data/a"] == b"1"
    assert relay.path.stat().st_mode & 0o777 == 0o600


def test_relay_passes_on_xenstored_errors(relay):
    client = relay.client()
    client.watch("data")
    tx = client.start()
    assert [
        client.query(xs.WATCH, "data", "t"),
        client.query(xs.WATCH, "a.b", "t"),
        client.query(xs.UNWATCH, "data", "other"),
        client.query(xs.START, "", tx=tx),
        client.query(xs.END, "X", tx=tx),
        client.read("data", tx=tx + 1),
        client.query(xs.RELEASE, 3),
        client.query(0x10000),
    ] == ["EEXIST", "EINVAL", "ENOENT", "EBUSY", "EINVAL", "ENOENT", "EACCES", "ENOSYS"]
    assert (client.query(xs.RESET_WATCHES, ""), client.commit(tx), client.write("data/x")) == ("OK", "ENOENT", "OK")
    assert client.events() == []


def test_xenstore_relay_isolates_and_cleans_up_client_watches(host, relay):
    first, second, rude = relay.client(), relay.client(), relay.client()
    first.watch("data")
    second.watch("data")
    first.write("data/x", 1, tx=first.start())
    first.close()
    rude.socket.sendall(b"\xff" * 16)
    assert rude.receive() is None
    left = "nodes: 1 of 1000\nwatches: 1 of 128\ntransactions: 0 of 10\n"
    wait_until("the host forgets the first", lambda: host.query(xs.CONTROL, "quota", 3) == left, 60, 0.01)
    host.write("/local/domain/3/data/y")
    assert second.events() == ["data/y"]


def test_xenstore_relay_queues_clients_beyond_transaction_quota(relay):
    holders = [relay.client() for _ in range(10)]
    open_ones = [client.start() for client in holders]
    assert holders[0].query(xs.START, "") == "ENOSPC"
    late = relay.client()
    late.socket.sendall(xs.pack(xs.START, b"\0"))
    assert holders[0].read("data") == ""
    assert holders[0].commit(open_ones[0]) == "OK"
    assert late.read_reply().type == xs.START


def test_slow_xenstore_client_gets_coalesced_watch_event(host, relay):
    deaf, other = relay.client(), relay.client()
    deaf.watch("data", "t" * 3000)
    for _ in range(300):
        assert other.write("data/x") == "OK"
    seen = [deaf.event()[0]]
    while seen[-1] != "data":
        seen.append(deaf.event()[0])
    assert 50 < len(seen) < 300


def test_xenstore_watches_survive_migration(host, cable, relay):
    client = relay.client()
    client.watch("data/a", "relative")
    client.watch("/local/domain/3/data/b", "absolute")
    migrate(host, cable, 3, 12)
    assert [client.event(), client.event()] == [("data/a", "relative"), ("/local/domain/3/data/b", "absolute")]
    host.write("/local/domain/12/data/a/1")
    host.write("/local/domain/12/data/b/2", "new")
    assert client.events() == ["data/a/1", "/local/domain/3/data/b/2"]
    assert client.read("/local/domain/3/data/b/2") == "new"
    assert relay.client().read("/local/domain/3/data/b/2") == "EACCES"


def test_open_xenstore_transaction_fails_with_eagain_after_migration(host, cable, relay):
    client = relay.client()
    tx = client.start()
    assert client.write("data/a", 1, tx=tx) == "OK"
    migrate(host, cable, 3, 4)
    assert (client.write("data/b", 2, tx=tx), client.commit(tx)) == ("OK", "EAGAIN")
    assert client.query(xs.DIRECTORY, "data") == ""


def count_up(relay, rounds):
    """Adds to a counter in transactions. Returns how many commits had which result."""
    client, results = relay.client(), {"OK": 0, "EAGAIN": 0, "EIO": 0}
    while results["OK"] < rounds:
        tx = client.start()
        assert client.write("data/n", int(client.read("data/n", tx)) + 1, tx) == "OK"
        results[client.commit(tx)] += 1
    return results


def write_and_read(relay, name, rounds):
    """Its values are requests, which a host that begins in the middle of a message would carry out."""
    client = relay.client()
    for i in range(rounds):
        value = xs.pack(xs.WRITE, b"data/forged\0x") * 9 + b"%d" % i
        assert client.raw(xs.WRITE, xs.strings(name) + value) == b"OK\0"
        assert client.raw(xs.READ, xs.strings(name)) == value


def test_xenstore_relay_survives_disconnects_at_random_offsets(host, cable, relay, request):
    seed = request.config.getoption("--soak-seed")
    print(f"seed {seed}")
    draw, watcher = random.Random(seed), relay.client()
    watcher.watch("data/last")
    watcher.write("data/n", 0)
    cable.budget = lambda: draw.randrange(1, 12000)
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write_and_read, relay, f"data/w{i}", 20) for i in range(2)]
        counted = list(pool.map(count_up, [relay] * 2, [10] * 2))
        for writer in writers:
            writer.result()
    cable.budget = None
    assert cable.cuts > 5
    assert 20 <= int(watcher.read("data/n")) <= 20 + sum(results["EIO"] for results in counted)
    assert watcher.query(xs.DIRECTORY, "data") == "n w0 w1"
    watcher.events()
    host.write("/local/domain/3/data/last/x")
    assert watcher.event()[0].startswith("data/last")


@pytest.mark.parametrize("action, program", [("poweroff", "poweroff"), ("halt", "poweroff"), ("reboot", "reboot")])
def test_guest_agent_executes_xenstore_shutdown_request(server, host, cable, action, program):
    ran, control = server.directory / "ran", "/local/domain/3/control"
    (server.directory / program).write_text(f"#!/bin/sh\n: > {ran}\n")
    (server.directory / program).chmod(0o755)
    host.write(control)
    host.query(xs.SET_PERMS, control, "n3")
    relay = start_relay(server, cable, "--duties")
    try:
        wait_until("it offers it", lambda: host.read(f"{control}/feature-{program}") == "1", 60, 0.01)
        assert not ran.exists()
        host.write(f"{control}/shutdown", action)
        wait_until("it runs the program", ran.exists, 60, 0.01)
        assert host.read(f"{control}/shutdown") == ""
    finally:
        assert relay.stop() == 0


MAC = "00:16:3e:00:00:07"
KERNEL_LINE = f"{GUEST_OPTIONS} no_timer_check gw.ip=10.80.0.7 gw.mb=1 gw.rate=0 gw.tick_ms=1000"


@pytest.fixture
def qemu(server):
    files = find_build_dir() / "tests" / "lab"
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-accel", "tcg", "-M", "q35", "-m", "128"]
        + ["-nodefaults", "-display", "none", "-serial", "stdio", "-kernel", files / "guest.vmlinuz"]
        + ["-initrd", files / "guest.initrd", "-append", KERNEL_LINE]
        + ["-device", f"virtio-net-pci,mac={MAC},romfile=", "-device", "virtio-serial-pci"]
        + ["-chardev", f"socket,id=xs,path={server.directory}/qemu,server=on,wait=off"]
        + ["-device", "virtserialport,chardev=xs,name=org.gantry.xenstore.0"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    yield process
    process.kill()
    process.wait()


def fill_store(server, domid):
    host, home = server.client(), f"/local/domain/{domid}"
    for directory in ("control", "attr", "device"):
        host.write(f"{home}/{directory}")
        host.query(xs.SET_PERMS, f"{home}/{directory}", f"n{domid}")
    host.write(f"{home}/device/vif/0/mac", MAC)
    xs.add_domain(host, domid, server.directory / "qemu")
    return host


def type_until(qemu, line, expected):
    qemu.stdin.write(line.encode() + b"\n" if line else b"")
    qemu.stdin.flush()
    seen = b""
    while expected.encode() not in seen:
        assert select.select([qemu.stdout], [], [], 120)[0] and (more := os.read(qemu.stdout.fileno(), 4096)), seen
        seen += more


def test_real_guest_survives_xenstored_restart(server, qemu):
    host = fill_store(server, 3)
    type_until(qemu, "", "gw> ")
    # Half a plain message stays in the port, as after a program that has crashed.
    half = "".join(f"\\{byte:o}" for byte in xs.HEADER.pack(xs.READ, 0, 0, 4096))
    type_until(qemu, f"printf '{half}' > $(ls /dev/vport*); xenstore-start", "XENSTORE ready")
    type_until(qemu, "xenstore-write data/a hello data/b x; xenstore-watch data/w &", "data/w\r\n")
    assert host.read("/local/domain/3/data/a") == "hello"
    server.process.kill()
    server.process.wait()
    server.start()
    host = fill_store(server, 9)
    wait_until("it publishes", lambda: host.read("/local/domain/9/attr/vif/0/ipv4/0") == "10.80.0.7", 120)
    wait_until("all watches are back", lambda: "watches: 3 " in host.query(xs.CONTROL, "quota", 9), 120)
    host.write("/local/domain/9/data/w/after")
    type_until(qemu, "", "data/w/after")
    host.write("/local/domain/9/control/shutdown", "poweroff")
    assert qemu.wait(120) == 0
