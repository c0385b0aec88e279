"""The console in a real Chromium, in the network of hostA, which only reaches the lab."""

import base64
import contextlib
import itertools
import json
import re
from pathlib import Path

import pytest
from hands import Keyboard, Mouse, find_option
from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver import ActionChains
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys

from labkit import linux
from labkit.cluster import wait_until
from labkit.layout import host_address

pytest.register_assert_rewrite("steps")

PASSWORD = "not-a-secret"
HANDS = {"mouse": Mouse, "keyboard": Keyboard}
HEIGHTS = {1440: 900, 390: 844}
WAYS = [("mouse", 1440, "light"), ("keyboard", 390, "dark")]
VIEW = 'return [location.hash.slice(2), document.querySelector("dialog[open]")?.ariaLabel ?? "", innerWidth]'
# Leaves out what cannot have the text: WebDriver takes long to tell what an element shows.
CANDIDATES = """
const [css, text] = arguments, bare = (words) => words.replace(/\\s/g, "");
return [...document.querySelectorAll(css)].filter((one) => bare(one.textContent).includes(bare(text)));
"""


def pytest_generate_tests(metafunc):
    ways = list(itertools.product(HANDS, HEIGHTS, ("light", "dark"))) if metafunc.config.option.all_ways else WAYS
    if "way" in metafunc.fixturenames:
        metafunc.parametrize("way", ways, ids=lambda way: "-".join(map(str, way)), scope="module")


def pytest_exception_interact(node):
    if page := getattr(node, "funcargs", {}).get("browser"):
        with contextlib.suppress(Exception):  # the browser may have ended
            page.save_screenshot(f"failed {node.name}")


def address_of(host):
    return f"https://{host_address(host)}:8443/"


def network_of(lab, host):
    return linux.network_of(json.loads((lab.host_state(host) / "pid").read_text())["pid"])


class Page:
    """What a user does: looks for something, clicks it, types."""

    def __init__(self, driver, screenshots=None):
        self.driver = driver
        self.screenshots = screenshots and Path(screenshots)

    def save_screenshot(self, prefix=""):
        """With --screenshots, saves the whole page, or the open dialog, under its name and the window's width."""
        if not self.screenshots:
            return
        view, dialog, width = self.driver.execute_script(VIEW)
        name = re.sub(r"\W+", "-", f"{prefix} {view or 'home'} {dialog} {width}").strip("-")
        size = self.driver.execute_cdp_cmd("Page.getLayoutMetrics", {})["cssContentSize"]
        options = {} if dialog else {"captureBeyondViewport": True, "clip": size | {"scale": 1}}
        image = self.driver.execute_cdp_cmd("Page.captureScreenshot", options)["data"]
        self.screenshots.mkdir(parents=True, exist_ok=True)
        (self.screenshots / f"{name}.png").write_bytes(base64.b64decode(image))

    def find_visible(self, css, text=""):
        """The first that is shown and has the text; None."""
        try:
            found = self.driver.execute_script(CANDIDATES, css, text)
            return next((one for one in found if one.is_displayed() and (not text or text in one.text)), None)
        except StaleElementReferenceException:  # the page went on meanwhile
            return None

    def find(self, css, text="", timeout=30):
        return wait_until(f"{css} with '{text}'", lambda: self.find_visible(css, text), timeout)

    def click(self, css, text=""):
        self.find(css, text).click()

    def type(self, css, text):
        self.find(css).send_keys(text)

    def fill(self, **values):
        """Types into the fields of the dialog or page with these names, or selects their options."""
        for name, value in values.items():
            field = self.find(f"[name={name}]")
            if field.tag_name == "select":
                wait_until(f"{value} is offered", lambda: find_option(field, str(value)), 30).click()
            else:
                field.send_keys(Keys.CONTROL, "a", Keys.NULL, value)

    def press(self, css, text=""):
        """With the keyboard, which also reaches a button below a notification."""
        self.driver.execute_script("arguments[0].focus()", self.find(css, text))
        ActionChains(self.driver).send_keys(Keys.ENTER).perform()

    def submit_dialog(self, css, opener, **values):
        """Opens a dialog by a button, fills it in, confirms it, and waits until the action has closed it."""
        self.press(css, opener)
        self.fill(**values)
        self.click("dialog button[type=submit]")
        wait_until(
            f"'{opener}' has ended", lambda: self.find_visible("dialog .refused") or not self.find_visible("dialog"), 90
        )
        assert not self.find_visible("dialog .refused"), self.find("dialog .refused").text

    def menu(self):
        """Opens the menu Actions of a domain, or of the selected ones. Returns the selector of its items."""
        if not self.find_visible("[role=menu]"):
            self.press("[role=toolbar] button", "Actions")
        self.find("[role=menu]")
        return "[role=menuitem]"

    def go(self, place, host="hostA"):
        self.driver.get(address_of(host) + place)

    def hold(self, css, over):
        """Takes something into the hand and carries it over another; drop() lets go."""
        carry = ActionChains(self.driver).click_and_hold(self.find(css)).move_by_offset(12, 6)
        carry.move_to_element(self.find(over)).perform()

    def drop(self):
        ActionChains(self.driver).release().perform()

    def log_in(self, user, password=PASSWORD, host="hostA"):
        self.go("", host)
        self.driver.delete_all_cookies()
        self.driver.refresh()
        self.type("[name=user]", user)
        self.type("[name=password]", password)
        self.click("button", "Log in")
        # Leaving the page before the answer has come would lose the session.
        self.find(".user, .login .refused, [name=code]", timeout=60)


@pytest.fixture(scope="module")
def browser(request, cluster):
    options = webdriver.ChromeOptions()
    for arg in ("headless=new", "no-sandbox", "disable-dev-shm-usage", "disable-gpu", "window-size=1440,900"):
        options.add_argument(f"--{arg}")
    # Security keys need DNS names, and a certificate without errors.
    names = {"hosta": "hostA", "hostb": "hostB", "wiki": "hostA"}
    rules = ", ".join(f"MAP {name}.lab.test {host_address(host)}" for name, host in names.items())
    options.add_argument(f"--host-resolver-rules={rules}")
    options.add_argument("--ignore-certificate-errors")
    options.accept_insecure_certs = True  # the cluster has a CA of its own
    with network_of(cluster.lab, "hostA"):
        driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        try:
            yield Page(driver, request.config.option.screenshots)
        finally:
            driver.quit()


@pytest.fixture(scope="module")
def page(cluster, browser):
    """A browser, and two users: boss may do everything, anna may only look."""
    cluster.put_file("hostA", "/run/password", PASSWORD + "\n")
    for user, role in (("boss", "admin"), ("anna", "viewer")):
        cluster.ctl("user", "create", user, "--password-file", "/run/password", host="hostA")
        cluster.ctl("grant", user, role)
    return browser


@pytest.fixture(scope="module")
def hand(page, way):
    """Runs a test once for each of WAYS, logged in as boss. A `cluster` fixture that takes `way` is new for each."""
    kind, width, theme = way
    size = {"width": width, "height": HEIGHTS[width], "deviceScaleFactor": 1, "mobile": False}
    media = [{"name": "prefers-color-scheme", "value": theme}, {"name": "prefers-reduced-motion", "value": "reduce"}]
    page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
    page.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": media})
    page.log_in("boss")
    return HANDS[kind](page)


@pytest.fixture
def picture(request, page, way):
    """Saves the page as NAME.png, if --pictures was given and the window has this width."""

    def save(name, width=1440):
        directory = request.config.option.pictures
        if directory and way[1] == width:
            wait_until("the notifications have gone", lambda: not page.find_visible(".note"), 30)
            assert page.driver.save_screenshot(f"{directory}/{name}.png")

    return save
