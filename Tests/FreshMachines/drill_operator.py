"""A user who knows what happened, but not how to repair it, and does only what `doctor` prints.

For each finding, the operator takes the first alternative that applies and has not been tried. Commands run as
printed. Any other action must be work for a person: power, cables, or one of the mishap's `person` steps.
"""
import functools
import re
import time

from drill_advice import shape

# Seconds that a step gets to take effect before the operator tries another.
STEP_TIMEOUT = 20
# Seconds after which a finding "persists", and after which "no action is needed" no longer holds back "otherwise".
PERSISTENCE = 45

COMMAND = re.compile(r"run `([^`]+)`(.*)")
PLACEHOLDER = re.compile(
    r"(?<![\w$])(HOST:PORT|ADDRESS:PORT|FILE|BACKUP|SNAPSHOT|HOST|PORT|ADDRESS|NAME|HOSTNAME|ID|PREFIX|INTERFACE|PATH|DIR"
    r"|PUBLIC_KEY|KEY|TOKEN|COUNT)(?![\w=])")

# Conditions that hold in every mishap, unless its `untrue` matches.
COMMON_FACTS = (r"belongs in the cluster|mesh has other machines|if it works|member is running|members are online"
                r"|not intended|you have the (owner|admin) key|needs mesh names|may override resolv"
                r"|node should maintain")
LOSS = r"permanently lost|is gone|are gone|was reinstalled|were reinstalled|no longer exists|is retired"
NO_PROGRESS = r"persists|does not (help|continue|start)|that fails"


class Impossible(Exception):
    """An action that this user cannot perform."""


class Operator:
    def __init__(self, mesh, mishap, doctor, complain):
        self.mesh = mesh
        self.mishap = mishap
        self.doctor = doctor
        self.complain = complain
        self.first_seen = {}
        self.tried = set()
        self.remarks = set()
        self.last_finding = None
        self.last_step_at = 0
        self.steps_taken = 0

    def advance(self, reports):
        """Takes at most one step, because any step can outdate the rest of a report."""
        findings = [(host, finding) for host, report in reports.items() for finding in report.findings]
        is_unchanged = any(self.key(host, finding) == self.last_finding for host, finding in findings)
        if is_unchanged and time.monotonic() - self.last_step_at < STEP_TIMEOUT:
            return
        for host, finding in findings:
            if self.follow(host, finding, visited={host}):
                self.last_finding = self.key(host, finding)
                return

    def key(self, host, finding):
        return host, shape(finding.text)

    def follow(self, host, finding, visited):
        """Returns whether a step was taken."""
        if finding.level in ("note", "ok"):
            return False
        key = self.key(host, finding)
        persists = time.monotonic() - self.first_seen.setdefault(key, time.monotonic()) > PERSISTENCE
        is_waiting = was_impossible = False
        for step in finding.steps:
            if (key, shape(step.line)) in self.tried or (is_waiting and not step.condition):
                continue
            if not self.applies(step.condition, persists, was_impossible):
                self.remark(f"does not apply: {step.line}")
                continue
            if step.actions[0].startswith("no action is needed"):
                is_waiting = not persists
                continue
            if host.is_plugged and step.actions == ["check this machine's network connection"]:
                continue
            try:
                referral = self.referral(host, step)
                if referral:
                    if self.consult(referral, visited):
                        return True
                    is_waiting = not persists
                    continue
                work = [self.plan(host, finding, action) for action in step.actions]
            except Impossible as reason:
                self.remark(f"{reason}: {step.line}")
                was_impossible = True
                continue
            self.tried.add((key, shape(step.line)))
            self.take(step, work)
            return True
        return False

    def take(self, step, work):
        self.mesh.transcript.add("operator follows: " + step.line)
        for action in work:
            if action() is False:
                break
        self.steps_taken += 1
        self.last_step_at = time.monotonic()

    def remark(self, text):
        if shape(text) not in self.remarks:
            self.remarks.add(shape(text))
            self.mesh.transcript.add("operator skips, " + text)

    def applies(self, condition, persists, was_impossible):
        """A condition that matches no fact is false."""
        if not condition:
            return True
        facts = [self.mishap.facts, self.mesh.lost and LOSS, persists and NO_PROGRESS,
                 was_impossible and r"impossible|you cannot", COMMON_FACTS]
        holds = any(fact and re.search(fact, condition) for fact in facts)
        if self.mishap.untrue and re.search(self.mishap.untrue, condition):
            holds = False
        return holds != condition.startswith("unless ")

    def referral(self, host, step):
        """Returns the machines on which a step only has the user run `doctor`."""
        command = COMMAND.match(step.actions[0])
        if command and command[1].removeprefix("sudo ") == "edgevpn-swift doctor":
            return self.targets(host, command[2])
        absent = self.absent(step.actions[0])
        # A person who finds these machines running and connected would run `doctor` there.
        return absent if all(each.is_on and each.is_plugged for each in absent) else []

    def consult(self, hosts, visited):
        return any(self.follow(host, finding, visited | {host})
                   for host in hosts if host not in visited for finding in self.doctor(host).findings)

    def absent(self, action):
        """Returns the machines that an action has the user start or reconnect."""
        if not action.startswith("start or reconnect "):
            return []
        hosts = self.named(action.removeprefix("start or reconnect "))
        if not hosts:
            raise Impossible("the machine is lost")
        return hosts

    def named(self, text):
        return [self.mesh[word] for word in re.findall(r"[\w-]+", text) if self.mesh[word]]

    def targets(self, host, suffix):
        """Returns the machines that the text after a command allows."""
        place = re.search(r" on (.*)", suffix.partition(" (")[0])
        if not place or place[1].startswith("this machine"):
            return [host]
        if re.match(r"an? (member|machine) (that has|with) the (admin|owner) key", place[1]):
            hosts = [self.mesh.admin if self.mesh.admin.is_on else host]
        elif place[1].startswith("a server"):
            hosts = [each for each in self.mesh.hosts if each.file("/var/lib/edgevpn/cluster/etcd").exists()]
        elif place[1].startswith(("a voter", "a member")):
            hosts = sorted(self.mesh.hosts, key=lambda each: each is host)
        else:
            hosts = self.named(place[1])
        hosts = [each for each in hosts if each.is_on]
        if not hosts:
            raise Impossible("no such machine is running")
        return hosts

    def plan(self, host, finding, action):
        """Returns a function that performs the action, and returns False if it failed."""
        command = COMMAND.match(action)
        if command:
            needs_key = bool(re.search(r"the (owner|admin) key", command[2]))
            return functools.partial(self.run, self.targets(host, command[2])[0], self.fill(command[1]), needs_key)
        if action.startswith("no action is needed"):
            return lambda: None
        absent = self.absent(action)
        if absent:
            return functools.partial(reconnect, absent)
        if not host.is_plugged and re.search(r"network|cable", action):
            return functools.partial(reconnect, [host])
        for pattern, person in self.mishap.person.items():
            if re.search(pattern, f"{finding.text}: {action}"):
                commands = [self.fill(each) for each in re.findall(r"and run `([^`]+)`", action)]
                return functools.partial(self.do_by_hand, host, person, action, commands)
        raise Impossible("neither a command nor work for a person")

    def do_by_hand(self, host, person, action, commands):
        """A command in the same sentence runs where the person has just worked."""
        place = person(self.mesh, action) or host
        return all(self.run(place, command) for command in commands)

    def fill(self, command):
        def value(match):
            known = self.mishap.knows.get(match[0])
            if known is None:
                raise Impossible(f"the node could have filled in {match[0]}")
            return known(self.mesh) if callable(known) else known
        return PLACEHOLDER.sub(value, command)

    def run(self, host, command, needs_key=False):
        if needs_key:
            self.mesh.bring_owner_key(host)
        code, text = host.try_run(command)
        if code != 0:
            last = text.strip().splitlines()[-2:]
            self.complain(f"`{command}` {'hangs' if code is None else 'fails'} on {host.label}: {' '.join(last)}")
        return code == 0


def reconnect(hosts):
    for host in hosts:
        if not host.is_on:
            host.power_on()
        elif not host.is_plugged:
            host.set_cable(True)
