"""The mishaps of the drill. A row states what happened and what the user knows, but never which command repairs it."""
import dataclasses
import shutil
from collections.abc import Callable

import drill_actions as do
from drill_actions import ETCD_DATA, SITE_FILE, STATE, steps
from drill_mesh import RESTART, TOKEN_FILE, Layout


@dataclasses.dataclass
class Mishap:
    layout: Layout
    # The machine on which the user runs `doctor`.
    on: str
    # A command on that machine, or a function of the mesh. So is `setup`, after which everything must still work.
    mistake: str | Callable
    setup: str | Callable | None = None
    # A command that must succeed on that machine in the end, in addition to traffic, names and the datastore.
    goal: str | None = None
    # Patterns for the "if ..." conditions that hold, and for exceptions to them and to the operator's common facts.
    facts: str | None = None
    untrue: str | None = None
    # Work for a person, by a pattern for "FINDING: ACTION".
    person: dict[str, Callable] = dataclasses.field(default_factory=dict)
    # Values for placeholders, only where the node cannot know them.
    knows: dict[str, str | Callable] = dataclasses.field(default_factory=dict)
    # The mesh must recover without the operator.
    heals: bool = False
    # The advice or the recovery may take more than three minutes.
    is_slow: bool = False
    # The repair must survive a reboot.
    must_last: bool = False
    # The next mishap can use the same mesh.
    leaves_no_trace: bool = False


VPN = Layout("--no-bootstrap --cidr 10.77.0.0/16", others=("alpha", "beta"))
SERVER_AND_AGENT = Layout("--servers 1", cluster=("alpha", "beta"))
SERVER_AGENT_AND_LAPTOP = Layout("--servers 1", cluster=("alpha", "beta"), others=("laptop",))
TWO_OF_THREE = Layout("", cluster=("alpha", "beta"))
CLUSTER = Layout("--nodes 3", cluster=("alpha", "beta", "gamma"))
CLUSTER_AND_LAPTOP = Layout("--nodes 3", cluster=("alpha", "beta", "gamma"), others=("laptop",))
NEW_CLUSTER = Layout("--nodes 3", cluster=("alpha", "beta", "gamma"), is_running=False)
NEW_PAIR = Layout("--nodes 3", cluster=("alpha", "beta"), is_running=False)
NEW_WITH_LAPTOP = Layout("", cluster=("alpha", "beta"), others=("laptop",), is_running=False, token_maker="laptop")

TRY_RESTART = RESTART + " || true"
OTHER_MESH = r"(belongs in|(should|is to) (join|move to)) (that|the|the new|the other|another) mesh"
FIRST_MESH = r"mistake|(previous|original|first|earlier|old) mesh|should stay|token is wrong|wrong token|did not mean"
COPY_TOKEN = r"\b(copy|save|store|restore|put|paste)\b.*token"
UNUSED = r"nothing (else )?(uses|needs)|(do not|no longer) (need|use)|unused|not needed"
NO_BACKUP = r"(have|is) no (backup|copy)"
REMOTE = r"(other|another) networks?|not on (this|the same) (LAN|network)|address is wrong|name is wrong"
DHT_STAYS_OFF = "edgevpn-swift doctor --json | grep -q dht-off"
USES_EXIT = f"ip route get {do.INTERNET} | grep -q edgevpn0 && ping -c 1 -w 2 {do.INTERNET}"
RESOLVES_OTHER_NAMES = "timeout 4 ping printer.example 2>&1 | grep -q 'not known'"
POLICY_FILE = {"FILE": "policy.yaml"}


def policy(members, allow="all", cluster=""):
    roles = f"cluster: {{servers: [{cluster}]}}\n" if cluster else ""
    return f"groups: {{team: [{members}]}}\n{roles}rules: [{{from: team, to: team, allow: [{allow}]}}]"


TOKENS = {
    "token-not-copied": Mishap(
        VPN, "gamma", lambda mesh: mesh.add("gamma"), person={COPY_TOKEN: do.copy_token("gamma")}),
    "token-cut-off-when-pasted": Mishap(
        VPN, "gamma", do.newcomer("gamma", token=lambda mesh: mesh.token[:80]), person={COPY_TOKEN: do.copy_token("gamma")}),
    "token-copied-without-restart": Mishap(VPN, "gamma", lambda mesh: mesh.add("gamma").save_token()),
    "wrong-token": Mishap(
        VPN, "gamma", do.newcomer("gamma", token=do.own_token("gamma")),
        facts=OTHER_MESH, untrue="closed", person={COPY_TOKEN: do.copy_token("gamma")}),
    "token-overwritten": Mishap(
        VPN, "beta", f"edgevpn-swift token new --no-bootstrap --dht off > {TOKEN_FILE}; {TRY_RESTART}",
        facts=FIRST_MESH, person={COPY_TOKEN: do.copy_token("beta")}),
    "move-to-another-mesh": Mishap(VPN, "beta", do.move_to_other_mesh, facts=OTHER_MESH, untrue=FIRST_MESH),
    "token-closed-too-early": Mishap(
        VPN, "gamma", do.newcomer("gamma"), setup=steps(("alpha", "edgevpn-swift token close")), facts="token is closed"),
    "invitation-used-twice": Mishap(VPN, "delta", do.use_invitation_twice, facts="used up|token is closed"),
    "revoked-machine-returns": Mishap(
        VPN, "beta", steps(do.power_off("beta"), ("alpha", "edgevpn-swift revoke beta"), lambda mesh: mesh["beta"].power_on()),
        facts="was revoked|should be a member again", person={"new invitation": do.bring_invitation("beta")},
        knows={"FILE": "invitation"}),
    "newcomer-after-new-owner-key": Mishap(
        VPN, "gamma", do.newcomer("gamma"), setup=steps(do.replace_owner_key, do.apply_policy(do.OPEN_POLICY)),
        goal="edgevpn-swift access show | grep -q 'from: .*everyone'", facts=r"shows that owner|you (trust|created)"),
}

SERVICE = {
    "service-stopped": Mishap(VPN, "beta", "systemctl stop edgevpn-swift", leaves_no_trace=True),
    "service-disabled": Mishap(
        VPN, "beta", steps(("beta", "systemctl disable edgevpn-swift"), do.power_cycle("beta")), must_last=True),
    "service-masked": Mishap(VPN, "beta", "systemctl mask --now edgevpn-swift"),
    "node-killed": Mishap(
        VPN, "beta", "systemctl kill --kill-whom=main --signal=KILL edgevpn-swift", heals=True, leaves_no_trace=True),
    "bare-up-on-a-server": Mishap(
        SERVER_AND_AGENT, "alpha", "systemctl stop edgevpn-swift && systemd-run -E HOME=/root edgevpn-swift up", heals=True),
    "typo-then-restart": Mishap(
        VPN, "beta", f"echo 'log-levl: debug' > {SITE_FILE}; {TRY_RESTART}",
        person={r"site\.yaml": do.by_hand("beta", f"sed -i s/levl/level/ {SITE_FILE}")}),
    "typo-then-reload": Mishap(
        VPN, "beta", f"echo 'log-level: dbug' > {SITE_FILE}; systemctl reload edgevpn-swift || true",
        goal="edgevpn-swift config show | grep -q '^log-level .* debug$'",
        person={r"site\.yaml": do.by_hand("beta", f"sed -i s/dbug/debug/ {SITE_FILE}")}),
    "config-file-ends-in-yml": Mishap(
        VPN, "beta", f"echo 'log-level: debug' > /etc/edgevpn/config.d/site.yml; {RESTART}",
        goal="edgevpn-swift config show | grep -q '^log-level .* debug$'"),
    "udp-port-in-use": Mishap(
        VPN, "beta", f"echo 'listen: 51820' > {SITE_FILE}; {TRY_RESTART}",
        setup="systemd-run --unit other-vpn systemd-socket-activate --datagram --listen 0.0.0.0:51820 sleep infinity",
        knows={"PORT": "7777"}, person={"stop the (process|program)": do.by_hand("beta", "systemctl stop other-vpn")}),
    "tun-device-missing": Mishap(VPN, "beta", do.remove_tun_device, untrue="container"),
}

DISKS = {
    "disk-full": Mishap(
        VPN, "beta", f"cat /dev/zero > {STATE}/big.log; edgevpn-swift dns add printer 192.168.77.9; {TRY_RESTART}",
        setup=f"systemctl stop edgevpn-swift && cp -a {STATE} state && mount -t tmpfs -o size=8m,mode=700 disk {STATE} "
              f"&& cp -a state/. {STATE} && {RESTART}",
        goal=f"echo text > {STATE}/probe && rm {STATE}/probe", person={"space|full": do.by_hand("beta", f"rm -f {STATE}/big.log")}),
    "state-moved-behind-a-symlink": Mishap(
        VPN, "beta", f"systemctl stop edgevpn-swift && mv {STATE} /var/ssd && ln -s ../ssd {STATE} && {RESTART}", heals=True),
    "state-files-empty-after-power-cut": Mishap(
        VPN, "beta", do.damage("beta", ["identity", "ledger", "peers", "port"], do.truncate), heals=True),
    "identity-and-its-copy-empty": Mishap(
        VPN, "beta", do.damage("beta", ["identity*"], do.truncate), facts=NO_BACKUP, is_slow=True),
    "saved-options-damaged": Mishap(
        VPN, "beta", do.damage("beta", ["options*"], do.overwrite_start), setup="edgevpn-swift set --site office",
        facts=NO_BACKUP),
    "running-servers-state-deleted": Mishap(CLUSTER, "gamma", f"rm -r {STATE}", facts=NO_BACKUP, is_slow=True),
    "etcd-data-deleted": Mishap(CLUSTER, "gamma", do.damage("gamma", ["cluster/etcd"], shutil.rmtree), heals=True),
    "etcd-log-damaged": Mishap(
        CLUSTER, "gamma", do.damage("gamma", ["cluster/etcd/member/wal/*.wal"], do.overwrite_start),
        facts="data is damaged", is_slow=True),
    "only-servers-database-damaged": Mishap(
        SERVER_AND_AGENT, "alpha", do.damage("alpha", ["cluster/etcd/member/snap/db"], do.overwrite_start),
        setup="edgevpn-swift cluster snapshot save", facts="data is damaged", is_slow=True),
    "two-servers-logs-damaged": Mishap(
        CLUSTER, "beta", do.damage(("beta", "gamma"), ["cluster/etcd/member/wal/*.wal"], do.overwrite_start),
        facts="half or more of the servers have damaged data", is_slow=True),
    "every-servers-database-damaged": Mishap(
        CLUSTER, "alpha", do.damage(CLUSTER.cluster, ["cluster/etcd/member/snap/db"], do.overwrite_start),
        setup="edgevpn-swift cluster snapshot save", facts="every server has damaged data", is_slow=True),
}

DATASTORE = {
    "etcd-not-installed": Mishap(
        TWO_OF_THREE, "gamma", do.newcomer("gamma", command="apt-get purge etcd-server", has_datastore=True)),
    "etcd-removed": Mishap(CLUSTER, "gamma", steps(("gamma", "apt-get remove etcd-server"), do.power_cycle("gamma"))),
    "etcd-too-old": Mishap(TWO_OF_THREE, "gamma", do.newcomer("gamma", command=do.OLD_ETCD, has_datastore=True)),
    "debians-etcd-on-a-new-server": Mishap(
        TWO_OF_THREE, "gamma", do.newcomer("gamma", command=do.PUBLIC_ETCD, has_datastore=True),
        goal=f"test -d {ETCD_DATA}/member", facts=UNUSED, must_last=True),
    "debians-etcd-starts-first": Mishap(CLUSTER, "gamma", do.start_debians_etcd_first, facts=UNUSED),
    "etcd-killed": Mishap(CLUSTER, "gamma", "kill -KILL $(pidof etcd)", heals=True, leaves_no_trace=True),
    "etcd-frozen": Mishap(CLUSTER, "gamma", "kill -STOP $(pidof etcd)", heals=True, is_slow=True, leaves_no_trace=True),
    "etcd-authentication-enabled": Mishap(CLUSTER, "alpha", do.ENABLE_AUTHENTICATION),
    "cluster-option-deleted": Mishap(CLUSTER, "gamma", f"rm /etc/edgevpn/config.d/cluster.yaml; {RESTART}"),
    "third-machine-switched-off": Mishap(
        NEW_CLUSTER, "alpha", steps(lambda mesh: mesh["gamma"].save_token(), do.power_off("gamma"), do.start("alpha", "beta")),
        person={r"(start|add) .*machine": lambda mesh, advice: mesh["gamma"].power_on()}),
    "cluster-option-forgotten": Mishap(
        NEW_CLUSTER, "alpha", steps(("gamma", "rm /etc/edgevpn/config.d/cluster.yaml"), do.start("alpha", "beta", "gamma"))),
    "token-for-too-many-machines": Mishap(
        NEW_PAIR, "alpha", do.start("alpha", "beta"), goal=DHT_STAYS_OFF, facts="no more machines",
        person={"token new": do.copy_new_token}, is_slow=True),
    "token-made-on-a-laptop": Mishap(
        NEW_WITH_LAPTOP, "alpha", do.start("laptop", "alpha", "beta"), goal=DHT_STAYS_OFF,
        facts=r"should not (be|become|run)|does not belong|not a server", untrue="belongs in the cluster",
        person={"token new": do.copy_new_token}, is_slow=True),
}

MACHINES = {
    "server-switched-off": Mishap(CLUSTER, "alpha", do.power_off("gamma"), leaves_no_trace=True),
    "two-servers-switched-off": Mishap(CLUSTER, "alpha", do.power_off("beta", "gamma"), leaves_no_trace=True),
    "power-cut-everywhere": Mishap(
        CLUSTER, "alpha", do.power_cycle("alpha", "beta", "gamma"), heals=True, leaves_no_trace=True),
    "server-unplugged": Mishap(CLUSTER, "gamma", do.unplug("gamma"), leaves_no_trace=True),
    "one-dead-server": Mishap(CLUSTER, "alpha", do.lose("gamma"), is_slow=True),
    "two-dead-servers": Mishap(CLUSTER_AND_LAPTOP, "alpha", do.lose("beta", "gamma"), is_slow=True),
    "only-server-dead": Mishap(
        SERVER_AGENT_AND_LAPTOP, "beta", do.lose("alpha"), setup=do.save_backup,
        knows={"BACKUP": "cluster.backup"}, is_slow=True),
    "server-reinstalled": Mishap(CLUSTER, "gamma", do.reinstall("gamma"), is_slow=True),
    "server-renamed": Mishap(CLUSTER, "gamma", do.rename_gamma, heals=True),
    "newcomer-with-a-servers-hostname": Mishap(
        SERVER_AND_AGENT, "beta", do.newcomer("twin", hostname="alpha"), knows={"NAME": "twin", "HOSTNAME": "twin"}),
    "virtual-machine-cloned": Mishap(VPN, "clone", do.clone_beta, heals=True),
    "address-copied-from-another-machine": Mishap(
        VPN, "gamma", do.newcomer("gamma", config=lambda mesh: "address: " + mesh["beta"].address),
        setup=do.outlast_address_probation, person={"remove the address option": do.by_hand("gamma", f"rm {SITE_FILE}")}),
}

POLICIES = {
    "policy-locks-out-a-machine": Mishap(
        VPN, "beta", do.apply_policy(policy("alpha")), knows=POLICY_FILE,
        person={"policy|rule": do.edit_policy("beta", policy("alpha, beta"))}),
    "policy-locks-out-a-server": Mishap(
        CLUSTER, "gamma", do.apply_policy(policy("alpha, beta", cluster="team")), knows=POLICY_FILE,
        person={"policy|rule": do.edit_policy("gamma", policy("alpha, beta, gamma", cluster="team"))}),
    "policy-lacks-a-port": Mishap(
        VPN, "alpha", do.apply_policy(policy("alpha, beta", allow="ping, tcp/22")), knows=POLICY_FILE,
        facts="(should|want|need).*allow", person={"policy|rule": do.edit_policy("beta", policy("alpha, beta"))}),
    "policy-lists-a-reinstalled-machine": Mishap(
        VPN, "beta", do.reinstall("beta"), setup=do.apply_policy(policy("alpha, beta")), knows=POLICY_FILE,
        person={"policy|rule": do.edit_policy("beta", policy("alpha, beta"))}),
}

NETWORKS = {
    "laptop-unplugged": Mishap(VPN, "beta", do.unplug("beta"), leaves_no_trace=True),
    "server-gets-another-lan-address": Mishap(
        CLUSTER, "gamma", "ip address flush eth0 scope global && ip address add 192.168.77.103/24 dev eth0 "
                          "&& ip route replace default via 192.168.77.254", heals=True),
    "ufw-enabled-on-a-server": Mishap(CLUSTER, "gamma", "ufw allow 22/tcp && ufw enable", must_last=True),
    "ufw-denies-outgoing": Mishap(
        VPN, "beta", "ufw default allow incoming && ufw default deny outgoing && ufw allow out 53 && ufw enable",
        must_last=True),
    "nftables-drops-by-default": Mishap(
        VPN, "beta", steps(lambda mesh: mesh["beta"].write("/etc/nftables.conf", do.NFTABLES),
                           ("beta", "systemctl enable --now nftables")), must_last=True),
    "routes-flushed": Mishap(
        VPN, "beta", "ip route flush dev edgevpn0; ip address flush dev edgevpn0", heals=True, leaves_no_trace=True),
    "ipv6-disabled": Mishap(VPN, "beta", "sysctl -w net.ipv6.conf.all.disable_ipv6=1", heals=True),
    "ipv6-disabled-on-a-peer": Mishap(
        VPN, "alpha", steps(("beta", "sysctl -w net.ipv6.conf.all.disable_ipv6=1")),
        goal="ping -c 1 -w 2 beta.mesh.internal", heals=True),
    "docker-network-in-the-mesh-range": Mishap(VPN, "beta", do.add_docker_network, heals=True),
    "dhcp-client-rewrites-resolv-conf": Mishap(
        VPN, "beta", "echo 'nameserver 192.168.77.254' > /etc/resolv.conf", heals=True),
    "typo-in-dns-upstream": Mishap(
        VPN, "beta", "edgevpn-swift set --dns-upstream 192.168.77.245", goal=RESOLVES_OTHER_NAMES,
        facts="`set` selected", knows={"ADDRESS": "192.168.77.254"}),
    "other-network-without-a-peer": Mishap(
        VPN, "gamma", do.join_from_behind_nat(peer=None), facts=REMOTE, knows={"HOST:PORT": do.alphas_endpoint}),
    "typo-in-peer": Mishap(
        VPN, "gamma", do.join_from_behind_nat(peer=lambda mesh: "alhpa.example:7777"), facts=REMOTE,
        knows={"HOST:PORT": do.alphas_endpoint}, person={"alhpa": do.correct_peer}),
    "exit-node-switched-off": Mishap(VPN, "alpha", do.power_off("beta"), setup=do.use_exit_node, goal=USES_EXIT),
    "exit-node-reinstalled": Mishap(
        VPN, "alpha", do.reinstall("beta", config="offer-exit: true"), setup=do.use_exit_node, goal=USES_EXIT,
        facts="you have reinstalled|you trust"),
    "firewall-reloaded-on-the-exit-node": Mishap(
        VPN, "alpha", steps(("beta", "nft flush ruleset")), setup=do.use_exit_node, goal=USES_EXIT, heals=True),
}

MISHAPS = TOKENS | SERVICE | DISKS | DATASTORE | MACHINES | POLICIES | NETWORKS
