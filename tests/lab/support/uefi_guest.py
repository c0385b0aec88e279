"""A domain with UEFI firmware and an empty disk: the firmware finds nothing to boot, and writes its variables."""

from labkit.cluster import POOL, wait_until

VARIABLE = "BootOrder".encode("utf-16-le")


def create(cluster, name):
    """On hostA, its disk in the pool `vms`; returns the name of the file of its variables, which the firmware has
    written."""
    cluster.ctl("vol", "create", f"{POOL}/{name}", "8M", "--format", "raw")
    cluster.put_file(
        "hostA",
        f"/run/{name}.cfg",
        f"""name = "{name}"
type = "hvm"
firmware = "uefi"
memory = 160
vnc = 0
serial = "pty"
disk = ['{POOL}/{name},raw,xvda,rw']
""",
    )
    cluster.ctl("create", f"/run/{name}.cfg", "--host", "hostA", host="hostA")
    file = cluster.domain(name)["spec"]["uuid"] + ".uefi"
    wait_until("the firmware writes", lambda: VARIABLE in cluster.lab.store_path(file).read_bytes(), 60)
    # It writes more of them until then, and a backup gives up if they keep changing.
    console = cluster.lab.host_state("hostA") / "var-log-gantry" / f"console-{name}.log"
    wait_until("the firmware has started its shell", lambda: b"Interactive Shell" in console.read_bytes(), 60)
    return file
