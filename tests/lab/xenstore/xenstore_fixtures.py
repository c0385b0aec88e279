"""Fixtures of the tests of gantry-xenstored and gantry-guest that need no lab."""

import tempfile

import pytest
from labkit.xenstore_raw import Port, Server, add_domain
from xenstore_library import LibraryClient

# For tests of what no real client sends; xenstore_library.py has the list.
only_plain = pytest.mark.parametrize("client_kind", ["plain"])


@pytest.fixture(params=["plain", "libxenstore"])
def client_kind(request):
    """A test with clients runs twice: with plain messages, and through Debian's library."""
    return request.param


@pytest.fixture
def server():
    """It has to end well: with sanitizers, that shows that it has leaked nothing."""
    with tempfile.TemporaryDirectory(prefix="xenstore-") as directory:
        server = Server(directory)
        yield server
        assert server.stop() == 0


def connect(server, client_kind):
    return server.client() if client_kind == "plain" else LibraryClient(server.path)


@pytest.fixture
def host(server, client_kind):
    return connect(server, client_kind)


@pytest.fixture
def other(server, client_kind):
    return connect(server, client_kind)


@pytest.fixture
def guest_of(server, host, client_kind):
    """Adds a domain, and returns the client at its port."""

    def add(domid):
        port = Port(server.directory / f"port{domid}")
        add_domain(host, domid, port.path)
        client = port.accept() if client_kind == "plain" else LibraryClient.on_port(port)
        client.port = port
        return client

    return add


@pytest.fixture
def guest(guest_of):
    return guest_of(3)
