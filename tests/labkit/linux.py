"""Linux calls that Python 3.11 lacks (namespaces, mounts), memory, and the load of the machine.

Every function raises OSError that names what was tried. Nothing here keeps state.
"""

import contextlib
import ctypes
import mmap
import os

CLONE_NEWNS = 0x00020000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000

MS_RDONLY = 0x1
MS_NOSUID = 0x2
MS_NODEV = 0x4
MS_NOEXEC = 0x8
MS_BIND = 0x1000
MS_REC = 0x4000
MS_PRIVATE = 0x40000

MNT_DETACH = 2

PR_SET_PDEATHSIG = 1
MADV_POPULATE_WRITE = 23

_libc = ctypes.CDLL(None, use_errno=True)


def patience(seconds):
    """What takes so long at the most on an idle machine may take this long on this one, as busy as it is now."""
    return seconds * (1 + min(os.getloadavg()[0] / os.cpu_count(), 4))


def tsc_khz():
    """The frequency of this machine's TSC in kHz. On x86, Linux reports twice the value in MHz as "bogomips"."""
    with open("/proc/cpuinfo", encoding="ascii", errors="replace") as cpuinfo:
        line = next(line for line in cpuinfo if line.startswith("bogomips"))
    return round(float(line.partition(":")[2]) * 1000 / 2)


def _check(result, what):
    if result != 0:
        code = ctypes.get_errno()
        raise OSError(code, f"{what}: {os.strerror(code)}")


def unshare(flags):
    _check(_libc.unshare(ctypes.c_int(flags)), "unshare")


def die_with_parent(signum):
    _check(_libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signum), 0, 0, 0), "prctl(PDEATHSIG)")


def mount(source, target, fstype=None, flags=0, data=None):
    def enc(text):
        return None if text is None else os.fsencode(text)

    _check(
        _libc.mount(enc(source), enc(target), enc(fstype), ctypes.c_ulong(flags), enc(data)),
        f"mount {source} on {target}",
    )


def detach(target):
    """Unmounts it, also while its files are in use."""
    _check(_libc.umount2(os.fsencode(target), MNT_DETACH), f"umount {target}")


def make_mounts_private():
    """Nothing that is mounted from now on is seen outside this mount namespace."""
    mount("none", "/", None, MS_REC | MS_PRIVATE)


def mount_tmpfs(target, mode):
    mount("tmpfs", target, "tmpfs", MS_NOSUID | MS_NODEV, f"mode={mode:o}")


def mount_proc():
    mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC)


def mount_sysfs():
    mount("sysfs", "/sys", "sysfs", MS_NOSUID | MS_NODEV | MS_NOEXEC)


def bind(source_fd, target):
    """Bind what `source_fd` has open, even if its path has been covered by another mount."""
    mount(f"/proc/self/fd/{source_fd}", target, None, MS_BIND)


def process_start_time(pid):
    """Start time of a living process in clock ticks since boot: with the pid it names one process for ever."""
    with open(f"/proc/{pid}/stat", "rb") as stat:
        fields = stat.read().rpartition(b")")[2].split()
    if fields[0] in (b"Z", b"X"):
        raise ProcessLookupError(f"process {pid} has ended")
    return int(fields[19])


def warm_memory(mib):
    """Uses more memory than a guest of this size has, and gives it back. On a machine that is virtual itself, memory
    that nobody used for some seconds is slow to touch
    (30 times, as seen): all destinations shall get what was just used. In huge pages, as QEMU asks for them: others
    leave those cold. More, as the guest does
    not get just these: with as much as it has, every third migration took twice as long as the others."""
    free_mib = os.sysconf("SC_AVPHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20
    memory = mmap.mmap(-1, min(2 * mib + 256, free_mib * 3 // 4) << 20, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    memory.madvise(mmap.MADV_HUGEPAGE)
    memory.madvise(MADV_POPULATE_WRITE)
    memory.close()


@contextlib.contextmanager
def network_of(pid):
    """Moves this thread, and what it starts meanwhile, to the network namespace of a process. Open sockets stay."""
    with open("/proc/thread-self/ns/net") as own, open(f"/proc/{pid}/ns/net") as other:
        _check(_libc.setns(other.fileno(), CLONE_NEWNET), "setns")
        try:
            yield
        finally:
            _check(_libc.setns(own.fileno(), CLONE_NEWNET), "setns")
