"""Does an administrator's jobs in the console, checks their effects in the cluster, and counts the clicks.

    pytest tests/lab/web/test_web_jobs.py --long                                  two ways; each gets a lab
    pytest tests/lab/web/test_web_jobs.py --long --all-ways -k mouse-390-dark     any of the eight
    pytest tests/lab/web/test_web_jobs.py --long --pictures docs/pictures
"""

import contextlib
import itertools
import os
import subprocess
from pathlib import Path

import pytest
from hands import Keyboard, Mouse
from test_web_admin import TOO_WIDE

from labkit import Lab
from labkit.cluster import STORE, Cluster, wait_until

pytestmark = pytest.mark.long

MANUAL = Path(__file__).resolve().parents[3] / "docs/admin/console.md"
PASSWORD = "not-a-secret"
HANDS = {"mouse": Mouse, "keyboard": Keyboard}
HEIGHTS = {1440: 900, 390: 844}
WAYS = [("mouse", 1440, "light"), ("keyboard", 390, "dark")]
SUBMIT = "dialog button[type=submit]"


def pytest_generate_tests(metafunc):
    ways = list(itertools.product(HANDS, HEIGHTS, ("light", "dark"))) if metafunc.config.option.all_ways else WAYS
    metafunc.parametrize("way", ways, ids=lambda way: "-".join(map(str, way)), scope="module")


@pytest.fixture(scope="module")
def cluster(way):
    """web1 runs Linux, and app1 to app3 only their firmware. There is a template and a network."""
    with Lab(f"test-web-jobs-{os.getpid()}", hosts=3, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("net", "add", "lan", "isolated:10.77.0.0/24")
        cluster.add_guest("web1", host="hostA", volume_format="qcow2", memory=128, mb=32, rate=2)
        define(cluster, "mould")
        cluster.ctl("template", "create", "linux", "--from", "mould")
        cluster.ctl("clone", "linux", "app[1-3]")
        yield cluster


def define(cluster, name):
    cluster.ctl("vol", "create", f"vms/{name}", "8M", "--format", "qcow2")
    config = f"name = '{name}'\ntype = 'hvm'\nmemory = 32\nvnc = 1\ndisk = ['vms/{name},qcow2,xvda,rw']\n"
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    cluster.ctl("create", f"/run/{name}.cfg", "--no-start", host="hostA")


def names(cluster, *command):
    return [one["name"] for one in cluster.json(*command)]


def put_on(cluster, host, *domains):
    for name in domains:
        if cluster.domain(name)["host"] != host:
            cluster.ctl("migrate", name, host)


@pytest.fixture(scope="module")
def hand(page, way):
    kind, width, theme = way
    size = {"width": width, "height": HEIGHTS[width], "deviceScaleFactor": 1, "mobile": False}
    scheme = {"name": "prefers-color-scheme", "value": theme}
    page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
    page.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})
    page.log_in("boss")
    return HANDS[kind](page)


@pytest.fixture
def job(page, hand):
    """`with job(...)` goes to the page Cluster, or to that of a domain, and counts the clicks from there.

    proxmox: the clicks that Proxmox VE 8 needs, from memory. The manual has to show the console's number.
    """

    @contextlib.contextmanager
    def count(title, proxmox=None, domain=None):
        if page.look("dialog"):
            hand.click("dialog [aria-label=Close]")
        hand.click(".top nav a", "Cluster")
        page.find(".summary")
        if domain:
            hand.click(f"[data-domain={domain}]")
        hand.clicks = 0
        yield
        assert not page.driver.execute_script(TOO_WIDE)
        assert proxmox is None or hand.clicks <= proxmox
        row = f"| {title}{' (*)' if domain else ''} | {hand.clicks} |"
        assert row in MANUAL.read_text().splitlines(), f"{MANUAL.name} lacks {row}"

    return count


@pytest.fixture
def picture(request, page, way):
    """Saves the page as NAME.png, if --pictures was given and the window has this width."""

    def save(name, width=1440):
        folder = request.config.option.pictures
        if folder and way[1] == width:
            wait_until("the notifications have gone", lambda: not page.look(".note"), 30)
            assert page.driver.save_screenshot(f"{folder}/{name}.png")

    return save


def submit(hand):
    """Confirms the dialog, and waits until its action has succeeded."""
    hand.click(SUBMIT)
    wait_until("the action has ended", lambda: hand.page.look("dialog .refused") or not hand.page.look("dialog"), 90)
    assert not hand.page.look("dialog .refused"), hand.page.find("dialog .refused").text


def test_log_in(page, hand, job):
    with job("log in"):
        hand.click("button", "Log out")
        hand.clicks = 0
        hand.fill(user="boss", password=PASSWORD)
        hand.click("button", "Log in")
        page.find(".user", "boss")


def test_see_whether_all_is_well(cluster, page, job, picture):
    with job("see whether all is well", proxmox=1):
        page.find("h1", "No problems")
        picture("phone", 390)
        cluster.ctl("fence", "remove", "hostC")
        page.find("[aria-label=Problems]", "hostC")
        assert "No problems" not in page.find("h1").text
    cluster.ctl("fence", "set", "hostC", "fence_lab", f"ip={STORE}", "ipport=6230", "plug=hostC")


def test_create_from_a_template(cluster, page, hand, job):
    with job("create a domain from a template", proxmox=4):
        hand.click(".top nav a", "Domains")
        hand.click("a", "New domain")
        hand.fill(name="mail")
        hand.click("button", "Create and start")
        page.find("h1", "mail", timeout=60)
    cluster.wait_state("mail", "running")


def test_install_from_an_iso_image(cluster, page, hand, job, tmp_path):
    iso = tmp_path / "setup.iso"
    subprocess.run(["xorriso", "-as", "mkisofs", "-quiet", "-o", iso, __file__], check=True)
    with job("upload an ISO image and create a domain with it", proxmox=10):
        hand.click(".top nav a", "Domains")
        hand.click("a", "New domain")
        hand.click(".tabs a", "From an ISO image")
        hand.click("button", "Upload an image")
        hand.choose_file(iso)
        page.find("dialog .command", "--pool vms --name setup.iso")
        submit(hand)
        page.find("[name=disc]", "vms/setup.iso")
        hand.fill(name="git", memory="32", vcpus="1", size="1")
        hand.click("button", "Create and start")
        page.find(".remote .state", "connected", timeout=60)
    spec = cluster.wait_state("git", "running")["spec"]
    assert [disk["volume"] for disk in spec["disks"]] == ["git-xvda", "setup.iso"]
    assert [nic["bridge"] for nic in spec["nics"]] == ["lan"]


def test_type_at_the_console(page, hand, job):
    def answered():
        hand.keys("status\n")
        return page.look(".xterm-rows", "STATUS boot=")

    with job("open the serial console", proxmox=2):
        hand.click("[data-domain=web1]")
        hand.click(".tabs a", "Console")
        page.find(".remote .state", "connected")
        wait_until("the guest answers", answered, 60, 2)


def test_see_the_screen(page, hand, job):
    has_text = """
    const canvas = document.querySelector(".screen canvas");
    const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width || 1, canvas.height || 1);
    return data.some((value, i) => i % 4 < 3 && value > 0);
    """
    with job("open the screen", proxmox=2):
        hand.click("[data-domain=app1]")
        hand.click(".tabs a", "Screen")
        page.find(".remote .state", "connected")
        wait_until("the firmware's text is there", lambda: page.driver.execute_script(has_text), 60)


def test_add_a_disk_and_a_card(cluster, page, hand, job):
    with job("add a disk", proxmox=4):
        hand.click("[data-domain=web1]")
        page.find("[data-disk=xvda]", "MiB")
        hand.click("button", "Add disk")
        hand.fill(size="1")
        submit(hand)
        page.find("[data-disk=xvdb]", "1 GiB")
    with job("add a network card", proxmox=4):
        hand.click("[data-domain=web1]")
        hand.click("button", "Add card")
        page.find("dialog .command", "bridge=lan")
        submit(hand)
        page.find("[data-card]", "lan")
    spec = cluster.domain("web1")["spec"]
    assert (spec["disks"][-1]["volume"], spec["nics"][-1]["bridge"]) == ("web1-xvdb", "lan")


def test_take_a_snapshot_and_revert_to_it(cluster, page, hand, job):
    with job("take a snapshot with memory", proxmox=3):
        hand.click("[data-domain=app1]")
        hand.type("[aria-label='Name of the new snapshot']", "before")
        hand.click("[aria-label=Snapshots] [type=checkbox]")
        hand.click("button", "Create snapshot")
        page.find("[aria-label=Snapshots] tr", "disks and memory", timeout=90)
    assert "before" in cluster.ctl("snapshot", "list", "app1").stdout
    cluster.ctl("destroy", "app1")
    with job("revert to a snapshot", proxmox=2, domain="app1"):
        hand.click("[aria-label=Snapshots] button", "Revert")
        hand.click("dialog button.danger", "Revert")
        cluster.wait_state("app1", "running")  # with the memory of the snapshot


def test_clone_and_delete(cluster, page, hand, job):
    define(cluster, "old")
    with job("clone a stopped domain", proxmox=3):
        hand.click("[data-domain=old]")
        hand.click("button", "Clone")
        hand.fill(name="twin")
        submit(hand)
        page.find("h1", "twin")
    assert cluster.domain("twin")["spec"]["disks"][0]["volume"] in set(names(cluster, "vol", "list")) - {"old"}
    with job("delete a stopped domain with its volumes", proxmox=3, domain="old"):
        hand.click("[role=toolbar] button", "Delete")
        hand.click("dialog [name=volumes]")
        submit(hand)
        wait_until("its volume is deleted", lambda: "old" not in names(cluster, "vol", "list"), 60)
    assert not cluster.domain("old")


def test_migrate(cluster, page, hand, job, picture):
    source = cluster.domain("web1")["host"]
    cluster.ctl("cluster", "set", "migration-bandwidth=24M")  # so that there is something to draw
    with job("migrate a domain", proxmox=3):
        hand.click("[data-domain=web1]")
        hand.click("button", "Migrate")
        hand.click("dialog button.primary", "Migrate")
        page.find(".migration[data-state=done]", timeout=90)
        picture("migration")
    cluster.ctl("cluster", "set", "migration-bandwidth=0")
    assert cluster.wait_state("web1", "running")["host"] != source


def test_maintain_a_host(cluster, page, hand, job):
    row = ".hosts tr:nth-child(2)"
    put_on(cluster, "hostB", "app2")
    with job("drain a host for maintenance"):
        hand.click(".top nav a", "Maintenance")
        hand.click(f"{row} button", "Maintenance")
        hand.click("dialog button", "Drain hostB")
        page.find(f"{row} .state", "maintenance", timeout=120)
    assert cluster.wait_state("app2", "running")["host"] != "hostB"
    with job("end the maintenance"):
        hand.click(".top nav a", "Maintenance")
        hand.click(f"{row} button", "End maintenance")
        cluster.wait_state("app2", "running", host="hostB")
    wait_until("all domains are back", lambda: not cluster.json("task", "list", "--running"), 90)


def test_ask_what_if_a_host_fails(cluster, page, hand, job):
    host = cluster.domain("app1")["host"]
    with job("see what happens if a host fails"):
        hand.click(".top nav a", "What if")
        hand.click("[aria-label='Failed hosts'] button", host)
        assert f"from {host}" in page.find(".host:not([aria-label='Stay down']) .chip", "app1").text


def test_pause_many(cluster, page, hand, job):
    with job("pause many domains"):
        hand.click(".top nav a", "Domains")
        hand.type("[type=search]", "app*")
        page.find(".title [role=status]", "3 of")
        hand.click("[aria-label='Select all']")
        hand.click("[role=toolbar] button", "Pause")
        hand.click(SUBMIT)
        page.find("dialog", "3 of 3 done", timeout=60)
    paused = [domain["name"] for domain in cluster.json("list") if domain["state"] == "paused"]
    assert sorted(paused) == ["app1", "app2", "app3"]
    for name in paused:
        cluster.ctl("unpause", name)


def test_add_a_pool_and_a_network(cluster, page, hand, job):
    cluster.lab.store_path("more").mkdir()
    with job("add a pool"):
        hand.click(".top nav a", "Storage")
        hand.click("button", "New pool")
        hand.fill(name="more", nfs=f"{STORE}/pool/more")
        submit(hand)
        page.find("[data-pool=more] .good")
    with job("add a network"):
        hand.click(".top nav a", "Networks")
        hand.click("button", "New network")
        hand.fill(name="test")
        hand.select("type", "isolated")
        submit(hand)
        page.find("[data-network=test]", "isolated")
    assert "more" in names(cluster, "pool", "list") and "test" in names(cluster, "net", "list")


def test_add_a_user(cluster, page, hand, job):
    with job("create a user and grant a role"):
        hand.click(".top nav a", "Users")
        hand.click("button", "New user")
        hand.fill(name="otto", password=PASSWORD)
        submit(hand)
        hand.click("[data-user=otto] button", "Grant")
        hand.select("role", "operator")
        submit(hand)
        page.find("[data-user=otto]", "operator")
    assert any("otto" in line and "operator" in line for line in cluster.ctl("user", "list").stdout.splitlines())


def test_back_up_and_restore(cluster, page, hand, job):
    cluster.lab.store_path("backup").mkdir()
    with job("add a repository for backups"):
        hand.click(".top nav a", "Backups")
        hand.click("button", "Add a repository")
        hand.fill(name="nas", place=f"{STORE}/pool/backup")
        hand.click("dialog [name=kept]")
        submit(hand)
        page.find("[data-repository=nas]")
    with job("back up a domain"):
        hand.click("[data-domain=app1]")
        hand.click(".tabs a", "Backups")
        hand.click("button", "Back up now")
        page.find(".backups button", "Restore", timeout=120)
    with job("restore a domain"):
        hand.click("[data-domain=app1]")
        hand.click(".tabs a", "Backups")
        hand.click(".backups button", "Restore")
        hand.click("dialog button.primary", "Restore")
        page.find("dialog .task-progress[data-state=done]", timeout=120)
    assert cluster.domain("app1-restored")["state"] == "stopped"


def test_see_graphs(page, hand, job):
    with job("see the graphs of a domain"):
        hand.click("[data-domain=web1]")
        hand.click(".tabs a", "Usage")
        page.find("[aria-label='Memory of web1 over time'] canvas", timeout=90)


def test_find_who_did_it(cluster, page, hand, job):
    token = cluster.ctl("token", "create", "script", "--user", "boss").stdout.strip()
    cluster.lab.exec("hostA", ["env", f"GANTRY_TOKEN={token}", "clusterctl", "destroy", "app3"])
    with job("find out who did something"):
        hand.click(".top nav a", "Audit")
        hand.fill(object="app3")
        entry = page.find("[data-action=domain_destroy]", "app3").text
        assert "boss" in entry and "token script" in entry


def test_understand_a_failure(cluster, page, hand, job, picture):
    put_on(cluster, "hostB", "web1")
    lost = [domain["name"] for domain in cluster.json("list") if domain.get("host") == "hostB"]
    with job("see what happened after a host has failed"):
        cluster.lab.kill("hostB")
        page.find("[data-host=hostB] h2", "dead", timeout=90)
        for name in lost:
            page.find(f"[data-host]:not([data-host=hostB]) [data-domain={name}] .good", timeout=90)
        picture("cluster")
        hand.click(".top nav a", "Timeline")
        incident = page.find(".incident", "restarted within").text
        assert "hostB failed" in incident and f"{len(lost)} domain" in incident
        picture("timeline")
    assert all(cluster.domain(name)["state"] == "running" for name in lost)
