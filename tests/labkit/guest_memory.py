"""Makes the lab's Linux guest fill and free memory, and asks its host's kernel how much its QEMU occupies."""

from .cluster import wait_until
from .layout import LabError


def set_ballast(cluster, name, mib):
    """The guest checks and frees its ballast, and fills a new one."""
    reply = cluster.console(name, f"ballast {mib}", "BALLAST", timeout=180, again=3600)
    if not reply.endswith(f"mb={mib} bad=0"):
        raise LabError(f"{name} was to fill {mib} MiB, but says: {reply}")


def rss_mib(cluster, name, field="VmRSS"):
    """A field of /proc/PID/status of the domain's QEMU."""
    script = f"grep {field}: /proc/$(pgrep -nf '^[^ ]*qemu-system.* [g]uest={name},')/status"
    return int(cluster.lab.exec(cluster.domain(name)["host"], ["sh", "-ec", script]).stdout.split()[1]) >> 10


def fill_and_free(cluster, name, mib, field="RssAnon"):
    """Waits until the host has got four fifths of that memory back. Returns the MiB that QEMU occupied before."""
    set_ballast(cluster, name, mib)
    full = rss_mib(cluster, name, field)
    set_ballast(cluster, name, 0)
    wait_until(f"{name} returns its memory", lambda: rss_mib(cluster, name, field) < full - 0.8 * mib, 90, interval=1)
    return full
