"""Tests what a newcomer types: create without a file, show and status."""

import re
import shlex

import pytest

from labkit.cluster import POOL, STORE, wait_until
from labkit.codes import Status, assert_refused

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA anna\n"
TERMINAL_ROWS = 24


@pytest.fixture(scope="module")
def ctl(cluster):
    """Returns a function that runs a command line on hostA. The cluster has a network, an image and a template."""

    def run(line):
        text = cluster.ctl(*shlex.split(line), host="hostA").stdout
        print(f"$ {line}\n{text}")
        return text

    cluster.put_file("hostA", "/run/key.pub", KEY)
    cluster.put_file("hostA", "/run/setup.iso", ("\0" * 32769 + "CD001").ljust(65536, "\0"))
    cluster.lab.exec("hostA", ["qemu-img", "create", "-f", "qcow2", "/run/cloud.qcow2", "4M"])
    run("net create lan nat:10.5.0.0/24")
    run(f"vol create {POOL}/base 4M")
    run(f"template create tiny --from /run/cloud.qcow2 --pool {POOL} memory=64")
    return run


def assert_fields(text, **fields):
    for label, pattern in fields.items():
        assert re.search(rf"^{label.replace('_', ' ')}: +{pattern}", text, re.MULTILINE), (label, text)


def test_create_from_image_file_prints_how_to_log_in_and_keeps_the_image(cluster, ctl):
    printed = ctl(
        "create web1 --image /run/cloud.qcow2 --memory 64M --max-memory 1G --vcpus 1 --max-vcpus 4 --disk 16M "
        "--ssh-key /run/key.pub --user anna --label tier=web --no-start"
    )
    address = re.search(r"ssh -J root@host\w anna@(10\.5\.0\.\d+)$", printed, re.MULTILINE)[1]
    assert_fields(
        ctl("show web1"), Addresses=address, Memory="64 MiB, can grow to 1 GiB", vCPUs="1, can grow to 4",
        Disks="xvda: .*, 16 MiB", Networks="lan, ", Labels="tier=web", Last_backup="never", Rule_sets="none",
    )  # fmt: skip
    ctl(f"create web2 --image {POOL}/cloud --network none --no-ha --no-start")
    shown = ctl("show web2")
    assert_fields(shown, Memory="2 GiB$", Disks="xvda: .*, 4 MiB", HA="off")
    assert "Networks" not in shown


def test_second_import_of_an_image_leads_to_the_kept_one(cluster, ctl):
    cluster.lab.exec("hostA", ["cp", "/run/cloud.qcow2", "/run/base.qcow2"])
    # With --no-wait only a refusal before the upload and the task is seen.
    for option in ("--dry-run", "--no-wait"):
        line = f"create web3 --image /run/base.qcow2 --no-start {option}"
        assert_refused(cluster.ctl(*line.split(), host="hostA", check=False), Status.EXISTS, f"--image {POOL}/base")


def test_tenant_uploads_to_the_only_pool_but_may_not_download(cluster, ctl):
    ctl(f"project create web --pools {POOL} --networks lan")
    ctl("user create tom --no-password")
    ctl("grant tom admin --project web")
    token = ctl("token create tom --user tom").strip()
    create = ["env", f"GANTRY_TOKEN={token}", "clusterctl", "create", "own1", "--no-start", "--image"]
    refused = cluster.lab.exec("hostA", [*create, "https://127.0.0.1:9/a.qcow2", "--dry-run"], check=False)
    assert_refused(refused, Status.PERMISSION, "'download'")
    cluster.lab.exec("hostA", ["cp", "/run/cloud.qcow2", "/run/own.qcow2"])
    cluster.lab.exec("hostA", [*create, "/run/own.qcow2"])
    assert_fields(ctl("show own1"), Disks=f"xvda: {POOL}/own1", Networks="lan, ")


def test_create_takes_the_format_of_an_undetectable_image(cluster, ctl):
    cluster.lab.exec("hostA", ["truncate", "-s", "2M", "/run/plain.img"])
    ctl("create raw1 --image /run/plain.img --format raw --no-start")
    assert_fields(ctl("show raw1"), Disks="xvda: .*, 2 MiB")


def test_uploaded_image_goes_to_the_only_pool(cluster, ctl):
    """clusterd does not see the /tmp of its clients, so they upload the file."""
    script = (
        "d=$(mktemp -dp /tmp); trap 'rm -r $d' EXIT; cp /run/cloud.qcow2 $d/sent.qcow2; "
        "clusterctl create sent1 --image $d/sent.qcow2 --no-start"
    )
    cluster.lab.exec("hostA", ["sh", "-ec", script])
    assert_fields(ctl("show sent1"), Disks=f"xvda: {POOL}/sent1")


def test_export_has_the_format_of_its_suffix(cluster, ctl):
    for suffix, kind in {"raw": "raw", "vhd": "vpc", "out": "qcow2"}.items():
        ctl(f"vol export {POOL}/base /run/base.{suffix}")
        assert f"file format: {kind}" in cluster.lab.exec("hostA", ["qemu-img", "info", f"/run/base.{suffix}"]).stdout


def test_shutdown_of_a_guest_without_a_system_names_destroy(cluster, ctl):
    ctl("create deaf --disk 1M --memory 64M --vcpus 1")
    assert "clusterctl destroy deaf" in cluster.ctl("shutdown", "deaf", "--timeout", "3", check=False).stderr
    ctl("destroy deaf")


def test_wildcard_leads_to_ranges(cluster):
    assert "web[1-10]" in cluster.ctl("start", "c*", check=False).stderr


def test_restore_without_a_saved_image_leads_to_backups(cluster):
    assert_refused(cluster.ctl("restore", "x@last", check=False), Status.NO_SUCH, "--backup x@last")


def test_create_from_template_overrides_only_what_is_given(ctl):
    ctl(f"create app[1-2] --template tiny --pool {POOL} --memory 2G --disk 20M --network lan --user anna --no-start")
    assert re.findall(r"^Name: +(.*)", ctl("show app[1-2]"), re.MULTILINE) == ["app1", "app2"]
    shown = ctl("show app2")
    assert_fields(shown, Memory="2 GiB$", vCPUs="1$", Disks="xvda: .*, 20 MiB", Networks="lan, ")
    assert "user anna" in shown


def test_create_from_iso_has_an_empty_disk_and_a_display(cluster, ctl):
    assert "clusterctl vnc new1" in ctl("create new1 --iso /run/setup.iso --firmware uefi --disk 8M --no-start")
    shown = ctl("show new1")
    assert_fields(shown, Boot="firmware uefi", Disks="xvda: .*, 8 MiB")
    assert f"{POOL}/setup.iso" in shown and cluster.domain("new1")["spec"]["displays"]


def test_dry_run_creates_nothing(ctl):
    before = ctl("list -o name"), ctl("vol list -o name")
    for source in ("--template tiny", f"--image {POOL}/base", "--image https://127.0.0.1:9/a.qcow2", "--disk 1M"):
        assert "would be created" in ctl(f"create dry {source} --memory 64M --dry-run")
    windows = ctl("create dry --disk 1M os=windows --no-start --dry-run")
    assert "Secure Boot, TPM" in windows and "hdd: empty" in windows
    assert (ctl("list -o name"), ctl("vol list -o name")) == before


@pytest.mark.parametrize(
    "line, status, remedy",
    [
        ("x", Status.USAGE, "add --image"),
        ("x --memory 1G", Status.USAGE, "add --image"),
        ("x --disk 1G --memory 2", Status.USAGE, "512M or 2G"),
        ("x[1-2] --disk 1G", Status.USAGE, "needs --template"),
        ("x y --disk 1G", Status.USAGE, "web[1-20]"),
        ("/run/key.pub --memory 1G", Status.USAGE, "memory=2048"),
        ("x --template tiny --iso a", Status.USAGE, "exclude each other"),
        ("x --template tiny --pool other", Status.CONSTRAINT, "vol move"),
        ("x --template tiny --host hostB", Status.USAGE, "--host to 'clusterctl start x'"),
        ("x --image /run/setup.iso", Status.USAGE, "with --iso"),
        ("x --disk 1G --format raw", Status.USAGE, "only for --image"),
        ("x --image gone.qcow2", Status.NO_SUCH, "POOL/NAME"),
        ("x --disk 1G --network wan", Status.NO_SUCH, "net list"),
    ],
)
def test_mistake_in_create_is_refused_with_its_remedy(cluster, ctl, line, status, remedy):
    assert_refused(cluster.ctl("create", *line.split(), host="hostA", check=False), status, remedy)


def test_show_has_no_raw_numbers_or_empty_fields(cluster, ctl):
    cluster.lab.store_path("nas").mkdir()
    for line in (
        f"create db1 --image {POOL}/base --no-start",
        f"repo create nas nfs://{STORE}/pool/nas --key-file /run/nas.key",
        "backup create db1 --to nas", "backup-plan set night --for db1 --at 02:00 --to nas", "snapshot create db1 s",
        "objective set db1 --rpo 24h --rto 15m", "fw add db in tcp/5432 from any", "fw use db --for db1",
        "user create anna --no-password", "grant anna viewer", "token create t --user anna", "project create shop",
        "rule create near hosts hostA --for db1", "notify create chat https://127.0.0.1:9/a",
        "device create dongle usb:1234:0001", f"peer allow south --pool {POOL}",
    ):  # fmt: skip
        ctl(line)
    shown = ctl("show db1")
    assert_fields(shown, Last_backup=r"20\d\d-.*, in nas", Backup_plans="night", Rule_sets="db$", Snapshots="s$")
    assert len(shown.splitlines()) < TERMINAL_ROWS
    for noun, name in {
        "": "db1", "host": "hostA", "pool": POOL, "vol": f"{POOL}/base", "net": "lan", "template": "tiny", "task": "1",
        "repo": "nas", "backup": "db1@last", "backup-plan": "night", "snapshot": "db1 s", "objective": "db1",
        "user": "anna", "role": "viewer", "token": "t", "project": "shop", "rule": "near", "notify": "chat",
        "fence": "hostB", "cert": "ca", "oidc": "", "device": "dongle", "peer": "south",
    }.items():  # fmt: skip
        shown = ctl(f"{noun} show {name}")
        assert shown and not re.search(r"_bytes|_ms|\s\d{7,}\s|null|\[\]|''|false", shown), shown
    assert_fields(ctl("backup-plan show night"), At=".*02:00")
    assert "memory_bytes: 2147483648" in ctl("show db1 -o yaml")
    ctl("notify delete chat")


def test_status_reports_a_failover_and_a_lost_quorum(cluster, ctl):
    ctl(f"create ha1 --image {POOL}/base --memory 64M --vcpus 1 --host hostC")
    assert_fields(ctl("status"), Hosts="3 online", Next_failure="If any one host fails", To_do="Add a second link")
    cluster.lab.kill("hostC")
    wait_until("ha1 is back", lambda: "ha1 was running again" in cluster.ctl("status", host="hostA").stdout, 90, 1)
    shown = ctl("status")
    assert_fields(shown, Now="hostC is down, but every", Last_incident="hostC failed at 20", Next_failure=".*quorum")
    assert len(shown.splitlines()) < TERMINAL_ROWS
    assert "not online" in ctl("host return hostC")
    cluster.lab.kill("hostB")
    wait_until("hostA has no quorum", lambda: "no quorum" in cluster.cluster_status("hostA")["log_state"], 60, 1)
    assert_fields(ctl("status"), Now="hostA has no quorum")
    assert_refused(cluster.ctl("status", "--committed", host="hostA", check=False), Status.NO_QUORUM, "no quorum")
    cluster.switch_on()
