"""A small file system that can become full or read-only, or be replaced."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

from lab.soak.world import MIB

BLOCK_BYTES = 4096


class SmallDisk:
    """Create it in prepare_hosts(). path: where the hosts see it. local: where this process does.

    It has ext4, because a tmpfs cannot refuse writes to files that are open.
    """

    def __init__(self, world, name, mib):
        self.lab, self.path = world.lab, world.directory / name
        self.local = Path(f"/proc/{world.hub_pid}/root{self.path}")
        image = f"{self.path}.ext4"
        options = ["-q", "-m0", f"-b{BLOCK_BYTES}", "-O", "^has_journal", "-E", "lazy_itable_init=0"]
        subprocess.run(["mkfs.ext4", *options, image, f"{mib}M"], check=True, stdout=subprocess.DEVNULL)
        self.path.mkdir()
        assert self._run("mount", "-o", "loop,nobarrier", image), "the machine has no loop devices"
        os.unlink(image)
        self.wipe()

    def _run(self, *argv):
        return self.lab.spawn_in_hub([*argv, str(self.path)], stderr=subprocess.DEVNULL).wait() == 0

    def _remount(self, mode):
        """Changes only the superblock. A host that boots meanwhile would keep a copy of the flag of the hub's mount."""
        return self._run("unshare", "--mount", "mount", "-o", f"remount,{mode}")

    def _change_attributes(self, change):
        subprocess.run(["chattr", "-Rf", change, self.local], check=False)  # files come and go meanwhile

    def wipe(self, directory=""):
        """Empties the disk, or a directory of it. Processes keep what they have open."""
        for entry in (self.local / directory).iterdir():
            if entry.is_dir():
                shutil.rmtree(entry, ignore_errors=True)
            else:
                entry.unlink(missing_ok=True)

    def fill(self):
        """Within full(): also takes the space that was freed since."""
        with (self.local / "filler").open("ab") as filler:
            for step in (16 * MIB, MIB // 4, BLOCK_BYTES):
                with contextlib.suppress(OSError):
                    while True:
                        os.posix_fallocate(filler.fileno(), filler.seek(0, os.SEEK_END), step)

    @contextlib.contextmanager
    def full(self):
        self.fill()
        try:
            yield
        finally:
            (self.local / "filler").unlink(missing_ok=True)

    @contextlib.contextmanager
    def read_only(self):
        """Writes fail with EROFS; or with EPERM if a file is open for writing, which prevents a remount."""
        if not (is_remounted := self._remount("ro")):
            self._change_attributes("+i")
        try:
            yield
        finally:
            if is_remounted:
                assert self._remount("rw")
            else:
                self._change_attributes("-i")
