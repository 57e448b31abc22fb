"""Flags and configuration files, merged as K3s merges them."""
import base64
import glob
import ipaddress
import os
import socket

# Joining servers must agree on these: the flag, its field in /v1-k3s/config, and its default.
# K3s v1.34 pkg/daemons/config/types.go, `CriticalControlArgs`
CRITICAL = [
    ("cluster-cidr", "ClusterIPRanges", "10.42.0.0/16"),
    ("service-cidr", "ServiceIPRanges", "10.43.0.0/16"),
    ("cluster-dns", "ClusterDNS", ""), ("cluster-domain", "ClusterDomain", "cluster.local"),
    ("flannel-backend", "FlannelBackend", "vxlan"),
    ("flannel-external-ip", "FlannelExternalIP", False),
    ("flannel-ipv6-masq", "FlannelIPv6Masq", False),
    ("egress-selector-mode", "EgressSelectorMode", "agent"),
    ("embedded-registry", "EmbeddedRegistry", False),
    ("secrets-encryption", "EncryptSecrets", False),
    ("secrets-encryption-provider", "EncryptProvider", "aescbc"),
    ("disable-cloud-controller", "DisableCCM", False),
    ("disable-helm-controller", "DisableHelmController", False),
    ("disable-network-policy", "DisableNPC", False),
    ("supervisor-metrics", "SupervisorMetrics", False),
]
# K3s v1.34 pkg/cli/cmds/server.go
FLAGS = {"cluster-init", "cluster-reset", "disable-agent", "secrets-encryption",
         "disable-network-policy", "disable-cloud-controller", "disable-helm-controller",
         "flannel-external-ip", "flannel-ipv6-masq", "embedded-registry", "debug",
         "supervisor-metrics", "etcd-s3"}
LISTS = {"tls-san", "node-label", "disable", "node-ip", "kubelet-arg", "etcd-arg"}
VALUES = {
    "config", "data-dir", "server", "token", "token-file", "agent-token", "agent-token-file",
    "advertise-address", "flannel-iface", "node-name", "write-kubeconfig",
    "write-kubeconfig-mode", "cluster-reset-restore-path", "bind-address", "flannel-backend",
    "cluster-cidr", "service-cidr", "cluster-dns", "cluster-domain", "egress-selector-mode",
    "container-runtime-endpoint", "secrets-encryption-provider",
}
# K3s v1.34 pkg/cli/cmds/agent.go
AGENT = {
    "airgap-extra-registry", "alsologtostderr", "bind-address", "config",
    "container-runtime-endpoint", "data-dir", "debug", "default-runtime", "disable-apiserver-lb",
    "disable-default-registry-endpoint", "docker", "enable-pprof", "flannel-cni-conf",
    "flannel-conf", "flannel-iface", "image-credential-provider-bin-dir",
    "image-credential-provider-config", "image-service-endpoint", "kube-proxy-arg", "kubelet-arg",
    "lb-server-port", "log", "node-external-dns", "node-external-ip", "node-internal-dns",
    "node-ip", "node-label", "node-name", "node-taint", "nonroot-devices", "pause-image",
    "prefer-bundled-bin", "private-registry", "protect-kernel-defaults", "resolv-conf", "rootless",
    "selinux", "server", "snapshotter", "token", "token-file", "v", "vmodule", "vpn-auth",
    "vpn-auth-file", "with-node-id",
}
ENVIRONMENT = {"K3S_TOKEN": "token", "K3S_TOKEN_FILE": "token-file", "K3S_URL": "server",
               "K3S_AGENT_TOKEN": "agent-token", "K3S_NODE_NAME": "node-name",
               "K3S_CONFIG_FILE": "config", "K3S_DATA_DIR": "data-dir"}


class Failure(Exception):
    pass


def fatal(message):
    """Exits the process from any thread."""
    print(f'level=fatal msg="{message}"', file=sys_stderr(), flush=True)
    os._exit(1)


def scalar(text):
    text = text.strip()
    if len(text) > 1 and text[0] == text[-1] and text[0] in "'\"":
        return text[1:-1].replace("''", "'") if text[0] == "'" else text[1:-1]
    return text.split(" #")[0].strip()


def yaml(text):
    """Top-level scalars and lists, which is all that a K3s configuration consists of."""
    result, key = {}, None
    for line in text.splitlines():
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        if line.lstrip().startswith("- "):
            if key is None:
                raise Failure("yaml: a list without a key")
            result.setdefault(key, [])
            result[key].append(scalar(line.lstrip()[2:]))
            continue
        if line[0] in " \t" or ":" not in line:
            raise Failure("yaml: cannot read %r" % line)
        key, value = line.split(":", 1)
        key, value = key.strip(), value.strip()
        if value.startswith("[") and value.endswith("]"):
            result[key] = [scalar(item) for item in value[1:-1].split(",") if item.strip()]
        elif value:
            result[key] = scalar(value)
    return result


def read_files(path, is_named):
    """A later file wins, `key+` appends, and an empty list yields no flag.

    K3s v1.34 and v1.21 pkg/configfilearg/parser.go, `readConfigFile`"""
    files = sorted(glob.glob(path + ".d/*.yaml") + glob.glob(path + ".d/*.yml"))
    if os.path.exists(path):
        files = [path] + files
    elif is_named and not files:
        raise Failure("open %s: no such file or directory" % path)
    merged = {}
    for name in files:
        with open(name) as file:
            for key, value in yaml(file.read()).items():
                if key.endswith("+"):
                    key = key[:-1]
                    old = merged.get(key, [])
                    old = old if isinstance(old, list) else [old]
                    value = old + (value if isinstance(value, list) else [value])
                merged[key] = value
    return {key: value for key, value in merged.items() if value != []}


def parse(arguments, is_agent=False):
    given, index = {}, 0
    while index < len(arguments):
        word = arguments[index]
        if not word.startswith("-"):
            raise Failure("unexpected argument %s" % word)
        name, equals, value = word.lstrip("-").partition("=")
        if name not in FLAGS | LISTS | VALUES:
            raise Failure("flag provided but not defined: -%s" % name)
        if name in FLAGS:
            value = value or "true"
        elif not equals:
            index += 1
            if index == len(arguments):
                raise Failure("flag needs an argument: -%s" % name)
            value = arguments[index]
        if name in LISTS:
            given.setdefault(name, []).append(value)
        else:
            given[name] = value
        index += 1
    environment = {key: os.environ[name] for name, key in ENVIRONMENT.items() if name in os.environ}
    named = environment.get("config") or given.get("config")
    merged = read_files(named or "/etc/rancher/k3s/config.yaml", named is not None)
    # Only a server skips unknown keys. K3s v1.34 pkg/configfilearg/defaultparser.go, `ValidFlags`
    for key in [*merged, *given] if is_agent else []:
        if key not in AGENT:
            raise Failure(f"Error: flag provided but not defined: -{key}")
    for key in [key for key in merged if key not in FLAGS | LISTS | VALUES]:
        print("Unknown flag --%s found in config.yaml, skipping" % key, file=sys_stderr())
        del merged[key]
    # The files' keys become flags, and a variable counts only for a flag that is missing.
    return Options({**environment, **merged, **given, **({"config": named} if named else {})})


def sys_stderr():
    import sys
    return sys.stderr


class Options:
    def __init__(self, values):
        self.values = values
        self.data = values.get("data-dir", "/var/lib/rancher/k3s")
        config = values.get("config", "/etc/rancher/k3s/config.yaml")
        self.password_file = os.path.join(
            os.path.dirname(os.path.dirname(os.path.abspath(config))), "node", "password")
        self.node_name = values.get("node-name", socket.gethostname()).lower()
        self.kubeconfig = values.get("write-kubeconfig", "/etc/rancher/k3s/k3s.yaml")

    def flag(self, name):
        return str(self.values.get(name, "false")).lower() == "true"

    def text(self, name, default=""):
        return self.values.get(name, default)

    def list(self, name):
        value = self.values.get(name, [])
        items = value if isinstance(value, list) else [value]
        return [part for item in items for part in item.split(",") if part]

    def secret(self, name):
        """K3s v1.34 pkg/cli/server/server.go and pkg/cli/agent/agent.go read `NAME-file`."""
        if name in self.values:
            return self.values[name]
        path = self.values.get(name + "-file")
        if not path:
            return ""
        try:
            with open(path) as file:
                return file.read().strip()
        except OSError as error:
            raise Failure("failed to read %s: %s" % (path, error))

    @property
    def node_ip(self):
        """Needs no default route if either option is set. K3s v1.34 pkg/util/net.go"""
        addresses = self.list("node-ip")
        if not addresses and self.text("flannel-iface"):
            addresses = [interface_address(self.text("flannel-iface"))]
        return addresses[0] if addresses else "127.0.0.1"

    def networks(self, name):
        default = next(default for flag, _, default in CRITICAL if flag == name)
        return [ipaddress.ip_network(text) for text in self.list(name) or [default]]

    def critical(self):
        """As /v1-k3s/config shows them."""
        found = {"DisableServiceLB": "servicelb" in self.list("disable")}
        for flag, field, default in CRITICAL:
            if flag.endswith("-cidr"):
                found[field] = [{"IP": str(network.network_address),
                                 "Mask": base64.b64encode(network.netmask.packed).decode()}
                                for network in self.networks(flag)]
            else:
                found[field] = self.flag(flag) if default is False else self.text(flag, default)
        return found


def pod_networks(config):
    """The `cluster-cidr` in a server's /v1-k3s/config."""
    return [ipaddress.ip_network((item["IP"], sum(
        f"{byte:b}".count("1") for byte in base64.b64decode(item["Mask"]))))
        for item in config["ClusterIPRanges"]]


def interface_address(name):
    import fcntl
    import struct
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        request = struct.pack("256s", name.encode()[:15])
        try:
            return socket.inet_ntoa(fcntl.ioctl(probe.fileno(), 0x8915, request)[20:24])
        except OSError:
            raise Failure("unable to find interface %s" % name)
