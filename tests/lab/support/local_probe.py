"""Lists what a local process can reach on a host: `reachable()` runs this file there.

Root lists the files, sockets and ports. Then the process becomes the user, enters the profile, and tries to open each.
It reads and writes nothing.
"""

import contextlib
import glob
import json
import os
import socket
import stat
import sys

ROOTS = ["/run", "/dev/shm", "/etc/gantry", "/etc/corosync", "/var/lib/gantry", "/var/lib/corosync", "/var/log/gantry"]
ROOTS += ["/var/cache/gantry"]
NOT_GANTRYS = ("/run/lab", "/run/udev", "/run/lock")


def reachable(lab, host, uid, profile=None, more=()):
    """Returns a set of "read PATH", "write PATH", "connect PATH", "connect @NAME", "tcp PORT" and "udp PORT".
    more: further directories. Root only tries files."""
    with open(__file__) as source:
        argv = ["/usr/bin/python3", "-IS", "-", json.dumps([uid, profile, [*ROOTS, *more]])]
        return set(lab.exec(host, argv, input=source.read(), timeout=180).stdout.splitlines())


def open_file(path, flags):
    os.close(os.open(path, flags | os.O_NONBLOCK))


def create_in(directory):
    open_file(f"{directory}/probe", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    os.unlink(f"{directory}/probe")


def connect(family, kind, address):
    with socket.socket(family, kind) as client:
        client.settimeout(5)
        client.connect(address)


def file_attempts(path):
    mode = os.lstat(path).st_mode
    if stat.S_ISSOCK(mode):
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM, socket.SOCK_SEQPACKET):
            yield f"connect {path}", connect, socket.AF_UNIX, kind, path
    elif stat.S_ISDIR(mode):
        yield f"read {path}/", open_file, path, os.O_RDONLY
        yield f"write {path}/", create_in, path
    elif not stat.S_ISLNK(mode):
        yield f"read {path}", open_file, path, os.O_RDONLY
        yield f"write {path}", open_file, path, os.O_WRONLY


def rows(table):
    with open(f"/proc/net/{table}") as lines:
        return [line.split() for line in lines][1:]


def socket_attempts():
    for row in rows("unix"):
        if row[-1].startswith("@"):
            yield f"connect {row[-1].rstrip('@')}", connect, socket.AF_UNIX, int(row[4]), row[-1].replace("@", "\0")
    for protocol, kind, listening in (("tcp", socket.SOCK_STREAM, "0A"), ("udp", socket.SOCK_DGRAM, "07")):
        for version, family in (("", socket.AF_INET), ("6", socket.AF_INET6)):
            for digits, port in (row[1].split(":") for row in rows(protocol + version) if row[3] == listening):
                packed = b"".join(bytes.fromhex(digits[at : at + 8])[::-1] for at in range(0, len(digits), 8))
                address = (socket.inet_ntop(family, packed).encode(), int(port, 16))
                yield f"{protocol} {address[1]}", connect, family, kind, address


def main(uid, profile, roots):
    paths = [f"/dev/{os.path.basename(device)}" for device in glob.glob("/sys/class/block/*")]
    for root in roots:
        for directory, below, names in os.walk(root):
            below[:] = [name for name in below if f"{directory}/{name}" not in NOT_GANTRYS]
            paths += [directory, *(f"{directory}/{name}" for name in names)]
    attempts = list(socket_attempts())
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            attempts += file_attempts(path)
    if profile:
        with open("/proc/self/attr/apparmor/current", "w") as label:
            label.write(f"changeprofile {profile}")
    os.setgroups([])
    os.setgid(uid)
    os.setuid(uid)
    for name, attempt, *arguments in attempts:
        if uid or attempt is not connect:
            with contextlib.suppress(OSError):
                attempt(*arguments)
                print(name)


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
