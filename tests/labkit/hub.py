"""The hub of a lab, in the supervisor: bridges, cables, the shared storage and the observer.

All of it lives in the supervisor's own net and mount namespace and dies with the supervisor.
"""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import time

from .layout import (
    GUEST_HUB_ADDRESS,
    HOSTS_MAX,
    HUB_ADDRESS,
    LINK_NETWORKS,
    SYSROOT,
    SYSTEM_PATH,
    TICK_PORT,
    LabError,
    host_number,
    link_names,
)

COMMAND_TIMEOUT_S = 20
GANESHA_READY = b"NFS SERVER INITIALIZED"
STORE_START_TIMEOUT_S = 20
STORE_STOP_TIMEOUT_S = 10
NFS_PORT = 2049
MOUNT_PORT = 20048
ENVIRONMENT = {"PATH": SYSTEM_PATH, "LANG": "C.UTF-8"}
LIBRARIES = SYSROOT / "usr/lib/x86_64-linux-gnu"
GANESHA = ["env", f"LD_LIBRARY_PATH={LIBRARIES}:{SYSROOT}/usr/lib/ganesha", str(SYSROOT / "usr/bin/ganesha.nfsd")]
RPCBIND = SYSROOT / "sbin/rpcbind"
# rpcbind insists on the user that its package would have created, so it gets a passwd file of its own.
RPCBIND_PASSWD = "_rpc:x:65534:65534::/run/rpcbind:/usr/sbin/nologin\n"
WITH_PASSWD = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/passwd && exec "$@"']

GANESHA_CONF = """\
NFS_CORE_PARAM {{
  Protocols = 3, 4;
  Bind_addr = {address};
  NFS_Port = {nfs_port};
  MNT_Port = {mount_port};
  Enable_NLM = false;
  Enable_RQUOTA = false;
  mount_path_pseudo = true;
  Plugins_Dir = "{plugins}";
  {without_flusher}
}}
NFSV4 {{
  Graceless = true;
  Lease_Lifetime = 10;
  Grace_Period = 10;
  RecoveryBackend = fs;
}}
EXPORT_DEFAULTS {{
  Access_Type = RW;
  Squash = No_Root_Squash;
  SecType = sys;
  Protocols = 3, 4;
  Transports = TCP;
}}
EXPORT {{
  Export_Id = 1;
  Path = {store};
  Pseudo = /pool;
  FSAL {{ Name = VFS; }}
}}
EXPORT {{
  Export_Id = 2;
  Path = {low_ports};
  Pseudo = /low-ports;
  PrivilegedPort = true;
  FSAL {{ Name = VFS; }}
}}
EXPORT {{
  Export_Id = 3;
  Path = {state}/squashed;
  Pseudo = /squashed;
  PrivilegedPort = true;
  Squash = Root_Squash;
  Anonymous_Uid = 65534;
  Anonymous_Gid = 65534;
  FSAL {{ Name = VFS; }}
}}
EXPORT {{
  Export_Id = 4;
  Path = {state}/only-v4;
  Pseudo = /only-v4;
  Protocols = 4;
  FSAL {{ Name = VFS; }}
}}
LOG {{ Default_Log_Level = EVENT; }}
"""


async def run(argv, text=None):
    """Run a short command of the hub; LabError with its own words if it fails."""
    process = await asyncio.create_subprocess_exec(
        *argv,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        env=ENVIRONMENT,
    )
    try:
        output, _ = await asyncio.wait_for(process.communicate((text or "").encode()), COMMAND_TIMEOUT_S)
    except asyncio.TimeoutError:
        process.kill()
        raise LabError(f"{argv[0]} did not end within {COMMAND_TIMEOUT_S} s") from None
    if process.returncode != 0:
        raise LabError(f"{' '.join(argv)} failed ({process.returncode}): {output.decode(errors='replace').strip()}")
    return output.decode(errors="replace")


class Network:
    """The two bridges, the hosts' cables, and which of them are cut."""

    def __init__(self):
        self.lock = asyncio.Lock()

    async def start(self):
        lines = ["link set lo up"]
        for bridge, address in (("br-lab", HUB_ADDRESS), ("br-guest", GUEST_HUB_ADDRESS)):
            # A bridge without an address of its own takes its ports' lowest, and changes it when a host boots:
            # then the neighbours that the others have learned are wrong for a minute.
            lines += [
                f"link add {bridge} address {hardware_address(bridge, 254)} "
                "type bridge stp_state 0 forward_delay 0 mcast_snooping 0",
                f"addr add {address}/24 dev {bridge}",
                f"link set {bridge} up",
            ]
        await run(["ip", "-batch", "-"], "\n".join(lines) + "\n")

    async def plug(self, host, pid):
        """Lay both cables from the hub to the host whose namespaces `pid` is in."""
        lines = []
        for link, peer, bridge in zip(link_names(host), ("eth0", "eth1"), ("br-lab", "br-guest")):
            lines += [
                f"link add {link} type veth peer name {peer} netns {pid} "
                f"address {hardware_address(bridge, host_number(host))}",
                f"link set {link} master {bridge}",
            ]
        await run(["ip", "-batch", "-"], "\n".join(lines) + "\n")

    async def unplug(self, host):
        """Take the hub's ends away at once; the kernel may already have done so."""
        for link in link_names(host):
            with contextlib.suppress(LabError):
                await run(["ip", "link", "del", link])

    async def apply_cuts(self, hosts):
        """Make links and filters match the `cuts` (both, guest, in, out, linkN, to-HOST) of each of `hosts()`."""
        async with self.lock:  # the last to come sees, and sets, the latest
            lines, outgoing, incoming = cut_commands(hosts())
            try:
                await run(["ip", "-force", "-batch", "-"], lines)
            except LabError as error:
                if "Cannot find device" not in str(error):  # a host that died just now
                    raise
            rules = [
                "add table bridge gantrylab",
                "delete table bridge gantrylab",
                "table bridge gantrylab {",
                "chain outgoing { type filter hook prerouting priority -300; policy accept;",
                *outgoing,
                "}",
                "chain incoming { type filter hook postrouting priority 300; policy accept;",
                *incoming,
                "}",
                "}",
            ]
            await run(["nft", "-f", "-"], "\n".join(rules) + "\n")


def hardware_address(bridge, number):
    """Fixed, as a real NIC's: a host that boots again must be found under what the others remember."""
    return f"02:{'79' if bridge == 'br-lab' else '80'}:00:00:00:{number:02x}"


def cut_commands(hosts):
    """Text for ip, and nft rules of what hosts may not send and not receive."""
    lines, outgoing, incoming = [], [], []
    for host in hosts:
        lab, guest = link_names(host.name)
        lines.append(f"link set {lab} {'down' if 'both' in host.cuts else 'up'}")
        lines.append(f"link set {guest} {'down' if 'guest' in host.cuts else 'up'}")
        if "out" in host.cuts:
            outgoing.append(f'iifname "{lab}" drop')
        if "in" in host.cuts:
            incoming.append(f'oifname "{lab}" drop')
        for peer in (cut.removeprefix("to-") for cut in host.cuts if cut.startswith("to-")):
            address = hardware_address("br-lab", host_number(peer))
            outgoing.append(f'iifname "{lab}" ether daddr {address} ether type != arp drop')
        for link, network in enumerate(LINK_NETWORKS):
            if f"link{link}" in host.cuts:
                peers = f"{network}.1-{network}.{HOSTS_MAX}"  # not the hub, which has the storage and the power
                outgoing.append(f'iifname "{lab}" ip daddr {peers} drop')
                incoming.append(f'oifname "{lab}" ip saddr {peers} drop')
    return "\n".join([*lines, ""]), outgoing, incoming


def may_go_without_io_flusher():
    """A line for nfs-ganesha of Debian 13, which ends where it may not ask the kernel for memory before others; that of
    Debian 12 neither asks nor knows the line."""
    output = subprocess.run([*GANESHA, "-v"], stdout=subprocess.PIPE, text=True, check=False).stdout
    return "" if "V4." in output else "allow_set_io_flusher_fail = true;"


def listens(address, port):
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


class Store:
    """The NFS server: rpcbind and nfs-ganesha, exporting the state directory's store/ as /pool."""

    def __init__(self, state):
        self.state = state
        self.rpcbind = None
        self.ganesha = None

    def running(self):
        return self.ganesha is not None and self.ganesha.returncode is None

    def prepare(self):
        if not RPCBIND.exists():
            raise LabError(f"the NFS server is missing in {SYSROOT}: run tools/setup")
        for directory in ("store", "low-ports", "squashed", "only-v4", "nfs"):
            (self.state / directory).mkdir(exist_ok=True)
        (self.state / "nfs" / "passwd").write_text(RPCBIND_PASSWD)
        (self.state / "nfs" / "ganesha.conf").write_text(
            GANESHA_CONF.format(
                address=HUB_ADDRESS,
                without_flusher=may_go_without_io_flusher(),
                plugins=LIBRARIES / "ganesha",
                nfs_port=NFS_PORT,
                mount_port=MOUNT_PORT,
                store=self.state / "store",
                state=self.state,
                low_ports=self.state / "low-ports",
            )
        )

    async def start(self):
        if self.running():
            return
        directory = self.state / "nfs"
        if self.rpcbind is None or self.rpcbind.returncode is not None:
            self.rpcbind = await spawn([*WITH_PASSWD, directory / "passwd", RPCBIND, "-f"], directory / "rpcbind.log")
            await self.wait_ready(self.rpcbind, "rpcbind", lambda: listens("127.0.0.1", 111), directory / "rpcbind.log")
        log = directory / "ganesha.log"
        log.touch()
        starts = log.read_bytes().count(GANESHA_READY)
        self.ganesha = await spawn(
            [
                *GANESHA,
                "-F",
                "-f",
                str(directory / "ganesha.conf"),
                "-L",
                str(log),
                "-p",
                "/run/ganesha/ganesha.pid",
            ],
            directory / "ganesha.out",
        )
        # Its ports are open before rpcbind knows them, and clients ask rpcbind.
        await self.wait_ready(self.ganesha, "nfs-ganesha", lambda: log.read_bytes().count(GANESHA_READY) > starts, log)

    async def wait_ready(self, process, what, ready, log):
        deadline = time.monotonic() + STORE_START_TIMEOUT_S
        while not ready():
            if process.returncode is not None:
                raise LabError(f"{what} ended with {process.returncode} at its start; see {log}")
            if time.monotonic() > deadline:
                raise LabError(f"{what} is not ready after {STORE_START_TIMEOUT_S} s; see {log}")
            await asyncio.sleep(0.02)

    async def stop(self, signum=signal.SIGTERM):
        if self.running():
            await end(self.ganesha, signum, STORE_STOP_TIMEOUT_S)


async def end(process, signum, timeout_s):
    """Killed if it does not end in time."""
    process.send_signal(signum)
    try:
        await asyncio.wait_for(process.wait(), timeout_s)
    except asyncio.TimeoutError:
        process.kill()
        await process.wait()


async def spawn(argv, log):
    """Start a daemon of the hub that stays in the foreground, its output appended to `log`."""
    output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
    try:
        return await asyncio.create_subprocess_exec(
            *argv, stdin=asyncio.subprocess.DEVNULL, stdout=output, stderr=output, env=ENVIRONMENT
        )
    finally:
        os.close(output)


async def start_observer(state, build):
    """Start the build's gantry-observer, if it has been built; the process or None."""
    program = build / "tests" / "lab" / "gantry-observer"
    if not os.access(program, os.X_OK):
        return None
    process = await spawn(
        [str(program), GUEST_HUB_ADDRESS, str(TICK_PORT), str(state / "observer.ticks")], state / "observer.log"
    )
    with contextlib.suppress(asyncio.TimeoutError):
        code = await asyncio.wait_for(process.wait(), 0.05)
        raise LabError(f"gantry-observer ended with {code} at its start; see {state / 'observer.log'}")
    return process
