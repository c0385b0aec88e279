"""A newcomer's first job, only in the console: from a cluster without pool or network to an SSH login."""

import pytest
from steps import confirm, inspect, open_page, submit_dialog

from lab.support import cloud_guest, image_server
from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster


@pytest.fixture(scope="session")
def image(tmp_path_factory):
    path = tmp_path_factory.mktemp("debian") / "debian-12.qcow2"
    cloud_guest.bootable(cloud_guest.image(path.parent), path)
    return path


@pytest.fixture(scope="module")
def cluster(way):
    with make_lab("web-first", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        yield cluster


def test_ui_leads_from_empty_cluster_to_ssh_login(image, cluster, page, hand, tmp_path):
    def create_and_log_in(name, gib):
        hand.fill(name=name, memory="512", vcpus="1", size=str(gib))
        confirm(hand, "button", "Create and start")
        page.find("h1", name, timeout=600)
        address = cluster.domain(name)["spec"]["nics"][0]["ip"]
        page.find("main", address)
        identity = cloud_guest.wait_identity(cluster, address, key, host="hostA")
        done = cloud_guest.ssh(cluster, address, key, "mkdir mark && sync && cat /sys/block/vda/size", "hostA")
        assert (identity["name"], done.stdout.strip()) == (name, str(gib << 21)), done.stderr
        cluster.ctl("destroy", name)
        return identity["host_key"]

    key = cloud_guest.new_key(tmp_path / "key")
    open_page(hand, "Domains")
    hand.click("main a", "New domain")
    page.find(".create-notice", "pool")
    inspect(page)
    submit_dialog(hand, "main button", "New pool", name="vms", nfs=f"{STORE}:/pool")
    submit_dialog(hand, "main button", "New network", name="lan")
    page.find("[name=network]", "lan")
    with image_server.serving(cluster.lab, image.parent):
        hand.fill(url=f"{image_server.HTTP}/{image.name}", keys=key.with_suffix(".pub").read_text().strip())
        first = create_and_log_in("web1", 2)

    # The form offers the image and the key again.
    open_page(hand, "Domains")
    hand.click("main a", "New domain")
    page.find("[name=image]", "vms/debian-12")
    assert create_and_log_in("web2", 3) != first
