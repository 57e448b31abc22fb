"""Runs one mishap.

1. Wait until everything works, and check that `doctor` reports no problem.
2. Break something.
3. Let the operator follow `doctor` until everything works and every machine is healthy, while the observer watches.
4. If the repair must last, power-cycle the machine and wait again, without the operator.
"""
import dataclasses
import time

from drill_advice import Verdict, shape
from drill_observer import GRACE, Observer
from drill_operator import Operator
from drill_probes import fault_elsewhere, output, own_fault, write_data

# Seconds. Some advice appears only after three minutes, which is how long a machine may take to boot.
LIMIT = 120
SLOW_LIMIT = 330
# Seconds that the mesh gets after the operator's last step, even beyond the limit.
RECOVERY = 60
# Seconds for which the mesh must stay well, because a break may take effect late.
STABLE = 8


@dataclasses.dataclass
class Outcome:
    name: str
    summary: str = ""
    complaints: list[str] = dataclasses.field(default_factory=list)
    seconds: float = 0


class Trial:
    def __init__(self, mesh, mishap, outcome):
        self.mesh = mesh
        self.mishap = mishap
        self.outcome = outcome

    def complain(self, text):
        if shape(text) not in map(shape, self.outcome.complaints):
            self.outcome.complaints.append(text)
            self.mesh.transcript.add("FAILED: " + text)

    def run(self):
        mesh, mishap = self.mesh, self.mishap
        self.outcome.summary = "not set up"
        if mesh.layout.is_running:
            self.await_working(goal=None)
            if not mesh.has_data:
                write_data(mesh)
        if mishap.setup:
            self.perform(mishap.setup)
            self.await_working(mishap.goal if mesh[mishap.on] else None)
        mesh.transcript.add("the mishap begins")
        self.perform(mishap.mistake)
        self.outcome.summary = self.repair(mesh[mishap.on])
        if not self.outcome.complaints:
            write_data(mesh)
        if mishap.must_last and not self.outcome.complaints:
            mesh[mishap.on].power_cycle()
            with Observer(mesh[mishap.on], mishap.goal, self.complain) as observer:
                self.await_well(observer, LIMIT, "the repair does not survive a reboot")

    def perform(self, action):
        if callable(action):
            action(self.mesh)
        else:
            self.mesh[self.mishap.on].run(action)

    def await_working(self, goal):
        host = self.mesh[self.mishap.on] or self.mesh.admin
        end = time.monotonic() + LIMIT
        while fault := own_fault(host, goal) or fault_elsewhere(host):
            if time.monotonic() > end:
                raise SystemExit("before the mishap: " + fault)
            time.sleep(1)
        observer = Observer(host, goal, self.complain)
        end = time.monotonic() + GRACE
        while unwell := [each for each in self.mesh.hosts if not is_settled(observer.doctor(each))]:
            if time.monotonic() > end:
                return self.complain(f"false alarm before the mishap: {headline(observer.doctor(unwell[0]))}")
            time.sleep(2)

    def repair(self, host):
        """Returns the summary for the table of outcomes."""
        mishap = self.mishap
        with Observer(host, mishap.goal, self.complain) as observer:
            operator = Operator(self.mesh, mishap, observer.doctor, self.complain)
            limit = SLOW_LIMIT if mishap.is_slow else LIMIT
            if mishap.heals:
                return "healed" if self.await_well(observer, limit, "does not heal") else "not healed"
            if not self.await_well(observer, limit, "dead end", operator):
                return "not repaired"
        if operator.steps_taken:
            return f"repaired in {operator.steps_taken} step" + "s" * (operator.steps_taken > 1)
        if not observer.has_seen_fault and not observer.has_seen_failure:
            self.complain("the mishap had no effect; if that is right, mark it with `heals`")
        return "healed without advice"

    def await_well(self, observer, limit, complaint, operator=None):
        end = time.monotonic() + limit
        well_since = None
        while True:
            sample = observer.next_sample()
            if sample.is_well:
                well_since = well_since or sample.began
                if time.monotonic() - well_since > STABLE:
                    return True
                continue
            well_since = None
            if time.monotonic() > max(end, min(operator.last_step_at, end) + RECOVERY if operator else 0):
                reports = [report for report in sample.reports.values() if report.verdict is not Verdict.HEALTHY]
                self.complain(f"{complaint}: {sample.fault or 'everything works'}; doctor: "
                              + (headline(reports[0]) if reports else "healthy"))
                return False
            if operator:
                operator.advance(sample.reports)

    def save_logs(self):
        for host in self.mesh.hosts:
            text = output(host, "journalctl -q -u edgevpn-swift -n 60; timeout 5 edgevpn-swift cluster status; true")
            self.mesh.transcript.add(f"the log and the cluster status of {host.label}", text or "")


def is_settled(report):
    return report.verdict in (Verdict.HEALTHY, Verdict.WAITING)


def headline(report):
    findings = report.problems or report.findings
    return findings[0].text if findings else "no finding"
