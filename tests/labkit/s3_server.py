#!/usr/bin/python3
"""A small S3 server for tests: OpenStack Swift with its S3 interface, all four servers in one process.

    s3_server.py DIRECTORY [ADDRESS PORT]

Keeps everything in DIRECTORY and serves on 127.0.0.1 and a free port unless told otherwise. If DIRECTORY/tls.pem has a
certificate and its key, it serves with TLS, too, on another port. Prints "port N" or "port N tls M" when it answers,
and ends with SIGTERM. After SIGUSR1 it refuses three requests because it is busy. Unlike the S3 servers that
are made for tests, it checks signatures. Lists have pages of 20 objects. Since they are never late here, it does not
say that it is a Swift, except while DIRECTORY/late exists. There are two buckets: "backups", and "full",
which takes 1000 bytes. READ_ONLY_KEY may only list and read "backups". Needs Debian's python3-swift.
"""

import os
import pathlib
import signal
import sys

import eventlet
import eventlet.wsgi

eventlet.monkey_patch()

# pylint: disable=wrong-import-position
from paste.deploy import loadapp  # noqa: E402
from swift.common import storage_policy, utils  # noqa: E402
from swift.common.ring import RingBuilder  # noqa: E402
from swift.common.swob import Request  # noqa: E402

ACCESS_KEY, SECRET_KEY, REGION = "lab:backup", "lab-secret/+=", "lab-1"
READ_ONLY_KEY = "lab:reader"  # with the same secret
FULL_BYTES = 1000
BUSY_REQUESTS = 3

STORAGE_CONF = """\
[DEFAULT]
swift_dir = {directory}
devices = {directory}/devices
mount_check = false
log_address = {directory}/none
[app:main]
use = egg:swift#{kind}
"""
PROXY_CONF = """\
[DEFAULT]
swift_dir = {directory}
log_address = {directory}/none
[pipeline:main]
pipeline = catch_errors listing_formats bulk s3api tempauth container_quotas slo versioned_writes proxy-server
[app:proxy-server]
use = egg:swift#proxy
account_autocreate = true
allow_account_management = true
[filter:tempauth]
use = egg:swift#tempauth
user_{user} = {secret} .admin
user_lab_reader = {secret}
[filter:s3api]
use = egg:swift#s3api
location = {region}
max_bucket_listing = 20
[filter:versioned_writes]
use = egg:swift#versioned_writes
allow_versioned_writes = true
""" + "".join(
    f"[filter:{name}]\nuse = egg:swift#{name}\n"
    for name in ("catch_errors", "listing_formats", "bulk", "container_quotas", "slo")
)


class NoCache:
    """Swift requires a memcache client. This one forgets everything, so that quotas are exact."""

    def __getattr__(self, _name):
        return lambda *_args, **_options: None


class FrontDoor:
    """Answers some requests as a server with too much to do."""

    def __init__(self, app, late, fault):
        """fault: a file with the HTTP status for the next request, or with "stall"."""
        self.app, self.late, self.fault, self.left = app, late, fault, 0
        signal.signal(signal.SIGUSR1, self.begin)

    def begin(self, _signum, _frame):
        self.left = BUSY_REQUESTS

    def __call__(self, environment, start_response):
        environment["swift.cache"] = NoCache()
        if self.fault.exists():
            fault = self.fault.read_text()
            self.fault.unlink()
            if fault == "stall":
                eventlet.sleep(3600)
            start_response(fault, [])
            return []
        if self.left == 0:

            def start(status, headers, *rest):
                return start_response(status, [h for h in headers if h[0] != "X-Trans-Id" or self.late.exists()], *rest)

            return self.app(environment, start)
        self.left -= 1
        start_response("503 Slow Down", [("Content-Type", "application/xml")])
        return [b"<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"]


def serve(socket, app):
    eventlet.spawn(eventlet.wsgi.server, socket, app, log_output=False)


def load(directory, kind, text):
    path = directory / f"{kind}.conf"
    path.write_text(text)
    return loadapp(f"config:{path}")


def start_storage(directory):
    """The servers of objects, of the lists of a container's objects, and of accounts; on loopback only."""
    for kind in ("account", "container", "object"):
        socket = eventlet.listen(("127.0.0.1", 0))
        ring = RingBuilder(4, 1, 0)
        address = {"ip": "127.0.0.1", "port": socket.getsockname()[1]}
        address |= {f"replication_{key}": value for key, value in address.items()}
        ring.add_dev({"id": 0, "region": 1, "zone": 1, "weight": 1, "device": "disk", **address})
        ring.rebalance()
        ring.get_ring().save(str(directory / f"{kind}.ring.gz"))
        serve(socket, load(directory, kind, STORAGE_CONF.format(directory=directory, kind=kind)))


def make_bucket(proxy, name, headers):
    """With Swift's own interface, because quotas are not part of S3."""
    environment = {"swift.cache": NoCache(), "swift.authorize_override": True, "swift_owner": True}
    environment["REQUEST_METHOD"] = "PUT"
    reply = Request.blank(f"/v1/AUTH_{ACCESS_KEY.split(':')[0]}/{name}", environment, headers).get_response(proxy)
    if not reply.is_success:
        sys.exit(f"s3_server.py: bucket {name}: {reply.status}")


def main():
    directory = pathlib.Path(sys.argv[1]).absolute()
    (directory / "devices" / "disk").mkdir(parents=True, exist_ok=True)
    (directory / "swift.conf").write_text("[swift-hash]\nswift_hash_path_suffix = lab\n")
    utils.set_swift_dir(str(directory))
    storage_policy.reload_storage_policies()
    start_storage(directory)
    user = ACCESS_KEY.replace(":", "_")
    proxy = load(
        directory, "proxy", PROXY_CONF.format(directory=directory, user=user, secret=SECRET_KEY, region=REGION)
    )
    make_bucket(proxy, "backups", {"X-Container-Read": READ_ONLY_KEY})
    make_bucket(proxy, "full", {"X-Container-Meta-Quota-Bytes": str(FULL_BYTES)})
    address, port = sys.argv[2:] or ("127.0.0.1", 0)
    door = FrontDoor(proxy, directory / "late", directory / "fault")
    listener = eventlet.listen((address, int(port)))
    serve(listener, door)
    ready = ["port", listener.getsockname()[1]]
    if (directory / "tls.pem").exists():
        listener = eventlet.wrap_ssl(eventlet.listen((address, 0)), certfile=directory / "tls.pem", server_side=True)
        serve(listener, door)
        ready += ["tls", listener.getsockname()[1]]
    # What it says about requests from now on is of no interest to the tests' output.
    os.dup2(os.open(directory / "log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), sys.stderr.fileno())
    print(*ready, flush=True)
    while True:
        eventlet.sleep(3600)


if __name__ == "__main__":
    main()
