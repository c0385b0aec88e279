"""A job on each of the pages Devices, Live update, Cluster links and Peer clusters."""

import itertools

import pytest
from steps import confirm, inspect, open_page, submit, submit_dialog

from lab.domains.test_devices import SYSFS
from lab.migration.test_cross_cluster import DIRECTORY, Site
from lab.support.labs import make_lab
from labkit.cluster import wait_until
from labkit.layout import host_address, link_address

NUMBERS = itertools.count(1)  # all ways share the lab
QEMU = "/run/lab/bin/qemu-system-x86_64"
INSTALL_QEMU = f"cp /usr/bin/qemu-system-x86_64 {QEMU}.new && mv {QEMU}.new {QEMU}"


@pytest.fixture(scope="module")
def sites():
    with make_lab("web-infrastructure", hosts=2) as lab:
        both = Site(lab, "north", "hostA"), Site(lab, "south", "hostB")
        # QEMU looks for its modules and firmware beside its own directory.
        lab.exec("hostA", ["sh", "-c", f"ln -s /usr/lib /usr/share /run/lab && {INSTALL_QEMU}"])
        for site in both:
            site.init()
            lab.exec(site.only, ["mkdir", DIRECTORY])
            site.ctl("pool", "create", site.name, f"dir:{DIRECTORY}")
        lab.exec("hostA", ["sh", "-c", SYSFS])
        yield both


@pytest.fixture(scope="module")
def cluster(sites):
    return sites[0]


def start(site, name, *lines):
    """The guest runs only its firmware."""
    site.put_file(site.only, "/run/new.cfg", "\n".join([f"name = '{name}'", "type = 'hvm'", "memory = 32", *lines, ""]))
    site.ctl("create", "/run/new.cfg")
    return name


def test_device_is_named_attached_and_detached(cluster, page, hand):
    name, row = start(cluster, f"licence{next(NUMBERS)}"), "[data-device=dongle]"
    cluster.ctl("destroy", name)
    open_page(hand, "Devices")
    submit_dialog(hand, "[data-address='1-2'] button", "Give a name", name="dongle")
    page.find(row, "hostA: 1 of 1 free")
    hand.click(f"{row} button", "Attach")
    hand.select("domain", name)
    submit(hand)
    cluster.ctl("start", name)
    assert cluster.json("usb-list", name)[0]["addresses"] == ["1-2"]
    page.find(row, "0 of 1 free")
    inspect(page)
    cluster.ctl("destroy", name)
    submit_dialog(hand, f"{row} button", "Detach")
    submit_dialog(hand, f"{row} button", "Delete")
    assert not cluster.json("usb-list", name) and not cluster.json("device", "list")


def test_live_update_replaces_outdated_qemu(cluster, page, hand):
    def qemu():
        return cluster.lab.exec("hostA", ["pgrep", "-f", f"^[^ ]*qemu-system.*{name}"]).stdout.split()

    name = start(cluster, f"db{next(NUMBERS)}", "gantry_live_update = 1")
    (old,) = qemu()
    open_page(hand, "Live update")
    page.find("[data-qemu=hostA]", "up to date")
    cluster.lab.exec("hostA", ["sh", "-c", INSTALL_QEMU])
    assert name in page.find("[data-qemu=hostA]", "outdated", timeout=60).text
    inspect(page)
    hand.click("[data-qemu=hostA] button", "Update")
    page.find("dialog td", "in place")
    submit(hand)
    page.find(f"[data-updated={name}]", "done", timeout=90)
    wait_until("the old QEMU has ended", lambda: old not in qemu(), 30)
    page.find("[data-qemu=hostA]", "up to date")
    inspect(page)
    cluster.ctl("destroy", name)


def test_link_is_added_and_removed(cluster, page, hand):
    address = link_address("hostA", 1)
    cluster.lab.set_addresses("hostA", host_address("hostA"), address)
    open_page(hand, "Cluster links")
    submit_dialog(hand, "main button", "Add a link", hostA=address)
    page.find("[data-links=hostA] td:nth-of-type(2) .state", "up", timeout=60)
    assert address in cluster.lab.exec("hostA", ["cat", "/etc/corosync/corosync.conf"]).stdout
    inspect(page)
    submit_dialog(hand, "button", "Remove link 1")
    wait_until("it is gone", lambda: len(cluster.host("hostA")["links"]) == 1, 60)


def test_domain_migrates_to_a_peer_and_back(sites, page, hand):
    north, south = sites
    name = f"web{next(NUMBERS)}"
    north.ctl("vol", "create", f"north/{name}", "4M", "--format", "raw")
    start(north, name, f"disk = ['north/{name},raw,xvda,rw']")
    token = south.ctl("peer", "allow", "north", "--pool", "south").stdout.strip()
    open_page(hand, "Peer clusters")
    submit_dialog(hand, "button", "Add a destination", name="south", addresses=host_address("hostB"), token=token)
    hand.click("[data-peer=south] button", "Migrate a domain")
    hand.select("domain", name)
    confirm(hand, text="Check")
    page.find("dialog .findings", "pool")
    hand.fill(storage="south")
    confirm(hand, text="Check")
    confirm(hand, text="Migrate")
    page.find("dialog [data-state=done]", timeout=120)
    assert south.domain(name)["state"] == "running"
    hand.click("dialog [aria-label=Close]")

    submit_dialog(hand, "button", "Allow a sender", name="south", pool="north")
    south.put_file("hostB", "/run/token", page.find("dialog code").text)
    confirm(hand, "dialog button", "Done")
    page.find("[data-peer=south]", "Sender")
    inspect(page)
    south.ctl("peer", "create", "north", host_address("hostA"), "--token-file", "/run/token")
    wait_until("its old volume is deleted", lambda: name not in north.ctl("vol", "list").stdout, 30)
    south.ctl("migrate", name, "--to-cluster", "north", "--storage", "north")
    north.ctl("destroy", name)
    submit_dialog(hand, "[data-peer=south] button", "Delete")
    assert not north.json("peer", "list")
    south.ctl("peer", "delete", "north")
