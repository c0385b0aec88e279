"""Tests the pages with which an administrator sets a cluster up, and that everybody can use all pages."""

import json
import os

import pytest
from steps import TOO_WIDE, faults

from lab.support.certificates import curl, make_console_certificate
from lab.support import image_server
from labkit.cluster import STORE, wait_until
from labkit.layout import host_address, link_address


@pytest.fixture(scope="module", autouse=True)
def domains(cluster):
    """db1 and db2 run, with nothing but their firmware; spare is stopped. There is a template and a network."""
    cluster.ctl("net", "create", "lan", "isolated:10.77.0.0/24")
    for name in ("db1", "db2", "spare", "mould"):
        cluster.ctl("vol", "create", f"vms/{name}", "8M", "--format", "qcow2")
        config = f"name = '{name}'\ntype = 'hvm'\nmemory = 32\nvnc = 1\ndisk = ['vms/{name},qcow2,xvda,rw']\n"
        cluster.put_file("hostA", f"/run/{name}.cfg", config)
        how = ["--host", "hostA"] if name.startswith("db") else ["--no-start"]
        cluster.ctl("create", f"/run/{name}.cfg", *how, host="hostA")
    cluster.ctl("template", "create", "linux", "--from", "mould")


@pytest.fixture(autouse=True)
def boss(page):
    """Each test begins as the administrator."""
    if not page.find_visible(".user", "boss"):
        page.log_in("boss")
        page.find(".user", "boss")


def on_many(page, action, **values):
    """Runs an action on the selected domains; returns the text of its results."""
    page.click("[role=toolbar] button" if action == "Migrate" else page.menu(), action)
    page.fill(**values)
    page.click("dialog button[type=submit]")
    wait_until(
        "each has a result", lambda: page.find_visible(".results") and not page.find_visible(".results", "waiting"), 120
    )
    text = page.find("dialog").text
    page.click("dialog [aria-label=Close]")
    wait_until("the dialog is closed", lambda: not page.find_visible("dialog"), 30)
    return text


def test_ui_adds_and_removes_storage_pools(cluster, page):
    cluster.lab.store_path("more").mkdir()
    page.go("#/storage")
    page.submit_dialog("button", "New pool", name="more", type="nfs", nfs=f"{STORE}/pool/more")
    with pytest.raises(AssertionError, match="the pool is not added"):
        page.submit_dialog("button", "New pool", name="ssd", type="lvm", lvm="none")
    page.click("dialog [aria-label=Close]")
    page.submit_dialog("button", "New pool", name="local", type="dir", dir="/var/lib/gantry")
    pools = {pool["name"]: (pool["target"], pool["shared"]) for pool in cluster.json("pool", "list")}
    assert pools["more"] == (f"nfs://{STORE}/pool/more", True)
    assert pools["local"] == ("/var/lib/gantry", False)
    cluster.ctl("vol", "create", "more/first", "1M")
    page.find("[data-volume='more/first']")
    remove = ("[data-pool=more] button", "Remove")
    wait_until("a pool with a volume cannot be removed", lambda: not page.find_visible(*remove), 30)
    page.submit_dialog("[data-volume='more/first'] button", "Delete")
    for name in ("more", "local"):
        page.submit_dialog(f"[data-pool={name}] button", "Remove")
    assert [pool["name"] for pool in cluster.json("pool", "list")] == ["vms"]


MAIL = {"to": "a@x.org", "server": "smtps://[::1]:1"}
WEBHOOK = {"kind": "webhook", "url": "https://[::1]:1/hush", "ca": "-----BEGIN CERTIFICATE-----\nAA"}


@pytest.mark.parametrize(
    "fields, server",
    [(MAIL, "smtps://[::1]:1"), (WEBHOOK, "https://[::1]:1")],
    ids=["mail", "webhook"],
)
def test_ui_adds_tests_and_deletes_notification_target(cluster, page, fields, server):
    page.go("#/notifications")
    page.submit_dialog("button", "New target", name="ops", **fields)
    assert "hush" not in page.find("[data-target=ops]", server).text
    assert [target["ca"] for target in cluster.json("notify", "list")] == [fields.get("ca", "")]
    page.click("[data-target=ops] button", "Test")
    page.find("body", f"hostA cannot send to {server}: ")
    page.submit_dialog("[data-target=ops] button", "Delete")
    assert cluster.json("notify", "list") == []


def test_ui_page_sends_no_duplicate_api_requests(page):
    def requests(path):
        names = page.driver.execute_script("return performance.getEntriesByType('resource').map((one) => one.name)")
        return sum(name.endswith(f"/api/v1/{path}") for name in names)

    page.go("#/domain/spare")
    page.driver.refresh()
    page.find("[data-disk]", "8 MiB")
    wait_until("volumes are read as often as pools", lambda: requests("volumes") == requests("pools") > 0, 30)


def test_ui_labels_snapshots_migrates_and_deletes_domains_in_bulk(cluster, page):
    page.go("#/domains")
    page.find("th", "spare")
    page.click("[aria-label='Select all']")
    assert "Delete: 1 of 1 done" in on_many(page, "Delete")
    wait_until("it has left the list", lambda: not page.find_visible("th", "spare"), 30)
    assert "2 of 2 done" in on_many(page, "Set labels", labels="tier=db")
    assert "2 of 2 done" in on_many(page, "Snapshot", name="before")
    assert "It failed for 2 domains" in on_many(page, "Snapshot", name="before")
    assert "2 of 2 done" in on_many(page, "Migrate", host="hostC")
    for name in ("db1", "db2"):
        assert (cluster.domain(name)["host"], cluster.domain(name)["labels"]) == ("hostC", ["tier=db"])
        assert "before" in cluster.ctl("snapshot", "list", name).stdout


def test_ui_shows_whether_placement_rule_is_violated(cluster, page):
    page.go("#/rules")
    page.submit_dialog("button", "New rule", name="away", who="db1", kind="not-hosts", hosts="hostB")
    page.find("[data-rule=away]", "Not on these hosts: hostB")
    page.find("[data-rule=away] .good")
    page.submit_dialog("button", "New rule", name="dbs", who="@tier=db", kind="apart")
    page.find("[data-rule=dbs] .bad", "broken")
    cluster.ctl("migrate", "db1", "hostA")
    page.find("[data-rule=dbs] .good")
    page.submit_dialog("[data-rule=dbs] button", "Delete")
    assert [rule["name"] for rule in cluster.json("rule", "list")] == ["away"]


def test_ui_previews_enables_tests_and_deletes_firewall_rule_set(cluster, page):
    panel = "[data-set=db]"
    page.go("#/firewall")
    page.submit_dialog("button", "New rule", set="db", ports="5432", peer="db2", comment="replication")
    assert "replication" in page.find(f"{panel} tr", "in tcp/5432 from db2").text
    page.press(f"{panel} button", "Use")
    page.fill(who="db1")
    page.click("dialog [name=dry]")
    page.find("dialog .command", "clusterctl fw use db --for db1 --dry-run")
    page.click("dialog button[type=submit]")
    page.find("[aria-label='Dry run']", "Nothing was changed")
    assert cluster.json("fw", "list")[0]["who"] == []
    page.submit_dialog(f"{panel} button", "Use", who="db1")
    page.find(f"{panel} a", "db1")
    page.fill(source="192.0.2.9", target="db1", service="5432")
    page.find("[aria-label='Test a connection']", "refused by db, which allows tcp/5432 only from db2")
    page.fill(source="db2")
    page.find("[aria-label='Test a connection']", "allowed by db, rule")
    page.submit_dialog(f"{panel} tr button", "Remove")
    page.find("[aria-label='Test a connection']", "which has no 'in' rule for tcp/5432")
    page.submit_dialog(f"{panel} button", "Stop using", who="db1")
    page.submit_dialog(f"{panel} button", "Delete")
    assert cluster.json("fw", "list") == []


def test_ui_exports_config_that_recreates_same_domain(cluster, page, tmp_path):
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.go("#/domain/db1")
    page.submit_dialog(page.menu(), "Export")
    saved = tmp_path / "db1.json"
    wait_until("the file is saved", lambda: saved.exists() and saved.stat().st_size, 30)
    cluster.put_file("hostA", "/run/db1.json", saved.read_text())
    again = cluster.ctl("create", "--dryrun", "/run/db1.json", host="hostA").stdout
    assert json.loads(again) == json.loads(cluster.ctl("export", "db1", "--format", "json").stdout)


def test_ui_creates_domain_from_uploaded_disk_image(cluster, page, tmp_path):
    def choose(name):
        page.click("button", "Upload an image")
        page.type("[name=file]", str(tmp_path / name))
        page.find("dialog .command", "vms/my_disk")
        page.click("dialog button[type=submit]")

    def limit(bytes_per_s):
        conditions = {"offline": False, "latency": 0, "downloadThroughput": -1, "uploadThroughput": bytes_per_s}
        page.driver.execute_cdp_cmd("Network.enable", {})
        page.driver.execute_cdp_cmd("Network.emulateNetworkConditions", conditions)

    content = os.urandom(9 << 20)
    (tmp_path / "my disk.raw").write_bytes(content)
    page.go("#/storage")
    limit(10_000)
    choose("my disk.raw")
    page.click("dialog button", "Cancel the upload")
    page.find("dialog .refused", "cancelled")
    page.click("dialog button", "Close")
    directory = cluster.lab.host_path("hostA", "/var/lib/gantry/transfers")
    wait_until("its file is deleted", lambda: not list(directory.iterdir()), 30)

    choose("my disk.raw")
    page.find("[data-progress]", "of 9 MiB uploaded")
    cluster.lab.service("hostA", "kill", "gantry-httpd")
    limit(-1)
    cluster.lab.service("hostA", "start", "gantry-httpd")
    wait_until("the upload has ended", lambda: not page.find_visible("dialog"), 90)
    page.go("#/create/image")
    page.fill(image="vms/my_disk", name="mine", memory="32", vcpus="1", network="-")
    page.click("button", "Create and start")
    page.find("h1", "mine")
    cluster.ctl("destroy", "mine")
    cluster.ctl("vol", "export", "vms/my_disk", "/var/lib/gantry/back", "--format", "raw", host="hostA")
    assert cluster.lab.host_path("hostA", "/var/lib/gantry/back").read_bytes() == content
    cluster.ctl("undefine", "mine")
    cluster.ctl("vol", "delete", "vms/my_disk", "--yes")
    cluster.ctl("vol", "delete", "vms/mine", "--yes")


def test_ui_imports_from_url_and_exports_and_imports_ova(cluster, page, tmp_path):
    def finish(name):
        page.press("button[type=submit]", "Import")
        page.find("form", f"{name} is imported")
        assert faults(page) == []

    cluster.ctl("vol", "export", "vms/mould", tmp_path / "cloud.qcow2")
    with image_server.serving(cluster.lab, tmp_path):
        page.go("#/storage")
        page.click("button", "From a URL")
        page.fill(url=f"{image_server.HTTP}/cloud.qcow2")
        finish("cloud")
        page.click("dialog button", "Close")
    cluster.ctl("clone", "cloud", "leaves", "--no-start")
    page.go("#/domain/leaves")
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.submit_dialog(page.menu(), "Download disks", format="ova")
    saved = tmp_path / "leaves.ova"
    wait_until("the file is saved", lambda: saved.exists() and saved.stat().st_size, 60)
    cluster.ctl("undefine", "leaves")
    page.go("#/storage")
    page.click("[data-transfer=leaves] button", "Discard")
    page.go("#/domains")
    page.click("main a", "Import")
    page.find("[name=files]").send_keys(str(saved))
    page.fill(name="returns")
    page.press("form button", "Check")
    page.find(".outcome", "returns: 1 GiB")
    assert "returns" not in cluster.ctl("vol", "list").stdout
    finish("returns")
    volume = cluster.domain("returns")["spec"]["disks"][0]["volume"]
    for command in ("undefine returns", f"vol delete vms/{volume} vms/leaves --yes", "template delete cloud",
                    "vol delete vms/cloud --yes"):
        cluster.ctl(*command.split())


def test_ui_sets_domain_notes_and_protection_and_downloads_disk(cluster, page, tmp_path):
    content, directory = os.urandom(3 << 20), cluster.lab.host_path("hostA", "/var/lib/gantry/transfers")
    cluster.lab.host_path("hostA", "/var/lib/gantry/disk").write_bytes(content)
    cluster.ctl("vol", "import", "vms/my_disk", "/var/lib/gantry/disk", "--format", "raw", host="hostA")
    config = "name = 'mine'\ntype = 'hvm'\nmemory = 32\ndisk = ['vms/my_disk,qcow2,xvda,rw']\n"
    cluster.put_file("hostA", "/run/mine.cfg", config)
    cluster.ctl("create", "/run/mine.cfg", "--no-start", host="hostA")
    page.go("#/domain/mine")
    page.submit_dialog(page.menu(), "Write notes", notes="one\ntwo")
    page.submit_dialog(page.menu(), "Protect")
    page.find("[aria-label=Protection]", "protected against deletion")
    page.find(page.menu(), "Download disks")
    assert cluster.ctl("notes", "mine").stdout == "one\ntwo\n" and not page.find_visible(
        page.menu(), "Delete"
    )
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.submit_dialog(page.menu(), "Download disks", format="raw")
    saved = tmp_path / "my_disk.raw"
    wait_until("the file is saved", lambda: saved.exists() and saved.stat().st_size == len(content), 60)
    assert saved.read_bytes() == content
    page.submit_dialog(page.menu(), "Unprotect")
    page.submit_dialog(page.menu(), "Delete")
    page.go("#/storage")
    page.click("[data-transfer='vms/my_disk'] button", "Discard")
    wait_until(
        "the export is gone", lambda: not page.find_visible("[data-transfer]") and not list(directory.iterdir()), 30
    )
    page.submit_dialog("[data-volume='vms/my_disk'] button", "Delete")


def test_tasks_history_and_audit_pages_show_acting_user(cluster, page):
    cluster.put_file("hostA", "/run/who.cfg", "name = 'who'\ntype = 'hvm'\nmemory = 32\n")
    cluster.ctl("create", "/run/who.cfg", host="hostA")
    page.go("#/domain/who/console")
    wait_until("the console is open", lambda: cluster.json("audit", "--action", "console_open", "--object", "who"), 60)
    page.driver.execute_script("fetch('api/v1/domains/who/destroy', {method: 'POST'})")
    boss = "boss (console, "
    page.go("#/domain/who")
    page.find("[aria-label=History] li", f"it was powered off · {boss}")
    page.go("#/timeline")
    page.find(".events li", f"who is stopped: it was powered off · {boss}")
    page.go("#/tasks")
    assert boss in page.find("[data-task]", "stop who").text
    page.go("#/audit")
    page.find("[data-action=domain_create]", "command line on hostA")
    page.fill(user="boss", object="who")
    wait_until("root's entries are gone", lambda: not page.find_visible("[data-action=domain_create]"), 30)
    page.find("[data-action=console_open]", "console, ")
    page.click("[data-action=domain_destroy] summary")
    page.find("[data-action=domain_destroy] code", '"how":"destroy"')
    page.click("button", "Verify")
    page.find("[role=status]", "No entry was changed or removed")
    cluster.ctl("undefine", "who")


def test_ui_hides_cluster_actions_from_user_without_cluster_role(cluster, page):
    cluster.ctl("user", "create", "dora", "--password-file", "/run/password", host="hostA")
    page.log_in("dora")
    page.find(".empty", "you have no role yet")
    assert not page.find_visible(".pages a")
    cluster.ctl("grant", "dora", "operator", "--domain", "db1")
    page.find("[data-domain=db1]")
    assert page.find(".user").text == "dora"
    assert page.find_visible(".pages a", "Tasks") and not page.find_visible(".pages a", "Maintenance")
    page.go("#/maintenance")
    page.find(".empty", "needs a role on the whole cluster")
    page.go("#/domains")
    page.click("[aria-label='Select db1']")
    page.find("[role=toolbar] button", "Migrate")
    assert not page.find_visible("a", "New domain") and not page.find_visible(page.menu(), "Set labels")
    for place, shown in (("storage", "You have no role on any pool"), ("backups", "db1")):
        page.go(f"#/{place}")
        page.find("main", shown)
        assert not page.find_visible("main button", "New") and not page.find_visible("main button", "Add")


def test_ui_runs_the_selftest_and_shows_its_steps(cluster, page):
    panel = "[aria-label=Self-test]"
    page.log_in("boss")
    page.go("#/maintenance")
    page.submit_dialog(f"{panel} button", "Run the self-test")
    page.find(f"{panel} [role=status]", "done", timeout=180)
    assert " ms" in page.find(f"{panel} tr", "Migrate hostB").text
    assert not faults(page)


@pytest.fixture(scope="module")
def one_of_each(cluster):
    """Gives rows to the lists that would be empty."""
    cluster.ctl("notify", "create", "quiet", "mail:a@x.org", "--server", "smtps://[::1]:1")
    cluster.ctl("vol", "create", "vms/idle", "1M", "--format", "qcow2")
    config = "name = 'idle'\ntype = 'hvm'\nmemory = 32\ndisk = ['vms/idle,qcow2,xvda,rw']\ngantry_notes = 'Spare'\n"
    cluster.put_file("hostA", "/run/idle.cfg", config)
    cluster.ctl("create", "/run/idle.cfg", "--no-start", host="hostA")
    cluster.ctl("snapshot", "create", "db1", "first")
    cluster.ctl("rule", "create", "pair", "apart", "db1", "idle")
    cluster.ctl("fw", "add", "base", "in", "tcp/22", "from", "10.0.0.0/8", "--comment", "ssh")


def test_console_checks_pool_and_network(cluster, page):
    page.log_in("boss")
    cluster.ctl("net", "create", "checked", "isolated")
    stray = cluster.lab.store_path("stray.raw")
    stray.write_bytes(bytes(512))
    try:
        page.go("#/storage")
        page.click("[data-pool=vms] button", "Check")
        page.find("dialog .findings", "stray.raw is not a volume of the cluster")
        page.click("dialog button", "Done")
        wait_until("all hosts have it", lambda: cluster.ctl("net", "check", "checked", check=False).returncode == 0, 60)
        page.go("#/networks")
        page.click("[data-network=checked] button", "Check")
        page.find("dialog", "No problems found.")
        page.click("dialog button", "Done")
    finally:
        stray.unlink()
        cluster.ctl("net", "delete", "checked")


def test_read_only_user_sees_no_modifying_buttons(page, one_of_each):
    """A button that changes something needs `offered` (rights.ts); add one that does not to `harmless`."""
    harmless = {"Copy", "Actions"}
    page.log_in("anna")
    page.find(".user", "anna")
    pages = {
        "hosts": "[data-fence=hostA]",
        "storage": "main:has([data-template]) [data-volume]",
        "networks": "[data-network]",
        "firewall": "[data-set]",
        "rules": "[data-rule]",
        "backups": "[data-backup=db1]",
        "maintenance": ".hosts th",
        "settings": "[data-setting]",
        "settings/file": "[name=file]",
        "balancing": "[data-setting]",
        "devices": "[name=host]",
        "links": "[data-links]",
        "live-update": "[data-qemu]",
        "peers": "[aria-label=Peers] p",
        "tasks": "[data-task]",
        "domain/db1/console": "[aria-label=Snapshots] th",
        "domain/idle": "[aria-label=Notes]",
        "notifications": "[data-target]",
        "certificates": "[data-certificate]",
        "audit": ".empty",
        "users": ".empty",
        "create": ".empty",
    }
    for place, shown in pages.items():
        page.go(f"#/{place}")
        page.find(shown)
        buttons = "return [...document.querySelectorAll('main button')].map((button) => button.textContent)"
        assert set(page.driver.execute_script(buttons)) <= harmless, place
        if place.startswith("domain/"):
            page.menu()
            assert page.find("[role=menu]").text == "Export configuration…"
    page.go("#/domains")
    page.click("[aria-label='Select all']")
    assert page.find("[role=toolbar] button").text == "Clear"
    assert not page.find_visible("a", "New domain") and not page.find_visible(".pages a", "Users")


def test_ui_shows_usage_graphs_of_domains_and_hosts(page):
    def graphs(step_s):
        return len(page.driver.find_elements("css selector", f"[data-step='{step_s}'] canvas"))

    page.go("#/domain/db1")
    page.find("[data-fact=CPU]", " %", timeout=90)
    page.click(".tabs a", "Usage")
    wait_until("an hour has six graphs", lambda: graphs(10) == 6, 90)
    page.click("[aria-label='Time range'] button", "Year")
    wait_until("a year has six graphs", lambda: graphs(12 * 3600) == 6, 90)
    page.find(".command", "clusterctl top db1 --since 366d")
    page.go("#/hosts")
    page.click("[data-host=hostA] th a")
    page.find("[aria-label='Memory of hostA over time'] canvas", timeout=90)


def test_ui_manual_fence_confirmation_requires_typing_host_name(cluster, page):
    cluster.ctl("fence", "delete", "hostB")
    page.go("#/hosts")
    cluster.lab.kill("hostB")
    page.find("[data-host=hostB] button", "Confirm off", timeout=90).click()
    page.fill(host="hostC")
    page.click("dialog button[type=submit]")
    page.find("dialog .refused", "Nothing was confirmed")
    page.fill(host="hostB")
    page.click("dialog button[type=submit]")
    page.find("[data-host=hostB] .state", "dead")
    cluster.switch_on("hostB")


def test_ui_installs_and_deletes_console_certificate_and_rotates_ca(cluster, page, tmp_path):
    key = make_console_certificate(cluster, tmp_path)
    chain = (tmp_path / "own.crt").read_text() + (tmp_path / "sub.crt").read_text()
    page.go("#/certificates")
    page.submit_dialog("button", "Install certificate", certificate=chain, key=key)
    page.find("[data-certificate='console/hostA']", "console.example.org")
    assert curl(cluster, "hostA", "console.example.org", "/run/root.crt")
    page.submit_dialog("button", "Delete certificate")
    wait_until("its row is gone", lambda: not page.find_visible("[data-certificate='console/hostA']"), 30)
    page.submit_dialog("button", "Rotate CA")
    page.find("[data-certificate='ca/previous-1']", "retired")


def test_ui_adds_and_removes_cluster_link(cluster, page):
    addresses = {host: link_address(host, 1) for host in cluster.hosts}
    for host, address in addresses.items():
        cluster.lab.set_addresses(host, host_address(host), address)
    page.go("#/hosts")
    page.submit_dialog("button", "Add a link", **addresses)
    page.find("[data-links=hostB] td:nth-of-type(2) .state", "up")
    cluster.lab.cut_link(1, "hostB")
    page.find("[data-links=hostB]", "reaches no member", timeout=60)
    page.submit_dialog("button", "Remove link 1")
    cluster.lab.heal()
    wait_until("it has left the page", lambda: not page.find_visible("[data-links=hostB]", addresses["hostB"]), 30)


def test_ui_labels_host_adds_fence_device_and_fences_host(cluster, page):
    row = "[data-host=hostB]"
    cluster.ctl("fence", "delete", "hostB")
    page.go("#/hosts")
    page.submit_dialog(f"{row} button", "Labels", labels="rack=r2")
    page.find(row, "rack=r2")
    page.submit_dialog(
        f"{row} button", "Fence device", agent="fence_lab", params=f"ip={STORE} ipport=6230", password="hush"
    )
    devices = cluster.ctl("fence", "list").stdout
    assert "password=***" in devices and "hush" not in devices + page.driver.page_source
    page.submit_dialog(f"{row} button", "Fence now", reason="its controller hangs")
    page.find(f"{row} .state", "dead", timeout=90)
    assert "its controller hangs" in cluster.ctl("fence", "history", "hostB").stdout
    # It stays off: the next test sees the pages with problems and an incident.


# Each page, and what it shows once it has loaded.
PAGES = {
    "": "[data-domain=db1]",
    "domains": "[aria-label='Select db1']",
    "hosts": "[data-fence=hostA]",
    "users": "[data-token]",
    "account": "[data-token]",
    "hosts/hostA": ".graphs canvas",
    "storage": "[data-volume]",
    "networks": "[data-network]",
    "firewall": "[data-set]",
    "backups": "[data-backup=db1]",
    "notifications": "[data-target]",
    "certificates": "[data-certificate]",
    "maintenance": ".hosts th",
    "settings": "[data-setting]",
    "settings/file": "[name=file]",
    "balancing": "[data-setting]",
    "devices": "[name=host]",
    "links": "[data-links]",
    "live-update": "[data-qemu]",
    "peers": "[aria-label=Peers] p",
    "whatif": "[aria-pressed]",
    "tasks": "[data-task]",
    "timeline": ".events li",
    "audit": "[data-action]",
    "projects": ".empty",
    "create": "[name=template]",
    "create/iso": "[value=iso]:checked",
    "create/image": "[value=image]:checked",
    "create/import": "[name=files]",
    "create/file": "[name=config]",
    "domain/db1": "[data-disk]",
    "domain/idle": "[aria-label=Notes] .lines",
    "domain/db1/usage": ".graphs canvas",
    "domain/db1/console": ".xterm-rows",
    "domain/db1/display": ".display canvas",
    "domain/db1/backups": ".tabs [aria-current][href$=backups]",
    "security": "[aria-label='Second factors']",
    "rules": "[data-rule]",
}
PAGES_IN_MENU = "return [...document.querySelectorAll('[data-page]')].map((li) => li.dataset.page)"


@pytest.mark.parametrize("phone, desktop", [("light", "dark"), ("dark", "light")])
def test_pages_pass_axe_accessibility_check(page, one_of_each, phone, desktop):
    found = {}

    def check(what):
        for width, height, theme in ((390, 844, phone), (1440, 900, desktop)):
            size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
            page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
            page.driver.execute_script("document.documentElement.dataset.theme = arguments[0]", theme)
            page.save_screenshot(theme)
            for fault in faults(page):
                found.setdefault(fault, f"{what}, {width}, {theme}")
            if page.driver.execute_script(TOO_WIDE):
                found[f"{what} is wider than {width} pixels"] = what

    page.go("")
    page.driver.delete_all_cookies()
    page.driver.refresh()
    page.find("[name=user]")
    check("login")
    page.log_in("boss")
    page.find(".top")
    assert set(page.driver.execute_script(PAGES_IN_MENU)) <= set(PAGES)
    for place, shown in PAGES.items():
        page.go(f"#/{place}")
        page.find(shown)
        check(f"#/{place}")
    page.click("button", "New rule")
    page.find("dialog [name=who]")
    check("a dialog")
    assert not found, "\n".join(f"{where}: {fault}" for fault, where in found.items())


def test_unbroken_text_of_an_event_does_not_widen_the_timeline(page):
    page.go("#/timeline")
    text = page.find(".events li > span:last-child")
    assert not page.driver.execute_script("arguments[0].append('x'.repeat(500));" + TOO_WIDE, text)
