"""Tests saved images, snapshots, backups, hot-plug and the devices of a domain, with KVM and under AppArmor."""

import time

import pytest

from labkit.cluster import POOL, STORE, wait_until
from labkit.io_guest import configure_host, qemu_arguments, write_initramfs

SHARES = "/var/lib/gantry/shares"


def test_apparmor_denial_is_noticed(cluster):
    """conftest.py fails any test that leaves one."""
    profile = "abi <abi/3.0>, profile marker { file, audit deny /etc/gantry/* r, }"
    cluster.lab.exec("hostA", ["apparmor_parser", "--replace"], input=profile)
    done = cluster.lab.exec("hostA", ["aa-exec", "-p", "marker", "cat", "/etc/gantry/host.yaml"], check=False)
    assert done.returncode
    assert 'name="/etc/gantry/host.yaml"' in wait_until("the kernel logs it", cluster.lab.take_denials, 30)[0]


def test_saved_guest_continues_on_other_host(guests):
    guest = guests.add("sleeper")
    guest.ctl("save")
    guest.ctl("restore", "--host", "hostB")
    guest.assert_intact()


def test_snapshot_with_memory_reverts_memory_and_disk(guests):
    guest = guests.add("undo", fill=False)
    guest.ctl("snapshot create", "empty", "--memory")
    guest.console("fill", "DISK filled")
    guest.ctl("snapshot create", "full", "--memory")
    guest.console("damage\nverify", "VERIFY BAD")
    guest.ctl("snapshot revert", "empty", "--force", "--yes")
    assert not guest.console("check", "DISK checked").endswith("bad=0")
    guest.ctl("snapshot revert", "full", "--force", "--host", "hostB", "--yes")
    guest.ctl("snapshot delete", "empty", "--yes")
    guest.assert_intact()


def test_backup_of_running_guest_is_restored_offline_and_live(cluster, guests):
    cluster.lab.store_path("backup").mkdir(exist_ok=True)
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key", timeout=180)
    guest = guests.add("shop")
    guest.ctl("backup create")
    guest.ctl("backup create")
    assert cluster.json("backup", "list", "shop")[0].get("base_ms"), "the second backup is incremental"
    guest.assert_intact()
    for how in ("--start", "--live"):
        guest.ctl("destroy")
        cluster.ctl("restore", "--backup", "shop@last", how, timeout=300)
        guest.wait_booted()
        guest.assert_intact()


def test_linux_with_hotplugged_vcpu_memory_disk_and_nic_migrates_and_is_saved(cluster, guests):
    guest = guests.add("linux", "maxvcpus = 2", linux=True)

    def wait_for(command, expected):
        wait_until(f"'{command}' prints '{expected}'", lambda: guest.shell(command) == expected, 120)

    def memory_mib():
        return int(guest.shell("grep MemFree /proc/meminfo").split()[1]) >> 10

    assert guest.shell("cat /sys/devices/system/clocksource/*/available_clocksource").count("kvm-clock") == 1
    free_mib = memory_mib()
    cluster.ctl("vol", "create", f"{POOL}/data", "2M", "--format", "raw")
    guest.ctl("block-attach", f"{POOL}/data,raw,xvdb,rw")
    guest.ctl("network-attach", "mac=00:16:3e:77:00:01")
    guest.ctl("vcpu-set", 2)
    guest.ctl("mem-set", 144)
    wait_for("echo 1 > /sys/devices/system/cpu/cpu1/online; cat /sys/devices/system/cpu/online", "0-1")
    wait_for("cat /sys/class/net/eth1/address", "00:16:3e:77:00:01")
    wait_for("ls /dev/vdb", "/dev/vdb")
    guest.shell("echo written | dd of=/dev/vdb conv=fsync")
    ballooned_mib = memory_mib()
    assert ballooned_mib < free_mib - 12
    assert "kvm-vcpu:1" in guest.on_qemu("ls -l /proc/$pid/fd")

    guest.migrate()
    guest.assert_intact()
    assert guest.shell("dd if=/dev/vdb bs=512 count=1 iflag=direct status=none | head -c 7") == "written"
    guest.ctl("block-detach", "xvdb")
    guest.ctl("network-detach", 1)
    guest.ctl("vcpu-set", 1)
    guest.ctl("mem-set", 160)
    wait_for("ls /sys/block /sys/class/net | grep -E 'vd|eth'; cat /sys/devices/system/cpu/online", "vda eth0 0")
    assert memory_mib() > ballooned_mib + 12

    guest.ctl("save")
    time.sleep(10)  # kvm-clock stands still meanwhile
    guest.ctl("restore")
    guest.assert_intact()
    wait_until("its clock is set", lambda: time.time() - 2 < int(guest.shell("busybox date +%s")) < time.time() + 2, 60)


@pytest.fixture
def huge_pages(cluster):
    def reserve(pages):
        for host in cluster.hosts:
            cluster.lab.exec(host, ["sysctl", f"vm.nr_hugepages={pages}"])
        reported = lambda: {int(host["huge_2m_bytes"]) for host in cluster.json("host", "list")}  # noqa: E731
        wait_until("the hosts report their pages", lambda: reported() == {pages << 21}, 60)

    reserve(16)
    yield
    reserve(0)


def test_domain_with_huge_pages_starts_and_migrates_under_apparmor(huge_pages, guests):
    guest = guests.add("huge", "gantry_hugepages = 1", pool=None)
    guest.migrate()
    guest.assert_intact()
    assert int(guest.on_qemu("grep HugetlbPages /proc/$pid/status").split()[1]) > 0


def test_guest_with_huge_pages_that_writes_during_snapshot_reverts(huge_pages, guests):
    guest = guests.add("writer", "gantry_hugepages = 1", rate=1)
    guest.ctl("snapshot create", "live", "--memory")
    guest.assert_intact()
    guest.ctl("snapshot revert", "live", "--force", "--host", "hostB", "--yes")
    guest.assert_intact()


def test_linux_uses_share_and_cloud_init_drive(cluster, guests):
    lab = cluster.lab
    lab.exec("hostA", ["sh", "-c", f"mkdir -p -m 700 {SHARES} {SHARES}/data; echo note > {SHARES}/data/note"])
    configure_host(cluster, "hostA", f"share_directories: [{SHARES}]")
    initramfs = write_initramfs(lab.build, lab.host_state("hostA") / "io.initrd")
    guest = guests.add(
        "files",
        f'ramdisk = "/run/lab/state/{initramfs.name}"',
        f"share = ['tag=data,path={SHARES}/data']",
        "gantry_cloud_init = ['hostname=seeded']",
        linux=True,
    )
    assert guest.shell("virtiofs-start; mount -t virtiofs data /tmp; cat /tmp/note; echo back > /tmp/reply") == "note"
    assert lab.exec("hostA", ["cat", f"{SHARES}/data/reply"]).stdout == "back\n"
    assert guest.shell("grep -c seeded /dev/vdb") != "0"
    guest.assert_intact()


def test_display_cdrom_io_thread_and_core_dump_work_under_apparmor(cluster, guests):
    disks = f"disk = ['{POOL}/desk,qcow2,xvda,rw', 'vdev=xvdd,devtype=cdrom,format=empty']"
    guest = guests.add("desk", disks, "vfb = ['vnc=1,vncunused=1,vncpasswd=sesame']", "gantry_io_threads = 1")
    cluster.lab.exec("hostA", ["xorriso", "-as", "mkisofs", "-o", "/run/disc.iso", "/etc/hosts"])
    cluster.ctl("image", "create", "/run/disc.iso", "--pool", POOL, host="hostA", timeout=180)
    guest.ctl("cd-insert", "xvdd", f"{POOL}/disc.iso")
    assert cluster.lab.exec("hostA", ["clusterctl", "screenshot", "desk", "-"], text=False).stdout[1:4] == b"PNG"
    guest.ctl("dump-core", "/tmp/desk.core", host="hostA")
    assert cluster.lab.exec("hostA", ["head", "-c", "4", "/tmp/desk.core"]).stdout == "\x7fELF"
    guest.migrate()
    guest.ctl("cd-eject", "xvdd")
    cluster.ctl("image", "delete", f"{POOL}/disc.iso", "--yes")
    guest.assert_intact()


def test_paused_windows_domain_gets_its_firmware_and_tpm_on_both_hosts(cluster, guests):
    """Only QEMU's side: KVM accepts the machine, and the profile permits the variables and swtpm."""
    cluster.ctl("vol", "create", f"{POOL}/win", "2M")
    config = f'name = "win"\nos = "windows"\nmemory = 64\nvnc = 0\ndisk = ["{POOL}/win,qcow2,xvda,rw"]\n'
    cluster.put_file("hostA", "/run/win.cfg", config)
    cluster.ctl("create", "/run/win.cfg", "--host", "hostA", "--paused", host="hostA", timeout=180)
    cluster.ctl("migrate", "win", "hostB", timeout=180)
    cluster.wait_state("win", "paused", host="hostB")
    assert {"smm=on", "emulator,id=tpm,chardev=swtpm"} <= set(qemu_arguments(cluster, "win"))
    cluster.lab.exec("hostB", ["pgrep", "-x", "swtpm"])
