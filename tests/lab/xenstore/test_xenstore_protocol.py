"""gantry-xenstored by plain messages and by Debian's clients: what either of Xen's daemons has taught its clients."""

import errno
import subprocess

import pytest
import pyxs
from labkit import xenstore_raw as xs
from labkit.cluster import wait_until
from xenstore_fixtures import host, only_plain, other, server, client_kind  # noqa: F401
from xenstore_library import LibraryClient

# ---- connection and messages


@only_plain
def test_xenstored_socket_is_root_only_and_exclusive(server, host):
    assert server.path.stat().st_mode & 0o777 == 0o600
    second = subprocess.run(server.argv, env=server.environment, capture_output=True, text=True, timeout=60)
    assert second.returncode == 1 and "stop the other XenStore daemon" in second.stderr
    assert host.query(xs.DIRECTORY, "/tool") == "xenstored"


@only_plain
def test_fragmented_and_batched_xenstore_requests_are_parsed(host):
    for byte in xs.pack(xs.WRITE, b"/a\0x", 77):
        host.socket.sendall(bytes([byte]))
    assert host.receive() == (xs.WRITE, 77, 0, b"OK\0")
    host.socket.sendall(b"".join(xs.pack(xs.READ, b"/a\0", i) for i in range(20000)))
    assert [host.receive() for _ in range(20000)] == [(xs.READ, i, 0, b"x") for i in range(20000)]


@only_plain
def test_pipelined_xenstore_writes_are_applied_after_client_disconnects(host, other):
    other.socket.sendall(b"".join(xs.pack(xs.WRITE, b"/a\0%d" % i) for i in range(1000)))
    other.close()
    wait_until("the last one is written", lambda: host.read("/a") == "999", 60, 0.01)


@only_plain
def test_xenstore_payload_over_4096_bytes_closes_connection(host, other):
    host.socket.sendall(xs.HEADER.pack(xs.WRITE, 1, 0, 4097))
    assert host.receive() is None
    value = bytes(range(256)) * 16
    assert other.raw(xs.WRITE, b"/a\0" + value[3:]) == b"OK\0"
    assert other.raw(xs.READ, b"/a\0") == value[3:]


def test_libxenstore_sends_up_to_4096_bytes(server):
    client, value = LibraryClient(server.path), bytes(range(256)) * 16
    assert client.raw(xs.WRITE, b"/a\0" + value[3:]) == b"OK\0"
    assert client.raw(xs.WRITE, b"/a\0" + value[2:]) == b"E2BIG\0"
    assert client.raw(xs.READ, b"/a\0") == value[3:]


REPLIES = [  # to a store with /a = "v", /a/b and /a/c, and the domains 3 and 4
    (xs.CONTROL, b"check\0", b"OK\0"),
    (xs.CONTROL, b"quota\0003\0", b"nodes: 0 of 1000\nwatches: 0 of 128\ntransactions: 0 of 10\n\0"),
    (xs.CONTROL, b"nonsense\0", b"EINVAL\0"),
    (xs.CONTROL, b"attach\0009\0/nowhere\0", b"ENOENT\0"),
    (xs.CONTROL, b"attach\0003\0/" + b"x" * 107 + b"\0", b"EINVAL\0"),
    (xs.DIRECTORY, b"/a\0", b"b\0c\0"),
    (xs.DIRECTORY, b"/a/b\0", b""),
    (xs.DIRECTORY, b"/\0", b"a\0tool\0"),
    (xs.READ, b"/a\0", b"v"),
    (xs.READ, b"/\0", b""),
    (xs.GET_PERMS, b"/a\0", b"n0\0"),
    (xs.START, b"\0", b"1\0"),
    (xs.INTRODUCE, b"3\0000\0000\0", b"OK\0"),
    (xs.RELEASE, b"0\0", b"EINVAL\0"),
    (xs.RELEASE, b"9\0", b"ENOENT\0"),
    (xs.GET_DOMAIN_PATH, b"7\0", b"/local/domain/7\0"),
    *((xs.IS_INTRODUCED, xs.strings(domid), b"T\0") for domid in (0, 3, 32752)),
    (xs.IS_INTRODUCED, b"9\0", b"F\0"),
    (xs.RESUME, b"3\0", b"OK\0"),
    (xs.SET_TARGET, b"3\0004\0", b"OK\0"),
    *((kind, b"/none\0", b"ENOENT\0") for kind in (xs.READ, xs.DIRECTORY, xs.GET_PERMS)),
    (xs.SET_PERMS, b"/none\0n0\0", b"ENOENT\0"),
    (xs.UNWATCH, b"/a\0t\0", b"ENOENT\0"),
    (xs.RM, b"/a/none\0", b"OK\0"),
    (xs.RM, b"/none/none\0", b"ENOENT\0"),
    (xs.RM, b"/\0", b"EINVAL\0"),
    (xs.END, b"T\0", b"ENOENT\0"),
    (xs.SET_PERMS, b"/a\0n0\0r99\0w4\0b3\0", b"OK\0"),
    (xs.GET_PERMS, b"/a\0", b"n0\0r99\0w4\0b3\0"),
    *((xs.WRITE, xs.strings(bad), b"EINVAL\0") for bad in ("/a.b", "/a:b", "/a+b", "/a b", "/ä", "/a//b", "/a/", "")),
    (xs.WRITE, b"/AZ/az-09_@\0", b"OK\0"),
    *((xs.WRITE, xs.strings(start + "x" * n), b"OK\0") for start, n in (("/", 2047), ("/local/domain/3/", 2048))),
    *((xs.WRITE, xs.strings(start + "x" * n), b"EINVAL\0") for start, n in (("/", 2048), ("/local/domain/3/", 2049))),
    (xs.WRITE, xs.strings("x/" * 1023 + "xx"), b"OK\0"),
    (xs.WRITE, xs.strings("x" * 2049), b"EINVAL\0"),
    (xs.WRITE, b"rel\0r", b"OK\0"),
    (xs.READ, b"/local/domain/0/rel\0", b"r"),
    (xs.READ, b"/local/domain\0", b""),
    (xs.MKDIR, b"/a\0", b"OK\0"),
    (xs.READ, b"/a\0", b"v"),
    (xs.WRITE, b"/\0root", b"OK\0"),
    (xs.READ, b"/\0", b"root"),
]
REPLIES_TO_PLAIN = [  # after those; no real client sends these requests
    (xs.START, b"", b"2\0"),
    (xs.INTRODUCE, b"5\0000\0", b"EINVAL\0"),
    (xs.GET_DOMAIN_PATH, b"x\0", b"EINVAL\0"),
    (xs.RESET_WATCHES, b"\0", b"OK\0"),
    (xs.RESET_WATCHES, b"", b"OK\0"),
    *((kind, b"/a\0", b"ENOSYS\0") for kind in (15, 16, 20, 23, 0xB0A0, 0x10000, 2**32 - 1)),
    *((kind, bad, b"EINVAL\0") for kind in (xs.READ, xs.WRITE, xs.WATCH) for bad in (b"", b"/a")),
    (xs.READ, b"/a\0more\0", b"EINVAL\0"),
    (xs.WATCH, b"/a\0", b"EINVAL\0"),
    (xs.DIRECTORY_PART, b"/a\0", b"EINVAL\0"),
    *((xs.SET_PERMS, b"/a\0" + bad, b"EINVAL\0") for bad in (b"", b"\0", b"x3\0", b"rw3\0", b"N3\0", b"n3 \0", b"n\0")),
    (xs.SET_PERMS, b"/a\0n0\0b3", b"OK\0"),
    (xs.GET_PERMS, b"/a\0", b"n0\0b3\0"),
    (xs.END, b"X\0", b"EINVAL\0"),
]


def test_each_xenstore_request_type_gets_expected_reply(host, client_kind):
    for path, value in (("/a/c", ""), ("/a/b", ""), ("/a", "v")):
        host.write(path, value)
    for domid in (3, 4):
        host.query(xs.INTRODUCE, domid, 0, 0)
    for kind, payload, reply in REPLIES + (REPLIES_TO_PLAIN if client_kind == "plain" else []):
        assert host.raw(kind, payload) == reply, (kind, payload)


# ---- listings


def part(host, path, offset):
    generation, _, names = host.raw(xs.DIRECTORY_PART, xs.strings(path, offset)).partition(b"\0")
    return int(generation), names


@pytest.mark.parametrize("count, length", [(111, 36), (300, 36), (4, 2040), (1024, 4)])
@only_plain
def test_long_xenstore_directory_listing_is_returned_in_parts(server, host, count, length):
    names = [f"{i:0{length}}" for i in range(count)]
    for name in names:
        host.write(f"/vm/{name}")
    assert host.query(xs.DIRECTORY, "/vm") == "E2BIG"
    listed = b""
    while not listed.endswith(b"\0\0"):
        listed += part(host, "/vm", len(listed))[1]
    assert listed == xs.strings(*names, "")
    assert part(host, "/vm", 10**6)[1] == part(host, f"/vm/{names[0]}", 0)[1] == b"\0"
    assert server.tool("list", "/vm").stdout.split() == names
    with pyxs.Client(unix_socket_path=str(server.path)) as client, pytest.raises(pyxs.PyXSError) as error:
        client.list(b"/vm")
    assert error.value.args[0] == errno.E2BIG


@only_plain
def test_xenstore_directory_generation_changes_with_node_or_child_list(host):
    host.write("/a/x")
    for change, changes in ("write /a/x", False), ("write /a/y", True), ("rm /a/y", True), ("write /a", True):
        before = part(host, "/a", 0)[0]
        do(host, change)
        assert (part(host, "/a", 0)[0] != before) == changes, change


# ---- transactions


def do(client, steps, tx=0):
    kinds = {"read": xs.READ, "list": xs.DIRECTORY, "rm": xs.RM, "mkdir": xs.MKDIR}
    for verb, path in (step.split() for step in steps.split(",") if step):
        if verb == "write":
            assert client.write(path, "same", tx) == "OK"
        elif verb == "chmod":
            assert client.query(xs.SET_PERMS, path, "n0", tx=tx) == "OK"
        else:
            client.query(kinds[verb], path, tx=tx)


@pytest.mark.parametrize(
    "inside, meanwhile, result",
    [
        ("read /a/x", "write /a/x", "EAGAIN"),
        ("read /a/x, write /b", "write /a/x", "EAGAIN"),
        ("read /a/x, write /b", "rm /a/x", "EAGAIN"),
        ("read /a/x, write /b", "rm /a/x, write /a/x", "EAGAIN"),
        ("read /a/x, write /b", "chmod /a/x", "EAGAIN"),
        ("write /a/x", "write /a/x", "EAGAIN"),
        ("write /a/x, write /b", "write /a/y, read /a/x", "OK"),
        ("write /a/1", "write /a/2", "OK"),
        ("rm /a/x", "write /a/2", "OK"),
        ("list /a", "write /a/3", "EAGAIN"),
        ("read /a/1, write /b", "write /a/1", "EAGAIN"),
        ("read /a/1, write /a/1", "read /a/1, write /a/1", "EAGAIN"),
        ("list /a", "write /a/x", "OK"),
        ("", "rm /a", "OK"),
        ("write /a/1, write /b", "rm /a", "EAGAIN"),
        ("rm /a, write /b", "write /a/x", "EAGAIN"),
    ],
)
def test_conflicting_writes_abort_xenstore_transaction(host, other, inside, meanwhile, result):
    do(host, "write /a/x, write /a/y")
    tx = host.start()
    do(host, inside, tx)
    do(other, meanwhile)
    assert host.commit(tx) == result
    assert (other.read("/b") == "same") == (result == "OK" and "/b" in inside)
    assert host.commit(tx) == host.read("/", tx) == "ENOENT"


def test_xenstore_transaction_is_isolated_snapshot_private_to_connection(host, other):
    host.write("/a", 1)
    tx = host.start()
    assert other.read("/a", tx) == "ENOENT" and other.start() == tx == 1
    other.write("/a", 2)
    host.write("/b", 3, tx)
    assert (host.read("/a", tx), host.read("/b", tx), host.read("/b")) == ("1", "3", "ENOENT")
    assert (host.query(xs.END, "F", tx=tx), host.read("/b")) == ("OK", "ENOENT")


@only_plain
def test_xenstore_transaction_stays_open_after_invalid_requests(host):
    tx = host.start()
    assert (host.query(xs.START, "", tx=tx), host.query(xs.END, "X", tx=tx), host.commit(tx)) == (
        "EBUSY",
        "EINVAL",
        "OK",
    )


def test_disconnect_discards_open_xenstore_transaction(host, other):
    assert other.write("/a", 1, other.start()) == "OK"
    other.close()
    assert host.read("/a") == "ENOENT"


@only_plain
def test_xenstore_reset_or_disconnect_ends_watches_and_transactions(host, other):
    for client in (host, other):
        client.watch("/")
        client.write("/a", 1, client.start())
    other.close()
    assert (host.query(xs.RESET_WATCHES, ""), host.commit(1), host.read("/a")) == ("OK", "ENOENT", "ENOENT")
    host.write("/b")
    assert host.events() == []


# ---- watches


@pytest.mark.parametrize(
    "change, events",
    [
        ("write /t/x, write /t/x", ["/t/x", "/t/x"]),
        ("write /t", ["/t"]),
        ("write /t/b/c/d", ["/t/b/c/d"]),
        ("mkdir /t/b/c/d", ["/t/b/c/d"]),
        ("mkdir /t/x, rm /t/none, read /t/x", []),
        ("chmod /t/x", ["/t/x"]),
        ("rm /t/x", ["/t/x"]),
        ("write /tt, write /t-, write /", []),
    ],
)
def test_xenstore_watches_fire_only_for_committed_changes(host, other, change, events):
    do(host, "write /t/x/y")
    host.watch("/t")
    tx = other.start()
    do(other, change, tx)
    other.query(xs.END, "F", tx=tx)
    assert host.events() == []
    do(other, change, tx := other.start())
    assert host.events() == []
    assert other.commit(tx) == "OK" and host.events() == events
    do(other, "rm /t, write /t/x/y")
    host.events()
    do(host, change)
    assert host.events() == events


def test_removing_xenstore_node_fires_watches_on_descendants(host):
    do(host, "write /t/b/c/d, write /t/b-")
    for path in ("/t/b", "/t/b/c", "/t/b/c/d", "/t/b/none", "/t/b-"):
        host.watch(path)
    do(host, "rm /t/b")
    assert host.events() == ["/t/b/c/d", "/t/b/c", "/t/b"]


def test_watch_paths_and_tokens_follow_xen_semantics(host, other):
    watches = [("data", ""), ("/", "ä b"), ("data", "2"), ("@introduceDomain", "i"), ("@other", "o")]
    for path, token in watches:
        host.watch(path, token)
    assert host.query(xs.WATCH, "data", "2", tx=99) == "EEXIST"
    other.write("data/x")
    other.query(xs.INTRODUCE, 3, 0, 0)
    other.query(xs.INTRODUCE, 3, 0, 0)
    assert host.query(xs.UNWATCH, "data", "2", tx=99) == "OK"
    assert [host.event() for _ in range(4)] == [
        ("data/x", ""),
        ("/local/domain/0/data/x", "ä b"),
        ("data/x", "2"),
        ("@introduceDomain", "i"),
    ]
    other.write("data")
    assert host.events() == ["data", "/local/domain/0/data"]


def test_xenstore_watch_event_never_exceeds_message_size(host):
    host.watch("/a", "t" * 4092)
    host.write("/a/b")
    assert host.events() == ["/a"]


@only_plain
def test_unread_xenstore_watch_events_are_queued(host, other):
    host.watch("/a")
    other.socket.sendall(b"".join(xs.pack(xs.WRITE, b"/a/%d\0" % i) for i in range(20000)))
    for _ in range(20000):
        other.receive()
    assert host.events() == [f"/a/{i}" for i in range(20000)]


# ---- Debian's clients


@only_plain
def test_xenstore_utils_work_with_xenstored(server, host):
    def tool_output(*arguments):
        done = server.tool(*arguments)
        assert done.returncode == 0, done.stderr
        return done.stdout

    tool_output("write", "/a/b/c", "1")
    tool_output("write", "/a/d", "2", "/a/e", "3")
    assert (tool_output("read", "/a/b/c"), tool_output("read", "/a/d", "/a/e"), tool_output("list", "/a")) == (
        "1\n",
        "2\n3\n",
        "b\nd\ne\n",
    )
    tool_output("exists", "/a/d")
    tool_output("rm", "/a/d", "/a/e")
    assert server.tool("exists", "/a/d").returncode == server.tool("read", "/a/e").returncode == 1
    tool_output("chmod", "-r", "/a/b", "n3", "r4")
    assert tool_output("ls", "-f", "-p", "/a").split() == '/a/b = "" (n3,r4) /a/b/c = "1" (n3,r4)'.split()
    tool_output("chmod", "-u", "/a/b", "r0")
    assert [host.query(xs.GET_PERMS, path) for path in ("/", "/a", "/a/b/c")] == ["n0", "r0", "n3 r4"]
    with subprocess.Popen(["xenstore-watch", "-n", "2", "/a"], env=server.environment, stdout=subprocess.PIPE) as watch:
        assert watch.stdout.readline() == b"/a\n"
        tool_output("write", "/a/f", "")
        assert watch.stdout.readline() == b"/a/f\n"


def test_clients_and_server_honor_xenstored_rundir(server, monkeypatch):
    monkeypatch.setenv("XENSTORED_RUNDIR", str(server.directory / "run"))
    second = xs.Server(server.directory / "run", ["env", "-u", "XENSTORED_PATH", *server.argv])
    del second.environment["XENSTORED_PATH"]
    assert second.tool("list", "/").stdout == "tool\n" and second.stop() == 0


@only_plain
def test_pyxs_client_works_with_xenstored(server, other):
    with pyxs.Client(unix_socket_path=str(server.path)) as client:
        client[b"/a/b"] = b"1"
        client.mkdir(b"/a/c")
        client.set_perms(b"/a/c", [b"n3", b"r4"])
        assert (client[b"/a/b"], client.list(b"/a")) == (b"1", [b"b", b"c"])
        assert client.get_perms(b"/a/c") == [b"n3", b"r4"]
        del client[b"/a/c"]
        assert client.exists(b"/a/b") and not client.exists(b"/a/c")
        assert client.get_domain_path(3) == b"/local/domain/3" and not client.is_domain_introduced(3)
        for disturbed in (True, False):
            client.transaction()
            client[b"/a/b"] += b"0"
            if disturbed:
                other.write("/a/b", 2)
            assert client.commit() != disturbed
        assert client[b"/a/b"] == b"20"
        with client.monitor() as monitor:
            monitor.watch(b"/a", b"token")
            other.write("/a/x")
            events = monitor.wait()
            assert [next(events), next(events)] == [(b"/a", b"token"), (b"/a/x", b"token")]
