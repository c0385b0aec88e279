"""Tests the console where data is at stake: restores, replicas, conditions, and the confirmation of a loss."""

import random
from pathlib import Path

import pytest
from steps import TOO_WIDE, faults

from labkit.cluster import STORE, wait_until

MIB = 1 << 20
PAIR = "/var/lib/gantry/pair"
OWN = "/var/lib/gantry/own"
CONFIRMATION = "dialog:has([data-confirmation])"


@pytest.fixture(scope="module", autouse=True)
def storage(cluster, page):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", PAIR, OWN])
    cluster.ctl("pool", "create", "pair", f"dir:{PAIR}", "--replicas", "2")
    cluster.ctl("pool", "create", "own", f"dir:{OWN}")
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
    page.log_in("boss")


@pytest.fixture(autouse=True)
def fresh_page(page):
    page.go("")
    page.driver.refresh()


@pytest.fixture
def inspect(request, page):
    """Checks that everybody can use what is shown, and saves it as NAME.png if --pictures was given."""

    def check(name):
        if request.config.option.pictures:
            page.driver.save_screenshot(str(Path(request.config.option.pictures) / f"{name}.png"))
        assert not faults(page) and not page.driver.execute_script(TOO_WIDE)

    return check


def define(cluster, name, *disks, more=""):
    cluster.put_file("hostA", "/run/new.cfg", f"name = '{name}'\ntype = 'hvm'\nmemory = 64\ndisk = {[*disks]}\n{more}")
    cluster.ctl("create", "/run/new.cfg", "--no-start", host="hostA")


def overwrite(path, seed):
    data = random.Random(seed).randbytes(MIB)
    with open(path, "r+b") as image:
        image.write(data)
    return data


def disk_file(cluster, domain, index):
    return cluster.lab.store_path(f"{cluster.domain(domain)['spec']['disks'][index]['volume']}.raw")


def define_with_backup(cluster, name, vdevs):
    """Returns the contents of its disks."""
    for vdev in vdevs:
        cluster.ctl("vol", "create", f"vms/{name}-{vdev}", "1M", "--format", "raw")
    define(cluster, name, *(f"vms/{name}-{vdev},raw,{vdev},rw" for vdev in vdevs))
    contents = [overwrite(disk_file(cluster, name, i), name + vdev) for i, vdev in enumerate(vdevs)]
    cluster.ctl("backup", "create", name)
    return contents


def reply(page, message, button):
    page.find("[data-confirmation]", message)
    page.click(f"{CONFIRMATION} footer button", button)
    wait_until("the question is gone", lambda: not page.find_visible(CONFIRMATION), 30)


def test_ui_restores_one_disk_in_place(cluster, page, inspect):
    _, backed_up = define_with_backup(cluster, "db", ["xvda", "xvdb"])
    uuid = cluster.domain("db")["spec"]["uuid"]
    newer = [overwrite(disk_file(cluster, "db", i), i) for i in range(2)]
    former = disk_file(cluster, "db", 1)
    page.go("#/domain/db/backups")
    page.click(".backups button", "Restore")
    page.click("dialog [name=disk-xvda]")
    page.find("dialog .command", "--disk xvdb")
    inspect("restore")
    page.click("dialog button[type=submit]")
    page.find(".task-progress[data-state=done]", timeout=120)
    page.find("dialog .task-notes", "vms/db-xvdb")
    inspect("restored")
    assert cluster.domain("db")["spec"]["uuid"] == uuid
    assert [disk_file(cluster, "db", i).read_bytes() for i in range(2)] == [newer[0], backed_up]
    assert former.read_bytes() == newer[1]


def test_ui_deletes_last_backup_only_after_confirmation(cluster, page, inspect):
    define_with_backup(cluster, "last", ["xvda"])
    message = cluster.ctl("backup", "delete", "last@last", "--yes", check=False).stderr
    page.go("#/domain/last/backups")
    page.click(".backups button", "Delete")
    page.click("dialog button[type=submit]")
    assert page.find("[data-confirmation]").text in message
    inspect("confirmation")
    reply(page, "--force", "Cancel")
    page.find("dialog .refused", "nothing was changed")
    assert len(cluster.json("backup", "list", "last")) == 1
    page.click("dialog button[type=submit]")
    reply(page, "--force", "Yes")
    page.find(".backups", "No backups")


def test_ui_marks_damaged_backup_and_restores_the_rest(cluster, page, inspect):
    chunks = cluster.lab.store_path("backup/chunks")
    _, intact = define_with_backup(cluster, "hurt", ["xvda", "xvdb"])
    before = set(chunks.glob("*/*"))
    overwrite(disk_file(cluster, "hurt", 0), "lost")
    cluster.ctl("backup", "create", "hurt")
    (new,) = [chunk for chunk in set(chunks.glob("*/*")) - before if chunk.stat().st_size > MIB // 2]
    overwrite(new, "rot")
    page.go("#/domain/hurt/backups")
    page.click(".backups button", "Verify")
    assert "is damaged" in page.find(".note.done, .note.failed", timeout=60).text
    page.find(".backups tbody .refused", "damaged")
    inspect("damaged")
    page.go("#/backups")
    page.find("[data-repository=nas] [data-condition=repository-damaged]", "clusterctl backup verify")
    inspect("repository")
    page.go("#/domain/hurt/backups")
    page.find(".backups tbody .refused", "failed its last verification")
    page.click(".backups button", "Restore")
    page.click("dialog [value=beside]")
    page.click("dialog [name=skip_damaged]")
    page.click("dialog button[type=submit]")
    page.find(".task-progress[data-state=done]", timeout=120)
    page.find("dialog .task-notes", "xvda")
    assert [disk_file(cluster, "hurt-restored", i).read_bytes() for i in range(2)] == [bytes(MIB), intact]


def test_ui_verifies_repairs_and_promotes_replicas(cluster, page, inspect):
    cluster.ctl("vol", "create", "pair/data", "4M", "--format", "raw")
    row = "[data-volume='pair/data']"
    page.go("#/storage")
    volume = wait_until("it has two replicas", lambda: (v := shown_volume(cluster))["replica"] and v, 60)
    primary, secondary = volume["host"], volume["replica"]["host"]
    images = {host: cluster.lab.host_path(host, f"{PAIR}/data.raw") for host in (primary, secondary)}
    state = f"{row} [data-replica={secondary}]"
    page.find(state, "current", timeout=60)
    page.submit_dialog(f"{row} button", "Verify")

    def damage_secondary(seed):
        data = overwrite(images[secondary], seed)
        page.press(f"{row} button", "Verify")
        page.click("dialog button[type=submit]")
        page.find("dialog .refused", "differ", timeout=60)
        page.click("dialog [aria-label=Close]")
        page.find(state, "differs")
        return data

    damage_secondary(1)
    page.find(f"{row} [data-condition=replica-damaged]", "--repair")
    inspect("replicas")
    page.press(f"{row} button", "Verify")
    page.click("dialog [name=repair]")
    page.click("dialog button[type=submit]")
    page.find(state, "current", timeout=60)
    assert images[secondary].read_bytes()[:MIB] == bytes(MIB)

    kept = damage_secondary(2)
    page.press(f"{row} button", "Promote")
    page.fill(host=secondary)
    page.click("dialog button[type=submit]")
    reply(page, f"overwrites the one on {primary}", "Yes")
    wait_until("the other replica is overwritten", lambda: images[primary].read_bytes()[:MIB] == kept, 60)


def shown_volume(cluster):
    return next(volume for volume in cluster.json("vol", "list") if volume["pool"] == "pair")


def test_ui_replicates_promotes_undoes_and_deletes_asynchronous_replica(cluster, page, inspect):
    cluster.ctl("vol", "create", "own/app", "1M", "--host", "hostA")
    define(cluster, "app", "own/app,qcow2,xvda,rw")
    cluster.ctl("start", "app")
    panel = "[aria-label=Replication]"
    page.go("#/domain/app")
    page.submit_dialog(f"{panel} button", "Replicate", host="hostC", every="5s")
    page.find(panel, "would lose about the last", timeout=60)
    inspect("replication")
    cluster.ctl("destroy", "app")
    page.find("main .title", "stopped")
    page.press(f"{panel} button", "Promote")
    reply(page, "its disks on hostA", "Yes")
    page.find(f"{panel} dd", "on hostA, every 5s")
    page.press(f"{panel} button", "Undo promotion")
    reply(page, "returns to the disks on hostA", "Yes")
    page.find(f"{panel} dd", "on hostC, every 5s")
    cluster.ctl("start", "app")
    page.find(panel, "would lose about the last", timeout=60)
    cluster.ctl("destroy", "app")
    page.press(f"{panel} button", "Delete replica")
    page.click("dialog button[type=submit]")
    reply(page, "may be all that is left", "Yes")
    page.find(panel, "on one host only")
    assert not cluster.domain("app")["replica"]


def test_ui_resets_nvram_only_after_confirmation(cluster, page):
    cluster.ctl("vol", "create", "vms/efi", "1M")
    define(cluster, "efi", "vms/efi,qcow2,xvda,rw", more="firmware = 'uefi'\n")
    page.go("#/domain/efi")
    for button, state in (("Cancel", "unused"), ("Yes", "reset")):
        page.press(page.menu(), "Reset NVRAM")
        reply(page, "would lose its boot entries", button)
        wait_until("the action has ended", lambda: not page.find_visible(".note.busy"), 30)
        assert cluster.domain("efi")["nvram"] == state


def test_ui_sets_time_zone(cluster, page, inspect):
    page.go("#/settings")
    page.find("[data-setting=replica-verify-every] .muted", "replica")
    page.type("[name=time-zone]", "Europe/Berlin\n")
    page.find(".note.done", "time-zone=Europe/Berlin")
    inspect("settings")
    page.go("#/backups")
    page.find("[aria-label=Plans] h2", "Europe/Berlin")
