"""Fixtures of the tests of gantry-xenstored and gantry-guest that need no lab."""

import tempfile

import pytest
from labkit.xenstore_raw import Port, Server, add_domain


@pytest.fixture
def server():
    """It has to end well: with sanitizers, that shows that it has leaked nothing."""
    with tempfile.TemporaryDirectory(prefix="xenstore-") as folder:
        server = Server(folder)
        yield server
        assert server.stop() == 0


@pytest.fixture
def host(server):
    return server.client()


@pytest.fixture
def other(server):
    return server.client()


@pytest.fixture
def guest_of(server, host):
    """Adds a domain, and returns the client at its port."""

    def add(domid):
        port = Port(server.folder / f"port{domid}")
        add_domain(host, domid, port.path)
        client = port.accept()
        client.port = port
        return client

    return add


@pytest.fixture
def guest(guest_of):
    return guest_of(3)
