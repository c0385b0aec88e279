"""What the console keeps and what it drops: between pages, between users, and after its own failures."""

import contextlib

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster

PASSWORD = "not-a-secret"
BREAK_POOLS = """
const real = fetch;
window.fetch = async (path, options) => (path.endsWith("/pools") ? new Response("[{}]") : real(path, options));
"""


@pytest.fixture(scope="module")
def cluster():
    with make_lab("web-state", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        yield cluster


def define(cluster, name, *options):
    cluster.put_file("hostA", "/run/new.cfg", f"name = '{name}'\ntype = 'hvm'\nmemory = 32\nvnc = 1\n")
    cluster.ctl("import", "/run/new.cfg", *options, host="hostA")


@contextlib.contextmanager
def blocked(page, *urls):
    page.driver.execute_cdp_cmd("Network.enable", {})
    page.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": urls})
    try:
        yield
    finally:
        page.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})


def test_open_bulk_dialog_gains_no_domains(cluster, page):
    define(cluster, "old1", "--label", "age=old")
    page.log_in("boss")
    page.go("#/domains/@age=old")
    page.click(page.menu(), "Delete")
    page.find("dialog .names", "old1")
    define(cluster, "old2", "--label", "age=old")
    page.find("main tr", "old2")
    page.click("dialog button[type=submit]")
    page.find("dialog", "1 of 1 done")
    assert cluster.domain("old2")["state"] == "stopped"


def test_draft_of_cluster_file_outlives_its_page_but_not_its_user(page):
    def text():
        return page.find("[name=file]").get_attribute("value")

    page.log_in("boss")
    page.go("#/settings/file")
    page.type("[name=file]", "# my draft")
    page.click("a", "All settings")
    page.find("[data-setting]")
    page.click("a", "Cluster file")
    assert "my draft" in text()
    page.click("button", "Log out")
    page.fill(user="anna", password=PASSWORD)
    page.click("button", "Log in")
    page.find(".user", "anna")
    assert "my draft" not in text()


def test_exception_is_shown_and_ends_with_its_page(page):
    page.log_in("boss")
    page.driver.execute_script(BREAK_POOLS)
    page.click(".pages a", "Storage")
    page.find("main [role=alert]", "TypeError")
    page.click(".pages a", "Tasks")
    page.find("h1", "Tasks")


def test_unreachable_host_ends_all_is_well_and_fails_logout(page):
    page.log_in("boss")
    page.click("[data-problems]")
    page.find("dialog", "All is well")
    with blocked(page, "*/api/*"):
        page.find("dialog", "State unknown")
        page.click("dialog [aria-label=Close]")
        page.click("button", "Log out")
        page.find(".note", "still logged in")


@pytest.mark.parametrize("name, tab", [("serial", "Serial console"), ("display", "Display")])
def test_viewer_whose_code_cannot_be_loaded_offers_reload(cluster, page, name, tab):
    define(cluster, name)
    page.log_in("boss")
    page.go(f"#/domain/{name}")
    page.find("[data-fact]")
    with blocked(page, "*.js"):
        page.click(".tabs a", tab)
        page.find("main [role=alert]", "could not be loaded")
