"""tools/bench xenstore: gantry-xenstored beside Xen's xenstored, in turn.

The speeds are those of one client that waits for each answer (tests/bench/xenstore_load.c): with one domain in the
store, and under `with_30_domains` and `with_1000_domains` with more. The memory is the resident set with 1000
introduced domains, each with the nodes that xl writes for one disk and one NIC.

Xen's daemon is unpacked from Debian's packages into the build directory, never installed, and runs with a stand-in for
the hypervisor (tests/bench/no_hypervisor.c). Without those packages the result has no ratios.
"""

import contextlib
import statistics
import subprocess
import tempfile
import uuid
from pathlib import Path

from labkit import xenstore_raw as xs

USUAL, DOMAINS, SECONDS = 30, 1000, 1
SPEEDS = {"reads_per_s": "reads", "transactions_per_s": "transactions", "watch_us": "watch"}
MEMORY = f"memory_mib_{DOMAINS}_domains"
XEN_PACKAGES = """xen-utils-4.17 libxenmisc4.17 libxenevtchn1 libxengnttab1 libxencall1 libxentoollog1
 libxenforeignmemory1 libxendevicemodel1""".split()
# A directory, its permissions, and its nodes. {n} is the domain's id.
TREE = """
/local/domain/{n} n0,r{n} vm=/vm/{uuid} name=guest{n} domid={n} memory/static-max=1048576 memory/target=1048576
 memory/videoram=8192 cpu/0/availability=online cpu/1/availability=online store/port=1 store/ring-ref=1044476
 console/port=2 console/ring-ref=1044479 console/limit=1048576 console/type=xenconsoled console/output=pty
 console/tty=/dev/pts/3 control/platform-feature-multiprocessor-suspend=1 control/platform-feature-xs_reset_watches=1;
/local/domain/{n}/control/shutdown n{n}; /local/domain/{n}/data n{n}; /local/domain/{n}/drivers n{n};
/local/domain/{n}/feature n{n}; /local/domain/{n}/error n{n}; /local/domain/{n}/attr n{n} vif/0/ipv4/0=10.0.0.1;
/local/domain/{n}/device/vbd/51712 n{n},r0 backend=/local/domain/0/backend/vbd/{n}/51712 backend-id=0 state=4
 virtual-device=51712 device-type=disk;
/local/domain/{n}/device/vif/0 n{n},r0 backend=/local/domain/0/backend/vif/{n}/0 backend-id=0 state=4 handle=0
 mac=00:16:3e:00:00:01;
/local/domain/0/backend/vbd/{n}/51712 n0,r{n} frontend=/local/domain/{n}/device/vbd/51712 frontend-id={n} online=1
 state=4 dev=xvda type=phy mode=w params=/dev/vg/guest{n} removable=0 bootable=1 hotplug-status=connected;
/local/domain/0/backend/vif/{n}/0 n0,r{n} frontend=/local/domain/{n}/device/vif/0 frontend-id={n} online=1 state=4
 mac=00:16:3e:00:00:01 bridge=xenbr0 script=/etc/xen/scripts/vif-bridge handle=0 type=vif hotplug-status=connected;
/vm/{uuid} n0,r{n} uuid={uuid} name=guest{n} start_time=1700000000.00 image/ostype=hvm;
/libxl/{n} n0 dm-version=qemu_xen type=hvm
"""


def fill(server, domids):
    host = server.client()
    for domid in domids:
        requests = []
        for part in TREE.format(n=domid, uuid=uuid.uuid4()).split(";"):
            directory, perms, *nodes = part.split()
            requests.append(xs.pack(xs.MKDIR, xs.strings(directory)))
            requests.append(xs.pack(xs.SET_PERMS, xs.strings(directory, *perms.split(","))))
            requests += [xs.pack(xs.WRITE, f"{directory}/{node}".replace("=", "\0").encode()) for node in nodes]
        host.socket.sendall(b"".join(requests))
        assert all(host.read_reply().payload == b"OK\0" for _ in requests)
    for domid in domids:  # last, because each introduced domain slows down Xen's daemon
        assert host.query(xs.INTRODUCE, domid, 1, 1) == "OK"
    host.close()


def unpack_xen(build):
    """Returns the directory with Xen's files, or None."""
    root = build / "xen-4.17"
    if not root.exists():
        with tempfile.TemporaryDirectory(dir=build) as directory:
            if subprocess.run(["apt-get", "download", *XEN_PACKAGES], cwd=directory, capture_output=True).returncode:
                return None
            for package in Path(directory).glob("*.deb"):
                subprocess.run(["dpkg-deb", "-x", package, f"{directory}/root"], check=True)
            Path(directory, "root").rename(root)
    return root


def start_xen(build, root, directory):
    return xs.Server(
        directory,
        [root / "usr/lib/xen-4.17/bin/xenstored", "--no-fork"],
        LD_LIBRARY_PATH=str(root / "usr/lib/x86_64-linux-gnu"),
        LD_PRELOAD=str(build / "tests/bench/no_hypervisor.so"),
        XENSTORED_RUNDIR=str(directory),
        XENSTORED_ROOTDIR=str(directory),
    )


def speeds(build, servers, runs):
    found = {who: {name: [] for name in SPEEDS} for who in servers}
    for name, load in [*SPEEDS.items()] * runs:
        for who, server in servers.items():
            argv = [build / "tests/bench/xenstore_load", server.path, load, str(SECONDS)]
            found[who][name].append(float(subprocess.run(argv, check=True, stdout=subprocess.PIPE).stdout))
    return found


def summary(found):
    medians = {who: {name: statistics.median(runs) for name, runs in of.items()} for who, of in found.items()}
    result = medians["gantry"]
    if "xen" in medians:
        ratios = {name: round(result[name] / medians["xen"][name], 2) for name in result}
        result = {**result, "xen": medians["xen"], "to_xen": ratios}
    return {**result, "runs": found}


def bench_xenstore(build, runs):
    build = Path(build).absolute()
    with tempfile.TemporaryDirectory(prefix="gantry-bench-") as directory, contextlib.ExitStack() as ends:
        servers = {"gantry": xs.Server(Path(directory, "gantry"), [build / "hypervisor/xenstore/gantry-xenstored"])}
        ends.callback(servers["gantry"].stop)
        if root := unpack_xen(build):
            servers["xen"] = start_xen(build, root, Path(directory, "xen"))
            ends.callback(servers["xen"].stop)
        else:
            print("apt-get cannot download Xen's xenstored: the ratios are not shown", flush=True)
        for server in servers.values():
            fill(server, [1])
        found = speeds(build, servers, runs)
        for server in servers.values():
            fill(server, range(2, USUAL + 1))
        more = {f"with_{USUAL}_domains": summary(speeds(build, servers, runs))}
        for who, server in servers.items():
            fill(server, range(USUAL + 1, DOMAINS + 1))
            found[who][MEMORY] = [round(server.memory_mib(), 2)]
        return {**summary(found), **more, f"with_{DOMAINS}_domains": summary(speeds(build, servers, runs))}
