"""Finds out what works as applications do, without relying on the node's own status."""
import re
import subprocess

from drill_image import RESPONSE_SIZE, SERVICE_PORT

CLIENT = 'eval "$(timeout 5 edgevpn-swift cluster env)" && export ETCDCTL_COMMAND_TIMEOUT=4s && '


def output(host, command, limit=15):
    """Returns the output of a command that succeeds, or None."""
    if not host.is_on:
        return None
    try:
        code, text = host.machine.try_run(command, limit)
    except subprocess.TimeoutExpired:
        return None
    return text if code == 0 else None


def refresh_address(host):
    """A machine that is down keeps its last address, so that traffic is still sent to it."""
    found = re.search(r"inet ([\d.]+)", output(host, "ip -4 -o address show edgevpn0") or "")
    if found:
        host.address = found[1]


def traffic_fault(source, target):
    fetch = f"timeout 3 bash -c 'wc -c </dev/tcp/{target.address}/{SERVICE_PORT}'"
    # With a duplicate address, the machine would reach its own service.
    if target.address in (None, source.address) or output(source, fetch) != f"{RESPONSE_SIZE}\n":
        return f"no traffic from {source.label} to {target.label}"


def name_fault(source, target):
    if target.name:
        lines = (output(source, f"timeout 3 getent ahostsv4 {target.name}.mesh.internal") or "").splitlines()
        if {line.split()[0] for line in lines} != {target.address}:
            return f"{source.label} does not resolve {target.name} to its address"


def datastore_fault(host):
    if not host.has_datastore:
        return None
    text = output(host, CLIENT + "etcdctl put probe 1 && etcdctl get greeting && etcdctl member list")
    if text is None:
        return f"{host.label} cannot write to the datastore"
    if host.mesh.has_data and "hello" not in text:
        return "the datastore has lost its data"
    if re.search(r"unstarted|, true$", text, re.M):
        return "the datastore has a member that does not vote"
    if output(host, CLIENT + "etcdctl endpoint health --cluster") is None:
        return "a member of the datastore is down"


def write_data(mesh):
    for host in mesh.hosts:
        if host.has_datastore and not mesh.has_data:
            host.run(CLIENT + "etcdctl put greeting hello")
            mesh.has_data = True


def own_fault(host, goal=None):
    """Returns the first thing that the user of `host` finds broken, or None."""
    for each in host.mesh.hosts:
        refresh_address(each)
    for peer in host.mesh.hosts:
        if peer is not host:
            fault = traffic_fault(host, peer) or traffic_fault(peer, host) or name_fault(host, peer)
            if fault:
                return fault
    if goal and output(host, goal) is None:
        return f"`{goal}` fails on {host.label}"
    return datastore_fault(host)


def fault_elsewhere(host):
    """Covers what `own_fault` leaves out."""
    for source in host.mesh.hosts:
        if source is host:
            continue
        for target in host.mesh.hosts:
            if target is not source:
                fault = (target is not host and traffic_fault(source, target)) or name_fault(source, target)
                if fault:
                    return fault
        if source.has_datastore and output(source, CLIENT + "etcdctl put probe 1") is None:
            return f"{source.label} cannot write to the datastore"
