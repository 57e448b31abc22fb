"""Finds out what works as applications do, without relying on the node's own status.

Connections come from this process, because starting clients every few seconds at ten sites would saturate two cores.
"""
import base64
import contextlib
import http.client
import json
import re
import ssl
import subprocess
import urllib.parse

from drill_image import RESPONSE_SIZE, SERVICE_PORT

# Seconds
TIMEOUT = 3
GREETING = {"key": base64.b64encode(b"greeting").decode()}
PROBE = {"key": base64.b64encode(b"probe").decode()}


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
    # With a duplicate address, the machine would reach its own service.
    if source.has_power and target.address not in (None, source.address):
        with contextlib.suppress(OSError), source.machine.connect(target.address, SERVICE_PORT, TIMEOUT) as connection:
            if len(connection.makefile("rb").read()) == RESPONSE_SIZE:
                return None
    return f"no traffic from {source.label} to {target.label}"


def name_fault(source, target):
    if target.name:
        lines = (output(source, f"timeout 3 getent ahostsv4 {target.name}.mesh.internal") or "").splitlines()
        if {line.split()[0] for line in lines} != {target.address}:
            return f"{source.label} does not resolve {target.name} to its address"


def call_etcd(host, address, path, request):
    """Returns the response of etcd's JSON API to a client on `host`, or None."""
    credentials = host.file("/var/lib/edgevpn/cluster")
    with contextlib.suppress(OSError, http.client.HTTPException):
        context = ssl.create_default_context(cafile=credentials / "ca.crt")
        context.load_cert_chain(credentials / "node.crt", credentials / "node.key")
        with contextlib.closing(http.client.HTTPConnection(address)) as client:
            client.sock = context.wrap_socket(host.machine.connect(address, 2379, TIMEOUT), server_hostname=address)
            client.request("POST", "/v3/" + path, json.dumps(request))
            response = client.getresponse()
            return json.load(response) if response.status == 200 else None


def writable_server(host):
    servers = [each.address for each in host.mesh.hosts if each.has_datastore and each.is_on and each.address]
    return next((address for address in servers if call_etcd(host, address, "kv/put", PROBE)), None)


def datastore_fault(host):
    if not host.has_datastore:
        return None
    server = writable_server(host)
    listing = server and call_etcd(host, server, "cluster/member/list", {})
    if not listing:
        return f"{host.label} cannot write to the datastore"
    for member in listing["members"]:
        if member.get("isLearner") or not member.get("clientURLs"):
            return "the datastore has a member that does not vote"
        response = call_etcd(host, urllib.parse.urlsplit(member["clientURLs"][0]).hostname, "kv/range", GREETING)
        if not response:
            return f"the datastore's member {member['name']} is down"
        if host.mesh.has_data and not response.get("kvs"):
            return "the datastore has lost its data"


def write_data(mesh):
    """Writes a key as the README does. It must survive the next mishap."""
    for host in mesh.hosts:
        if host.has_datastore:
            host.run('eval "$(edgevpn-swift cluster env)" && etcdctl put greeting hello')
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
        if source.has_datastore and not writable_server(source):
            return f"{source.label} cannot write to the datastore"
