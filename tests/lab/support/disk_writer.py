"""A guest that is only a boot sector, and counts in the second sector of its raw disk."""

import stat

from labkit.cluster import wait_until

SECTOR = 512
CODE = bytes.fromhex(
    "31c0 8ed8 8ec0 fb"  # ds = es = 0; sti
    "66ff060080"  # again: inc dword [0x8000]
    "b80103 b90200 ba8000 bb0080 cd13"  # the BIOS writes that to sector 2 of the first disk
    "f4 ebea"  # hlt; jmp again
)


def create_domain(cluster, name, disk, *options):
    config = f"name = '{name}'\ntype = 'hvm'\nmemory = 32\nvnc = 0\nvif = []\ndisk = ['{disk}']\n"
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    cluster.ctl("create", f"/run/{name}.cfg", *options, host="hostA", timeout=180)


def open_to_others(directory):
    """All that is below the directory and has permissions for its group or for others."""
    found = []
    for path in directory.rglob("*"):
        try:
            found += [f"{path} {stat.filemode(path.lstat().st_mode)}"] * bool(path.lstat().st_mode & 0o077)
        except FileNotFoundError:  # a lease record
            pass
    return found


class DiskWriter:
    def __init__(self, cluster, name, pool, directory):
        """Starts it on hostA. directory: that of the pool on the server."""
        self.cluster, self.name, self.path = cluster, name, directory / f"{name}.raw"
        cluster.ctl("vol", "create", f"{pool}/{name}", "1M", "--format", "raw", host="hostA")
        self.write(0, CODE.ljust(SECTOR - 2, b"\0") + b"\x55\xaa")
        create_domain(cluster, name, f"{pool}/{name},raw,xvda,rw", "--host", "hostA")
        self.wait_write()

    def write(self, offset, data):
        with open(self.path, "r+b") as disk:
            disk.seek(offset)
            disk.write(data)

    def counter(self):
        return self.path.read_bytes()[SECTOR : SECTOR + 4]

    def wait_write(self):
        before = self.counter()
        wait_until(f"{self.name} writes", lambda: self.counter() != before, 90)

    def read_proc(self, file):
        pid = wait_until("QEMU is known", lambda: self.cluster.domain(self.name).get("report", {}).get("pid"), 60)
        return self.cluster.lab.exec(self.cluster.domain(self.name)["host"], ["cat", f"/proc/{pid}/{file}"]).stdout

    def assert_unprivileged(self):
        status = {line.split(":")[0]: line.split()[1:] for line in self.read_proc("status").splitlines()}
        assert "0" not in status["Uid"] + status["Gid"] and int(status["CapPrm"][0], 16) == 0, status
