"""Does an administrator's jobs in the console, checks their effects in the cluster, and counts the clicks.

    pytest tests/lab/web/test_web_jobs.py                                  two ways; each gets a lab
    pytest tests/lab/web/test_web_jobs.py --all-ways -k mouse-390-light    any of the eight
    pytest tests/lab/web/test_web_jobs.py --pictures docs/pictures

docs/admin/console-clicks.md has the counts, and those of Proxmox VE.
"""

import contextlib
import json
import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from steps import confirm, inspect, open_menu, open_page, submit, submit_dialog

from labkit import Lab
from labkit.cluster import STORE, Cluster, wait_until

MANUAL = Path(__file__).resolve().parents[3] / "docs/admin/console-clicks.md"
PASSWORD = "not-a-secret"


def manual():
    """Returns the rows of the tables by job: our clicks, those of Proxmox VE or None, and its path."""
    rows = re.findall(r"^\| (.+?) \| (\d+) \| (\d+|–) \| (.*) \|$", MANUAL.read_text(), re.M)
    return {title: (int(ours), None if theirs == "–" else int(theirs), path) for title, ours, theirs, path in rows}


def test_documented_workflows_take_no_more_clicks_than_in_proxmox():
    compared = {title: row for title, row in manual().items() if row[1] is not None}
    assert set(manual()) == set(re.findall(r' job\("(.+?)"', Path(__file__).read_text()))
    assert len(compared) >= 40
    for title, (ours, theirs, path) in compared.items():
        steps = [] if path.startswith("(") else path.split(" › ")
        assert ours <= theirs == sum(int(step.partition(" ×")[2] or 1) for step in steps), title


@pytest.fixture(scope="module")
def cluster(way):
    """web1 runs Linux, and app1 to app3 only their firmware. There is a template and a network. hostD can join."""
    with Lab(f"test-web-jobs-{os.getpid()}", hosts=4, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, hosts=lab.hosts[:3], links=2)
        cluster.create_all()
        cluster.ctl("net", "create", "lan", "isolated:10.77.0.0/24")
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


def spec_of(cluster, name):
    return cluster.domain(name)["spec"]


def volume(cluster, name):
    return next((one for one in cluster.json("vol", "list") if one["name"] == name), None)


def as_token(cluster, token, *args):
    return cluster.lab.exec("hostA", ["env", f"GANTRY_TOKEN={token}", "clusterctl", *args], check=False)


def put_on(cluster, host, *domains):
    for name in domains:
        if cluster.domain(name)["host"] != host:
            cluster.ctl("migrate", name, host)


@pytest.fixture
def job(page, hand):
    """`with job(TITLE)` goes to the first page, counts the clicks from there, and inspects the page at the end."""

    @contextlib.contextmanager
    def count(title):
        if page.find_visible("dialog"):
            hand.click("dialog [aria-label=Close]")
        open_page(hand, "Overview")
        page.find(".summary")
        hand.clicks = 0
        yield
        inspect(page)
        assert hand.clicks == manual()[title][0], f"{MANUAL.name} has another count for '{title}'"

    return count


def open_domain(hand, name):
    hand.click(f"[data-domain={name}]")
    hand.page.find("[data-disk]", "iB")  # its details are read


def open_actions(hand, name):
    hand.right_click(f"[data-domain={name}]")


# ---- looking


def test_ui_logs_in(page, hand, job):
    with job("log in"):
        open_menu(hand)
        hand.click("button", "Log out")
        hand.clicks = 0
        hand.fill(user="boss", password=PASSWORD)
        confirm(hand, "button", "Log in")
        page.find(".user", "boss")


def test_ui_shows_cluster_health(cluster, page, job, picture):
    put_on(cluster, "hostC", "app3")  # placement follows the load, and an empty host is no risk
    with job("see whether all is well"):
        page.find("h1", "All is well")
        picture("phone", 390)
        cluster.ctl("fence", "delete", "hostC")
        page.find(".next-failure", "If hostC fails, it cannot be fenced")
    cluster.ctl("fence", "set", "hostC", "fence_lab", f"ip={STORE}", "ipport=6230", "plug=hostC")


def test_navigation_resets_scroll_position(page, hand):
    """With the offset of the page before, its title and its buttons would be behind the menu."""
    open_page(hand, "Overview")
    page.find(".summary")
    assert page.driver.execute_script("document.body.style.minHeight = '200vh'; scrollTo(0, 60); return scrollY") == 60
    page.driver.execute_script("location.hash = '#/hosts'")  # the keyboard's way to the menu would scroll
    page.find("h1", "Hosts")
    assert page.driver.execute_script("const offset = scrollY; document.body.style.minHeight = ''; return offset") == 0


def test_ui_serial_console_accepts_input(page, hand, job):
    def has_replied():
        hand.keys("status\n")
        return page.find_visible(".xterm-rows", "STATUS boot=")

    with job("open the serial console"):
        open_domain(hand, "web1")
        hand.click(".tabs a", "Serial console")
        page.find(".remote .state", "connected")
        wait_until("the guest answers", has_replied, 60, 2)


def test_ui_shows_vnc_display(page, hand, job):
    has_text = """
    const canvas = document.querySelector(".display canvas");
    const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width || 1, canvas.height || 1);
    return data.some((value, i) => i % 4 < 3 && value > 0);
    """
    with job("open the display"):
        open_domain(hand, "app1")
        hand.click(".tabs a", "Display")
        page.find(".remote .state", "connected")
        wait_until("the firmware's text is there", lambda: page.driver.execute_script(has_text), 60)


def test_ui_shows_usage_graphs_and_free_space(cluster, page, hand, job):
    with job("see the graphs of a domain"):
        open_domain(hand, "web1")
        page.find("[aria-label='CPU of web1 over time'] canvas", timeout=90)
        page.find("[data-fact=CPU]", " %", timeout=90)
    with job("see the graphs of a host"):
        hand.click("[data-host=hostA] h2 a")
        page.find("[aria-label='Memory of hostA over time'] canvas", timeout=90)
    with job("see how full a pool is"):
        open_page(hand, "Storage")
        assert re.search(r"[\d.]+ \wiB free of [\d.]+ \wiB", page.find("[data-pool=vms]", " of ").text)


def test_ui_simulates_host_failure(cluster, page, hand, job):
    host = cluster.domain("app1")["host"]
    with job("see what happens if a host fails"):
        open_page(hand, "What if")
        hand.click("[aria-label='Failed hosts'] button", host)
        assert f"from {host}" in page.find(".host:not([aria-label='Stay down']) .chip", "app1").text


# ---- domains


def test_ui_creates_domain_from_template(cluster, page, hand, job):
    with job("create a domain from a template"):
        open_page(hand, "Domains")
        hand.click("a", "New domain")
        hand.fill(name="mail")
        confirm(hand, "button", "Create and start")
        page.find("h1", "mail", timeout=60)
    cluster.wait_state("mail", "running")


def test_ui_uploads_iso_creates_domain_with_it_and_changes_cdrom(cluster, page, hand, job, tmp_path):
    iso = tmp_path / "setup.iso"
    subprocess.run(["xorriso", "-as", "mkisofs", "-quiet", "-o", iso, __file__], check=True)
    with job("upload an ISO image"):
        open_page(hand, "Storage")
        hand.click("button", "Upload an image")
        hand.choose_file(iso)
        page.find("dialog .command", "--pool vms --name setup.iso")
        submit(hand)
        page.find("[data-volume='vms/setup.iso']")
    assert int(volume(cluster, "setup.iso")["size_bytes"]) >= iso.stat().st_size
    with job("create a domain with an ISO image"):
        open_page(hand, "Domains")
        hand.click("a", "New domain")
        hand.click("[name=source][value=iso]")
        for field, offered in (("iso", "vms/setup.iso"), ("pool", "vms"), ("network", "lan")):
            page.find(f"[name={field}]", offered)
        hand.fill(name="git", memory="32", vcpus="1", size="1")
        confirm(hand, "button", "Create and start")
        page.find(".remote .state", "connected", timeout=60)
    spec = cluster.wait_state("git", "running")["spec"]
    assert [disk["volume"] for disk in spec["disks"]] == ["git", "setup.iso"]
    assert [nic["bridge"] for nic in spec["nics"]] == ["lan"]
    cluster.ctl("vol", "create", "vms/tools.iso", "1M", "--format", "raw")
    with job("change the CD-ROM in a drive"):
        open_domain(hand, "git")
        hand.click("[data-disk=hdc] button", "Change")
        hand.select("iso", "vms/tools.iso")
        submit(hand)
        page.find("[data-disk=hdc]", "vms/tools.iso")
    assert spec_of(cluster, "git")["disks"][1]["volume"] == "tools.iso"


def test_ui_pauses_resumes_powers_off_and_starts_domain(cluster, page, hand, job):
    with job("pause a domain"):
        open_actions(hand, "app3")
        hand.click("[role=menuitem]", "Pause")
        cluster.wait_state("app3", "paused")
    with job("resume a domain"):
        open_domain(hand, "app3")
        hand.click("[role=toolbar] button", "Resume")
        cluster.wait_state("app3", "running")
    with job("power a domain off"):
        open_actions(hand, "app3")
        submit_dialog(hand, "[role=menuitem]", "Power off")
        cluster.wait_state("app3", "stopped")
    with job("see who has just stopped a domain"):
        assert "· boss (console, " in page.find("[aria-label='Recent events'] li", "app3 is stopped").text
    with job("start a domain"):
        open_domain(hand, "app3")
        hand.click("[role=toolbar] button", "Start")
        cluster.wait_state("app3", "running")


def test_ui_changes_hardware_of_running_domain(cluster, page, hand, job):
    with job("add a disk"):
        open_domain(hand, "web1")
        submit_dialog(hand, "button", "Add disk", size="1")
        page.find("[data-disk=xvdb]", "1 GiB")
    assert spec_of(cluster, "web1")["disks"][-1]["volume"] == "web1-xvdb"
    with job("grow a disk"):
        open_domain(hand, "web1")
        submit_dialog(hand, "[data-disk=xvdb] button", "Grow", size="2")
        page.find("[data-disk=xvdb]", "3 GiB")
    assert int(volume(cluster, "web1-xvdb")["size_bytes"]) == 3 << 30
    with job("detach a disk"):
        open_domain(hand, "web1")
        submit_dialog(hand, "[data-disk=xvdb] button", "Detach")
    assert [disk["vdev"] for disk in spec_of(cluster, "web1")["disks"]] == ["xvda"] and volume(cluster, "web1-xvdb")
    with job("delete a volume"):
        open_page(hand, "Storage")
        submit_dialog(hand, "[data-volume='vms/web1-xvdb'] button", "Delete")
    assert not volume(cluster, "web1-xvdb")
    with job("add a NIC"):
        open_domain(hand, "web1")
        hand.click("button", "Add NIC")
        page.find("dialog .command", "bridge=lan")
        submit(hand)
        page.find("[data-nic]", "lan")
    first, added = spec_of(cluster, "web1")["nics"]
    assert added["bridge"] == "lan"
    with job("remove a NIC"):
        open_domain(hand, "web1")
        submit_dialog(hand, f"[data-nic='{added['mac']}'] button", "Remove")
    assert spec_of(cluster, "web1")["nics"] == [first]
    with job("change the memory"):
        open_actions(hand, "web1")
        submit_dialog(hand, "[role=menuitem]", "Resize", memory="120")
    open_domain(hand, "web1")
    page.find("[data-fact=Memory]", "120 MiB of 128 MiB")
    assert int(spec_of(cluster, "web1")["memory_bytes"]) == 120 << 20


def test_ui_edits_domain_vcpus_labels_notes_and_name(cluster, page, hand, job, tmp_path):
    define(cluster, "wiki")
    with job("change the number of vCPUs"):
        open_actions(hand, "wiki")
        submit_dialog(hand, "[role=menuitem]", "Edit", vcpus="2")
    assert spec_of(cluster, "wiki")["vcpus"] == 2
    with job("label a domain"):
        open_actions(hand, "wiki")
        submit_dialog(hand, "[role=menuitem]", "Edit", labels="tier=web")
    assert cluster.domain("wiki")["labels"] == ["tier=web"]
    with job("write notes"):
        open_actions(hand, "wiki")
        submit_dialog(hand, "[role=menuitem]", "Write notes", notes="Ask Eva")
    open_domain(hand, "wiki")
    page.find("[aria-label=Notes] .lines", "Ask Eva")
    assert cluster.ctl("notes", "wiki").stdout == "Ask Eva\n"
    with job("rename a domain"):
        open_actions(hand, "wiki")
        submit_dialog(hand, "[role=menuitem]", "Rename", name="docs")
        page.find("h1", "docs")
    assert cluster.domain("docs") and not cluster.domain("wiki")
    with job("protect a domain against deletion"):
        open_actions(hand, "docs")
        submit_dialog(hand, "[role=menuitem]", "Protect")
    assert "protected" in cluster.ctl("undefine", "docs", check=False).stderr
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    with job("export the configuration of a domain"):
        open_actions(hand, "docs")
        submit_dialog(hand, "[role=menuitem]", "Export")
    saved = tmp_path / "docs.json"
    wait_until("the file is saved", lambda: saved.exists() and saved.stat().st_size, 30)
    assert json.loads(saved.read_text()).items() >= {"name": "docs", "vcpus": 2, "notes": "Ask Eva"}.items()


def test_ui_takes_reverts_and_deletes_snapshot(cluster, page, hand, job):
    with job("take a snapshot with memory"):
        open_domain(hand, "app1")
        hand.type("[aria-label='Name of the new snapshot']", "before")
        hand.click("[aria-label=Snapshots] [type=checkbox]")
        hand.click("button", "Create snapshot")
        page.find("[aria-label=Snapshots] tr", "disks and memory", timeout=90)
    assert "before" in cluster.ctl("snapshot", "list", "app1").stdout
    cluster.ctl("destroy", "app1")
    with job("revert to a snapshot"):
        open_domain(hand, "app1")
        submit_dialog(hand, "[aria-label=Snapshots] button", "Revert")
    cluster.wait_state("app1", "running")  # with the memory of the snapshot
    with job("delete a snapshot"):
        open_domain(hand, "app1")
        submit_dialog(hand, "[aria-label=Snapshots] button", "Delete")
    assert "before" not in cluster.ctl("snapshot", "list", "app1").stdout


def test_ui_clones_converts_to_template_and_deletes_domain(cluster, page, hand, job):
    define(cluster, "old")
    with job("clone a stopped domain"):
        open_actions(hand, "old")
        submit_dialog(hand, "[role=menuitem]", "Clone", name="twin")
        page.find("h1", "twin")
    assert spec_of(cluster, "twin")["disks"][0]["volume"] in set(names(cluster, "vol", "list")) - {"old"}
    with job("convert a domain to a template"):
        open_actions(hand, "twin")
        submit_dialog(hand, "[role=menuitem]", "Convert to template", name="model")
        page.find("[name=template]", "model")
    assert "model" in cluster.ctl("template", "list").stdout
    with job("delete a domain with its volumes"):
        open_actions(hand, "old")
        hand.click("[role=menuitem]", "Delete")
        hand.click("dialog [name=volumes]")
        submit(hand)
        wait_until("its volume is deleted", lambda: not volume(cluster, "old"), 60)
    assert not cluster.domain("old")


def test_ui_starts_and_cancels_migration(cluster, page, hand, job, picture):
    source = cluster.domain("web1")["host"]
    cluster.ctl("cluster", "set", "migration-bandwidth=1M")
    with cluster.start_ctl("migrate", "web1") as migration, job("cancel a task"):
        hand.click("[aria-label='Running tasks'] button", "Cancel task")
        assert "cancelled" in migration.communicate(timeout=300)[1]
    assert cluster.wait_state("web1", "running")["host"] == source
    cluster.ctl("cluster", "set", "migration-bandwidth=24M")  # so that there is something to draw
    with job("migrate a domain"):
        open_actions(hand, "web1")
        hand.click("[role=menuitem]", "Migrate")
        confirm(hand, "dialog button.primary", "Migrate")
        page.find(".migration[data-state=done]", timeout=90)
        picture("migration")
    cluster.ctl("cluster", "set", "migration-bandwidth=0")
    assert cluster.wait_state("web1", "running")["host"] != source


def test_ui_runs_bulk_actions_on_domains(cluster, page, hand, job):
    def on_apps(action):
        open_page(hand, "Domains")
        hand.type("[type=search]", "app*")
        page.find("[role=toolbar]", "3 domains found")
        hand.click("[role=toolbar] button", action)
        assert page.find("dialog .names").text == "app1, app2, app3"
        confirm(hand)
        page.find("dialog", "3 of 3 done", timeout=90)

    def now(key):
        return {domain["name"]: domain.get(key) for domain in cluster.json("list")}

    before = now("host")
    with job("migrate many domains"):
        on_apps("Migrate")
    assert sorted(name for name, host in now("host").items() if host != before[name]) == ["app1", "app2", "app3"]
    before = now("state")
    with job("stop many domains"):
        on_apps("Power off")
    assert now("state") == before | dict.fromkeys(["app1", "app2", "app3"], "stopped")
    with job("start many domains"):
        on_apps("Start")
    assert now("state") == before


# ---- storage, networks, rules, backups


def test_ui_adds_pool_and_moves_disk_to_it(cluster, page, hand, job):
    cluster.lab.store_path("more").mkdir()
    with job("add a pool"):
        open_page(hand, "Storage")
        submit_dialog(hand, "button", "New pool", name="more", nfs=f"{STORE}/pool/more")
        page.find("[data-pool=more] .good")
    with job("move a disk to another pool"):
        open_domain(hand, "web1")
        submit_dialog(hand, "[data-disk=xvda] button", "Move")
        page.find("[data-disk=xvda]", "more/web1")
    assert cluster.wait_state("web1", "running")["spec"]["disks"][0]["pool"] == "more"


def test_ui_adds_network_and_anti_affinity_rule(cluster, page, hand, job):
    with job("add a network"):
        open_page(hand, "Networks")
        hand.click("button", "New network")
        hand.fill(name="test")
        hand.select("type", "isolated")
        submit(hand)
        page.find("[data-network=test]", "isolated")
    assert "test" in names(cluster, "net", "list")
    with job("add a rule that keeps domains apart"):
        open_page(hand, "Placement rules")
        submit_dialog(hand, "button", "New rule", name="apps", who="app1 app2")
        page.find("[data-rule=apps]", "On different hosts")
    assert names(cluster, "rule", "list") == ["apps"]
    cluster.ctl("rule", "delete", "apps")


def test_ui_backs_up_and_restores_domain(cluster, page, hand, job):
    cluster.lab.store_path("backup").mkdir()
    with job("add a repository for backups"):
        open_page(hand, "Backups")
        hand.click("button", "Add a repository")
        hand.fill(name="nas", place=f"{STORE}/pool/backup")
        hand.click("dialog [name=kept]")
        submit(hand)
        page.find("[data-repository=nas]")
    with job("back up a domain"):
        open_domain(hand, "app1")
        hand.click(".tabs a", "Backups")
        hand.click("button", "Back up now")
        page.find(".backups button", "Restore", timeout=120)
    assert len(cluster.json("backup", "list", "app1")) == 1
    with job("restore a domain"):
        open_domain(hand, "app1")
        hand.click(".tabs a", "Backups")
        hand.click(".backups button", "Restore")
        hand.click("dialog [name=where][value=beside]")
        confirm(hand)
        page.find("dialog .task-progress[data-state=done]", timeout=120)
    assert cluster.domain("app1-restored")["state"] == "stopped"
    with job("schedule backups"):
        open_page(hand, "Backups")
        submit_dialog(hand, "button", "New plan", name="nightly")
        page.find("[aria-label=Plans] th", "nightly")
    assert names(cluster, "backup-plan", "list") == ["nightly"]
    cluster.ctl("backup-plan", "delete", "nightly")  # else it could run during another job


def test_ui_adds_notification_target(cluster, page, hand, job):
    with job("add a mail address for notifications"):
        open_page(hand, "Notifications")
        submit_dialog(hand, "button", "New target", name="ops", to="ops@example.com", server="smtps://[::1]:1")
        page.find("[data-target=ops]")
    assert [target["to"] for target in cluster.json("notify", "list")] == [["ops@example.com"]]
    cluster.ctl("notify", "delete", "ops")


# ---- users


def test_ui_manages_user_and_roles(cluster, page, hand, job):
    with job("create a user"):
        open_page(hand, "Users")
        submit_dialog(hand, "button", "New user", name="otto", password=PASSWORD)
    token = cluster.ctl("token", "create", "otto", "--user", "otto").stdout.strip()
    with job("create a role"):
        open_page(hand, "Users")
        hand.click("button", "New role")
        hand.fill(name="helpdesk")
        hand.click("dialog [name=console]")
        submit(hand)
        page.find("[data-role=helpdesk]", "view, console")
    assert "web1" not in as_token(cluster, token, "list").stdout
    with job("grant a role"):
        open_page(hand, "Users")
        hand.click("[data-user=otto] button", "Grant")
        hand.select("role", "helpdesk")
        submit(hand)
        page.find("[data-user=otto]", "helpdesk")
    assert "web1" in as_token(cluster, token, "list").stdout
    with job("delete a user"):
        open_page(hand, "Users")
        submit_dialog(hand, "[data-user=otto] button", "Delete")
    assert "this token is invalid" in as_token(cluster, token, "list").stderr


def test_ui_creates_token_and_shows_its_audit_entries(cluster, page, hand, job):
    with job("create a token"):
        hand.click(".user")
        submit_dialog(hand, "button", "New token", name="script", password=PASSWORD)
        token = page.find("dialog[aria-label^=Token] .command code").text
    assert as_token(cluster, token, "destroy", "app3").returncode == 0
    with job("find out who did something to a domain"):
        open_page(hand, "Audit")
        hand.fill(object="app3")
        assert "app3" in page.find("[data-action=domain_destroy]", "token boss.script").text


def test_ui_changes_password(cluster, page, hand, job):
    with job("change your password"):
        hand.click(".user")
        hand.click("button", "Change password")
        hand.fill(password=PASSWORD, new_password="another one", again="another one")
        confirm(hand)
        page.find(".login .refused", "password was changed")
    page.log_in("boss", "another one")
    page.find(".user", "boss")
    cluster.ctl("user", "passwd", "boss", "--password-file", "/run/password", host="hostA")
    page.log_in("boss")


# ---- hosts


def test_ui_starts_and_ends_host_maintenance(cluster, page, hand, job):
    row = ".hosts tr:nth-child(2)"
    put_on(cluster, "hostB", "app2")
    with job("drain a host for maintenance"):
        open_page(hand, "Maintenance")
        hand.click(f"{row} button", "Maintenance")
        confirm(hand, "dialog button:enabled", "Drain hostB")
        page.find(f"{row} .state", "maintenance", timeout=120)
    assert cluster.wait_state("app2", "running")["host"] != "hostB"
    with job("end the maintenance"):
        open_page(hand, "Maintenance")
        hand.click(f"{row} button", "End maintenance")
        cluster.wait_state("app2", "running", host="hostB")
    wait_until("all domains are back", lambda: not cluster.json("task", "list", "--running"), 90)


def test_ui_sets_and_tests_fence_device(cluster, page, hand, job):
    cluster.ctl("fence", "delete", "hostB")
    params = f"ip={STORE} ipport=6230 plug=hostB"
    with job("set a fence device"):
        open_page(hand, "Hosts")
        submit_dialog(hand, "[data-host=hostB] button", "Fence device", agent="fence_lab", params=params)
    assert params in cluster.ctl("fence", "list").stdout
    with job("test a fence device"):
        open_page(hand, "Hosts")
        hand.click("[data-fence=hostB] button", "Test")
        page.find("dialog .findings li:has(.good)", "fence_lab", timeout=120)


def test_ui_shows_timeline_of_host_failure(cluster, page, hand, job, picture):
    put_on(cluster, "hostB", "web1")
    lost = [domain["name"] for domain in cluster.json("list") if domain.get("host") == "hostB"]
    with job("see what happened after a host has failed"):
        cluster.lab.kill("hostB")
        page.find("[data-host=hostB] h2", "dead", timeout=90)
        for name in lost:
            page.find(f"[data-host]:not([data-host=hostB]) [data-domain={name}] .good", timeout=90)
        picture("cluster")
        open_page(hand, "Timeline")
        incident = page.find(".incident", "restarted within").text
        assert "hostB failed" in incident and f"{len(lost)} domain" in incident
        picture("timeline")
    assert all(cluster.domain(name)["state"] == "running" for name in lost)
    cluster.switch_on("hostB")


def test_ui_adds_host(cluster, page, hand, job):
    of_the_lab = [*cluster.address_options("hostD"), "--host-name", "hostD", "--uplink", "eth1"]
    of_the_lab += ["--accel", cluster.accel]
    with job("get the token for a new host"):
        open_page(hand, "Hosts")
        hand.click("button", "Add a host")
        command = shlex.split(page.find("dialog .command code").text)
        cluster.ctl(*command[1:], *of_the_lab, host="hostD")
        page.find("dialog [role=status] .state", "online", timeout=90)
    assert "hostD" in names(cluster, "host", "list")


def test_ui_shuts_down_domain(cluster, page, hand, job):
    """It must be the last test: the others need web1."""
    cluster.console("web1", "status", "STATUS boot=", timeout=90)  # Linux has booted, and hears the power button
    with job("shut a domain down"):
        open_domain(hand, "web1")
        submit_dialog(hand, "[role=toolbar] button", "Shut down")
        cluster.wait_state("web1", "stopped")
