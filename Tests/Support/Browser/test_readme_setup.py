"""Uses the page of the README's alpha: test_readme_setup.py BINARY API PID_OF_GAMMA [SCREENSHOT_DIRECTORY]"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

from browser import VIEWS, run_tests

ATTENTION = "[data-key='Needs attention']"


def show(page, state, path, title=None):
    page.show(path, title)
    for directory in sys.argv[4:]:
        page.driver.save_screenshot(f"{directory}/readme-{state}-{(title or VIEWS[path]).replace(' ', '-')}.png")
    assert not (faults := page.layout_faults()), (path, faults)


def row(page, name):
    return next((text for text in page.text("tbody tr").split("\n") if text.startswith(name)), "")


def kill_etcd(node):
    """Kills every etcd among the descendants of a process."""
    listing = subprocess.check_output(["ps", "-eo", "pid=,ppid=,comm="], text=True)
    processes = [line.split(None, 2) for line in listing.splitlines()]
    family = [node]
    for parent in family:
        family += [pid for pid, parent_pid, _ in processes if parent_pid == parent]
    for pid, _, name in processes:
        if pid in family and name == "etcd":
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)


@contextlib.contextmanager
def dead_etcd(node):
    """The node restarts its etcd, so each new one is killed too."""
    is_over = threading.Event()

    def keep_killing():
        while not is_over.wait(0.1):
            kill_etcd(node)

    threading.Thread(target=keep_killing, daemon=True).start()
    yield
    is_over.set()


def test_one_command_that_the_page_names_shows_the_fleet(page):
    page.log_in()
    page.use_font("DejaVu Sans")
    for path in ["", "machines"]:
        show(page, "new", path)
        page.expect(".refusal", "No report from beta, gamma")
        assert len(page.all(".refusal")) == 1
    program, *words = page.text(".refusal code").split()
    assert program == "edgevpn-swift"
    key = Path(page.api.removeprefix("unix:")).with_name("admin.key")
    subprocess.run([page.binary, *words, "--yes", "--api", page.api, "--admin-key", key], check=True)
    version = page.command("status")["node"]["version"]
    for name in ["alpha", "beta", "gamma"]:
        page.wait(f"the report of {name}", lambda: version in row(page, name) and row(page, name).endswith("None"))
    assert not page.all(".refusal")


def test_healthy_cluster_shows_no_problem_and_no_broken_word(page):
    for path in VIEWS:
        show(page, "healthy", path)
    page.show("")
    page.expect(ATTENTION, "No machine is down")
    page.expect(".statistics", "3 of 3 servers up")


def test_dead_etcd_is_attributed_to_its_server_until_it_runs_again(page):
    gamma = next(peer["id"] for peer in page.command("peers") if peer["hostname"] == "gamma")
    with dead_etcd(sys.argv[3]):
        page.expect(".notice", "the datastore on server gamma is not responding")
        page.show("machines")
        page.expect("[data-key=Problems]", "gamma: the datastore on this machine")
        show(page, "broken", "machines")
        assert [row(page, name).endswith("None") for name in ["alpha", "beta", "gamma"]] == [True, True, False]
        show(page, "broken", "")
        assert page.text(f"{ATTENTION} li a") == "gamma"
        show(page, "broken", "cluster")
        page.expect(".statistics", "2 of 3 servers up")
        assert page.text(".server small").split("\n") == ["No quorum without it"] * 2 + ["Already failing"]
        assert row(page, "gamma").startswith("gammaFailing") and row(page, "beta").startswith("betaUp")
        show(page, "broken", f"machines/{gamma}", "gamma")
        page.expect("[data-key=Problems]", "server-failing")
        assert "loses its quorum" not in page.text("main")
        show(page, "broken", "diagnostics")
    page.show("")
    page.expect(ATTENTION, "No machine is down")


run_tests(globals(), *sys.argv[1:3])
