"""Runs in a host for tools/bench api: prints the time in s from reloading a page of the console in Chromium until its
content is there, and the bytes that the first page transfers with an empty cache, as JSON.

web_load.py USER PASSWORD RUNS
"""

import json
import sys

from selenium import webdriver
from selenium.webdriver.chrome.service import Service

ADDRESS = "https://127.0.0.1:8443/"
PAGES = {"cluster": ("#/", "main [data-host]"), "domains": ("#/domains", "tr[aria-rowindex='2']")}
LOG_IN = """const [user, password, done] = arguments;
fetch("api/v1/login", {method: "POST", body: JSON.stringify({user, password}),
                       headers: {"Content-Type": "application/json"}}).then((answer) => done(answer.status));"""
# The page may have been ready a little before this script: what it says is never too little.
READY = """const [css, done] = arguments;
const look = () => (document.querySelector(css) ? done(performance.now()) : requestAnimationFrame(look));
look();"""
# With headers, and with what the page requests in the two seconds after its content is there.
TRANSFERRED = """const [done] = arguments;
setTimeout(() => done(performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)), 2000);"""


def main():
    user, password, runs = sys.argv[1], sys.argv[2], int(sys.argv[3])
    options = webdriver.ChromeOptions()
    for arg in ("headless=new", "no-sandbox", "disable-dev-shm-usage", "disable-gpu", "window-size=1440,900"):
        options.add_argument(f"--{arg}")
    options.accept_insecure_certs = True  # the cluster has a CA of its own
    driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
    times = {name: [] for name in PAGES}
    try:
        driver.get(ADDRESS)
        if (status := driver.execute_async_script(LOG_IN, user, password)) != 200:
            raise SystemExit(f"the login as {user} was answered with {status}")
        for name, (place, css) in list(PAGES.items()) * runs:
            driver.get(ADDRESS + place)
            driver.refresh()
            times[name].append(driver.execute_async_script(READY, css) / 1000)
        driver.get("about:blank")
        driver.execute_cdp_cmd("Network.clearBrowserCache", {})
        driver.get(ADDRESS)
        driver.execute_async_script(READY, PAGES["cluster"][1])
        transferred = driver.execute_async_script(TRANSFERRED)
    finally:
        driver.quit()
    print(json.dumps({"seconds": times, "bytes": transferred}))


main()
