"""Parses the text that `doctor` prints. The drill reads no JSON, because a user does not either."""
import dataclasses
import enum
import re


class Verdict(enum.Enum):
    HEALTHY = r"is healthy"
    STARTING = r"is starting"
    WAITING = r"is waiting for other machines"
    PROBLEMS = r"has \d+ problems?"


@dataclasses.dataclass
class Step:
    """One alternative. `condition` starts with "if" or "unless", and is empty for "otherwise"."""
    line: str
    condition: str
    actions: list[str]


@dataclasses.dataclass
class Finding:
    level: str
    text: str
    steps: list[Step]


@dataclasses.dataclass
class Report:
    # None if the first line is not a verdict.
    verdict: Verdict | None
    findings: list[Finding]

    @property
    def problems(self):
        return [finding for finding in self.findings if finding.level == "PROBLEM"]


def parse_report(text):
    first, *lines = text.splitlines() or [""]
    verdict = next((each for each in Verdict if re.fullmatch(rf"\S+ {each.value}:?", first)), None)
    findings = []
    for line in filter(str.strip, lines):
        if not line.startswith(" "):
            level, _, rest = line.partition(" ")
            findings.append(Finding(level, rest.strip(), []))
        elif findings:
            findings[-1].steps.append(parse_step(line.strip()))
    return Report(verdict, findings)


def parse_step(line):
    first, *rest = split_outside_commands(line.removeprefix("otherwise, "), ", then ")
    condition = ""
    if re.match(r"(if|unless|once|when) ", first):
        # A condition may contain commas, as in "if beta, gamma and delta are lost".
        comma = (re.search(r", (?=run `|no action is needed|start or reconnect)", first)
                 or re.search(r", (?!and |but |or |which |such as |for example)", first))
        if comma:
            condition, first = first[:comma.start()], first[comma.end():]
    return Step(line, condition, [first, *rest])


def split_outside_commands(text, separator):
    return re.split(re.escape(separator) + r"(?=(?:[^`]*`[^`]*`)*[^`]*$)", text)


def shape(text):
    """The text without its numbers, so that a finding stays the same while it counts seconds."""
    return re.sub(r"\d+", "0", text)
