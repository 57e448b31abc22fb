"""Compares what `doctor` reports with what works, for as long as a mishap lasts."""
import dataclasses
import subprocess
import threading
import time

from drill_advice import Report, Verdict, parse_report, shape
from drill_mesh import Host
from drill_probes import fault_elsewhere, own_fault

# For how many seconds `doctor` may lag behind the facts, in either direction.
GRACE = 30
INTERVAL = 4


@dataclasses.dataclass
class Sample:
    began: float
    # None if everything works.
    fault: str | None
    # The affected machine's report comes first. The others are present once that machine works.
    reports: dict[Host, Report]

    @property
    def is_well(self):
        return not self.fault and all(report.verdict is Verdict.HEALTHY for report in self.reports.values())


class Observer:
    """Samples in a thread of its own, so that it also sees what happens during a slow command."""

    def __init__(self, host, goal, complain):
        self.host = host
        self.goal = goal
        self.complain = complain
        self.transcript = host.mesh.transcript
        self.latest = None
        self.has_seen_fault = False
        self.has_seen_failure = False
        self.outputs = {}
        self.broken_since = None
        self.suspect_verdict_at = None
        self.alarms_since = {}
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.thread.join()

    def watch(self):
        while not self.stopped.is_set():
            self.latest = self.sample()
            self.stopped.wait(max(1, self.latest.began + INTERVAL - time.monotonic()))

    def next_sample(self):
        """Waits for a sample that began after this call, so that it is newer than the operator's last step."""
        now = time.monotonic()
        while not self.latest or self.latest.began < now:
            if not self.thread.is_alive():
                raise SystemExit("the observer has crashed")
            time.sleep(0.1)
        return self.latest

    def sample(self):
        began = time.monotonic()
        fault = own_fault(self.host, self.goal)
        self.check_healthy_verdict(fault)
        asked_at = time.monotonic()
        reports = {self.host: self.doctor(self.host)}
        is_healthy = reports[self.host].verdict is Verdict.HEALTHY
        self.suspect_verdict_at = asked_at if fault and is_healthy else None
        if not fault:
            fault = fault_elsewhere(self.host)
            reports.update({host: self.doctor(host) for host in self.host.mesh.hosts if host is not self.host})
        self.transcript.add("observed: " + (fault or "everything works"))
        self.check_alarms({} if fault else reports)
        self.has_seen_fault |= bool(fault)
        self.has_seen_failure |= not is_healthy
        return Sample(began, fault, reports)

    def check_healthy_verdict(self, fault):
        """Judges the previous verdict, which counts only if the probes before and after it have failed."""
        if not fault:
            self.broken_since = None
        elif self.broken_since is None:
            self.broken_since = time.monotonic()
        elif self.suspect_verdict_at and self.suspect_verdict_at - self.broken_since > GRACE:
            self.complain(f"healthy while broken: {fault}")

    def check_alarms(self, reports):
        now = time.monotonic()
        alarms = {(host, shape(problem.text)): problem for host, report in reports.items() for problem in report.problems}
        self.alarms_since = {key: self.alarms_since.get(key, now) for key in alarms}
        for (host, text), since in self.alarms_since.items():
            if now - since > GRACE:
                self.complain(f"false alarm on {host.label}: {alarms[host, text].text}")

    def doctor(self, host):
        if not host.is_on:
            return Report(None, [])
        try:
            code, text = host.machine.try_run("edgevpn-swift doctor", GRACE)
        except subprocess.TimeoutExpired:
            self.complain(f"doctor hangs on {host.label}")
            return Report(None, [])
        is_repeated = self.outputs.get(host) == text
        self.outputs[host] = text
        self.transcript.add(f"{host.label}# edgevpn-swift doctor" + " (same output)" * is_repeated, text * (not is_repeated))
        report = parse_report(text)
        if report.verdict is None:
            self.complain(f"doctor prints no verdict on {host.label}")
        elif code != int(report.verdict in (Verdict.PROBLEMS, Verdict.STARTING)):
            self.complain(f"doctor exits with status {code} after \"{text.splitlines()[0]}\"")
        return report
