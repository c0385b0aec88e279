"""Operates the console with real input only, by mouse or by keyboard, and counts the clicks.

Scripts only read the page. A key that activates something counts as a click. Typing does not count, nor does the way to
a field or a button.
"""

import contextlib

from selenium.common.exceptions import ElementClickInterceptedException, StaleElementReferenceException
from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

from labkit.cluster import wait_until
from labkit.layout import LabError

MAX_KEYS = 150
# Where an element is, seen from the focus.
WHERE = """
const [goal] = arguments, focus = document.activeElement;
if (focus === goal) return "here";
if (goal.role === "menuitem") return "in a menu";
if (focus.closest(".tty, .display")) return "in a guest";
return focus.compareDocumentPosition(goal) & Node.DOCUMENT_POSITION_PRECEDING ? "before" : "after";
"""
# About how many times Tab is needed to get there; never so many that a guest would get one.
DISTANCE = """
const [goal] = arguments, focus = document.activeElement;
const all = [...document.querySelectorAll("a, button:enabled, input, select, textarea, canvas, summary, [tabindex]")];
const [from, to] = [all.indexOf(focus), all.indexOf(goal)].sort((a, b) => a - b);
const between = all.slice(from + 1, to);
if (from < 0 || between.some((one) => one.closest(".tty, .display"))) return 1;
return 1 + between.filter((one) => one.tabIndex >= 0 && one.type !== "radio").length;
"""


def find_option(field, value):
    """Returns the option of a <select> with this value, or None. One whose text is its value has no such attribute."""
    script = "return [...arguments[0].options].find((option) => option.value === arguments[1])"
    return field.parent.execute_script(script, field, value)


class Hand:
    def __init__(self, page):
        self.page = page
        self.clicks = 0

    def keys(self, *keys, holding=None):
        chain = ActionChains(self.page.driver)
        chain = chain.key_down(holding).send_keys(*keys).key_up(holding) if holding else chain.send_keys(*keys)
        chain.perform()

    def on(self, css, text, action):
        """Waits until the element can be used, and calls action(element)."""
        reason = None

        def done():
            nonlocal reason
            element = self.page.find_visible(css, text)
            reason = "it is disabled" if element else "it is not shown"
            try:
                return element and element.is_enabled() and (action(element) or True)
            except (ElementClickInterceptedException, StaleElementReferenceException) as error:
                reason = error.msg  # a notification covers it, or the page has changed
                return False

        try:
            wait_until(f"{css} with '{text}' can be used", done, 60)
        except LabError as error:
            raise LabError(f"{error}, at {self.page.driver.current_url}: {reason}") from None

    def click(self, css, text=""):
        self.on(css, text, self.activate)
        self.clicks += 1

    def right_click(self, css, text=""):
        self.on(css, text, self.open_context_menu)
        self.clicks += 1

    def type(self, css, text):
        self.on(css, "", self.enter)
        chain = ActionChains(self.page.driver).key_down(Keys.CONTROL).send_keys("a").key_up(Keys.CONTROL)
        chain.send_keys(text).perform()

    def fill(self, **values):
        for name, text in values.items():
            self.type(f"[name={name}]", text)

    def select(self, name, value):
        """One click opens the list, another one chooses."""
        css = f"select[name={name}]"

        def is_offered():
            with contextlib.suppress(StaleElementReferenceException):
                return (field := self.page.find_visible(css, "")) and find_option(field, value)

        wait_until(f"{css} offers {value}", is_offered, 60)
        self.on(css, "", lambda field: self.choose(field, value))
        self.clicks += 2

    def choose_file(self, path):
        """WebDriver replaces the system's dialog, which takes one click to open and one to leave."""
        self.on("[type=file]", "", lambda field: (self.reach(field), field.send_keys(str(path))))
        self.clicks += 2


class Mouse(Hand):
    def reach(self, element):
        ActionChains(self.page.driver).move_to_element(element).perform()

    def activate(self, element):
        try:
            element.click()
        except ElementClickInterceptedException:  # WebDriver does not scroll to what is below the page's header
            ActionChains(self.page.driver).scroll_by_amount(0, -100).perform()
            raise

    enter = activate

    def open_context_menu(self, element):
        ActionChains(self.page.driver).context_click(element).perform()

    def choose(self, field, value):
        find_option(field, value).click()


class Keyboard(Hand):
    def reach(self, element):
        for attempt in range(MAX_KEYS):
            where = self.page.driver.execute_script(WHERE, element)
            if where == "here":
                return
            if where == "in a menu":
                self.keys(element.text[0])
            elif where == "in a guest":
                self.keys("]", holding=Keys.CONTROL)
            else:
                tabs = 1 if attempt > 1 else self.page.driver.execute_script(DISTANCE, element)
                self.keys(Keys.TAB * tabs, holding=Keys.SHIFT if where == "before" else None)
        raise AssertionError(f"the keyboard does not reach {element.get_attribute('outerHTML')}")

    enter = reach

    def open_context_menu(self, element):
        self.reach(element)
        self.keys(Keys.F10, holding=Keys.SHIFT)

    def activate(self, element):
        if element.get_attribute("type") == "radio":  # Tab only reaches the one that is checked
            group = self.page.driver.find_elements(By.NAME, element.get_attribute("name"))
            checked = next(one for one in group if one.is_selected())
            self.reach(checked)
            self.keys(Keys.RIGHT * ((group.index(element) - group.index(checked)) % len(group)))
            return
        self.reach(element)
        self.keys(Keys.SPACE if element.get_attribute("type") == "checkbox" else Keys.ENTER)

    def choose(self, field, value):
        self.reach(field)
        values = [option.get_attribute("value") for option in Select(field).options]
        steps = values.index(value) - values.index(field.get_attribute("value"))
        self.keys(*[Keys.DOWN if steps > 0 else Keys.UP] * abs(steps))
