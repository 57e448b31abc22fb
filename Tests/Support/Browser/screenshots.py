"""Saves a screenshot of every view: screenshots.py BINARY API PID_OF_GAMMA DIRECTORY"""

import os
import signal
import sys
import time

from selenium.webdriver.common.keys import Keys

from browser import VIEWS, open_browser

binary, api, gamma, directory = sys.argv[1:]
with open_browser(binary, api) as page:
    def save(name):
        time.sleep(0.3)
        page.driver.save_screenshot(f"{directory}/{name}.png")

    page.log_in()
    # The charts need some history.
    time.sleep(54)
    for style, scheme, size in [("light", "light", (1280, 797)), ("dark", "dark", (1280, 860)),
                                ("phone", "light", (360, 1300))]:
        page.prefer(scheme)
        page.resize(*size)
        for path in VIEWS:
            page.show(path)
            save(f"{path or 'overview'}-{style}")
        peer = next(peer for peer in page.command("peers") if peer["hostname"] == "laptop")
        page.show(f"machines/{peer['id']}", "laptop")
        save(f"machine-{style}")
        peer = next(peer for peer in page.command("peers") if peer["hostname"] == "beta")
        for tab in ["paths", "diagnostics", "settings", "logs"]:
            page.show(f"machines/{peer['id']}/{tab}", "beta")
            save(f"machine-{tab}-{style}")

    page.resize(1280, 860)
    page.show("cluster")
    for server in page.all(".server")[1:]:
        server.click()
    save("what-if")
    page.show("guests")
    page.click("Add guest")
    page.press("tablet")
    save("add-guest")
    page.click("Add guest")
    page.find(".qr")
    save("qr-code")

    page.press(Keys.ESCAPE)
    page.show("")
    os.kill(int(gamma), signal.SIGKILL)
    page.expect(".statistics", "Degraded")
    save("server-down")

    page.simulate_machines(32, "ams-worker-0")
    page.log_in()
    save("32-machines")
    page.simulate_machines(500, "ams-worker-0")
    page.log_in()
    time.sleep(11)
    save("500-machines")
    page.prefer("dark")
    page.click("Color by latency")
    save("500-machines-latency")
    page.resize(360, 1300)
    save("500-machines-phone")
    assert not (errors := page.errors()), errors
