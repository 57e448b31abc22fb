"""The mistakes and accidents that need more than one command, and the repairs that need a person.

A repair gets the mesh and the text of the advice, and returns the machine on which the person worked, if any.
"""
import os
import re
import shutil
import time

from drill_mesh import RESTART
from drill_probes import output
from machines import run, wait

STATE = "/var/lib/edgevpn"
ETCD_DATA = STATE + "/cluster/etcd"
SITE_FILE = "/etc/edgevpn/config.d/site.yaml"
# An address of the LAN's router, which stands for the Internet.
INTERNET = "203.0.113.1"

OPEN_POLICY = "rules: [{from: everyone, to: everyone, allow: all}]"

NFTABLES = """flush ruleset
table inet filter {
    chain input {
        type filter hook input priority 0; policy drop;
        ct state established,related accept
        iif lo accept
        meta l4proto { icmp, icmpv6 } accept
        tcp dport 22 accept
    }
}"""

OLD_ETCD = """mkdir -p old/DEBIAN old/usr/bin
printf 'Package: etcd-server\\nVersion: 3.2.26\\nArchitecture: all\\nMaintainer: test\\nDescription: etcd\\n' >old/DEBIAN/control
printf '#!/bin/sh\\n[ "$1" = --version ] && echo etcd Version: 3.2.26\\n' >old/usr/bin/etcd
chmod +x old/usr/bin/etcd && dpkg-deb --build old && dpkg -i old.deb"""

PUBLIC_ETCD = ("printf 'ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\\nETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379\\n' "
               ">>/etc/default/etcd && systemctl enable --now etcd")

ENABLE_AUTHENTICATION = ('eval "$(edgevpn-swift cluster env)" && etcdctl user add root:secret && '
                         "etcdctl user grant-role root root && etcdctl auth enable")


def steps(*actions):
    """Combines functions of the mesh, and commands in the form (machine, command)."""
    def perform(mesh):
        for action in actions:
            if callable(action):
                action(mesh)
            else:
                mesh[action[0]].run(action[1])
    return perform


def power_off(*names):
    return lambda mesh: [mesh[name].power_off() for name in names]


def power_cycle(*names):
    return steps(power_off(*names), lambda mesh: [mesh[name].power_on() for name in names])


def lose(*names):
    return lambda mesh: mesh.lose(*names)


def unplug(name):
    return lambda mesh: mesh[name].set_cable(False)


def start(*names):
    return lambda mesh: [mesh[name].join() for name in names]


def newcomer(label, token=lambda mesh: mesh.token, config=None, command=None, **options):
    """Adds a machine, runs `command` there, and starts its node."""
    def add(mesh):
        host = mesh.add(label, **options)
        if config:
            host.configure(config(mesh) if callable(config) else config)
        if command:
            host.run(command)
        host.join(token(mesh))
    return add


def reinstall(name, config=None):
    def perform(mesh):
        host = mesh.reinstall(name)
        if config:
            host.configure(config)
        host.join()
    return perform


def damage(names, patterns, change):
    """Changes files during a power cut of one machine, or of a tuple of machines."""
    def perform(mesh):
        hosts = [mesh[name] for name in ([names] if isinstance(names, str) else names)]
        for host in hosts:
            host.power_off()
        for host in hosts:
            files = [file for pattern in patterns for file in host.file(STATE).glob(pattern)]
            if not files:
                raise SystemExit(f"{host.label} has none of the files {patterns}")
            for file in files:
                mesh.transcript.add(f"{host.label}: damage {file.name}")
                change(file)
            host.power_on()
    return perform


def truncate(file):
    os.truncate(file, 0)


def overwrite_start(file):
    with open(file, "r+b") as content:
        content.write(b"\xa5" * 16384)


def own_token(name):
    return lambda mesh: mesh.new_token(mesh[name], "--no-bootstrap")


def move_to_other_mesh(mesh):
    """Beta moves to gamma's mesh. Alpha keeps running in the first one."""
    mesh.hosts.remove(mesh["alpha"])
    mesh.admin = mesh.add("gamma")
    mesh.token = mesh.new_token(mesh.admin, "--no-bootstrap --cidr 10.99.0.0/16")
    start("gamma", "beta")(mesh)


def use_invitation_twice(mesh):
    mesh.admin.run("edgevpn-swift token close && umask 077 && edgevpn-swift invite > invitation")
    invitation = mesh.admin.file("/root/invitation").read_text()
    mesh.add("gamma").join(invitation)
    mesh.admin.run("edgevpn-swift wait-for machine:gamma --timeout 60")
    mesh.add("delta").join(invitation)


def clone_beta(mesh):
    clone = mesh.add("clone", hostname="beta")
    run("cp", "-a", str(mesh["beta"].file(STATE)), str(clone.file("/var/lib")))
    clone.join()


def join_from_behind_nat(peer):
    def add(mesh):
        host = mesh.add("gamma")
        host.machine.move_behind_nat(mesh["alpha"].machine)
        host.file("/etc/edgevpn/config.d/peer.yaml").unlink()
        if peer:
            host.configure("peer: " + peer(mesh))
        host.join()
    return add


def alphas_endpoint(mesh):
    machine = mesh["alpha"].machine
    return f"192.168.77.{machine.number}:{machine.status()['node']['port']}"


def on_router(command):
    return lambda mesh: run("ip", "netns", "exec", mesh.site.lan, "sh", "-ec", command)


def use_exit_node(mesh):
    on_router(f"ip address add {INTERNET}/32 dev lan")(mesh)
    mesh["beta"].configure("offer-exit: true")
    mesh["beta"].run("edgevpn-swift reload")
    wait("alpha accepts beta as its exit node", lambda: output(mesh["alpha"], "edgevpn-swift set --exit-node beta"))


def apply_policy(text):
    def apply(mesh):
        mesh.admin.write("/root/policy.yaml", text)
        mesh.admin.run("edgevpn-swift access apply policy.yaml --force")
    return apply


def replace_owner_key(mesh):
    """Follows the admin key guide after the key is lost."""
    text = mesh.admin.run("rm -r .config/edgevpn && edgevpn-swift admin new")
    owner = re.search(r"owner:?\s+([0-9a-f]{64})", text)[1]
    for host in mesh.hosts:
        host.configure("owner: " + owner)
        host.run(RESTART)
    mesh.admin.run("edgevpn-swift admin new")


def save_backup(mesh):
    mesh["alpha"].run("edgevpn-swift cluster backup save cluster.backup")
    shutil.copy(mesh["alpha"].file("/root/cluster.backup"), mesh["beta"].file("/root"))


def rename_gamma(mesh):
    gamma = mesh["gamma"]
    gamma.run("echo db3 >/etc/hostname")
    gamma.name = gamma.machine.hostname = "db3"
    gamma.power_cycle()


def remove_tun_device(mesh):
    """The machines share the host's kernel, so a script replaces `modprobe`."""
    beta = mesh["beta"]
    beta.write("/usr/local/sbin/modprobe", "#!/bin/sh\n[ -e /dev/net/tun ] || mknod -m 666 /dev/net/tun c 10 200")
    beta.run(f"chmod +x /usr/local/sbin/modprobe; rm /dev/net/tun; {RESTART} || true")


def add_docker_network(mesh):
    """The network lies inside the mesh's range, and contains alpha's address."""
    subnet, _, number = mesh["alpha"].address.rpartition(".")
    mesh["beta"].run("ip link add docker0 up type bridge && ip link add veth0 up master docker0 type veth peer veth1 && "
                     f"ip link set veth1 up && ip address add {subnet}.{2 if number == '1' else 1}/24 dev docker0")


def start_debians_etcd_first(mesh):
    gamma = mesh["gamma"]
    gamma.run("systemctl disable edgevpn-swift")
    gamma.power_cycle()
    gamma.run(f"{PUBLIC_ETCD} && {{ systemctl enable --now edgevpn-swift || true; }}")


def by_hand(name, command):
    def repair(mesh, advice):
        mesh[name].run(command)
        return mesh[name]
    return repair


def copy_token(name):
    def repair(mesh, advice):
        mesh[name].save_token()
        return mesh[name]
    return repair


def outlast_address_probation(mesh):
    """For its first two minutes, a machine gives up its address to any other that claims it."""
    time.sleep(125)


def bring_invitation(name):
    def repair(mesh, advice):
        mesh.admin.run("umask 077; edgevpn-swift invite > invitation")
        shutil.copy(mesh.admin.file("/root/invitation"), mesh[name].file("/root"))
        return mesh[name]
    return repair


def edit_policy(name, text):
    """The corrected `text` lists the machine `name`, or its ID if the advice specifies that."""
    def repair(mesh, advice):
        node = re.match(r"add ([0-9a-f]{8,})\b", advice)
        mesh.admin.write("/root/policy.yaml", text.replace(name, node[1]) if node else text)
        return mesh.admin
    return repair


def correct_peer(mesh, advice):
    mesh["gamma"].configure("peer: " + alphas_endpoint(mesh))


def copy_new_token(mesh, advice):
    """Creates a token with the command in the advice, and copies it to every machine."""
    command = re.search(r"`(edgevpn-swift token new[^`>]*)", advice)
    if not command:
        raise SystemExit("the advice has no `token new` command: " + advice)
    mesh.admin.run(f"umask 077; {command[1]} > token")
    mesh.token = mesh.admin.file("/root/token").read_text()
    for host in mesh.hosts:
        if "empty state directory" in advice:
            host.run(f"systemctl stop edgevpn-swift; mv {STATE} {STATE}.old")
        host.join()
