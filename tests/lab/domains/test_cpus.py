"""Tests hosts with unequal CPUs. A wrapper around QEMU hides features, or names another vendor, when it is probed."""

import json

from labkit.cluster import POOL, wait_until
from labkit.codes import Status

WRAPPER = r"""#!/bin/sh
case " $* " in
*" -M none "*) qemu-system-x86_64 "$@" | sed '/"id": *"all"/{ %s }' ;;
*) exec qemu-system-x86_64 "$@" ;;
esac
"""
AS_IT_IS = "s/^//"
WITHOUT_AVX2 = 's/"avx2": *true/"avx2": false/'
OTHER_VENDOR = "s/AuthenticAMD/HygonGenuine/"


def baselines(cluster):
    return cluster.json("cpu-baseline")["baselines"]


def set_cpus(cluster, **edits):
    """Gives hosts another CPU, as a reboot with new microcode does."""
    for host, edit in edits.items():
        rename = f's/"model-id": "[^"]*"/"model-id": "{len(edit)}"/'
        cluster.put_file(host, "/var/lib/gantry/qemu", WRAPPER % f"{edit}; {rename}")
        cluster.lab.exec(host, ["chmod", "755", "/var/lib/gantry/qemu"])
        setting = ["-e", "1i qemu_binary: /var/lib/gantry/qemu", "-e", "/^qemu_binary:/d"]
        cluster.lab.exec(host, ["sed", "-i", *setting, "/etc/gantry/host.yaml"])
        cluster.lab.service(host, "restart", "gantry-agent")

    def reported():
        names = {host["name"]: host["cpu"] for baseline in baselines(cluster) for host in baseline["hosts"]}
        return all(names[host] == str(len(edit)) and cluster.is_online(host) for host, edit in edits.items())

    wait_until("the hosts report their CPUs", reported, 90)


def cpu_option(cluster, name):
    """The value of -cpu of the QEMU that runs the domain now."""
    processes = cluster.lab.exec(cluster.domain(name)["host"], ["ps", "-eww", "-o", "args"]).stdout.splitlines()
    arguments = next(line for line in processes if " -cpu " in line and name in line).split()
    return arguments[arguments.index("-cpu") + 1]


def conditions(shown):
    return [condition["type"] for condition in shown.get("conditions", [])]


def refusal(cluster, *arguments):
    result = cluster.ctl(*arguments, check=False)
    assert result.returncode == Status.CONSTRAINT, result
    return result.stderr


def add_bare_guest(cluster, name, host, *more):
    cluster.add_guest(name, host=host, disk=False, bare=True, memory=64, mb=8, more=more)


def remove(cluster, name):
    cluster.ctl("destroy", name)
    cluster.ctl("undefine", name)


def test_guest_sees_the_baseline_and_svm_only_with_nestedhvm(cluster):
    (baseline,) = baselines(cluster)
    assert baseline["level"] == 3 and "x86-64-v3" in cluster.ctl("cpu-baseline").stdout
    cluster.add_guest("linux", host="hostA", disk=False)
    cluster.ctl("migrate", "linux", "hostB")
    flags = cluster.console("linux", "grep ^flags /proc/cpuinfo", "fpu").split()
    assert "avx2" in flags and "svm" not in flags, flags
    remove(cluster, "linux")
    cluster.put_file("hostA", "/run/nested.cfg", "name = 'nested'\ntype = 'hvm'\nmemory = 64\nvnc = 0\nnestedhvm = 1\n")
    cluster.ctl("create", "/run/nested.cfg", host="hostA")
    assert ",+svm" in cpu_option(cluster, "nested")
    remove(cluster, "nested")


def test_domain_with_32_bit_cpu_starts_and_migrates(cluster):
    config = "name = 'narrow'\ntype = 'hvm'\nmemory = 64\nvnc = 0\ngantry_cpu = 'pentium3'\n"
    cluster.put_file("hostA", "/run/narrow.cfg", config)
    cluster.ctl("create", "/run/narrow.cfg", "--host", "hostA", host="hostA")
    cluster.ctl("migrate", "narrow", "hostB")
    remove(cluster, "narrow")


def test_max_keeps_its_cpu_through_migration_and_restore(cluster):
    set_cpus(cluster, hostB=WITHOUT_AVX2)
    add_bare_guest(cluster, "weak", "hostB", "gantry_cpu = 'max'")
    booted = cpu_option(cluster, "weak")
    assert not booted.startswith("max")
    cluster.ctl("migrate", "weak", "hostA")
    assert cpu_option(cluster, "weak") == booted
    cluster.ctl("migrate", "weak", "hostB")
    remove(cluster, "weak")

    add_bare_guest(cluster, "strong", "hostA", "gantry_cpu = 'max'")
    booted = cpu_option(cluster, "strong")
    cluster.ctl("save", "strong", f"{POOL}/strong")
    assert "its CPU lacks avx2" in refusal(cluster, "restore", "strong", "--host", "hostB")
    cluster.ctl("restore", "strong", "--host", "hostC")
    assert cpu_option(cluster, "strong") == booted
    remove(cluster, "strong")
    set_cpus(cluster, hostB=AS_IT_IS)


def test_hosts_that_fall_below_the_pinned_baseline_are_reported(cluster):
    cluster.ctl("cpu-baseline", "--pin")
    add_bare_guest(cluster, "stuck", "hostA")
    set_cpus(cluster, hostB=WITHOUT_AVX2, hostC=WITHOUT_AVX2)
    assert conditions(cluster.json("show", "stuck")) == ["domain_cpu_unmatched"]
    findings = json.dumps(json.loads(cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout))
    assert "domain-cpu-unmatched" in findings and "host-cpu-below-baseline" in findings, findings
    assert "its CPU lacks avx2" in refusal(cluster, "migrate", "stuck", "hostB")
    assert baselines(cluster)[0]["level"] == 3

    cluster.ctl("cluster", "set", "cpu-baseline=")
    assert [host["missing"] for host in baselines(cluster)[0]["hosts"]] == ["", "avx2", "avx2"]
    cluster.ctl("destroy", "stuck")
    cluster.ctl("start", "stuck", "--host", "hostA")
    assert conditions(cluster.json("show", "stuck")) == []
    cluster.ctl("migrate", "stuck", "hostB")
    remove(cluster, "stuck")
    set_cpus(cluster, hostB=AS_IT_IS, hostC=AS_IT_IS)


def test_other_vendor_needs_any_vendor(cluster):
    set_cpus(cluster, hostC=OTHER_VENDOR)
    add_bare_guest(cluster, "foreign", "hostA")
    assert "--any-vendor" in refusal(cluster, "migrate", "foreign", "hostC")
    cluster.ctl("migrate", "foreign", "hostC", "--any-vendor")
    cluster.ctl("save", "foreign", f"{POOL}/foreign")
    assert "vendor" in refusal(cluster, "restore", "foreign", "--host", "hostC")
    cluster.ctl("restore", "foreign", "--host", "hostC", "--any-vendor")
    remove(cluster, "foreign")
    set_cpus(cluster, hostC=AS_IT_IS)
