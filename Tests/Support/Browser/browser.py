"""Drives headless Chromium. Run it only inside the network namespace of a node."""

import contextlib
import json
import subprocess
import tempfile
import time
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException, TimeoutException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.ui import WebDriverWait

VIEWS = {
    "": "Overview", "machines": "Machines", "cluster": "Cluster", "diagnostics": "Diagnostics",
    "dns": "DNS", "routes": "Routes", "guests": "Guests", "access": "Access policy",
    "audit": "Audit log", "settings": "Settings", "services": "Services",
}


class Browser:
    """One tab that shows the page of the node at `api`."""

    def __init__(self, driver, binary, api):
        self.driver = driver
        self.binary = binary
        self.api = api
        self.simulation = None

    def command(self, *words):
        """Runs a command against the node, and returns its JSON."""
        return json.loads(subprocess.check_output([self.binary, *words, "--json", "--api", self.api]))

    def log_in(self, *options):
        url = self.command("ui", *options)["url"]
        self.driver.get("about:blank")
        self.driver.get(url)
        self.find(".marker")
        return url

    def wait(self, what, condition):
        waiting = WebDriverWait(self.driver, 60, 0.1, [StaleElementReferenceException])
        try:
            return waiting.until(lambda _: condition())
        except TimeoutException:
            raise AssertionError(f"timed out: {what}\n{self.errors()}\n{self.text('body')}") from None

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def all(self, selector):
        return self.driver.find_elements(By.CSS_SELECTOR, selector)

    def find(self, selector):
        return self.wait(selector, lambda: self.all(selector))[0]

    def text(self, selector):
        return self.run(
            "return [...document.querySelectorAll(arguments[0])].map((e) => e.textContent).join('\\n')", selector)

    def expect(self, selector, text):
        self.wait(f"{selector} contains {text!r}", lambda: text in self.text(selector))

    def show(self, path, title=None):
        self.run("location.hash = arguments[0]", f"#/{path}")
        self.expect("h1", title or VIEWS[path])
        self.wait(f"{path} has loaded", lambda: "Loading…" not in self.text("main"))

    def click(self, label):
        """Clicks the last button with this name, which is in the dialog if one is open."""
        path = f"//button[@aria-label='{label}' or normalize-space()='{label}']"
        self.wait(label, lambda: self.driver.find_elements(By.XPATH, path))[-1].click()

    def press(self, *keys):
        ActionChains(self.driver).send_keys(*keys).perform()

    def focused(self):
        return self.run("const e = document.activeElement; return e.getAttribute('aria-label') ?? e.textContent")

    def tab_to(self, label):
        for _ in range(60):
            self.press(Keys.TAB)
            if self.focused().startswith(label):
                return
        raise AssertionError(f"Tab does not reach {label}")

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
        self.driver.execute_async_script("requestAnimationFrame(() => requestAnimationFrame(arguments[0]))")

    def prefer(self, scheme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [
            {"name": "prefers-color-scheme", "value": scheme},
            {"name": "prefers-reduced-motion", "value": "reduce"}]})

    def use_font(self, family):
        self.run("document.body.style.fontFamily = arguments[0]", family)

    def layout_faults(self):
        """Returns the words and addresses that span two lines, and the tables that are cut off."""
        return self.run(r"""
            const faults = [...document.querySelectorAll(".table")].filter((e) => e.scrollWidth > e.clientWidth)
              .map((e) => `the table ${e.firstChild.ariaLabel} is too wide`);
            const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
            const range = document.createRange();
            for (let node; (node = walker.nextNode());) {
              if (node.parentElement.closest(".hidden, .skip, svg")) continue;
              for (const { 0: word, index } of node.data.matchAll(/\w+([.:]+\w+)*/g)) {
                range.setStart(node, index);
                range.setEnd(node, index + word.length);
                const lines = new Set([...range.getClientRects()].map(({ top }) => top));
                // Keys and IDs are longer than an IPv6 address, and may wrap.
                if (lines.size > 1 && word.length <= 39) faults.push(word);
              }
            }
            return faults;""")

    def simulate_machines(self, count, first_name):
        """Adds machines to the node's status, after the next login."""
        script = (Path(__file__).parent / "simulated-machines.js").read_text()
        if self.simulation:
            self.driver.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", self.simulation)
        self.simulation = self.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {
            "source": f"{script}\nsimulateMachines({count}, {json.dumps(first_name)});"})

    def errors(self):
        """Returns new exceptions and violations of the content security policy."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["level"] == "SEVERE" and entry["source"] != "network"]


@contextlib.contextmanager
def open_browser(binary, api):
    options = webdriver.ChromeOptions()
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        # Chromium's sandbox does not start as root, which the namespace requires.
        for flag in ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars",
                     "--no-proxy-server", "--disable-component-update", "--host-resolver-rules=MAP * ~NOTFOUND, "
                     "EXCLUDE 127.0.0.1", f"--user-data-dir={profile}"]:
            options.add_argument(flag)
        driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        try:
            browser = Browser(driver, binary, api)
            browser.resize(1280, 800)
            browser.prefer("light")
            yield browser
        finally:
            driver.quit()


def run_tests(namespace, binary, api):
    """Runs a script's tests in one tab, in the order of the file."""
    with open_browser(binary, api) as browser:
        for name, test in list(namespace.items()):
            if name.startswith("test_"):
                start = time.monotonic()
                test(browser)
                assert not (errors := browser.errors()), errors
                print(f"passed in {time.monotonic() - start:.1f} s: {name}", flush=True)
