"""Tests the web console like its users: logs in, creates a domain, types at its console, migrates it, and loses its
host."""

from selenium.webdriver.common.by import By

from labkit.cluster import STORE, wait_until
from labkit.layout import host_address


def test_ui_shows_cluster_overview_after_login(cluster, page):
    page.log_in("boss", "wrong-password")
    page.find("[role=alert]")
    page.log_in("boss")
    for host in cluster.lab.hosts:
        assert "free" in page.find(f"[data-host={host}]").text
    assert not [line for line in page.driver.get_log("browser") if "Content Security" in line["message"]]


def test_ui_creates_and_starts_domain_from_template(cluster, page):
    cluster.add_guest("mould", volume_format="qcow2", memory=128, mb=32, rate=8)
    cluster.ctl("destroy", "mould")
    cluster.ctl("template", "create", "linux", "--from", "mould")
    page.log_in("boss")
    page.go("#/create")
    page.find("label", "linux")
    page.type("[name=name]", "web1")
    page.click("button", "Create and start")
    page.find("h1", "web1", timeout=60)
    cluster.wait_state("web1", "running")
    page.find("main .state", "running")


def test_ui_serial_console_sends_text_and_shows_guest_output(cluster, page):
    page.log_in("boss")
    page.go("#/domain/web1/console")
    page.find(".state", "connected")

    def has_replied():
        page.click("button", "Send text")
        page.type("textarea[name=text]", "status\n")
        page.click("dialog button", "Send")
        return page.find_visible(".xterm-rows", "STATUS boot=")

    wait_until("the guest answers on its console", has_replied, 60, 2)


def test_console_opens_in_separate_window(page):
    page.log_in("boss")
    page.go("#/domain/web1/console")
    page.click("a.button", "Open in new window")
    wait_until("it opens", lambda: len(page.driver.window_handles) == 2, 20)
    first, own = page.driver.window_handles
    page.driver.switch_to.window(own)
    page.find("main.window .state", "connected")
    assert page.driver.title == "web1" and not page.find_visible("header.top")
    page.driver.switch_to.window(first)
    page.find("h1", "web1")
    page.go("#/domain/web1/console")
    page.find(".state", "watching")
    page.driver.switch_to.window(own)
    page.find("main.window .state", "connected")
    page.driver.close()
    page.driver.switch_to.window(first)
    page.click("button", "Type here")
    page.find(".state", "connected")


def test_many_ui_tabs_do_not_exhaust_browser_connections(page):
    """A browser has six connections for one server, and a stream of events takes one for good."""
    page.log_in("boss")
    first = page.driver.current_window_handle
    for kind, place, shown in (("window", "#/window/web1/console", ".state"), ("tab", "", "[data-host=hostA]")):
        for _ in range(7):
            page.driver.switch_to.new_window(kind)
            page.go(place)
            page.find(shown)
    for handle in page.driver.window_handles:
        if handle != first:
            page.driver.switch_to.window(handle)
            page.driver.close()
    page.driver.switch_to.window(first)


def test_edit_dialog_shows_concurrent_change(cluster, page):
    page.log_in("boss")
    page.go("#/domain/web1")
    page.click(page.menu(), "Edit")
    page.fill(priority="150")
    cluster.ctl("ha", "set", "web1", "--priority", "42")
    page.click("dialog button.primary", "Save")
    assert "Somebody else" in page.find("dialog [role=alert]").text
    assert page.find("[name=priority]").get_attribute("value") == "42"
    assert "150" in page.find("dialog .lost").text
    page.fill(labels="tier=web")
    page.click("dialog button.primary", "Save")
    wait_until("it is changed", lambda: cluster.domain("web1")["labels"] == ["tier=web"], 20)
    wait_until("the dialog is closed", lambda: not page.find_visible("dialog"), 20)


def test_ui_checks_xl_config_and_creates_domain_from_it(cluster, page):
    page.log_in("boss")
    page.go("#/create/file")
    cluster.ctl("vol", "create", "vms/filed", "4M")  # a TPM needs one
    disk = "disk = ['vms/filed,qcow2,xvda,rw']"
    page.type("[name=config]", f"name = 'filed'\ntype = 'hvm'\nmemory = 64\nvuart = 'x'\n{disk}\n")
    page.click("button", "Check")
    page.find(".outcome .good", "filed: 64")
    page.find(".outcome .busy", "vuart")
    page.click("label", "Windows")
    page.click("button", "Check")
    page.find(".outcome .good", "Secure Boot, TPM")
    page.click("label", "As in the file")
    page.click("button", "Create and start")
    page.find("h1", "filed", timeout=60)
    cluster.ctl("destroy", "filed")
    cluster.ctl("undefine", "filed")
    cluster.ctl("vol", "delete", "vms/filed", "--yes")


def test_drag_and_drop_migrates_domain_and_shows_progress(cluster, page):
    cluster.ctl("cluster", "set", "migration-bandwidth=24M")  # else it can be over before there is anything to draw
    page.log_in("boss")
    source = cluster.domain("web1")["host"]
    target = next(host for host in cluster.lab.hosts if host != source)
    page.hold("[data-domain=web1]", f"[data-host={target}]")
    page.find(f"[data-host={target}] .check-line", "downtime")
    page.drop()
    wait_until("it may begin", lambda: page.find("dialog button.primary", "Migrate").is_enabled(), 30)
    page.click("dialog button.primary", "Migrate")
    page.find(".migration[data-state=done]", timeout=60)
    assert int(page.find(".plot").get_attribute("data-points")) > 1
    cluster.ctl("cluster", "set", "migration-bandwidth=0")
    assert cluster.domain("web1")["host"] == target
    page.find(f"[data-host={target}] [data-domain=web1]")


def test_ui_hides_domain_actions_without_permission(page):
    page.log_in("anna")
    page.go("#/domain/web1")
    page.find(page.menu(), "Export")
    assert not page.find_visible(page.menu(), "Pause") and not page.find_visible(".tabs a", "Serial console")


def test_ui_shows_domain_scoped_user_the_domain_but_no_hosts(cluster, page):
    cluster.ctl("user", "create", "carl", "--password-file", "/run/password", host="hostA")
    cluster.ctl("grant", "carl", "viewer", "--domain", "web1")
    page.log_in("carl")
    page.find("[data-domain=web1]")
    assert not page.find_visible("[data-host]")


def test_ui_adds_repository_and_plan_then_backs_up_and_restores_domain(cluster, page):
    cluster.lab.store_path("backup").mkdir()
    page.log_in("boss")
    page.go("#/backups")
    page.click("button", "Add a repository")
    page.type("dialog [name=name]", "nas")
    page.type("dialog [name=place]", f"{STORE}/pool/none")
    page.click("dialog [name=kept]")
    page.click("dialog button.primary", "Add")
    page.find("dialog .refused")
    page.fill(place=f"{STORE}/pool/backup")
    page.click("dialog button.primary", "Add")
    page.find("[data-repository=nas]", f"nfs://{STORE}/pool/backup")
    page.click("button", "New plan")
    page.type("dialog [name=name]", "nightly")
    page.click("dialog button.primary", "Save")
    page.find("th", "nightly")
    assert cluster.json("backup-plan", "list")[0]["keep"]["daily"] == 14
    page.find("[data-backup=web1]", "never")
    page.click("a", "web1")
    page.click("button", "Back up now")
    page.find(".backups tbody button", "Verify", timeout=120).click()
    page.find(".note.done", "Verify web1", timeout=60)
    page.click(".backups button", "Restore")
    page.click("dialog [value=beside]")
    page.click("dialog button.primary", "Restore")
    page.find(".task-progress[data-state=done]", timeout=120)
    assert cluster.domain("web1-restored")["state"] == "stopped"
    page.go("#/backups")
    page.find("[data-backup=web1]", "ago")


def test_ui_restores_deleted_domain_from_backup_chosen_in_calendar(cluster, page):
    cluster.ctl("backup", "create", "web1-restored", timeout=300)
    cluster.ctl("undefine", "web1-restored")
    cluster.ctl("vol", "delete", "vms/web1-restored-xvda", "--yes")
    page.log_in("boss")
    page.go("#/backups")
    page.click("[data-repository=nas] button", "Deleted domains")
    page.click("dialog tbody button", "Restore")
    page.click("dialog .calendar [aria-pressed=true]")
    page.click("dialog .hosts button", "Restore")
    page.click("dialog button.primary", "Restore")
    page.find(".task-progress[data-state=done]", timeout=120)
    assert cluster.domain("web1-restored")["state"] == "stopped"


def test_ui_configures_recovery_objective_and_backup_repository_sync(cluster, page):
    def click_in(repository, text):
        wait_until("no notification covers the button", lambda: not page.find_visible(".note"), 30)
        page.click(f"[data-repository={repository}] button", text)

    cluster.lab.store_path("far").mkdir()
    key = "/etc/gantry/far.key"
    cluster.ctl("repo", "create", "far", f"nfs://{STORE}/pool/far", "--key-file", key, host="hostA")
    page.log_in("boss")
    page.go("#/backups")
    page.click("button", "New objective")
    page.click("dialog button.primary", "Save")
    page.find("[data-objective='@all'] [data-met]", "web1")
    page.click("[data-objective='@all'] button", "Delete")
    page.click("dialog button.danger", "Delete")
    wait_until("it is deleted", lambda: not page.find_visible("[data-objective]"), 30)

    click_in("nas", "Sync")
    page.click("dialog button", "Sync now")
    page.find("dialog .task-progress[data-state=done]", "copied to far", timeout=120)
    page.click("dialog [aria-label=Close]")
    (copied,) = cluster.json("backup", "list", "web1", "--repo", "far")
    assert copied["domain_name"] == "web1"

    click_in("nas", "Sync")
    page.click("dialog button.primary", "Save")
    page.find("[data-repository=nas]", "synced to far every 1h")
    click_in("nas", "Sync")
    page.click("dialog button.danger", "Stop syncing")
    wait_until("that has ended", lambda: not page.find_visible("[data-repository=nas]", "synced to"), 30)
    click_in("far", "Remove")
    page.click("dialog button.danger", "Remove")
    wait_until("it is removed", lambda: not page.find_visible("[data-repository=far]"), 30)


def test_ui_bulk_action_dialog_names_only_domains_matching_search(cluster, page):
    names = [f"a-long-name-for-the-application-{n}" for n in range(3)]
    cluster.ctl("clone", "linux", "a-long-name-for-the-application-[0-2]", "--no-start")
    page.log_in("boss")
    page.go("#/domains")
    page.find("th", names[-1])
    page.click("[aria-label='Select web1']")
    page.type("input[type=search]", "a-long")
    page.find("[role=toolbar]", "3 domains found")
    page.click("[aria-label='Select all']")
    page.find("[role=toolbar]", "3 domains selected")
    page.click("[role=toolbar] button", "Start")
    assert page.find("dialog .names").text == ", ".join(names)
    dialog = page.find("dialog")
    assert dialog.get_property("scrollWidth") <= dialog.get_property("clientWidth")
    for name in names:
        cluster.ctl("undefine", name)


def test_ui_manages_domain_from_creation_with_iso_to_deletion(cluster, page):
    def disks(name):
        return {disk["vdev"]: disk.get("volume", "") for disk in cluster.domain(name)["spec"]["disks"]}

    def volumes():
        return {volume["name"]: int(volume["size_bytes"]) >> 30 for volume in cluster.json("vol", "list")}

    cluster.ctl("vol", "create", "vms/setup.iso", "1M", "--format", "raw")
    page.log_in("boss")
    page.go("#/networks")
    page.submit_dialog("button", "New network", name="lan", type="isolated", subnet="10.77.0.0/24")
    page.go("#/create/iso")
    page.fill(name="life", iso="vms/setup.iso", memory="64", vcpus="1", pool="vms", size="1", network="lan")
    page.click("button", "Create and start")
    page.find(".remote .state", "connected", timeout=60)
    assert disks("life") == {"xvda": "life", "hdc": "setup.iso"}

    page.click(".tabs a", "Overview")
    page.submit_dialog("[data-disk=hdc] button", "Change", iso="")
    page.find("[data-disk=hdc]", "empty")
    cluster.ctl("edit", "life", "memory=96")
    page.find(".state", "From its next start: memory 96 MiB")
    cluster.ctl("destroy", "life")
    page.submit_dialog("button", "Add disk", pool="vms", size="2")
    page.submit_dialog("[data-disk=xvdb] button", "Grow", size="1")
    page.find("[data-disk=xvdb]", "3 GiB")
    page.submit_dialog("[data-disk=xvdb] button", "Detach")
    page.submit_dialog("[data-nic] button", "Remove")
    page.submit_dialog("button", "Add NIC", network="lan")
    page.submit_dialog(page.menu(), "Rename", name="renamed")
    page.find("h1", "renamed")
    assert disks("renamed") == {"xvda": "life", "hdc": ""}
    assert [nic["bridge"] for nic in cluster.domain("renamed")["spec"]["nics"]] == ["lan"]

    page.submit_dialog(page.menu(), "Clone", name="twin")
    page.find("h1", "twin")
    page.submit_dialog(page.menu(), "Convert", name="model")
    page.go("#/networks")
    page.click("[data-network=lan] a", "renamed")
    page.click(page.menu(), "Delete")
    page.click("dialog label", "Also delete vms/life")
    page.click("dialog button.danger")
    wait_until("its disk is deleted", lambda: "life" not in volumes(), 60)
    assert volumes()["life-xvdb"] == 3
    page.go("#/storage")
    page.find("[data-pool=vms] .good")
    page.submit_dialog("[data-volume='vms/life-xvdb'] button", "Delete")
    page.submit_dialog("[data-template=model] button", "Delete")
    assert "life-xvdb" not in volumes() and "model" not in cluster.ctl("template", "list").stdout


def test_ui_changes_memory_of_running_domain_and_cancels_migration(cluster, page):
    cluster.ctl("cluster", "set", "migration-bandwidth=1M")
    source = cluster.domain("web1")["host"]
    page.log_in("boss")
    page.go("#/domain/web1/display")
    page.find(".no-picture", "has no display")
    page.click(".tabs a", "Overview")
    page.click(page.menu(), "Resize")
    page.fill(memory="4096")
    page.click("dialog button.primary")
    page.find("dialog .refused", "can have at most")
    page.fill(memory="120")
    page.click("dialog button.primary")
    page.find("[data-fact=Memory]", "120 MiB of 128 MiB", timeout=60)
    wait_until("the dialog is closed", lambda: not page.find_visible("dialog"), 30)
    page.click(page.menu(), "Migrate")
    page.click("dialog button.primary", "Migrate")
    page.find(".migration[data-state=running]")
    page.go("#/tasks")
    page.click("[data-task] button", "Cancel task")
    page.find("[data-task] .state", "cancelled")
    cluster.ctl("cluster", "set", "migration-bandwidth=0")
    assert cluster.domain("web1")["host"] == source


def test_ui_gives_domain_shared_memory_and_updates_its_qemu(cluster, page):
    cluster.add_guest("patched", bare=True, disk=False, memory=64, mb=8)
    page.log_in("boss")
    page.go("#/maintenance")
    page.press("button", "Update QEMU")
    page.find("dialog li", "patched will migrate away and back")
    page.click("dialog button", "Cancel")
    page.go("#/domain/patched")
    page.submit_dialog(page.menu(), "Edit", liveUpdate="on")
    for event in ("migrated from", "was updated from QEMU"):
        page.submit_dialog(page.menu(), "Update QEMU")
        page.find("[aria-label=History]", event)
    cluster.ctl("destroy", "patched")
    cluster.ctl("undefine", "patched")
    del cluster.guests["patched"]


def test_ui_switches_to_another_host_when_its_host_dies_and_shows_incident(cluster, page):
    if cluster.domain("web1")["host"] == "hostA":  # where the browser is
        cluster.ctl("migrate", "web1", "hostB")
    lost = cluster.domain("web1")["host"]
    page.log_in("boss")  # the session on the host that the page will continue with
    page.log_in("boss", host=lost)
    page.find("[data-domain=web1]")
    cluster.lab.kill(lost)
    page.find(".outage", f"No connection to {lost} since")
    page.find("h1", "State unknown")
    wait_until("it continues on hostA", lambda: host_address("hostA") in page.driver.current_url, 60)
    page.find(f"[data-host={lost}] h2", "dead", timeout=60)
    assert "All is well" not in page.find("h1").text
    page.go("#/hosts")
    page.find(f"[data-host={lost}] .state", "dead")
    page.go("#/timeline")
    incident = page.find("details.incident", f"{lost} failed", timeout=60)
    wait_until("web1 runs again", lambda: "1 domain restarted within" in incident.text, 90)
    steps = [step.text for step in incident.find_elements(By.CSS_SELECTOR, ".steps li")]
    assert "lost" in steps[0] and any("fence_lab" in step for step in steps)
    cluster.switch_on(lost)
