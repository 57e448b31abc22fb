"""The pod network on the interface that `flannel-iface` names, by one of flannel's backends.

K3s v1.34 pkg/agent/flannel/setup.go selects the backend. Devices and routes stay when K3s stops,
which is why k3s-killall.sh in install.sh removes them.
"""
import ipaddress
import os
import re
import subprocess

DEVICE = "flannel.1"
# For the plugin that gives pods their addresses. Only on machines with a directory of their own for it.
SUBNET_FILE = "/run/flannel/subnet.env"


def run(*words):
    done = subprocess.run(words, capture_output=True)
    return done.stdout.decode() if done.returncode == 0 else None


def flannel(backend, interface, address, subnets, networks):
    """Starts the backend and writes the subnet file, which stays when K3s stops.

    K3s v1.34 pkg/agent/flannel/flannel.go, `WriteSubnetFile`"""
    if backend not in ("vxlan", "host-gw"):
        return None
    made = (HostGateway if backend == "host-gw" else VXLAN)(interface, address, subnets[0])
    if has_own(os.path.dirname(SUBNET_FILE)):
        with open(SUBNET_FILE, "w") as file:
            for network, subnet in zip(networks, map(ipaddress.ip_network, subnets)):
                prefix = "FLANNEL" if network.version == 4 else "FLANNEL_IPV6"
                file.write(f"{prefix}_NETWORK={network}\n"
                           f"{prefix}_SUBNET={subnet[1]}/{subnet.prefixlen}\n")
            file.write(f"FLANNEL_MTU={made.mtu}\nFLANNEL_IPMASQ=true\n")
    return made


def has_own(directory):
    # os.path.ismount overlooks a directory of the same disk.
    with open("/proc/self/mountinfo") as file:
        return any(line.split()[4] == directory for line in file)


def mtu(interface):
    with open("/sys/class/net/%s/mtu" % interface) as file:
        return int(file.read())


class VXLAN:
    """10.42.N.0 on the device, and a route to the pods of every other node. What is deleted from under
    it comes back with the next start of K3s only."""

    def __init__(self, interface, address, subnet):
        own = subnet.split("/")[0]
        if run("ip", "link", "show", DEVICE) is None:
            run("ip", "link", "add", DEVICE, "type", "vxlan", "id", "1", "dev", interface, "local",
                address, "dstport", "8472", "nolearning")
        run("ip", "address", "replace", own + "/32", "dev", DEVICE)
        run("ip", "link", "set", DEVICE, "up")
        shown = re.search(r"link/ether (\S+)", run("ip", "link", "show", DEVICE) or "")
        self.mac = shown.group(1) if shown else ""
        self.mtu = mtu(interface) - 50
        self.known = set()

    def follow(self, nodes):
        """`nodes`: subnet, address and MAC of the others."""
        for subnet, address, mac in nodes:
            if (subnet, address, mac) in self.known or ":" in subnet:
                continue
            own = subnet.split("/")[0]
            self.known.add((subnet, address, mac))
            run("ip", "neighbor", "replace", own, "lladdr", mac, "dev", DEVICE, "nud", "permanent")
            run("bridge", "fdb", "append", mac, "dev", DEVICE, "dst", address)
            run("ip", "route", "replace", subnet, "via", own, "dev", DEVICE, "onlink")


class HostGateway:
    """A route to the pods of every other node by that node's address, and no device. It keeps to the
    interface as it was at the start, by its number, and puts its routes right every few seconds."""

    def __init__(self, interface, address, subnet):
        self.interface, self.mtu, self.mac = interface, mtu(interface), "null"
        self.index = self.number()
        self.routed = set()

    def number(self):
        try:
            with open("/sys/class/net/%s/ifindex" % self.interface) as file:
                return int(file.read())
        except OSError:
            return 0

    def follow(self, nodes):
        if self.number() != self.index:
            return
        subnets = {subnet for subnet, _, _ in nodes}
        for subnet in self.routed - subnets:
            run("ip", "route", "delete", subnet, "dev", self.interface)
        self.routed = subnets
        for subnet, address, _ in nodes:
            run("ip", "route", "replace", subnet, "via", address, "dev", self.interface)
