"""Runs clusterctl as on a laptop: as nobody, in the hub's network, without the files and sockets of Gantry's daemons.

With Lab.remote, laptop_bin/clusterctl takes the place of the program in all commands of a test. It keeps seeing the
host's other files, where tests put theirs. It connects to that host, with a token that has only the rights of
docs/admin/command-rights.md. One from that page's last column is added after the cluster has asked for it.

A test that sets XDG_CONFIG_HOME or GANTRY_TOKEN brings its own credentials. LAB_RIGHTS replaces those of the page.
"""

import ctypes
import fcntl
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

PROGRAM = "/run/lab/bin/clusterctl"
PAGE = Path(__file__).resolve().parents[2] / "docs/admin/command-rights.md"
HIDDEN = ("/etc/gantry", "/etc/corosync", "/var/lib/gantry", "/var/log/gantry", "/run/gantry")
CA = Path("/run/lab/ca.crt")
TOKENS = Path("/var/log/gantry/laptop-tokens")  # they outlast a power failure
NOBODY = 65534
CLONE_NEWNS, PR_SET_PDEATHSIG = 0x20000, 1


def commands_in(text):
    """Returns the commands that a manual names: `vol list/show` are two."""
    parts = (command.rpartition(" ") for command in re.findall("`(.*?)`", text))
    return [noun + space + verb for noun, space, verbs in parts for verb in verbs.split("/")]


def documented_rights():
    """Returns {command: (the rights that it needs, those that it may need)}; None for a command of root."""
    rights = {}
    for row in re.findall(r"^\| (`.*?) \| (.*?) \|(.*)\|$", PAGE.read_text(), re.M):
        needed, optional = (re.findall("`(.*?)`", cell) for cell in row[1:])
        for name in commands_in(row[0]):
            rights[name] = None if "root" in row[1] else ({"view", *needed}, set(optional))
    return rights


def command_of(arguments, commands):
    """Returns the name of the command. The program itself resolves abbreviations."""
    for name in (" ".join(arguments[:2]), *arguments[:1]):
        if name in commands:
            return name
    usage = subprocess.run([PROGRAM, "--help", *arguments], capture_output=True, text=True).stdout.replace("\n", " ")
    return next((name for name in commands if usage.startswith(f"Usage: clusterctl {name} ")), "help")


def token_with(rights):
    """Returns the token of a user who has these rights on the whole cluster."""
    TOKENS.mkdir(exist_ok=True)
    with open(TOKENS / "-".join(sorted(rights)), "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        if not file.seek(0, os.SEEK_END):
            name = f"laptop-{os.urandom(4).hex()}"
            steps = (f"role create {name} {' '.join(rights)}", f"user create {name} --no-password")
            for step in (*steps, f"grant {name} {name}", f"token create {name} --user {name}"):
                done = subprocess.run([PROGRAM, *step.split()], capture_output=True, text=True)
                if done.returncode:
                    sys.exit(f"the laptop got no token: {done.stderr}")
            file.write(done.stdout.strip())
        file.seek(0)
        return file.read()


def become_laptop(arguments, **environment):
    """Replaces this process by clusterctl."""
    libc, program = ctypes.CDLL(None, use_errno=True), os.open(PROGRAM, os.O_RDONLY)
    if libc.setns(int(os.environ["LAB_HUB_NETWORK"]), 0) or libc.unshare(CLONE_NEWNS):
        raise OSError(ctypes.get_errno(), "cannot leave the host")
    for path in HIDDEN:
        if libc.mount(b"none", path.encode(), b"tmpfs", 0, b"mode=755"):
            raise OSError(ctypes.get_errno(), "cannot hide", path)
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    os.execve(program, ["clusterctl", *arguments], os.environ | environment)


def connect(arguments, token):
    become_laptop(arguments, GANTRY_HOSTS=os.uname().nodename, GANTRY_CA=str(CA), GANTRY_TOKEN=token)


def missing_rights(arguments, rights, optional):
    """Runs the command, and exits as it does, unless it was refused for some of the optional rights."""
    token, (read, write), missing = token_with(rights), os.pipe(), set()
    if not (child := os.fork()):
        os.dup2(write, 2)
        connect(arguments, token)
    os.close(write)
    for signum in (signal.SIGINT, signal.SIGTERM):
        signal.signal(signum, lambda signum, _: os.kill(child, signum))
    with open(read, "rb") as errors:
        for line in errors:
            named = {right for right in optional if f"right '{right}'".encode() in line}
            missing |= named
            if not named:
                os.write(2, line)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if not (status and missing):
        sys.exit(status)
    return missing


def main(arguments):
    os.chmod("/run", 0o777)
    if "XDG_CONFIG_HOME" in os.environ:
        become_laptop(arguments)
    documented, host_ca = documented_rights(), Path("/etc/gantry/pki/ca.crt")
    entry = documented[command_of(arguments, documented)]
    if not entry:
        os.execv(PROGRAM, ["clusterctl", *arguments])
    if not CA.exists():
        copy = CA.with_suffix(f".{os.getpid()}")
        copy.write_text(host_ca.read_text())
        copy.replace(CA)
    if "GANTRY_TOKEN" in os.environ:
        connect(arguments, os.environ["GANTRY_TOKEN"])
    rights, optional = (set(os.environ["LAB_RIGHTS"].split()), set()) if "LAB_RIGHTS" in os.environ else entry
    if "-" in arguments:  # stdin cannot be read twice
        rights |= optional
    while optional - rights:
        rights |= missing_rights(arguments, rights, optional - rights)
    connect(arguments, token_with(rights))
