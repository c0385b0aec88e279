"""Tests the first steps in a new cluster, and users, roles and tokens in the console."""

import contextlib
import os
import shlex
import time

import pytest
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.keys import Keys
from steps import faults

from labkit import Lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.layout import host_address


@pytest.fixture(scope="module")
def cluster():
    """Only hostA is in the cluster; hostB can join it."""
    with Lab(f"test-web-users-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, hosts=["hostA"])
        cluster.greeting = cluster.init()
        yield cluster


def close_dialog(page):
    page.click("dialog footer button", "Done")
    wait_until("the dialog is closed", lambda: not page.find_visible("dialog"), 30)


def new_token(page, **values):
    page.press("button", "New token")
    page.fill(**values)
    page.click("dialog button[type=submit]")
    token = page.find("dialog[aria-label^=Token] .command code").text
    wait_until("the form is closed", lambda: not page.find_visible("dialog form"), 30)
    close_dialog(page)
    return token


def as_token(cluster, token, *args):
    return cluster.lab.exec("hostA", ["env", f"GANTRY_TOKEN={token}", "clusterctl", *args], check=False)


def test_new_cluster_shows_first_login_instructions(cluster, browser):
    """It must be the first test: the fixture `page` creates users."""
    address = f"https://{host_address('hostA')}:8443/"
    assert address in cluster.greeting.splitlines()[-3]

    def loads():
        """The server may still be starting, and Chromium drops its requests when the host's addresses change."""
        with contextlib.suppress(WebDriverException):
            browser.driver.get(address)
        time.sleep(1)
        return browser.find_visible("[name=user]")

    wait_until("the page for logging in loads", loads, 60)
    commands = [line.strip() for line in cluster.greeting.splitlines()[-2:]]
    assert all(command in browser.find(".first-user").text for command in commands)
    assert not faults(browser)
    cluster.put_file("hostA", "/run/first", "first password\n")
    add, grant = (command.replace("NAME", "first").split()[1:] for command in commands)
    cluster.ctl(*add, "--password-file", "/run/first")
    cluster.ctl(*grant)
    wait_until("the hint has gone", lambda: not browser.find_visible(".first-user"), 30)
    browser.log_in("first", "first password")
    browser.find("[data-host=hostA]")


def test_ui_lets_administrator_manage_users_roles_and_tokens(cluster, page):
    row = "[data-user=otto]"
    cluster.ctl("net", "create", "lan", "isolated:10.77.0.0/24")
    page.log_in("boss")
    page.click(".pages a", "Users")
    page.submit_dialog("button", "New user", name="otto", password="his password")
    page.find(row, "no role")
    page.press("button", "New role")
    page.fill(name="helpdesk")
    page.type("dialog [name=console]", Keys.SPACE)
    assert not faults(page)
    page.type("dialog [name=name]", Keys.ENTER)
    page.find("[data-role=helpdesk]", "view, console")
    page.submit_dialog(f"{row} button", "Grant", role="helpdesk")
    page.submit_dialog(f"{row} button", "Grant", role="admin", scope="network", object="lan")
    page.find(row, "helpdesk, admin on network lan")
    assert not page.find_visible("[data-role=helpdesk] button")

    token = new_token(page, name="ci", user="otto")
    assert "hostA" in as_token(cluster, token, "host", "list").stdout
    page.submit_dialog(f"{row} button", "Revoke", grant="helpdesk")
    assert "hostA" not in as_token(cluster, token, "host", "list").stdout
    page.submit_dialog("[data-role=helpdesk] button", "Delete")
    page.submit_dialog("[data-token=ci] button", "Revoke")
    assert "this token is invalid" in as_token(cluster, token, "list").stderr

    page.submit_dialog(f"{row} button", "Password", password="another password")
    page.log_in("otto", "another password")
    page.find(".summary", "Your roles do not show you any domain")
    page.log_in("boss")
    page.click(".pages a", "Users")
    page.submit_dialog(f"{row} button", "Delete")
    assert "otto" not in cluster.ctl("user", "list").stdout


def test_ui_lets_user_create_api_token_and_change_own_password(cluster, page):
    cluster.put_file("hostA", "/run/old", "old password\n")
    cluster.ctl("user", "create", "eva", "--password-file", "/run/old")
    page.log_in("eva", "old password")
    page.click(".user", "eva")
    page.find("[aria-label='Your roles']", "you have no role yet")
    token = new_token(page, name="laptop", password="old password")
    page.find("[data-token='eva.laptop']")

    page.press("button", "Change password")
    page.fill(password="not the one", new_password="new password", again="new password")
    page.click("dialog button[type=submit]")
    page.find("dialog .refused", "your current password is wrong")
    page.fill(password="old password")
    page.click("dialog button[type=submit]")
    page.find(".login .refused", "password was changed")
    assert as_token(cluster, token, "list").returncode == 0

    page.log_in("eva", "new password")
    page.click(".user", "eva")
    page.submit_dialog("[data-token='eva.laptop'] button", "Revoke")
    assert as_token(cluster, token, "list").returncode != 0


def test_ui_shows_working_host_join_command_and_tests_fence_device(cluster, page):
    page.log_in("boss")
    page.click(".pages a", "Hosts")
    page.press("button", "Add a host")
    command = shlex.split(page.find("dialog .command code").text)
    assert not faults(page)
    of_the_lab = ["--address", host_address("hostB"), "--host-name", "hostB", "--uplink", "eth1"]
    of_the_lab += ["--accel", cluster.accel]
    cluster.ctl(*command[1:], *of_the_lab, host="hostB")
    page.find("dialog [role=status] .state", "online", timeout=90)
    close_dialog(page)

    page.find("[data-fence=hostB]", "None")
    for port, state in ((6230, "good"), (1, "bad")):
        params = f"ip={STORE} ipport={port} plug=hostB community=hush"
        page.submit_dialog("[data-host=hostB] button", "Fence device", agent="fence_lab", params=params)
        page.find("[data-fence=hostB]", f"ipport={port} plug=hostB community=***")
        assert "hush" not in page.driver.page_source
        page.press("[data-fence=hostB] button", "Test")
        page.find(f"dialog .findings .{state}", timeout=120)
        close_dialog(page)
