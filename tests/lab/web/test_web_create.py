"""The form for a new domain, with each source. The guests run only their firmware."""

import json
import subprocess

import pytest
from steps import confirm, inspect, submit

from lab.support import image_server
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

KEY = "ssh-ed25519 AAAA me"
SMALL = {"memory": "64", "size": "1"}
CREATE = "main button[type=submit]"


@pytest.fixture(scope="module")
def cluster(way):
    with make_lab("web-create", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.ctl("net", "create", "lan", "isolated:10.77.0.0/24")
        yield cluster


@pytest.fixture(scope="module")
def files(cluster, tmp_path_factory):
    directory = tmp_path_factory.mktemp("images")
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", directory / "cloud.qcow2", "2G"], check=True)
    subprocess.run(["xorriso", "-as", "mkisofs", "-quiet", "-o", directory / "setup.iso", __file__], check=True)
    (directory / "plain.img").write_bytes(b"\x55\xaa" * (1 << 19))
    with image_server.serving(cluster.lab, directory):
        yield directory


def open_form(hand, source, origin=None):
    hand.page.go("#/domains")
    hand.click("main a", "New domain")
    hand.click(f"[name=source][value={source}]")
    if origin:
        hand.click(f"[name=from][value={origin}]")


def spec_of(cluster, name):
    return json.loads(cluster.ctl("export", name, "--format", "json").stdout)


def volumes(cluster):
    """Their sizes in MiB."""
    return {volume["name"]: int(volume["size_bytes"]) >> 20 for volume in cluster.json("vol", "list")}


def create(cluster, hand, name):
    hand.fill(name=name)
    confirm(hand, CREATE)
    hand.page.find("h1", name, timeout=90)
    return spec_of(cluster, name)


def test_ui_creates_stopped_domain_from_upload_and_edits_its_cloud_init(cluster, page, hand, files):
    open_form(hand, "image", "upload")
    hand.choose_file(files / "plain.img")
    page.find(".create-notice", "nobody can log in")
    hand.fill(**SMALL)
    hand.select("firmware", "uefi")
    hand.fill(labels="tier=web")
    hand.click("summary", "Room to grow")
    hand.fill(maxmem="128", maxvcpus="4", keys=KEY)
    assert not page.find_visible(".create-notice")
    hand.click("summary", "user-data")
    hand.fill(address="10.77.0.9/24", gateway="10.77.0.1", userdata="a: b")
    hand.click("[name=start]")
    spec = create(cluster, hand, "up")
    assert (spec["firmware"], int(spec["max_memory_bytes"]), spec["max_vcpus"]) == ("uefi", 128 << 20, 4)
    assert (cluster.domain("up")["state"], cluster.domain("up")["labels"]) == ("stopped", ["tier=web"])
    assert volumes(cluster).items() >= {"plain": 1, "up": 1024}.items()
    assert spec["nics"][0]["ip"] == "10.77.0.9"

    hand.click("main button", "Actions")
    hand.click("[role=menuitem]", "Edit")
    hand.fill(maxvcpus="3")
    hand.click("dialog summary", "cloud-init")
    hand.fill(login="eva", address="10.77.0.8/24")
    submit(hand)
    spec = spec_of(cluster, "up")
    wanted = {"user": "eva", "ssh_keys": [KEY], "gateway": "10.77.0.1", "user_data": "#cloud-config\na: b"}
    assert {key: spec["cloud_init"][key] for key in wanted} == wanted and spec["max_vcpus"] == 3
    assert spec["nics"][0]["ip"] == "10.77.0.8"


def test_ui_keeps_entries_and_downloaded_image_after_failures(cluster, page, hand, files):
    before = volumes(cluster)
    open_form(hand, "image", "url")
    hand.fill(url=f"{image_server.HTTP}/stalls/cloud.qcow2", name="got", memory="8", size="1")
    hand.click(CREATE)
    page.find("main .refused", "too little")  # before the download, which would not end
    hand.fill(memory="64")
    hand.click(CREATE)
    page.find(".create-progress", "You can leave")
    confirm(hand, "main button", "Cancel task")
    page.find("main .refused", "cancelled")
    assert volumes(cluster) == before

    hand.fill(url=f"{image_server.HTTP}/cloud.qcow2")
    hand.click(CREATE)
    page.find("main .refused", "at least 2048 MiB", timeout=90)
    assert volumes(cluster) == {**before, "cloud": 2048} and not cluster.domain("got")
    confirm(hand, "button", "Use that image")
    hand.fill(size="3")
    assert int(create(cluster, hand, "got")["memory_bytes"]) == 64 << 20
    assert volumes(cluster) == {**before, "cloud": 2048, "got": 3072}
    cluster.ctl("destroy", "got")


def test_domain_with_iso_from_url_is_completed_after_page_is_closed(cluster, page, hand, files):
    open_form(hand, "iso", "url")
    hand.fill(url=f"{image_server.HTTP}/setup.iso", name="inst", **SMALL)
    inspect(page)
    files.joinpath("held").touch()
    hand.click(CREATE)
    page.find(".create-progress", "You can leave")
    page.driver.get("about:blank")
    assert not cluster.domain("inst")
    files.joinpath("held").unlink()
    wait_until("the domain exists", lambda: cluster.domain("inst"), 90)
    assert [disk["volume"] for disk in cluster.wait_state("inst", "running")["spec"]["disks"]] == ["inst", "setup.iso"]
    cluster.ctl("destroy", "inst")

    open_form(hand, "iso")
    hand.fill(**SMALL)
    hand.select("os", "windows")
    hand.click("[name=start]")
    spec = create(cluster, hand, "win")
    assert spec["tpm"] and [disk.get("volume", "") for disk in spec["disks"]] == ["win", "setup.iso", ""]


def test_ui_clones_template_and_imports_ova_with_cloud_init(cluster, page, hand, files):
    cluster.ctl("template", "create", "base", "--from", files / "cloud.qcow2", "--pool", "vms", "memory=48")
    open_form(hand, "template")
    hand.fill(size="3", keys=KEY)
    hand.click("[name=start]")
    spec = create(cluster, hand, "twin")
    assert (int(spec["memory_bytes"]), spec["cloud_init"]["ssh_keys"]) == (48 << 20, [KEY])
    assert volumes(cluster)["twin"] == 3072

    cluster.ctl("export", "twin", "--format", "ova", "--to", files / "twin.ova")
    open_form(hand, "import")
    hand.choose_file(files / "twin.ova")
    hand.fill(name="back", memory="80", labels="tier=old", keys=KEY)
    hand.click(CREATE, "Check")
    page.find(".outcome", "back: 80 MiB", timeout=90)
    confirm(hand, CREATE, "Import")
    hand.click("main a", "Open back")
    assert spec_of(cluster, "back")["cloud_init"]["ssh_keys"] == [KEY]
    page.find("[data-fact=Labels]", "tier=old")
