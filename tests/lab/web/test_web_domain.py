"""A domain's page and the list of domains, the jobs that begin there, and pages whose data are late or fail."""

import random
import re

import pytest
from selenium.webdriver.common.keys import Keys
from steps import confirm, inspect, open_page, submit, submit_dialog

from labkit.cluster import STORE, wait_until

MIB = 1 << 20
ADDRESS, MAC = "10.80.0.77", "00:16:3e:00:00:77"
PREVIEW_HAS_TEXT = """
const canvas = document.querySelector(".screenshot canvas");
return canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data.some((n, i) => i % 4 < 3 && n > 0);
"""
# Records the paths that are requested. Those to `fault.path` fail, or get no answer.
INTERCEPT = """
const real = fetch;
window.requested = [];
window.fetch = (url, options) => {
  const path = url.replace("api/v1/", "").split("?")[0];
  requested.push(path);
  if (path !== window.fault?.path) return real(url, options);
  return new Promise((reply) => fault.fails && reply(Response.json({ detail: "out of order" }, { status: 500 })));
};
"""
# The frame reads these before it shows any page.
OF_FRAME = {"me", "hosts", "tasks", "domains", "cluster/overview", "projects"}
LINES = "return document.querySelector('main').innerText.split(/[\\n\\t]/)"
EMPTINESS = re.compile(r"\b(none|no|nothing|never|empty)\b", re.I)


def define(cluster, name, more=""):
    cluster.ctl("vol", "create", f"vms/{name}", "1M", "--format", "raw")
    config = f"name = '{name}'\ntype = 'hvm'\nmemory = 32\ndisk = ['vms/{name},raw,xvda,rw']\n{more}\n"
    cluster.put_file("hostA", "/run/new.cfg", config)
    cluster.ctl("create", "/run/new.cfg", "--no-start", host="hostA")


@pytest.fixture(scope="module", autouse=True)
def desk(cluster):
    """It shows the messages of its firmware, and has an address and a backup."""
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
    cluster.ctl("fw", "add", "database", "in", "tcp/5432", "from", "any")
    cluster.ctl("fw", "use", "database", "--for", "@tier=db")
    define(cluster, "desk", f"vnc = 1\nvif = ['mac={MAC},ip={ADDRESS}']")
    cluster.ctl("backup", "create", "desk")
    cluster.ctl("start", "desk", "--host", "hostB")


def fact(page, name, text):
    return page.find(f"[data-fact='{name}'] dd", text, timeout=60)


def find_domains(hand, text):
    open_page(hand, "Domains")
    hand.type("main [type=search]", text)


def choose_action(hand, label):
    hand.click("[role=toolbar] button", "Actions")
    hand.page.find("[role=menu]")
    inspect(hand.page)
    hand.click("[role=menuitem]", label)


def test_restore_in_place_returns_data_and_keeps_rule_sets(cluster, page, hand, way):
    name = "db-{}-{}-{}".format(*way)

    def disk():
        return cluster.lab.store_path(f"{cluster.domain(name)['spec']['disks'][0]['volume']}.raw")

    define(cluster, name, "vif = ['']")
    cluster.ctl("fw", "add", name, "in", "tcp/22", "from", "any")
    cluster.ctl("fw", "use", name, "--for", name)
    cluster.ctl("label", name, "tier=db")
    data = random.Random(name).randbytes(MIB)
    disk().write_bytes(data)
    find_domains(hand, name)
    hand.click(".list a", name)
    fact(page, "Last backup", "never")
    choose_action(hand, "Back up")
    page.find("dialog .command", "--to nas")
    submit(hand)
    wait_until("the backup is shown", lambda: not page.find_visible("[data-fact='Last backup']", "never"), 90)
    disk().write_bytes(bytes(MIB))
    cluster.ctl("start", name)

    hand.click("[data-fact='Last backup'] a")
    hand.click(".backups button", "Restore")
    hand.click("dialog [name=power_off]")
    confirm(hand)
    page.find("dialog .task-progress[data-state=done]", timeout=120)
    hand.click("dialog a", "Show domain")
    fact(page, "Firewall rule sets", f"database, {name}")
    assert "refused" in cluster.ctl("fw", "test", "192.0.2.5", f"{name}:80", check=False).stdout
    assert disk().read_bytes() == data


def test_domain_is_found_by_address_and_shows_its_display(page, hand, picture):
    find_domains(hand, "10.80.0.7")
    page.find(".list", "No domain matches")
    for address in (MAC, ADDRESS):
        find_domains(hand, address)
        page.find("[role=toolbar]", "1 domain found")
    row = page.find(".list tr:has(a)")
    cells = rf"desk.*{ADDRESS} *\d+ %.*(just now|ago)"
    wait_until("the row is complete", lambda: re.search(cells, row.get_property("textContent")), 60)
    inspect(page)
    hand.click(".list a", "desk")
    fact(page, "IP addresses", ADDRESS)
    fact(page, "Firewall rule sets", "all connections are allowed")
    assert page.find("[role=toolbar]").text.splitlines() == ["Shut down…", "Actions"]
    page.find(".screenshot")
    wait_until("the firmware's text is there", lambda: page.driver.execute_script(PREVIEW_HAS_TEXT), 60)
    page.find("[aria-label=Memory] .u-legend", "32 MiB", timeout=90)
    inspect(page)
    picture("domain")
    hand.click(".screenshot")
    page.find(".remote .state", "connected")


def test_context_menu_runs_action_and_returns_focus(cluster, page, hand):
    find_domains(hand, "desk")
    hand.right_click(".list a", "desk")
    page.find("[role=menuitem]:focus")
    hand.keys(Keys.ESCAPE)
    page.find(".list a:focus", "desk")
    for label, state in (("Pause", "paused"), ("Resume", "running")):
        hand.right_click(".list a", "desk")
        hand.click("[role=menuitem]", label)
        cluster.wait_state("desk", state)


def test_domains_and_volumes_are_deleted_in_bulk(cluster, page, hand):
    def volumes():
        return {one["name"] for one in cluster.json("vol", "list") if one["name"].startswith("old")}

    for name in ("old1", "old2", "old3"):
        define(cluster, name)
        cluster.ctl("vol", "create", f"vms/{name}-spare", "1M", "--format", "raw")
    cluster.ctl("protect", "old3", "on")
    find_domains(hand, "old*")
    page.find("[role=toolbar]", "3 domains found")
    choose_action(hand, "Delete")
    page.find("dialog", "does not apply to 1 other domain")
    hand.click("dialog [name=volumes]")
    confirm(hand)
    page.find("dialog", "2 of 2 done", timeout=90)
    hand.click("dialog [aria-label=Close]")
    assert volumes() == {"old3", "old1-spare", "old2-spare", "old3-spare"}

    open_page(hand, "Storage")
    hand.type("[aria-label='Search volumes']", "old")
    hand.click("[role=toolbar] [type=checkbox]")
    inspect(page)
    submit_dialog(hand, "[role=toolbar] button", "Delete 3 volumes")
    page.find("dialog", "3 of 3 done", timeout=90)
    hand.click("dialog [aria-label=Close]")
    assert volumes() == {"old3"}
    cluster.ctl("protect", "old3", "off")
    cluster.ctl("delete", "old3", "--volumes", "--yes")


def test_domain_without_display_offers_console_and_display(cluster, page):
    cluster.add_guest("blind", bare=True, disk=False, memory=64, mb=4, rate=0)
    page.log_in("boss")
    page.go("#/domain/blind")
    page.find("[aria-label=Preview] a", "Open serial console")
    inspect(page)
    page.submit_dialog("button", "Add display")
    page.find("[aria-label=Preview]", "at its next start")
    cluster.ctl("destroy", "blind")
    del cluster.guests["blind"]
    page.press("[role=toolbar] button", "Start")
    page.find(".screenshot", timeout=60)
    cluster.ctl("destroy", "blind")


def test_preview_needs_console_right_and_is_audited_once(cluster, page):
    def outcomes(user):
        entries = cluster.json("audit", "--since", "1d", "--user", user, host="hostA")
        return [one["outcome"] for one in entries if (one["action"], one["object"]) == ("domain_screenshot", "desk")]

    cluster.ctl("user", "create", "otto", "--password-file", "/run/password", host="hostA")
    cluster.ctl("grant", "otto", "viewer", "--domain", "desk")
    page.log_in("otto")
    page.go("#/domain/desk")
    fact(page, "CPU", "% used")
    page.find("[data-disk]")
    assert not page.find_visible("[aria-label=Preview]")
    cluster.ctl("screenshot", "desk", "/run/desk.png", host="hostA")
    cluster.ctl("grant", "otto", "operator", "--domain", "desk")
    for _ in range(3):
        page.driver.refresh()
        page.find(".screenshot")
    assert outcomes("otto") == outcomes("root") == ["ok"]


def test_clusterctl_list_has_cpu_address_and_backup(cluster):
    titles, cells = (line.split() for line in cluster.ctl("list", "desk").stdout.splitlines())
    row = dict(zip(titles, cells, strict=True))
    assert re.fullmatch(rf"\d+\.\d {ADDRESS} \d+-\d+-\d+", "{CPU%} {Address} {Backup}".format(**row))


def test_no_page_appears_empty_while_a_reply_is_late_or_fails(page):
    run = page.driver.execute_script

    def visit(place, fault=None):
        run("location.hash = '#/whatif'")
        page.find("h1", "What if")
        run("requested = []; window.fault = arguments[1]; location.hash = arguments[0]", place, fault)
        wait_until("the page has changed", lambda: not page.find_visible("h1", "What if"), 30)

    def claims():
        return {re.sub(r"\d+", "", line) for line in run(LINES) if EMPTINESS.search(line)}

    page.log_in("boss")
    page.driver.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
    page.find("[data-page]")
    run(INTERCEPT)
    places = run("return [...document.querySelectorAll('[data-page] > a')].map((link) => link.hash)")
    places += ["#/create", "#/security", *(f"#/domain/desk{tab}" for tab in ("", "/usage", "/backups"))]
    tried, wrong = set(), []
    for place in sorted(set(places) - {"#/whatif"}):
        visit(place)
        wait_until(f"{place} is loaded", lambda: not page.find_visible("main [aria-busy=true]"), 60)
        true = claims()
        for path in set(run("return requested")) - OF_FRAME:
            tried.add(path)
            for fails, mark in ((False, ".loading"), (True, ".load-failed")):
                visit(place, {"path": path, "fails": fails})
                wait_until(f"{place} reads {path}", lambda: path in run("return requested"), 30)
                wait_until(f"{place} has {mark} for {path}", lambda: page.find_visible(f"main {mark}"), 30)
                wrong += [f"{place} without {path}: {claim}" for claim in claims() - true]
    assert {"volumes", "users", "firewall", "domains/desk"} <= tried and not wrong
