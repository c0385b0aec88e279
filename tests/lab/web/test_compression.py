"""Tests the compression of the API's replies and of the console's files."""

import os

import pytest

from labkit import Lab
from labkit.cluster import Cluster, wait_until


@pytest.fixture(scope="module")
def fetch():
    """fetch(PATH, ACCEPTED, OPTION...) returns the content coding, the bytes on the wire, and the decoded body."""
    with Lab(f"test-compression-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        cluster.ctl("user", "create", "boss", "--no-password")
        cluster.ctl("grant", "boss", "admin")
        token = cluster.ctl("token", "create", "test", "--user", "boss").stdout.strip()
        curl = ["curl", "-sSf", "--compressed", "--cacert", "/etc/gantry/pki/ca.crt", "--oauth2-bearer", token]
        curl += ["--noproxy", "*", "-w", "%{stderr}%header{content-encoding},%{size_download}"]

        def request(path, accepted, *options):
            arguments = ["-H", f"Accept-Encoding: {accepted}", *options, f"https://hostA:8443/{path}"]
            result = lab.exec("hostA", curl + arguments)
            coding, size = result.stderr.split(",")
            return coding, int(size), result.stdout

        wait_until("it answers", lambda: lab.exec("hostA", [*curl, "https://hostA:8443/"], check=False).stdout, 30)
        yield request


@pytest.mark.parametrize(
    "path, accepted, expected",
    [
        ("console.css", "gzip, br", "br"),
        ("console.css", "gzip, br;q=0", "gzip"),
        ("api/v1/openapi.json", "gzip, br", "gzip"),
        ("metrics", "gzip", "gzip"),
    ],
)
def test_compressed_reply_equals_plain_reply(fetch, path, accepted, expected):
    no_coding, plain_size, plain = fetch(path, "identity")
    coding, size, decoded = fetch(path, accepted)
    assert (no_coding, coding) == ("", expected)
    assert decoded == plain and size < plain_size


def test_reply_to_post_is_not_compressed(fetch):
    body = '{"spec": {"name": "web1", "memory_bytes": 134217728, "notes": "%s"}}' % ("a" * 1024)
    coding, size, _ = fetch("api/v1/domains?dry_run=true", "gzip", "--json", body)
    assert coding == "" and size > 1024
