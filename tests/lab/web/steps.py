"""The steps that all jobs in the console share. Each dialog is checked for accessibility before it is submitted."""

from pathlib import Path

from labkit.cluster import wait_until

AXE = Path(__file__).resolve().parents[3] / "api/web/node_modules/axe-core/axe.min.js"
RUN_AXE = """
const [done] = arguments, part = document.querySelector("dialog[open]") ?? document;
axe.run(part, { resultTypes: ["violations"] }).then(({ violations }) => done(violations
  .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html.slice(0, 120)}: ${node.failureSummary}`))),
  (error) => done([String(error)]));
"""
TOO_WIDE = """
return [...document.querySelectorAll("html, .top, dialog")].some((one) => one.scrollWidth > one.clientWidth);
"""
SUBMIT = "dialog button[type=submit]"
IS_NEW_VIEW = """
const view = document.querySelector("dialog[open], .login")?.textContent ?? location.hash;
window.inspected ??= new Set();
return !inspected.has(view) && !!inspected.add(view);
"""


def faults(page):
    """Returns the findings of axe-core in the open dialog, or else on the page."""
    if not page.driver.execute_script("return !!window.axe"):
        page.driver.set_script_timeout(120)
        page.driver.execute_script(AXE.read_text())
    return page.driver.execute_async_script(RUN_AXE)


def inspect(page):
    """axe-core takes long, so it sees each page and each dialog only once."""
    page.save_screenshot()
    assert not page.driver.execute_script(TOO_WIDE)
    if page.driver.execute_script(IS_NEW_VIEW):
        assert not faults(page)


def confirm(hand, button=SUBMIT, text=""):
    """Inspects the dialog, and confirms it."""
    hand.page.find(button, text)
    inspect(hand.page)
    hand.click(button, text)


def submit(hand):
    """Confirms the dialog, and waits until its action has succeeded."""
    confirm(hand)
    page = hand.page
    wait_until(
        "the action has ended", lambda: page.find_visible("dialog .refused") or not page.find_visible("dialog form"), 90
    )
    assert not page.find_visible("dialog .refused"), page.find("dialog .refused").text


def submit_dialog(hand, css, opener, **values):
    """Opens a dialog by a button, types the values, and submits it."""
    hand.click(css, opener)
    hand.fill(**values)
    submit(hand)


def open_menu(hand):
    """Opens the drawer, if the window is too narrow for the side bar. That click is not counted."""
    hand.page.find(".top")
    if not hand.page.find_visible(".side, .drawer dialog"):
        hand.on(".drawer > button", "Menu", hand.activate)


def open_page(hand, title):
    open_menu(hand)
    hand.click("[data-page] > a", title)
