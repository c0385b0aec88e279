"""Tests how a user finds the way: the checklist of a new cluster, the side bar, the search, and the first page after a
host has failed. The first test needs the cluster empty, and the last ones leave hostB dead."""

import os

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from steps import confirm, faults, inspect, open_menu, open_page, submit, submit_dialog

from labkit import Lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.layout import host_address, link_address

MAC = "00:16:3e:ab:cd:01"
SELECTED = "[role=option][aria-selected=true]"


@pytest.fixture(scope="module")
def cluster(way):
    """Three hosts that have just joined."""
    with Lab(f"test-web-overview-{os.getpid()}", hosts=3, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        yield cluster


def define(cluster, name, *options, more=""):
    cluster.put_file("hostA", "/run/new.cfg", f"name = '{name}'\ntype = 'hvm'\nmemory = 32\n{more}")
    cluster.ctl("create", "/run/new.cfg", *options, host="hostA")


@pytest.fixture(scope="module")
def domains(cluster):
    """web1 runs on hostC, with nothing but its firmware. web10 to web21 are stopped."""
    if not cluster.json("pool", "list"):  # the test of the checklist has not run
        cluster.ctl("pool", "create", "vms", f"nfs://{STORE}/pool")
        for host in cluster.hosts:
            cluster.ctl("fence", "set", host, "fence_lab", f"ip={STORE}", "ipport=6230", f"plug={host}")
    define(cluster, "web1", "--host", "hostC", more=f"vif = ['mac={MAC},ip=10.80.0.77']\n")
    cluster.ctl("label", "web1", "tier=front")
    for n in range(10, 22):
        define(cluster, f"web{n}", "--no-start")


@pytest.fixture(scope="module")
def lost_host(cluster, domains):
    """hostB loses its power while it runs web1."""
    if cluster.domain("web1")["host"] != "hostB":
        cluster.ctl("migrate", "web1", "hostB")
    cluster.lab.kill("hostB")


def inspect_again(page):
    """Like inspect(), for a page that has changed since axe-core has seen it."""
    inspect(page)
    assert not faults(page)


def search(hand, text, best):
    """Returns the first result."""
    hand.type("[role=combobox]", text)
    return hand.page.find(SELECTED, best)


def choose(hand, way, text, best):
    result = search(hand, text, best)
    if way[0] == "mouse":
        result.click()
    else:
        hand.keys(Keys.ENTER)


def test_checklist_leads_from_empty_cluster_to_passed_selftest(cluster, page, hand):
    page.find("[data-setup=fencing] button")
    assert page.find("[data-problems]").text == "No problems" and not page.find_visible(".next-failure")
    inspect(page)
    addresses = {host: link_address(host, 1) for host in cluster.hosts}
    for host, address in addresses.items():
        cluster.lab.set_addresses(host, host_address(host), address)
    submit_dialog(hand, "[data-setup=link] button", "Add a link", **addresses)
    for host in cluster.hosts:
        params = f"ip={STORE} ipport=6230 plug={host}"
        submit_dialog(hand, "[data-setup=fencing] button", host, agent="fence_lab", params=params)
    submit_dialog(hand, "[data-setup=pool] button", "Add a pool", name="vms", nfs=f"{STORE}/pool")

    hand.click("[data-setup=domain] button")
    page.find("h1", "New domain")
    define(cluster, "first", "--no-start")  # the form has its own tests
    open_page(hand, "Overview")

    cluster.lab.store_path("backup").mkdir()
    hand.click("[data-setup=backup] button")
    hand.fill(name="nas", place=f"{STORE}/pool/backup")
    hand.click("dialog [name=kept]")
    confirm(hand)
    page.find("dialog h2", "plan")
    hand.fill(name="nightly")
    submit(hand)
    page.find(".checklist summary", "6 of 7 steps done")
    submit_dialog(hand, "[data-setup=selftest] button", "Run the self-test")
    wait_until("the checklist has gone", lambda: not page.find_visible(".checklist"), 180)
    cluster.ctl("backup-plan", "delete", "nightly")  # else it could run during another test
    cluster.ctl("undefine", "first")


def test_stopped_domains_do_not_crowd_first_page(page, hand, domains):
    page.find(".stopped a", "and 4 more")
    page.find("h1", "All is well")
    assert len(page.driver.find_elements(By.CSS_SELECTOR, ".chip")) == 1
    inspect_again(page)


def test_side_bar_leads_to_host_and_its_domains(page, hand, domains):
    open_menu(hand)
    hand.click("[data-branch=hostC] button")
    inspect_again(page)
    hand.click("[data-branch=hostC] a", "web1")
    page.find("h1", "web1")
    open_menu(hand)
    page.find("[data-branch=hostC] [aria-current]", "web1")
    hand.click("[data-branch=hostC] a", "hostC")
    page.find("[aria-label=Domains] [data-domain=web1]")
    assert page.find("h1").text == "hostC" and not page.find_visible("dialog")
    inspect(page)


def test_search_finds_domain_by_name_label_address_and_mac(page, hand, way, domains):
    hand.keys("/", "web")
    page.find("[role=option]", "List all 13 domains")
    inspect_again(page)
    hand.keys(Keys.DOWN, Keys.ENTER)
    page.find("h1", "web10")
    for text in ("web1", "tier=front", "10.80.0.77", MAC.upper()):
        search(hand, text, "running on hostC")
    for text, best, title in ((host_address("hostB"), "hostB", "hostB"), ("vms", "Pool", "Storage")):
        choose(hand, way, text, best)
        page.find("h1", title)
    hand.keys("k", holding=Keys.CONTROL)
    hand.keys("new domain", Keys.ENTER)
    page.find("h1", "New domain")


def test_search_runs_actions_with_their_confirmations(cluster, page, hand, way, domains):
    assert search(hand, "start web1", "Start: web1").get_attribute("aria-disabled") == "true"
    assert not page.find_visible("[role=option]", "web10")
    hand.type("[role=combobox]", "start web")
    page.find("[role=option]", "Start: web10")
    assert not page.find_visible(SELECTED), "Enter would start a domain that the user has not named"
    choose(hand, way, "start web10", "Start: web10")
    cluster.wait_state("web10", "running")
    choose(hand, way, "power off web10", "Power off: web10")
    page.find("dialog", "like pulling the plug")
    assert cluster.domain("web10")["state"] == "running"
    submit(hand)
    cluster.wait_state("web10", "stopped")
    choose(hand, way, "migrate web1 to hostB", "web1 → hostB")
    confirm(hand, "dialog button.primary", "Migrate")
    cluster.wait_state("web1", "running", host="hostB")
    hand.click("dialog [aria-label=Close]")
    choose(hand, way, "drain hostC", "hostC")
    confirm(hand, "dialog button:enabled", "Drain hostC")
    wait_until("it is drained", lambda: "maintenance" in cluster.ctl("host", "list").stdout, 60)
    cluster.ctl("host", "return", "hostC")


def test_problem_is_fixed_by_its_button_in_header(cluster, page, hand):
    cluster.ctl("host", "cordon", "hostA")
    hand.click("[data-problems]", "1 problem")
    confirm(hand, "dialog [data-finding=cordoned] button", "Uncordon")
    page.find("dialog", "All is well")
    hand.click("dialog [aria-label=Close]")
    assert {host["mode"] for host in cluster.json("host", "list")} == {"active"}


def test_header_shows_and_cancels_running_task(cluster, page, hand, domains):
    cluster.add_guest("slow", bare=True, disk=False, memory=64, mb=48)
    cluster.ctl("cluster", "set", "migration-bandwidth=1M")
    with cluster.start_ctl("migrate", "slow") as migration:
        hand.click("[data-tasks]", "1 task")
        page.find("dialog li", "migrate slow")
        confirm(hand, "dialog button", "Cancel task")
        assert "cancelled" in migration.communicate(timeout=120)[1]
    hand.click("dialog [aria-label=Close]")
    cluster.ctl("destroy", "slow")


def test_page_whose_code_cannot_be_loaded_offers_reload(page, hand):
    page.driver.execute_cdp_cmd("Network.enable", {})
    page.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/firewall-*.js"]})
    open_page(hand, "Firewall")
    page.find("main [role=alert]", "could not be loaded")
    page.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})
    hand.click("main button", "Reload")
    page.find("h1", "Firewall")


def test_first_page_separates_finished_failover_from_next_failure(cluster, page, hand, lost_host):
    open_page(hand, "Tasks")
    page.find("[data-problems].error, [data-problems].warning", timeout=90)
    open_page(hand, "Overview")
    incident = page.find("[data-incident]", "running again", timeout=120).text
    assert incident.startswith("hostB failed at ")
    assert cluster.wait_state("web1", "running")["host"] != "hostB"
    assert page.find("[data-health]", "hostB").text in " ".join(cluster.ctl("status", check=False).stdout.split())
    hand.click(".next-failure button", "Show")
    page.find(".next-failure [data-finding=quorum-margin] button", "Add a host")
    assert not page.find_visible(".summary .bad, .next-failure .bad, .checklist")
    assert not page.find_visible("[aria-label=Problems] [data-finding=quorum-margin]")
    inspect_again(page)


def test_viewer_and_tenant_are_offered_only_what_their_roles_allow(cluster, page, hand, lost_host):
    page.log_in("anna")
    for text, best in (("start web10", "Start: web10"), ("drain hostA", "hostA")):
        assert search(hand, text, best).get_attribute("aria-disabled") == "true"
    hand.keys(Keys.ENTER, Keys.ESCAPE)
    hand.click("[data-problems]")
    page.find("dialog [data-finding=host-not-online] button", "Open hostB")
    assert not page.find_visible("dialog button", "…")

    cluster.ctl("user", "create", "tina", "--password-file", "/run/password", host="hostA")
    cluster.ctl("grant", "tina", "operator", "--domain", "web1")
    page.log_in("tina")
    page.find("h1", "All is well")
    inspect(page)
    hand.type("[role=combobox]", "drain hostA")
    page.find(".found", "Nothing was found")
    open_menu(hand)
    menu = page.find(".pages", "web1").text
    assert "host" not in menu.lower() and "web10" not in menu


def test_dead_host_is_removed_on_its_page(cluster, page, hand, lost_host):
    page.log_in("boss")
    hand.click("[data-finding=host-not-online] button", "Open hostB")
    submit_dialog(hand, "main button", "Remove from the cluster")
    assert [host["name"] for host in cluster.json("host", "list")] == ["hostA", "hostC"]
