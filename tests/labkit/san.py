"""The SAN of a lab with virtual machines: an iSCSI target in the hub with two portals (tgtd).

What was set stays set over a stop or a kill of the daemon, as on an array that restarts; SCSI reservations do not.
"""

import asyncio
import contextlib
import hashlib
import os
import secrets
import signal
import time

from .hub import end, run, spawn
from .layout import SAN_PORTALS, SAN_TARGET, LabError

START_TIMEOUT_S = 20
STOP_TIMEOUT_S = 10
LUNS_MAX = 64


class San:
    """On the supervisor's side; `VmLab.san` asks for these."""

    def __init__(self, state):
        self.directory = state / "san"
        self.process = None
        self.luns = {}  # number -> parameters of tgtadm
        self.account = None
        self.down = set()  # portals that answer nobody

    def running(self):
        return self.process is not None and self.process.returncode is None

    async def command(self, action, **arguments):
        """One of the actions below by its name."""
        actions = {
            "start": self.start,
            "stop": self.stop,
            "kill": lambda: self.stop(signal.SIGKILL),
            "lun": self.add_lun,
            "remove": self.remove_lun,
            "chap": self.set_account,
            "portal": self.set_portal,
        }
        if action not in actions:
            raise LabError(f"no action {action!r} of the SAN; use {', '.join(actions)}")
        return await actions[action](**arguments)

    async def start(self):
        if self.running():
            return
        self.directory.mkdir(exist_ok=True)
        os.makedirs("/run/tgtd", exist_ok=True)
        # tgtd makes its sockets below /var/run, which is /run; a stale one of a killed daemon is replaced.
        self.process = await spawn(
            ["tgtd", "-f", "--iscsi", f"portal={SAN_PORTALS[0]}:3260"], self.directory / "tgtd.log"
        )
        await self.wait_started()
        for address in SAN_PORTALS[1:]:  # of several in its command line it takes the first
            await tgtadm("portal", "new", "--param", f"portal={address}:3260")
        await tgtadm("target", "new", "--tid", "1", "-T", SAN_TARGET)
        if self.account:
            await self.bind_account()
        for number in self.luns:
            await self.show_lun(number)
        await tgtadm("target", "bind", "--tid", "1", "-I", "ALL")

    async def wait_started(self):
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            with contextlib.suppress(LabError):
                return await tgtadm("system", "show")
            if not self.running() or time.monotonic() > deadline:
                raise LabError(f"tgtd does not answer; see {self.directory / 'tgtd.log'}")
            await asyncio.sleep(0.05)

    async def stop(self, signum=signal.SIGTERM):
        """tgtd takes no SIGTERM while anybody is logged in: what does not end in time is killed."""
        if self.running():
            await end(self.process, signum, STOP_TIMEOUT_S)

    async def add_lun(self, number, mib=0, serial=None, disk=None):
        """A new disk of so many MiB, or, with the name of an existing `disk`, that one (and it can grow so). serial:
        up to 16 hexadecimal digits, the end of its WWID; two disks may say the same."""
        if not 1 <= number <= LUNS_MAX or number in self.luns:
            raise LabError(f"LUN {number}: not from 1 to {LUNS_MAX}, or there is one; remove it first")
        disk = disk or f"disk-{secrets.token_hex(4)}"
        with open(self.directory / disk, "ab") as image:
            image.truncate(max(mib << 20, image.tell()))
        self.luns[number] = {"disk": disk, "serial": serial or hashlib.sha256(disk.encode()).hexdigest()[:16]}
        if self.running():
            await self.show_lun(number)
        return self.luns[number]

    async def show_lun(self, number):
        lun = self.luns[number]
        where = ["--tid", "1", "--lun", str(number)]
        await tgtadm("logicalunit", "new", *where, "-b", str(self.directory / lun["disk"]))
        identity = f"vendor_id=LAB,product_id=DISK,scsi_sn={lun['serial']},scsi_id={lun['serial']}"
        await tgtadm("logicalunit", "update", *where, "--params", f"{identity},thin_provisioning=1,lbppbe=0")

    async def remove_lun(self, number):
        """Take it away, whoever uses it; its disk stays in the SAN's directory."""
        if self.luns.pop(number, None) is None:
            raise LabError(f"no LUN {number}; there are: {', '.join(map(str, self.luns)) or 'none'}")
        if self.running():
            await tgtadm("logicalunit", "delete", "--tid", "1", "--lun", str(number))

    async def set_account(self, user=None, password=None, mutual_user=None, mutual_password=None):
        """From the next login on, CHAP with these; without a user nobody is asked any more. mutual: the SAN's own."""
        if self.running() and self.account:
            for name, side in ((self.account[0], []), (self.account[2], ["--outgoing"])):
                if name:
                    await tgtadm("account", "unbind", "--tid", "1", "--user", name, *side)
                    await tgtadm("account", "delete", "--user", name)
        self.account = (user, password, mutual_user, mutual_password) if user else None
        if self.running() and self.account:
            await self.bind_account()

    async def bind_account(self):
        user, password, mutual_user, mutual_password = self.account
        await tgtadm("account", "new", "--user", user, "--password", password)
        await tgtadm("account", "bind", "--tid", "1", "--user", user)
        if mutual_user:
            await tgtadm("account", "new", "--user", mutual_user, "--password", mutual_password)
            await tgtadm("account", "bind", "--tid", "1", "--user", mutual_user, "--outgoing")

    async def set_portal(self, number, up):
        """A portal that is down says nothing to anybody, as with a pulled cable."""
        (self.down.discard if up else self.down.add)(SAN_PORTALS[number - 1])
        rules = [f"ip daddr {address} drop" for address in self.down]
        replies = [f"ip saddr {address} drop" for address in self.down]
        lines = ["add table ip san", "delete table ip san", "table ip san {"]
        lines += ["chain heard { type filter hook input priority 0;", *rules, "}"]
        lines += ["chain said { type filter hook output priority 0;", *replies, "}", "}", ""]
        await run(["nft", "-f", "-"], "\n".join(lines))


async def tgtadm(mode, operation, *arguments):
    return await run(["tgtadm", "--lld", "iscsi", "--mode", mode, "--op", operation, *arguments])
