"""Uses the page of alpha in WebPageLabTests: test_page.py BINARY API PID_OF_GAMMA"""

import json
import os
import pty
import re
import signal
import subprocess
import sys

from pyzbar import pyzbar
from selenium.webdriver.common.keys import Keys

from browser import VIEWS, run_tests

MARKUP = '<img src=x onerror=alert(1)></text><script>alert(2)</script>'
INJECTED = "main img, main script"


def marker(name, kind=""):
    return f".marker{kind}[aria-label^='{name}:']"


def positions(page):
    return page.run("return [...document.querySelectorAll('.marker')].map((e) => e.getAttribute('transform'))")


def test_login_url_works_once(page):
    url = page.log_in()
    assert "login" not in page.driver.current_url
    assert not page.driver.get_cookies()
    page.click("Sign out")
    page.expect("h1", "Sign in")
    page.driver.get(url)
    page.expect("main", "already been used")
    page.log_in()


def test_picture_shows_paths_and_traffic(page):
    page.find(marker("beta", ".direct"))
    page.find(marker("laptop", ".relay"))
    assert len(set(positions(page))) == 4
    page.expect(".guest", "phone")
    page.expect("[data-key='Recent changes']", "beta is up")
    page.wait("the latency of beta", lambda: re.search(r"\d ms", page.text(marker("beta"))))
    page.expect(".link.direct", "bit/s")
    page.find(marker("beta") + " .disc").click()
    page.expect("h1", "beta")
    page.expect("main", "The cluster keeps its quorum")
    page.find(".chart .line[d*=L]")


def test_keyboard_alone_publishes_a_record_whose_markup_stays_text(page):
    page.show("")
    page.tab_to("beta: up")
    page.press(Keys.ARROW_RIGHT)
    before = page.run("return performance.getEntriesByType('resource').length")
    page.wait("a refresh", lambda: page.run("return performance.getEntriesByType('resource').length") > before)
    page.expect(".readout", "gamma")
    page.press(Keys.ENTER)
    page.expect("h1", "gamma")
    page.tab_to("DNS")
    page.press(Keys.ENTER)
    page.expect("h1", "DNS")
    page.tab_to("Add record")
    page.press(Keys.ENTER, "note", Keys.TAB, "T", Keys.TAB, f'"{MARKUP}"', Keys.ENTER)
    page.expect("table", MARKUP)
    assert not page.all(INJECTED)
    assert MARKUP in json.dumps(page.command("dns", "list"))
    page.wait("the focus returns", lambda: page.focused() == "Add record")
    page.tab_to("Delete note")
    page.press(Keys.ENTER)
    page.tab_to("Delete record")
    page.press(Keys.ENTER)
    page.expect("#toast", "Deleted note")
    assert MARKUP not in json.dumps(page.command("dns", "list"))


def test_setting_is_validated_and_applied(page):
    def relay():
        return next(o for o in page.command("config", "show")["options"] if o["name"] == "relay").get("values")

    page.show("settings")
    page.click("Edit relay")
    page.press("fast", Keys.ENTER)
    page.expect("dialog [role=alert]", "fast")
    assert relay() is None
    page.press(Keys.BACKSPACE * 4, "25M", Keys.ENTER)
    page.expect(".setting[data-key=relay]", "25M")
    assert relay() == ["25M"]


def scan(rows):
    """Decodes a QR code from its modules."""
    side = 3 * (len(rows) + 8)
    dark = {(x + 4, y + 4) for y, row in enumerate(rows) for x, module in enumerate(row) if module}
    pixels = bytes(0 if (x // 3, y // 3) in dark else 255 for y in range(side) for x in range(side))
    return pyzbar.decode((pixels, side, side), [pyzbar.ZBarSymbol.QRCODE])[0].data.decode()


def scan_dialog(page):
    return scan(page.run("""
        const path = arguments[0], size = path.getBBox().width;
        const line = (make) => Array.from({ length: size }, (_, index) => make(index + 0.5));
        return line((y) => line((x) => path.isPointInFill({ x, y })));""", page.find(".qr path")))


def test_qr_code_holds_the_key_of_a_new_guest(page):
    page.show("guests")
    page.click("Add guest")
    page.press("tablet", Keys.ENTER)
    text = scan_dialog(page)
    assert text == page.text("dialog pre")
    private_key = re.search(r"PrivateKey = (\S+)", text)[1]
    public_key = subprocess.check_output(["wg", "pubkey"], input=private_key, text=True).strip()
    assert public_key in [guest["publicKey"] for guest in page.command("guest", "list")]
    page.press(Keys.ESCAPE)
    page.click("Remove tablet")
    page.click("Remove guest")
    page.expect("#toast", "Removed tablet")
    assert "tablet" not in [guest["name"] for guest in page.command("guest", "list")]

    encode = "import('./qr.js').then((module) => arguments[1](module.qrCode(arguments[0]) ?? null))"
    for length in [271, 425, 718, 1273]:
        longest = (text * 9)[:length]
        assert scan(page.driver.execute_async_script(encode, longest)) == longest
    assert page.driver.execute_async_script(encode, "x" * 1274) is None


def test_session_reaches_only_the_routes_of_the_page(page):
    def status(method, path, body=None):
        return page.driver.execute_async_script("""
            const [method, path, body, done] = arguments;
            const authorization = `Bearer ${JSON.parse(localStorage.session).token}`;
            fetch(path, { method, body, headers: { authorization } }).then((response) => done(response.status));
            """, method, path, body and json.dumps(body))

    for method, path in [("GET", "/v1/ledger"), ("GET", "/v1/cluster/etcd-client"), ("POST", "/v1/ui/logins"),
                         ("POST", "/v1/withdrawals"), ("POST", "/v1/config/reload"), ("POST", "/v1/ui/terminal"),
                         ("POST", "/v1/cluster/credential"), ("POST", "/v1/machines/beta/v1/cluster/leave")]:
        assert status(method, path) == 404, path
    assert status("POST", "/v1/config", {"set": {"shards": ["2"]}}) == 409
    assert status("POST", "/v1/config", {"unsetAll": True}) == 409


def test_every_view_fits_360_pixels(page):
    contents = {"cluster": "gamma", "diagnostics": "Passed", "dns": "beta.lab.internal", "routes": "192.168.7.0/24",
                "guests": "phone", "access": "tcp/22", "audit": "access policy"}
    page.resize(360, 740)
    for path in VIEWS:
        page.show(path)
        page.expect("main", contents.get(path, "alpha"))
        assert not page.all("[role=alert]"), page.text("[role=alert]")
        assert page.run("return document.documentElement.scrollWidth") <= 360, path
    page.click("Menu")
    page.find(".open nav a[href='#/cluster']").click()
    page.expect("h1", "Cluster")
    page.resize(1280, 800)


def test_no_view_breaks_a_word_at_1280_pixels(page):
    page.use_font("DejaVu Sans")
    for path in VIEWS:
        page.show(path)
        assert not (faults := page.layout_faults()), (path, faults)
    page.use_font("")


def test_policy_explains_a_connection(page):
    page.show("access")
    page.click("Check a connection")
    page.press(Keys.TAB, "laptop", Keys.TAB, "tcp/5432", Keys.ENTER)
    page.expect("dialog", "Denied: ")
    page.press(Keys.ESCAPE)


def test_other_machines_are_inspected_and_configured(page):
    ids = {peer["hostname"]: peer["id"] for peer in page.command("peers")}
    page.show("machines")
    page.expect(f"tr[data-key='{ids['beta']}']", page.command("status")["node"]["version"])
    page.expect(f"tr[data-key='{ids['laptop']}']", "No access")
    page.expect(".refusal", "No report from laptop: alpha has not been granted read access")
    page.show(f"machines/{ids['beta']}/paths", "beta")
    page.expect(f"tr[data-key='{ids['laptop']}']", "Direct")
    page.show(f"machines/{ids['beta']}/settings", "beta")
    page.click("Edit relay")
    page.press("30M", Keys.ENTER)
    page.expect("#toast", "Saved relay")
    page.show(f"machines/{ids['beta']}/logs", "beta")
    page.expect("main pre", "30M")


def test_terminal_decides_what_the_page_proposes(page):
    def propose(answer):
        def is_waiting():
            page.click("Show plan")
            return "Confirm or decline" in page.text("dialog")
        page.wait("the terminal shows the plan", is_waiting)
        # The terminal discards what is typed before a question.
        next(line for line in signer.stderr if line.endswith(b"to continue:\n"))
        os.write(keyboard, answer)

    page.show("machines")
    page.click("Invite a machine")
    page.click("Show plan")
    page.expect("dialog [role=alert]", "No terminal")
    directory = os.path.dirname(page.api.removeprefix("unix:"))
    keyboard, terminal = pty.openpty()
    signer = subprocess.Popen([page.binary, "ui", "--admin", "--api", page.api, "--admin-key", f"{directory}/admin.key",
                               "--token-file", f"{directory}/token-alpha"], stdin=terminal, stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE)
    try:
        propose(b"yes\n")
        assert scan_dialog(page) == page.text("#invitation")
        page.press(Keys.ESCAPE)

        page.show("access")
        page.click("Edit policy")
        page.run("arguments[0].value = arguments[0].value.replace('tcp/443', 'tcp/8443')", page.find("textarea"))
        os.write(keyboard, b"yes\n")
        propose(b"no\n")
        page.expect("dialog [role=alert]", "did not finish")
        assert "tcp/8443" not in json.dumps(page.command("access", "show"))
        propose(b"")
        page.expect("dialog pre", "tcp/8443")
        os.write(keyboard, b"yes\n")
        page.expect("dialog h2", "Signed")
        assert "tcp/8443" in json.dumps(page.command("access", "show"))
        page.press(Keys.ESCAPE)
    finally:
        signer.terminate()
        signer.wait()


def test_dark_scheme_changes_the_colors(page):
    background = "return getComputedStyle(document.body).backgroundColor"
    light = page.run(background)
    page.prefer("dark")
    assert page.run(background) != light
    page.prefer("light")


def test_dead_machine_is_shown_as_down_in_the_same_position(page):
    page.show("cluster")
    page.expect(".statistic", "3 of 3 servers up")
    page.all(".server")[1].click()
    page.expect("#consequences", "keeps its quorum")
    page.expect("#consequences", "192.168.7.0/24 becomes unreachable")
    page.all(".server")[2].click()
    page.expect("#consequences", "loses its quorum")
    page.show("")
    page.find(marker("gamma", ".direct"))
    before = positions(page)
    os.kill(int(sys.argv[3]), signal.SIGKILL)
    page.find(marker("gamma", ".down"))
    assert positions(page) == before
    page.expect("[data-key='Needs attention']", "gamma")
    page.expect("[data-key='Recent changes']", "gamma is down")
    page.expect(".statistics", "2 of 3 servers up")


def test_500_machines_are_distinct_and_searchable_in_a_read_only_session(page):
    page.simulate_machines(500, f"{MARKUP}\x1b[31m\u202e")
    page.log_in("--read-only")
    assert len(set(positions(page))) == 500
    assert len(page.all(".marker.down")) == 8
    page.find("input[type=search]").send_keys("onerror")
    page.wait("one match", lambda: len(page.all(".marker:not(.dimmed)")) == 1)
    page.run("arguments[0].focus()", page.find(".marker:not(.dimmed)"))
    page.expect(".readout", f"{MARKUP}\ufffd[31m\ufffd")
    assert not page.all(INJECTED)
    page.press(Keys.ENTER)
    page.expect("h1", MARKUP)
    assert not page.all(INJECTED)
    page.show("machines")
    page.expect(".table footer", "1–50 of 500")
    assert "Down" in page.text("tbody tr:first-child")
    page.find("input[type=search]").send_keys("sin-worker-123")
    page.wait("one row", lambda: len(page.all("tbody tr")) == 1)
    for path in ["dns", "guests", "settings"]:
        page.show(path)
        assert not page.all("main .button:not(.table footer *)"), path


def test_page_reports_that_the_node_stopped_serving_it(page):
    page.command("ui", "--close")
    page.expect("[role=alert]", "not responding")


run_tests(globals(), *sys.argv[1:3])
