"""Tests that memory counts as it can be used."""

import os
from pathlib import Path

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

MIB = 1 << 20


def allocated_mib(cluster, host):
    seen = cluster.host(host)
    return (int(seen["memory_bytes"]) - int(seen.get("memory_free_bytes", 0))) // MIB


def with_overhead(mib, maxmem):
    return mib + 96 + maxmem // 128


def wait_allocated(cluster, host, mib):
    wait_until(f"{host} counts {mib} MiB", lambda: allocated_mib(cluster, host) == mib, 60)


def test_host_keeps_a_reserve_by_its_size(cluster):
    ram = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE")
    reserve = max(512 * MIB, min(ram // 8, 2048 * MIB + ram // 64))
    huge = int(Path("/proc/sys/vm/nr_hugepages").read_text()) * 2 * MIB
    assert abs(ram - huge - reserve - int(cluster.host("hostA")["memory_bytes"])) <= MIB + huge // 8


def test_maxmem_counts_until_the_balloon_has_obeyed(cluster):
    cluster.add_guest("deaf", host="hostA", disk=False, bare=True, memory=64, mb=8, more=["maxmem = 256"])
    cluster.add_guest("linux", host="hostB", disk=False, memory=160, mb=8, more=["maxmem = 256"])
    wait_allocated(cluster, "hostB", with_overhead(160, 256))
    cluster.ctl("migrate", "linux", "hostC")
    wait_allocated(cluster, "hostC", with_overhead(160, 256))

    wait_until("the cluster says so", lambda: "balloon" in str(cluster.domain("deaf").get("conditions")), 120)
    assert allocated_mib(cluster, "hostA") == with_overhead(256, 256)
    assert "balloon" not in str(cluster.domain("linux").get("conditions"))
    cluster.ctl("mem-set", "deaf", "256")
    wait_until("it is resolved", lambda: "balloon" not in str(cluster.domain("deaf").get("conditions")), 30)
    cluster.ctl("destroy", "deaf", "linux")


def test_failover_falls_back_to_the_former_size(cluster):
    most = int(cluster.host("hostA")["memory_bytes"]) // MIB * 3 // 5
    for name, host in (("a", "hostA"), ("b", "hostB"), ("c", "hostC")):
        cluster.add_guest(name, host=host, disk=False, bare=True, memory=32, mb=4)
    cluster.ctl("rule", "create", "away", "apart", "a", "c")
    cluster.ctl("edit", "b", f"maxmem={most}")
    cluster.ctl("destroy", "b")
    cluster.ctl("start", "b", "--host", "hostB")

    grow = ("edit", "c", f"memory={most}", f"maxmem={most}")
    assert_refused(cluster.ctl(*grow, check=False), Status.CONSTRAINT, "--break-reserve")
    cluster.ctl(*grow, "--break-reserve")
    cluster.lab.kill("hostC")

    def restarted():
        domain = cluster.domain("c", "hostA")
        return domain if domain["host"] == "hostB" and domain["state"] == "running" else None

    domain = wait_until("it runs on the only host that it may use", restarted, 90)
    assert int(domain["spec"]["memory_bytes"]) == 32 * MIB and "memory_bytes" in domain["pending"]
