"""Tests invalid input: a clear error that names the object, the right exit status, and no damage."""

import json
import subprocess

import pytest

from labkit.cluster import STORE, wait_until
from labkit.codes import Status, assert_refused

ACCEL = "tcg"  # some input is invalid only without KVM


def refused(cluster, status, expected, *command, host=None):
    """Runs clusterctl, wants this exit status and every one of the words in its error."""
    assert_refused(cluster.ctl(*command, check=False, host=host), status, *expected)


@pytest.fixture(scope="module")
def config(cluster):
    """Writes a cfg on hostA and returns its path."""

    def write(name, text):
        path = f"/run/{name}.cfg"
        cluster.put_file("hostA", path, text)
        return path

    return write


# Real mode, on the machine that has its drives at the old ports: PREVENT MEDIUM REMOVAL to hdc four times, as the
# first answer is
# "unit attention"; an L on the serial port; then the processor stands still. Such a guest knows no balloon and no
# hot-plug either.
SEALED = (
    bytes.fromhex(
        "fa31c08ed8b90400 51ba7601b0a0ee42b0a0ee eca80874fb ba7001be377cb90600f36f "
        "ba7701eca88075fb 59e2da baf803b04cee f4ebfd"
        "1e0000000100000000000000"
    ).ljust(510, b"\0")
    + b"\x55\xaa"
)
COMMANDS = {
    "locks": ["cd-eject", "locks", "hdc"],
    "holds": ["block-detach", "holds", "xvdb"],
    "needs": ["mem-set", "needs", "64"],
}


@pytest.fixture(scope="module", autouse=True)
def sealed(cluster):
    """Guests that give nothing back, and the task in which each is asked to: these take their time beside the other
    tests."""
    for name in COMMANDS:
        for part, data in (("boot", SEALED), ("disc", b""), ("spare", b"")):
            cluster.lab.exec("hostA", ["tee", f"/run/{name}.{part}"], input=data.ljust(1 << 20, b"\0"), text=False)
        cluster.put_file(
            "hostA",
            f"/run/{name}.cfg",
            f'''name = "{name}"
type = "hvm"
gantry_machine = "pc-i440fx-7.2"
memory = 128
vif = []
vnc = 0
disk = ["/run/{name}.boot,raw,hda,rw", "/run/{name}.disc,raw,hdc,cdrom", "/run/{name}.spare,raw,xvdb,rw"]
''',
        )
        cluster.ctl("create", f"/run/{name}.cfg", "--host", "hostA", "--no-ha", host="hostA")
    wait_until(
        "its drive is locked",
        lambda: "L" in cluster.lab.exec("hostA", ["cat", "/var/log/gantry/console-locks.log"]).stdout,
        60,
    )
    return {name: cluster.ctl(*args, "--no-wait").stdout.split()[-1] for name, args in COMMANDS.items()}


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("taken", host="hostA")
    return "taken"


@pytest.mark.parametrize(
    "command", [["shutdown"], ["destroy"], ["pause"], ["unpause"], ["show"], ["start"], ["console"]]
)
def test_error_names_unknown_domain(cluster, command):
    refused(cluster, Status.NO_SUCH, ["nosuch"], *command, "nosuch")


def test_error_names_unknown_host_pool_or_volume(cluster, guest):
    refused(cluster, Status.NO_SUCH, ["nosuch"], "migrate", "nosuch", "hostB")
    refused(cluster, Status.NO_SUCH, ["hostZ"], "migrate", guest, "hostZ")
    refused(cluster, Status.NO_SUCH, ["nopool"], "vol", "create", "nopool/x", "1M")
    refused(cluster, Status.NO_SUCH, ["novol"], "vol", "delete", "vms/novol", "--yes")
    refused(cluster, Status.NO_SUCH, ["hostZ"], "host", "show", "hostZ")
    refused(cluster, Status.NO_SUCH, ["9999"], "task", "cancel", "9999")


def test_existing_image_in_pool_is_adopted_as_volume(cluster):
    """By the commands of docs/admin/storage.md; each error on the way leads to the next one."""
    image = f"nfs://{STORE}/pool/debian.qcow2"
    refused(cluster, Status.FAILED, ["debian.qcow2", "copy the image there"], "vol", "adopt", "vms/debian")
    cluster.lab.exec("hostA", ["truncate", "-s", "64M", "/run/debian.img"])
    cluster.lab.exec("hostA", ["qemu-img", "convert", "-f", "raw", "-O", "qcow2", "/run/debian.img", image])
    cluster.put_file("hostB", "/run/debian.cfg", cluster.guest_config("debian", "10.80.0.91", volume_format="qcow2"))
    refused(cluster, Status.NO_SUCH, ["vol adopt vms/debian"], "create", "/run/debian.cfg", host="hostB")
    refused(cluster, Status.FAILED, ["vol adopt vms/debian"], "vol", "create", "vms/debian", "1G")
    cluster.ctl("vol", "adopt", "vms/debian", host="hostB")
    volume = next(v for v in cluster.json("vol", "list") if v["name"] == "debian")
    assert (volume["format"], int(volume["size_bytes"]), volume["state"]) == ("qcow2", 64 << 20, "ready")
    cluster.ctl("create", "/run/debian.cfg", host="hostB")
    wait_until(
        "the guest writes to it",
        lambda: (tick := cluster.lab.observer.last_tick("10.80.0.91")) and tick.disk_records > 0,
        60,
    )
    cluster.ctl("destroy", "debian")
    cluster.ctl("undefine", "debian")
    cluster.ctl("vol", "delete", "vms/debian", "--yes")


def test_pool_add_rejects_unusable_target(cluster):
    refused(
        cluster, Status.CONSTRAINT, ["nosuch", "the pool is not added"],
        "pool", "create", "wrong", f"nfs://{STORE}/nosuch"
    )
    refused(cluster, Status.CONSTRAINT, ["/nosuch", "the pool is not added"], "pool", "create", "wrong", "dir:/nosuch")
    assert "wrong" not in cluster.ctl("pool", "list").stdout
    cluster.ctl("pool", "create", "wrong", "dir:/nosuch", "--force", host="hostA")

    def condition():
        return next(line for line in cluster.ctl("pool", "list").stdout.splitlines() if "wrong" in line)

    wait_until("its hosts are named", lambda: "hostB: " in condition(), 30)
    cluster.ctl("pool", "delete", "wrong")
    cluster.ctl("pool", "create", "wrong", "dir:/var/lib/gantry")
    assert "nosuch" not in condition()
    cluster.ctl("pool", "delete", "wrong")


def test_invalid_command_line_prints_usage_hint(cluster):
    refused(cluster, Status.USAGE, ["migrate"], "migrate")
    refused(cluster, Status.USAGE, ["frobnicate"], "frobnicate")
    refused(cluster, Status.USAGE, ["--nonsense"], "list", "--nonsense")


def test_domain_config_syntax_error_names_file_and_line(cluster, config):
    refused(
        cluster,
        Status.BAD_DATA,
        ["bad.cfg:3:"],
        "create",
        config("bad", 'name = "x"\nmemory = 64\nvcpus = = 2\n'),
        host="hostA",
    )


def test_misspelled_config_key_reports_position_and_suggestion(cluster, config):
    path = config("key", 'name = "key"\nmemroy = 64\nkernel = "/nope"\n')
    refused(
        cluster, Status.BAD_DATA, ["key.cfg:2:1", "did you mean 'memory'?"], "create", "--dry-run", path, host="hostA"
    )


def test_error_names_missing_config_file(cluster):
    refused(cluster, Status.BAD_DATA, ["/run/not-there.cfg"], "create", "/run/not-there.cfg", host="hostA")


def test_duplicate_domain_name_is_rejected(cluster, config, guest):
    refused(
        cluster,
        Status.EXISTS,
        [guest],
        "create",
        config("again", f'name = "{guest}"\nmemory = 64\nkernel = "/x"\n'),
        host="hostA",
    )


def test_invalid_ha_policies_and_settings_are_rejected(cluster, guest):
    refused(cluster, Status.NO_SUCH, ["nosuch"], "ha", "set", "nosuch", "--priority", "1")
    refused(cluster, Status.NO_SUCH, ["hostZ"], "whatif", "fail", "hostZ")
    refused(cluster, Status.USAGE, ["--priority", "256", "255"], "ha", "set", guest, "--priority", "256")
    refused(cluster, Status.USAGE, ["--ready", "port:10.0.0.5"], "ha", "set", guest, "--ready", "port:10.0.0.5")
    refused(cluster, Status.USAGE, ["--for", "25h", "30m"], "ha", "disarm", "--for", "25h")
    refused(cluster, Status.USAGE, ["fence-share", "101"], "cluster", "set", "fence-share=101")
    refused(cluster, Status.USAGE, ["colour", "fence-share"], "cluster", "set", "colour=red")


def test_fence_commands_guard_against_accidental_power_off(cluster, guest):
    refused(cluster, Status.NEEDS_FORCE, ["hostB", "--yes"], "fence", "run", "hostB")
    refused(cluster, Status.NEEDS_FORCE, ["hostB", "--yes"], "fence", "test", "hostB", "--really")
    refused(cluster, Status.NEEDS_FORCE, ["hostB", "--yes"], "fence", "confirm", "hostB")
    really = ["--really", "--yes"]
    refused(cluster, Status.CONSTRAINT, ["hostA", guest, "drain"], "fence", "test", "hostA", *really, host="hostB")
    refused(cluster, Status.CONSTRAINT, ["hostB", "another host"], "fence", "test", "hostB", *really, host="hostB")
    refused(cluster, Status.CONSTRAINT, ["hostB", "another host"], "fence", "run", "hostB", "--yes", host="hostB")
    refused(cluster, Status.CONSTRAINT, ["hostB", "watchdog", "host.yaml"], "fence", "set", "hostB", "watchdog")
    assert {cluster.host(name)["state"] for name in cluster.lab.hosts} == {"online"}


def test_cluster_apply_is_atomic(cluster, guest):
    """cluster export, changed, applied: a slip by its line, removals by --yes, a second time nothing."""

    def apply(text, *more, status=0, expected=()):
        cluster.put_file("hostA", "/run/cluster.yaml", text)
        done = cluster.ctl("cluster", "apply", "/run/cluster.yaml", *more, check=False, host="hostA")
        assert done.returncode == status, done.stderr
        for part in expected:
            assert part in done.stdout + done.stderr, done.stdout + done.stderr

    was = cluster.ctl("cluster", "export", host="hostA").stdout
    apply(was, expected=["nothing to change"])
    line = was.splitlines().index("settings:") + 2
    slip = was.replace("settings:\n", "settings:\n  balence: even\n")
    apply(slip, status=Status.BAD_DATA, expected=[f":{line}:3: ", "'balance'"])
    wanted = was.replace("balance: rules", "balance: pack").replace("priority: 100", "priority: 120")
    apply(wanted, "--dry-run", expected=["rules", "pack", f"domain {guest}: priority", "nothing was changed"])
    # The cluster has the last word, and the file's line is named; nothing of the rest is done.
    rule = "rules: {alone: {kind: apart, domains: [%s]}}" % guest
    apply(
        f"settings: {{balance: pack}}\n{rule}", status=Status.BAD_DATA, expected=["cluster.yaml:2:9: ", "two domains"]
    )
    assert "balance=rules" in cluster.ctl("cluster", "set").stdout
    apply(wanted, expected=["done; the cluster is at revision"])
    apply(wanted, expected=["nothing to change"])
    apply(was, status=Status.CONSTRAINT, expected=["was changed since this was exported"])
    apply("pools:", status=Status.NEEDS_FORCE, expected=["pool vms", "--yes"])
    apply(was.replace("revision:", "#"), expected=["done"])
    assert "balance=rules" in cluster.ctl("cluster", "set").stdout


def test_start_drain_and_balance_plans_work_offline_from_exported_state(cluster, config, guest):
    """The same answer from the file as from the cluster; and of a domain that is not there yet. Both look at what hosts
    use, which changes: so a question is asked until nothing did between the two."""
    file = ["--state", "/run/state.json", "--socket", "/nowhere"]
    new = config("planned", cluster.guest_config("planned", "10.80.0.92", disk=False))

    def are_alike(query):
        cluster.put_file("hostA", "/run/state.json", cluster.ctl("cluster", "export", "--state").stdout)
        result = cluster.ctl(*query, check=False, host="hostA")
        offline = cluster.ctl(*query, *file, check=False, host="hostA")
        print(result, offline)
        return (offline.returncode, offline.stdout) == (result.returncode, result.stdout)

    for query in (["plan", "start", guest], ["plan", "drain", "hostA"], ["plan", "balance"], ["plan", "start", new]):
        wait_until(f"'{' '.join(query)}' has one answer", lambda result=query: are_alike(result), 30)
    refused(cluster, Status.BAD_DATA, ["/run/planned.cfg:1:"], "plan", "drain", "hostA", "--state", new, host="hostA")


def test_error_names_missing_kernel(cluster, config):
    path = config("nokernel", 'name = "nokernel"\nmemory = 64\nkernel = "/boot/no-such-kernel"\n')
    done = cluster.ctl("create", path, "--host", "hostB", host="hostA", check=False)
    assert done.returncode != 0 and "/boot/no-such-kernel" in done.stderr, done.stderr
    cluster.ctl("undefine", "nokernel", check=False)


def test_create_fails_early_if_host_lacks_kernel_or_disk_file(cluster, config):
    """The cluster would choose a host, and the start would fail there."""
    kernel, _ = cluster.lab.guest_files()
    nokernel = config("lacks", 'name = "lacks"\nmemory = 64\nkernel = "/boot/no-such-kernel"\n')
    nodisk = config(
        "lacks2", f'name = "lacks"\nmemory = 64\nkernel = "{kernel}"\ndisk = ["/srv/no-such.img,raw,xvda,rw"]\n'
    )
    for path, lacks in (nokernel, "/boot/no-such-kernel"), (nodisk, "/srv/no-such.img"):
        refused(cluster, Status.BAD_DATA, [lacks, "on this host, hostA", "--host"], "create", path, host="hostA")
        refused(cluster, Status.BAD_DATA, [lacks], "create", "-N", path, host="hostA")
    assert "lacks" not in cluster.ctl("list", "-o", "name").stdout.split()


def test_host_passthrough_cpu_requires_kvm(cluster):
    """A file of libvirt that has host-passthrough, on hosts without KVM."""
    path = "/run/own.xml"
    cluster.put_file(
        "hostA",
        path,
        "<domain type='kvm'><name>own</name><memory unit='MiB'>64</memory><cpu mode='host-passthrough'/></domain>",
    )
    refused(cluster, Status.CONSTRAINT, ["<cpu mode='host-passthrough'>", "KVM"], "create", path, host="hostA")


def test_error_names_missing_disk(cluster, config):
    kernel, _ = cluster.lab.guest_files()
    text = f'name = "nodisk"\nmemory = 64\nkernel = "{kernel}"\ndisk = ["vms/not-made,raw,xvda,rw"]\n'
    refused(cluster, Status.NO_SUCH, ["not-made"], "create", config("nodisk", text), host="hostA")


def test_domain_larger_than_any_host_is_rejected(cluster, config):
    kernel, _ = cluster.lab.guest_files()
    text = f'name = "huge"\nmemory = 9000000\nkernel = "{kernel}"\n'
    refused(cluster, Status.CONSTRAINT, ["hostA", "hostB", "hostC"], "create", config("huge", text), host="hostA")
    assert cluster.domain("huge") is None


def test_migration_to_current_host_is_rejected(cluster, guest):
    refused(cluster, Status.CONSTRAINT, [guest, "hostA"], "migrate", guest, "hostA")


def test_volume_in_use_is_not_deleted(cluster, guest):
    refused(cluster, Status.CONSTRAINT, [guest], "vol", "delete", f"vms/{guest}", "--yes")


def test_second_writer_of_volume_is_rejected_naming_the_first(cluster, config, guest):
    kernel, _ = cluster.lab.guest_files()
    text = f'name = "second"\nmemory = 64\nkernel = "{kernel}"\ndisk = ["vms/{guest},raw,xvda,rw"]\n'
    refused(cluster, Status.CONSTRAINT, [guest], "create", config("second", text), host="hostA")


def test_plain_disk_file_allows_only_one_writer(cluster, config, guest):
    """It has no lease: the host that runs both knows them."""
    text = 'name = "{}"\ntype = "hvm"\nmemory = 64\nvif = []\nvnc = 0\ndisk = ["/run/holds.boot,raw,hda,rw"]\n'
    refused(
        cluster,
        Status.FAILED,
        ["/run/holds.boot", "for writing by domain 'holds'"],
        "create",
        config("thief", text.format("thief")),
        "--host",
        "hostA",
        host="hostA",
    )
    cluster.ctl("undefine", "thief")
    refused(
        cluster,
        Status.FAILED,
        ["/run/holds.boot", "for writing by domain 'holds'"],
        "block-attach",
        guest,
        "/run/holds.boot,raw,xvdc,rw",
    )


ODD = "/run/" + "x" * 150 + "/it's \"one\", ü=日本 $(reboot);`x`|&"


def test_kernel_and_disk_paths_may_contain_spaces_quotes_and_commas(cluster, guest):
    """Kernels, disks and CD-ROMs whose paths have spaces, quotes, commas, UTF-8 and 200 characters."""
    kernel, ramdisk = cluster.lab.guest_files()
    cluster.lab.exec("hostA", ["mkdir", "-p", ODD])
    for name, source in (
        ("k,1", kernel),
        ("r 2", ramdisk),
        ("disk'", "/run/holds.spare"),
        ("more\"", "/run/holds.spare"),
        ("a, disc", "/run/holds.disc"),
    ):
        cluster.lab.exec("hostA", ["cp", str(source), f"{ODD}/{name}"])
    quoted = ODD.replace('"', '\\"')
    cluster.put_file(
        "hostA",
        f"{ODD}/odd.cfg",
        f'''name = "odd"
type = "hvm"
memory = 128
vif = []
vnc = 0
kernel = "{quoted}/k,1"
ramdisk = "{quoted}/r 2"
disk = ["format=raw,vdev=xvda,target={quoted}/disk'", "vdev=hdc,devtype=cdrom,format=empty"]
''',
    )
    cluster.ctl("create", f"{ODD}/odd.cfg", "--host", "hostA", "--no-ha", host="hostA")
    cluster.ctl("block-attach", "odd", f'format=raw,vdev=xvdb,target={ODD}/more"')
    cluster.ctl("cd-insert", "odd", "hdc", f"{ODD}/a, disc")
    spec = cluster.domain("odd")["spec"]
    assert [disk["path"] for disk in spec["disks"]] == [f"{ODD}/disk'", f"{ODD}/a, disc", f'{ODD}/more"']
    assert spec["kernel"] == f"{ODD}/k,1"
    for form in ("xl", "xml", "json"):
        cluster.put_file("hostA", f"{ODD}/odd.{form}", cluster.ctl("export", "odd", "--format", form).stdout)
        again = json.loads(cluster.ctl("create", "--dryrun", f"{ODD}/odd.{form}", host="hostA").stdout)
        assert sorted(disk["path"] for disk in again["disks"]) == sorted(disk["path"] for disk in spec["disks"])
        assert (again["kernel"], again["ramdisk"]) == (spec["kernel"], spec["ramdisk"])
    cluster.ctl("destroy", "odd")


def test_unplug_refused_by_guest_fails_without_changes(cluster, sealed):
    """A drive that it has locked, a disk in use, memory that it needs: the answer says so, and all is as it was."""
    for name, why in (
        ("locks", "has locked the drive"),
        ("holds", "does not release it"),
        ("needs", "does not shrink to 64 MiB"),
    ):
        done = cluster.ctl("task", "watch", sealed[name], check=False)
        assert done.returncode != 0 and why in done.stderr, done
        domain = cluster.domain(name)
        assert (
            domain["state"] == "running"
            and len(domain["spec"]["disks"]) == 3
            and int(domain["spec"]["memory_bytes"]) == 128 << 20
        )


def test_rejected_commands_leave_guest_running(cluster, guest):
    """Runs last in this file: the domain that every refusal above was about is still the same boot."""
    assert cluster.domain(guest)["state"] == "running"
    assert not cluster.lab.observer.faults(cluster.guests[guest])
    boots = {tick.boot for tick in cluster.lab.observer.ticks(cluster.guests[guest])}
    assert len(boots) == 1


def test_clusterctl_reports_clusterd_not_running(cluster):
    cluster.lab.service("hostC", "stop", "clusterd")
    try:
        refused(cluster, Status.UNAVAILABLE, ["clusterd"], "list", host="hostC")
    finally:
        cluster.lab.service("hostC", "start", "clusterd")
        cluster.wait_online("hostC")


@pytest.mark.parametrize("socket", ["/run/gantry/ctl.sock", "/run/gantry/agent.sock"])
@pytest.mark.parametrize(
    "name,data",
    [
        ("garbage", b"GET / HTTP/1.1\r\n\r\n" * 100),
        ("oversized", b"Gy\x01\x01\xff\xff\xff\xff" + b"x" * 4096),
        ("truncated", b"Gy\x01\x01\x00\x00\x01\x00" + b"x" * 10),
        ("other version", b"Gy\x63\x01\x00\x00\x00\x04abcd"),
        ("empty message", b"Gy\x01\x01\x00\x00\x00\x00"),
    ],
)
def test_malformed_frame_does_not_affect_other_clients(cluster, socket, name, data):
    talk = (
        "import socket,sys\ns=socket.socket(socket.AF_UNIX)\ns.settimeout(30)\ns.connect(sys.argv[1])\n"
        "s.sendall(sys.stdin.buffer.read())\ns.shutdown(socket.SHUT_WR)\n"
        "try:\n  print(s.recv(4096))\nexcept OSError as e:\n  print(e)\n"
    )
    before = {s["name"]: s for s in cluster.lab.services("hostA").values()}
    done = subprocess.run(
        cluster.lab.enter_argv("hostA", ["/usr/bin/python3", "-c", talk, socket]),
        input=data,
        capture_output=True,
        timeout=60,
    )
    assert done.returncode == 0, done.stderr
    if name == "other version":
        assert b"protocol" in done.stdout, done.stdout
    after = {s["name"]: s for s in cluster.lab.services("hostA").values()}
    assert [before[n]["pid"] for n in ("clusterd", "gantry-agent")] == [
        after[n]["pid"] for n in ("clusterd", "gantry-agent")
    ]
    cluster.ctl("list", host="hostA")


def test_stalled_client_does_not_affect_other_clients(cluster):
    """Asks for the model again and again and never reads an answer."""
    talk = (
        "import socket,sys,time\ns=socket.socket(socket.AF_UNIX)\ns.settimeout(2)\ns.connect('/run/gantry/ctl.sock')\n"
        "m=b'\\x08\\x01\\x62\\x02\\x08\\x01'\nf=b'Gy\\x01\\x01'+len(m).to_bytes(4,'big')+m\n"
        "try:\n  for i in range(20000): s.sendall(f*50)\nexcept OSError as e:\n  print('dropped', e)\n"
    )
    hog = subprocess.Popen(cluster.lab.enter_argv("hostA", ["/usr/bin/python3", "-c", talk]), stdout=subprocess.PIPE)
    try:
        for _ in range(5):
            cluster.ctl("list", host="hostA", timeout=20)
        out, _ = hog.communicate(timeout=60)
        assert b"dropped" in out
    finally:
        hog.kill()
        hog.wait()
