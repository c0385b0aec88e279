"""Balancing, the settings and the cluster's file, in the console and beside it.

The hosts of a lab all measure the same load, so these jobs use the policy `pack`; test_explain_balance.c has `even`.
"""

import pytest
from selenium.webdriver.common.keys import Keys
from steps import confirm, inspect, open_page, submit

from lab.api.test_api import Api
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused

DEFAULTS = ("balance=off", "balance-warmup=10m", "balance-at-once=2", "backup-per-host=2", "notify-after=60s")


def start(cluster, name, host, memory=32):
    cluster.add_guest(name, host=host, memory=memory, mb=4, rate=0, disk=False, bare=True, extra="gw.tick_ms=200")


@pytest.fixture(scope="module")
def cluster():
    with make_lab("web-balancing", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        cluster.overstate_cpus()
        start(cluster, "db", "hostA", memory=128)
        cluster.ctl("cluster", "set", "balance-never=db")
        yield cluster


@pytest.fixture(autouse=True)
def settings(cluster):
    cluster.ctl("cluster", "set", *DEFAULTS)
    return lambda: cluster.json("cluster", "set")


@pytest.fixture
def stray(cluster):
    """The only domain of hostB. It is a new one each time, because a domain rests after a move."""
    name = f"web{len(cluster.guests)}"
    start(cluster, name, "hostB")
    yield name
    cluster.ctl("destroy", name)


def assert_moved(cluster, name):
    address, observer = cluster.guests[name], cluster.lab.observer
    assert cluster.domain(name)["host"] == "hostA" and observer.wait_tick(address, timeout=60)


def api_of(cluster, role):
    cluster.ctl("user", "create", f"an-{role}", "--no-password")
    cluster.ctl("grant", f"an-{role}", role)
    return Api(cluster, "hostA", cluster.ctl("token", "create", role, "--user", f"an-{role}").stdout.strip())


def test_clusterctl_previews_and_applies_moves_of_an_affinity_group(cluster, stray):
    start(cluster, "cache", "hostB")
    cluster.ctl("rule", "create", "pair", "together", stray, "cache")
    assert "Balancing is off" in cluster.ctl("plan", "balance").stdout
    assert f"{stray} from hostB to hostA" in cluster.ctl("balance", "status", "--policy", "pack").stdout
    assert "2 moves" in cluster.ctl("balance", "set", "pack", "--mode", "advise").stdout
    cluster.ctl("balance", "apply", "--dry-run")
    cluster.ctl("ha", "disarm", "--for", "10m")
    assert_refused(cluster.ctl("balance", "apply", check=False), Status.CONSTRAINT, "disarmed")
    cluster.ctl("ha", "arm")
    assert cluster.domain(stray)["host"] == "hostB"
    cluster.ctl("balance", "apply")
    moves = {(move["domain"], move["state"], move["automatic"]) for move in cluster.json("balance", "history")[:2]}
    assert moves == {(stray, "done", False), ("cache", "done", False)}
    assert_moved(cluster, stray)
    cluster.ctl("destroy", "cache")
    cluster.ctl("balance", "set", "off", "--mode", "auto")


def test_api_refuses_viewers_and_plans_that_have_changed(cluster, stray):
    viewer, admin = api_of(cluster, "viewer"), api_of(cluster, "admin")
    steps = viewer.get("cluster/balance?policy=pack")["steps"]
    seen, outdated = ({"policy": "pack", "steps": one} for one in (steps, [steps[0] | {"domain": "db"}]))
    assert viewer.request("POST", "cluster/balance/apply", seen)[0] == 403
    assert "have changed" in admin.request("POST", "cluster/balance/apply", outdated)[1]["detail"]
    assert admin.request("POST", "cluster/balance/apply?dry_run=true", seen)[0] == 200
    assert stray not in [move["domain"] for move in viewer.get("cluster/balance")["balance"]["history"]]


def test_switching_balancing_on_moves_a_domain(cluster, page, hand, stray, picture):
    open_page(hand, "Balancing")
    page.find("main", "Balancing is off")
    hand.click("[name=policy][value=pack]")
    page.find(f"[data-move={stray}]", "hostB → hostA")
    page.find("[data-load=hostB]", "1 → 0 domains")
    page.find("[aria-label='Load over time'] .u-legend", "hostB", timeout=60)
    inspect(page)
    picture("balancing")
    hand.click("button", "Switch to")
    page.find("[aria-label='Proposed moves']", "still measuring")
    hand.type("[name=balance-warmup]", "5s")
    hand.click("button", "Save")
    assert "automatically" in page.find(f"[data-moved={stray}]", "done", timeout=90).text
    assert_moved(cluster, stray)
    page.find("[aria-label='Proposed moves']", "on one host already")


def test_setting_is_found_validated_saved_and_reset(page, hand, settings):
    open_page(hand, "Settings")
    page.find("[aria-label=Backups] [data-setting=backup-verify-every]", "Default: 30d")
    assert len(page.driver.find_elements("css selector", "[data-setting]")) == len(settings())
    inspect(page)
    hand.fill(setting="notif")
    wait_until("the others are hidden", lambda: not page.find_visible("[aria-label=Backups]"), 30)
    hand.type("[name=notify-after]", "soon" + Keys.ENTER)
    page.find("form .refused", "a time such as")
    hand.type("[name=notify-after]", "5m" + Keys.ENTER)
    wait_until("it is saved", lambda: not page.find_visible("button", "Save"), 30)
    assert settings()["notify-after"] == "300s"
    hand.click("[data-setting=notify-after] button", "Reset")
    hand.click("button", "Save")
    wait_until("it is reset", lambda: settings()["notify-after"] == "60s", 30)


def test_apply_now_moves_a_domain_while_balancing_is_off(cluster, page, hand, stray, settings):
    open_page(hand, "Balancing")
    hand.click("[name=policy][value=pack]")
    page.find(f"[data-move={stray}]", "not needed")
    hand.click("button", "Apply now")
    assert "by hand" in page.find(f"[data-moved={stray}]", "done", timeout=90).text
    assert_moved(cluster, stray)
    assert settings()["balance"] == "off"


def open_file(hand):
    open_page(hand, "Settings")
    hand.click("a", "Cluster file")


def set_in_file(hand, key, value):
    """Retypes the line of a setting, asks for the diff, and returns the line's number."""
    lines = hand.page.find("[name=file]").get_attribute("value").split("\n")
    index = next(i for i, line in enumerate(lines) if line.startswith(f"  {key}:"))
    hand.on("[name=file]", "", hand.enter)
    hand.keys(Keys.HOME, holding=Keys.CONTROL)
    hand.keys(Keys.DOWN * index)
    hand.keys(Keys.END, holding=Keys.SHIFT)
    hand.keys(f"  {key}: {value}")
    hand.click("button", "Review changes")
    return index + 1


def test_cluster_file_is_applied_after_its_error_is_fixed_and_its_diff_is_shown(page, hand, settings):
    open_file(hand)
    line = set_in_file(hand, "backup-per-host", "many")
    page.find("main .refused", f"Line {line}: ")
    assert "backup-per-host: many" in page.driver.execute_script("return getSelection().toString()")
    inspect(page)
    set_in_file(hand, "backup-per-host", 7)
    assert page.find("dialog tbody").text.split()[-3:] == ["backup-per-host", "2", "7"]
    assert settings()["backup-per-host"] == "2"
    submit(hand)
    assert settings()["backup-per-host"] == "7"


def test_cluster_file_does_not_silently_overwrite_a_concurrent_change(cluster, page, hand, settings):
    open_file(hand)
    set_in_file(hand, "backup-per-host", 8)
    page.find("dialog ins", "8")
    cluster.ctl("cluster", "set", "balance-at-once=5")
    confirm(hand)
    page.find("dialog .refused", "since they were compared")
    assert (settings()["backup-per-host"], settings()["balance-at-once"]) == ("2", "5")
    hand.click("dialog button", "Back")
    hand.click("button", "Review changes")
    assert "balance-at-once" in page.find("dialog tr", "overwrites their change").text
    inspect(page)
    hand.click("dialog button", "Back")
    set_in_file(hand, "balance-at-once", 5)
    submit(hand)
    assert (settings()["backup-per-host"], settings()["balance-at-once"]) == ("8", "5")


def test_cluster_file_prompts_for_passwords(cluster, page, hand):
    cluster.ctl("fence", "delete", "hostB")
    open_file(hand)
    hand.fill(file="hosts: {hostB: {fence: [{agent: fence_lab, parameters: {plug: hostB, password: ask}}]}}")
    hand.click("button", "Review changes")
    hand.type("dialog [type=password]", "hush")
    confirm(hand)
    assert "hush" not in page.find("dialog tbody", "fence_lab").text
    submit(hand)
    assert "password: kept" in cluster.ctl("cluster", "export").stdout
