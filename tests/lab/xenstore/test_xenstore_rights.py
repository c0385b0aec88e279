"""Guests of gantry-xenstored, played on their ports: rights, quotas, their end, and misbehaviour."""

import contextlib
import threading

import pytest
from labkit import xenstore_raw as xs
from xenstore_fixtures import guest, guest_of, host, only_plain, other, server, client_kind  # noqa: F401


def make(host, path, *perms):
    assert (host.write(path, "v"), host.query(xs.SET_PERMS, path, *perms)) == ("OK", "OK")


@pytest.mark.parametrize(
    "perms, rights",
    [("n0", ""), ("n3", "rw"), ("r0", "r"), ("b0", "rw"), ("n0 r3", "r"), ("n0 w3", "w"), ("n0 r4 b3", "rw"),
     ("r0 n3", ""), ("r0 n4", "r")],
)  # fmt: skip
def test_xenstore_access_depends_only_on_acl_of_node_itself(host, guest, perms, rights):
    make(host, "/x/y", *perms.split())
    reads = [guest.query(kind, "/x/y") for kind in (xs.READ, xs.DIRECTORY, xs.GET_PERMS)]
    assert reads == (["v", "", perms] if "r" in rights else ["EACCES"] * 3)
    assert guest.read("/x/y/none") == ("ENOENT" if "r" in rights else "EACCES")
    assert guest.query(xs.SET_PERMS, "/x/y", *perms.split()) == ("OK" if perms == "n3" else "EACCES")
    writes = [guest.write("/x/y"), guest.write("/x/y/a/b"), guest.query(xs.MKDIR, "/x/y/c"), guest.query(xs.RM, "/x/y")]
    assert writes == ["OK" if "w" in rights else "EACCES"] * 4


def test_guest_owns_its_xenstore_nodes_and_cannot_transfer_ownership(host, guest):
    make(host, "/x", "n0", "b3")
    guest.write("/x/a/b")
    host.write("/x/c")
    assert [host.query(xs.GET_PERMS, path) for path in ("/x/a", "/x/a/b", "/x/c")] == ["n3 b3", "n3 b3", "n0 b3"]
    assert [guest.query(xs.SET_PERMS, "/x/a", owner) for owner in ("n4", "n0", "r3")] == ["EPERM", "EPERM", "OK"]


def test_revoked_permission_aborts_open_xenstore_transaction(host, guest):
    make(host, "/x", "n0", "b3")
    tx = guest.start()
    assert guest.write("/x/new", 1, tx) == "OK"
    host.query(xs.SET_PERMS, "/x", "n0")
    assert (guest.commit(tx), host.read("/x/new")) == ("EAGAIN", "ENOENT")


def test_guest_cannot_send_privileged_xenstore_requests(guest):
    for kind in (xs.RELEASE, xs.RESUME, xs.IS_INTRODUCED, xs.CONTROL):
        assert guest.query(kind, 3) == "EACCES"
    assert guest.query(xs.INTRODUCE, 4, 0, 0) == guest.query(xs.SET_TARGET, 3, 3) == "EACCES"
    assert guest.query(xs.SET_PERMS, "@releaseDomain", "n0", "r3") == "EACCES"
    assert guest.query(xs.GET_DOMAIN_PATH, 4) == "/local/domain/4"


def test_xenstore_watch_fires_only_for_nodes_guest_may_read(host, guest):
    make(host, "/x/open", "n0", "r3")
    for path in ("/x", "/x/secret/below", "@introduceDomain"):
        guest.watch(path)
    host.write("/x/secret/below")
    host.query(xs.RM, "/x/secret")
    host.query(xs.INTRODUCE, 5, 0, 0)
    assert guest.events() == []
    host.write("/x/open")
    host.query(xs.RM, "/x/open")
    host.query(xs.SET_PERMS, "@introduceDomain", "n0", "r3")
    assert guest.events()[:2] == ["/x/open", "/x/open"]
    host.query(xs.INTRODUCE, 6, 0, 0)
    assert guest.events() == ["@introduceDomain"]


def test_xenstore_set_target_grants_access_until_target_domain_is_released(host, guest, guest_of):
    guest_of(4)
    assert guest.write("/local/domain/4/data/x") == "EACCES"
    assert host.query(xs.SET_TARGET, 3, 4) == "OK"
    assert (guest.write("/local/domain/4/data/x"), guest.read("/local/domain/4")) == ("OK", "")
    host.query(xs.RELEASE, 4)
    make(host, "/next", "n4")
    assert guest.read("/next") == "EACCES"


def test_domain_release_removes_its_xenstore_nodes_and_permissions(host, guest, client_kind):
    make(host, "/x/its", "n3")
    make(host, "/x/its/below", "n0")
    make(host, "/x/shared", "n0", "r3", "b4")
    host.query(xs.SET_PERMS, "/", "n3")
    host.watch("/x")
    host.watch("@releaseDomain")
    for kind, args, events in (xs.CONTROL, ["shutdown"], 1), (xs.CONTROL, ["shutdown"], 0), (xs.RESUME, [], 0):
        assert host.query(kind, *args, 3) == "OK" and host.events() == ["@releaseDomain"] * events
    assert host.query(xs.CONTROL, "shutdown", 3) == "OK" and host.events() == ["@releaseDomain"]
    assert host.query(xs.RELEASE, 3) == "OK" and host.events() == ["/x/its", "@releaseDomain"]
    assert host.query(xs.IS_INTRODUCED, 3) == "F"
    if client_kind == "plain":
        assert guest.receive() is None
    assert (host.query(xs.DIRECTORY, "/x"), host.query(xs.DIRECTORY, "/local/domain/3")) == ("shared", "")
    assert [host.query(xs.GET_PERMS, path) for path in ("/", "/x/shared", "/local/domain/3")] == ["n0", "n0 b4", "n0"]
    host.query(xs.INTRODUCE, 3, 0, 0)
    assert host.query(xs.CONTROL, "quota", 3).startswith("nodes: 0 ")


# ---- the port


@only_plain
def test_xenstored_attach_waits_for_guest_socket_and_is_idempotent(server, host):
    xs.add_domain(host, 3, server.directory / "late")
    guest = xs.Port(server.directory / "late").accept()
    guest.watch("data")
    assert host.query(xs.CONTROL, "attach", 3, server.directory / "late") == "OK"
    assert guest.write("data/x") == "OK" and guest.events() == ["data/x"]


@only_plain
def test_xenstore_port_belongs_to_one_domain(host, guest):
    xs.add_domain(host, 4, guest.port.path)
    assert guest.receive() is None
    assert guest.port.accept().write("data/x", 1) == "OK" and host.read("/local/domain/4/data/x") == "1"


@only_plain
def test_xenstore_port_recovers_from_garbage(host, guest):
    guest.socket.sendall(b"garbage " * 4)
    assert guest.receive() is None
    again = guest.port.accept()
    assert again.read("data") == ""
    again.close()
    assert guest.port.accept().read("data") == ""


# ---- quotas


def test_xenstore_node_quota_is_enforced(host, guest):
    assert guest.write("data" + "/x" * 1000) == "ENOSPC"
    assert guest.write("data" + "/x" * 998) == "OK"
    first, second = guest.start(), guest.start()
    assert [guest.write("data/a", tx=first), guest.write("data/b", tx=first)] == ["OK", "ENOSPC"]
    assert [guest.write("data/c", tx=second), guest.commit(first), guest.commit(second)] == ["OK", "OK", "ENOSPC"]
    assert host.write("/local/domain/3/data/by-host") == "OK"
    assert [guest.write("data/a", 1), guest.write("data/d")] == ["OK", "ENOSPC"]
    assert [guest.query(xs.RM, "data/x"), guest.write("data/d")] == ["OK", "OK"]


def test_xenstore_size_watch_and_transaction_quotas_are_enforced(host, guest):
    assert [guest.write("data/a", "v" * n) for n in (2048, 2049)] == ["OK", "ENOSPC"]
    # Unlike in Xen's C daemon, the names of its children do not count for a node's size.
    assert {guest.write(f"data/a/{i:0100}") for i in range(30)} == {guest.write("data/a", "v" * 2048)} == {"OK"}
    assert [guest.query(xs.SET_PERMS, "data", *["n3"] * n) for n in (5, 6)] == ["OK", "ENOSPC"]
    assert [guest.query(xs.WATCH, "none", i) for i in range(129)] == ["OK"] * 128 + ["E2BIG"]
    assert [guest.query(xs.START, "") for _ in range(1000)] == [str(i + 1) for i in range(10)] + ["ENOSPC"] * 990
    assert [guest.read("data", tx=1) for _ in range(1025)] == [""] * 1024 + ["ENOSPC"]
    large = [guest.write("data/a", "v" * 2048, tx) for tx in range(2, 11) for _ in range(60)]
    assert 400 < large.count("OK") < 512 and large[-1] == "ENOSPC"
    assert host.query(xs.SET_PERMS, "/tool", *["n0"] * 1000) == "OK"
    assert [host.query(xs.START, "") for _ in range(100)][-1] == "100"


# ---- a guest harms only itself


@contextlib.contextmanager
def flood(guest, request):
    """Sends a request again and again, and reads no answer. Yields an event: the daemon takes no more."""
    blocked, done = threading.Event(), threading.Event()

    def send():
        data = b""
        while not done.is_set():
            try:
                data = data or request * 100
                data = data[guest.socket.send(data) :]
            except TimeoutError:
                blocked.set()

    guest.socket.settimeout(0.2)
    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield blocked
    finally:
        done.set()
        sender.join()
        guest.socket.settimeout(xs.TIMEOUT_S)


@only_plain
def test_guest_that_never_reads_xenstore_replies_blocks_only_itself(host, guest, guest_of):
    guest.write("data/a", "v" * 2048)
    with flood(guest, xs.pack(xs.READ, b"data/a\0")) as blocked:
        assert blocked.wait(60)
        assert guest_of(4).write("data/x") == host.write("/x") == "OK"
    assert guest.receive().payload == b"v" * 2048


@only_plain
def test_xenstore_watch_events_are_coalesced_if_guest_does_not_read(host, guest):
    guest.watch("data", "t" * 3000)
    for _ in range(1000):
        host.write("/local/domain/3/data/x")
    seen = [guest.event()[0]]
    while seen[-1] != "data":
        seen.append(guest.event()[0])
    assert 80 < len(seen) < 500 and guest.events() == []


@only_plain
def test_guest_flood_drops_no_events_of_slow_host_watcher(host, guest, guest_of):
    quiet = guest_of(4)
    host.watch("/local/domain", "t" * 3000)
    with flood(guest, xs.pack(xs.WRITE, b"data/a\0")) as blocked:
        assert blocked.wait(60)
        quiet.write("data/x")
    guest.close()
    while (path := host.event()[0]) != "/local/domain/4/data/x":
        assert path == "/local/domain/3/data/a"
