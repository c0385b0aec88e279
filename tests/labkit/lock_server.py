"""An S3 server whose buckets can lock objects: SeaweedFS, from `tools/setup s3`."""

import contextlib
import json
import socket
import subprocess
import time
import urllib.error
import urllib.request

from .layout import SYSROOT

PROGRAM = SYSROOT / "conda/bin/weed"
ACCESS_KEY, SECRET_KEY = "lab", "lab-secret"


def free_ports(count):
    """Ports of 127.0.0.1. The server uses each of them with 10000 added, too."""
    ports = []
    for port in range(12000, 20000, 7):
        with contextlib.ExitStack() as stack:
            try:
                for number in (port, port + 10000):
                    stack.enter_context(socket.socket()).bind(("127.0.0.1", number))
            except OSError:
                continue
        ports.append(port)
        if len(ports) == count:
            return ports
    raise OSError("no free ports")


@contextlib.contextmanager
def lock_server(directory):
    """Serves from the directory. Yields the port."""
    config = directory / "s3.json"
    keys = [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]
    config.write_text(json.dumps({"identities": [{"name": "lab", "credentials": keys, "actions": ["Admin"]}]}))
    names = ("master", "volume", "filer", "s3")
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    options = [f"-{name}.port={port}" for name, port in ports.items()]
    command = [PROGRAM, "server", f"-dir={directory}", "-ip=127.0.0.1", "-s3", f"-s3.config={config}", *options]
    with open(directory / "log", "w", encoding="utf-8") as log:
        server = subprocess.Popen([*command, "-master.volumeSizeLimitMB=64"], stdout=log, stderr=log)
    try:
        for _ in range(600):
            assert server.poll() is None, (directory / "log").read_text()
            with contextlib.suppress(urllib.error.HTTPError, OSError):
                urllib.request.urlopen(f"http://127.0.0.1:{ports['s3']}/status")
                break
            time.sleep(0.1)
        yield ports["s3"]
    finally:
        server.terminate()
        server.wait()
