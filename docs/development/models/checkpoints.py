#!/usr/bin/env python3
"""Seeded model of the admin log's checkpoints. Usage: checkpoints.py [HISTORIES]

Three sites sign entries on their own views, discard what checkpoints retire, and exchange entries
at random. A fourth is off from the start until the end. Key x may be stolen. Signatures are assumed
valid, hashes are random numbers, and quotas are not modelled.
"""
import random
import sys
from collections import namedtuple

Entry = namedtuple("Entry", "hash signer kind subject number listed", defaults=(None, 0, frozenset()))
Checkpoint = namedtuple("Checkpoint", "floor uses ended")
State = namedtuple("State", "valid members revoked closed policy spent")

USES = 3
OWNER_ONLY = ("appoint", "dismiss", "transfer")
MUTANTS = {
    "a checkpoint is a snapshot": "revocation",
    "the floor applies without a newer policy": "policy",
    "a dismissal applies before the rest of the log": "policy",
    "an admin retires the entries of other keys": "authority",
    "the newest checkpoint replaces all others": "uses",
    "retired uses are free again": "uses",
    "every known join is retired": "member",
}


class Violation(Exception):
    pass


def require(condition, name):
    if not condition:
        raise Violation(name)


def authorized(entries, owner):
    own = [e for e in entries if e.signer == owner]
    admins = {e.subject for e in own if e.kind == "appoint"}
    transfers = [e for e in own if e.kind == "transfer"]

    def holds(entry):
        if entry.signer == owner:
            return True
        listings = [d for d in own if d.kind == "dismiss" and d.subject == entry.signer]
        inherited = bool(transfers) and all(entry.hash in t.listed for t in transfers)
        return (entry.kind not in OWNER_ONLY and (entry.signer in admins or inherited)
                and all(entry.hash in d.listed for d in listings))

    return [e for e in entries if e.kind != "join" and holds(e)]


def covers(new, old):
    return (new.floor >= old.floor and new.ended >= old.ended
            and all(use in new.uses or use[0] in new.ended for use in old.uses))


def evaluate(entries, owner, mutant=None, reads_checkpoints=True):
    signed = authorized(entries, owner)
    points = [e for e in signed if e.kind == "checkpoint" and reads_checkpoints]

    def newest(kind, signer):
        return max((e for e in signed if (e.kind, e.signer) == (kind, signer)),
                   key=lambda e: (e.number, -e.hash))

    if mutant == "the newest checkpoint replaces all others":
        points = [p for p in points if p == newest("checkpoint", p.signer)]

    def governing(entry):
        anyone = mutant == "an admin retires the entries of other keys"
        return [p.subject for p in points if anyone or p.signer in (owner, entry.signer)]

    def is_retired(entry):
        if entry.kind == "invite":
            return any(entry.hash in c.ended for c in governing(entry))
        if entry.kind == "policy":
            floor = max((p.subject.floor for p in points if p.signer == entry.signer), default=0)
            if mutant != "the floor applies without a newer policy":
                floor = min(floor, newest("policy", entry.signer).number)
            return entry.number < floor
        if entry.kind == "checkpoint" and reads_checkpoints:
            last = newest("checkpoint", entry.signer)
            return entry != last and covers(last.subject, entry.subject)
        if entry.kind == "revoke" and mutant == "a checkpoint is a snapshot":
            return any(entry.hash not in p.listed and entry.number < p.number for p in points)
        return False

    valid = [e for e in signed if not is_retired(e)]
    revoked = {e.subject for e in valid if e.kind == "revoke"}
    closed = {}
    for entry in valid:
        if entry.kind == "revoke":
            closed[entry.subject[1]] = closed.get(entry.subject[1], entry.listed) & entry.listed
    dismissed = {e.subject for e in valid if e.kind == "dismiss"}
    invites = {e.hash: e for e in valid if e.kind == "invite"}
    retired = {use for i in invites.values() for c in governing(i) for use in c.uses if use[0] == i.hash}
    joins = {}
    for join in sorted(e for e in entries if e.kind == "join"):
        use, invite = (join.subject[1], join.number), invites.get(join.subject[1])
        if invite and invite.hash not in closed and invite.signer not in dismissed and use not in retired:
            joins.setdefault(use, join)
    members = {j.subject for j in joins.values()}.union(*closed.values()) - revoked
    policy = max((e for e in valid if e.kind == "policy"), key=lambda e: (e.number, -e.hash), default=None)
    spent = set(joins) | (set() if mutant == "retired uses are free again" else retired)
    return State(frozenset(valid) | frozenset(joins.values()), members, revoked, closed, policy, spent)


class Site:
    """Stores only valid entries, so whatever a checkpoint retires is gone."""

    def __init__(self, mutant):
        self.mutant, self.owner = mutant, "owner"
        self.state = evaluate([], self.owner)

    def add(self, batch):
        for entry in batch:
            if entry.kind == "transfer" and entry.subject == self.owner:
                self.owner = entry.signer
        self.state = evaluate(self.state.valid | set(batch), self.owner, self.mutant)

    def pull(self, peer, rng=None):
        """With `rng`, only some entries arrive, as in a pull of the recent ones."""
        batch = [e for e in sorted(peer.state.valid - self.state.valid) if not rng or rng.random() < 0.6]
        voids = any(e.kind in ("dismiss", "transfer") for e in batch)
        if voids and self.mutant != "a dismissal applies before the rest of the log":
            batch = sorted(peer.state.valid)
        before = self.state.policy
        self.add(batch)
        # The policy goes back only as far as on the peer that voided it.
        bound = min(version(before), version(peer.state.policy)) if voids else version(before)
        kept = peer.state.policy in authorized(self.state.valid | peer.state.valid, self.owner)
        require(version(self.state.policy) >= bound or voids and not kept, "policy")


def version(policy):
    return policy.number if policy else 0


def honest_checkpoint(site, signer, running):
    log = sorted(site.state.valid)
    own = [e.subject for e in log if (e.kind, e.signer) == ("checkpoint", signer)]
    uses, ended = set().union(*(c.uses for c in own)), set().union(*(c.ended for c in own))
    for invite in (e for e in log if e.kind == "invite" and signer in (site.owner, e.signer)):
        joins = [e for e in log if e.kind == "join" and e.subject[1] == invite.hash]
        staying = {j.number for j in joins if j.subject in running}
        if site.mutant == "every known join is retired":
            staying = set()
        spent = {number for issuer, number in site.state.spent if issuer == invite.hash}
        uses |= {(invite.hash, number) for number in spent - staying}
        if len(spent) == USES and not staying:
            ended.add(invite.hash)
    floor = max((e.number for e in log if (e.kind, e.signer) == ("policy", signer)), default=0)
    return Checkpoint(floor, frozenset(u for u in uses if u[0] not in ended), frozenset(ended))


def run(seed, mutant):
    rng = random.Random(seed)
    sites, sleeper = [Site(mutant) for _ in range(3)], Site(mutant)
    history, running, is_stolen = [], set(), rng.random() < 0.3

    def sign(site, signer, kind, *fields, **named):
        history.append(Entry(rng.getrandbits(48), signer, kind, *fields, **named))
        site.add(history[-1:])

    def following(site, kind):
        return 1 + max((e.number for e in site.state.valid if e.kind == kind), default=0)

    sign(sites[0], "owner", "appoint", "x")
    for site in sites:
        site.pull(sites[0])
    steps = rng.randint(20, 70)
    operations = "pull pull pull pull invite join join join leave policy policy checkpoint checkpoint revoke void"
    for step in range(steps):
        if step == steps // 3:
            sleeper.pull(sites[0])
        site, operation = rng.choice(sites), rng.choice(operations.split())
        signer, state = rng.choice([site.owner, "x"]), site.state
        invites = [e for e in sorted(state.valid) if e.kind == "invite"]
        if operation == "pull":
            site.pull(rng.choice(sites), rng if rng.random() < 0.5 else None)
        elif operation == "invite":
            sign(site, signer, "invite", sites.index(site))
        elif operation == "join":
            free = [(i, n) for i in invites for n in range(USES)
                    if sites[i.subject] is site and i.hash not in state.closed and (i.hash, n) not in state.spent]
            if free:
                invite, number = free[0]
                running.add((step, invite.hash))
                sign(site, "sponsor", "join", (step, invite.hash), number)
        elif operation == "leave":
            running -= {node for node in sorted(running) if rng.random() < 0.6}
        elif operation == "policy":
            sign(site, signer, "policy", number=following(site, "policy"))
        elif operation == "revoke" and state.members and rng.random() < 0.5:
            node = rng.choice(sorted(state.members))
            staying = frozenset(m for m in state.members & running if m[1] == node[1])
            sign(site, signer, "revoke", node, following(site, "checkpoint") - 1, staying)
        elif operation == "checkpoint":
            content = honest_checkpoint(site, signer, running)
            if is_stolen and signer == "x":
                hashes = frozenset(i.hash for i in invites)
                content = Checkpoint(2**32, frozenset((h, n) for h in hashes for n in range(USES)), hashes)
            sign(site, signer, "checkpoint", content, following(site, "checkpoint"),
                 frozenset(e.hash for e in state.valid))
            others = {e.hash for e in state.valid if e.kind != "join" and e.signer != signer}
            require(signer == site.owner or others <= {e.hash for e in site.state.valid}, "authority")
        elif operation == "void" and rng.random() < 0.3 and site.owner == "owner":
            kept = frozenset(e.hash for e in state.valid if e.kind != "checkpoint")
            if rng.random() < 0.5:
                sign(site, "owner", "dismiss", "x", listed=kept)
            elif all(e.kind != "transfer" for e in history):
                restated = Checkpoint(0, frozenset(state.spent - {
                    (e.subject[1], e.number) for e in state.valid if e.kind == "join"}), frozenset())
                history.append(Entry(rng.getrandbits(48), "heir", "transfer", "owner", listed=kept))
                history.append(Entry(rng.getrandbits(48), "heir", "checkpoint", restated, 1))
                site.add(history[-2:])
    check(sites + [sleeper], history, running, is_stolen)


def check(sites, history, running, is_stolen):
    for _ in range(4):
        for site in sites:
            for peer in sites:
                site.pull(peer)
    state, owner = sites[0].state, sites[0].owner
    require(all(site.state == state for site in sites), "convergence")

    whole = evaluate(history, owner, reads_checkpoints=False)
    require((state.revoked, state.closed) == (whole.revoked, whole.closed), "revocation")
    earlier = evaluate(state.valid, owner, reads_checkpoints=False)
    require(earlier[:5] == state[:5], "earlier release")

    # A dismissal or transfer can void a checkpoint of another partition, which frees its uses.
    if any(e.kind in ("dismiss", "transfer") for e in history):
        return
    require(state.policy == whole.policy, "policy")
    granted = [(e.subject[1], e.number) for e in history if e.kind == "join"]
    require(len(granted) == len(set(granted)), "uses")
    require(state.members <= whole.members, "revocation")
    stolen = {e.hash for e in history if is_stolen and e.signer == "x"}
    require({m for m in whole.members & running if m[1] not in stolen} <= state.members, "member")


def first_violation(count, mutant=None):
    for seed in range(count):
        try:
            run(seed, mutant)
        except Violation as violation:
            return seed, str(violation)
    return None


def main(count):
    found = first_violation(count)
    print(f"checkpoints.py: {count} histories hold" if not found else f"seed {found[0]} violates: {found[1]}")
    failed = found is not None
    for mutant, expected in MUTANTS.items():
        found = first_violation(20_000, mutant)
        print(f"violated {found} (expected {expected}): {mutant}")
        failed |= not found or found[1] != expected
    return failed


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]) if len(sys.argv) > 1 else 5_000))
