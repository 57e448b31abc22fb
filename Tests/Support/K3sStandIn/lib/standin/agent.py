"""The kubelet's part: node password, registration, heartbeats."""
import ipaddress
import json
import os
import sys
import time

from .client import LoadBalancer, Remote, validated
from .config import Failure, fatal, pod_networks
from .flannel import flannel
from .secrets import Token, read, write


class Agent:
    def __init__(self, options, server=None):
        self.options, self.server = options, server
        self.root = options.data + "/agent"
        self.flannel = None
        # The kubelet has K3s' version (K3s scripts/build). A test's copy of `k3s` may set its own.
        self.version = getattr(sys.modules["__main__"], "VERSION", "v1.0.0+standin")

    def run(self):
        from .server import kubeconfig, say
        self.url = "https://127.0.0.1:6443" if self.server else self.options.text("server")
        if self.server:
            self.token = Token("server:" + self.server.server_token)
        else:
            self.token = Token(self.options.secret("token"), "node")
        if not self.token.is_bootstrap:
            self.token.user = "node"
        balancer = LoadBalancer(self.url, self.root + "/etc/k3s-agent-load-balancer.json")
        if not self.server:
            self.url = "https://127.0.0.1:6444"
        while True:
            try:
                ca, bundle = self.credentials()
                break
            except Failure as failure:
                say("Waiting to retrieve agent configuration; " + str(failure))
                time.sleep(2)
        self.check_families(bundle["config"])
        # K3s v1.34 pkg/agent/config/config.go: the files, which exist only once a server accepted it.
        write(self.root + "/client-kubelet.key", bundle["key"])
        write(self.root + "/client-kubelet.crt", bundle["certificate"])
        write(self.root + "/server-ca.crt", ca)
        write(self.root + "/kubelet.kubeconfig", kubeconfig(
            "https://127.0.0.1:6444", ca.encode(), bundle["certificate"].encode(),
            bundle["key"].encode()))
        balancer.learn(bundle["servers"])
        remote = Remote("https://127.0.0.1:6444", ca, certificate=(
            self.root + "/client-kubelet.crt", self.root + "/client-kubelet.key"), limit=5)
        node = Remote("https://127.0.0.1:6444", ca, self.token.header, limit=5)
        # A kubelet registers once; a Node that is deleted then stays deleted until the next start.
        path = "/api/v1/nodes/" + self.options.node_name
        while True:
            try:
                kept = json.loads(remote.need("PUT", path, self.node()))
                path = path.split("?")[0] + "?heartbeat"
                self.reach_pods(kept["spec"]["podCIDRs"], node, bundle["config"])
                balancer.learn(json.loads(node.need("GET", "/v1-k3s/apiservers")))
            except Failure as failure:
                say(str(failure))
            time.sleep(3)

    def check_families(self, config):
        """K3s v1.34 pkg/agent/run.go: node-ip needs every address family of cluster-cidr."""
        networks = pod_networks(config)
        families = {ipaddress.ip_address(text).version for text in self.addresses()}
        if not {network.version for network in networks} <= families:
            fatal(f"cluster-cidr: {list(map(str, networks))} and node-ip: {self.addresses()}, must "
                  "share the same IP version (IPv4, IPv6 or dual-stack)")

    def addresses(self):
        return self.options.list("node-ip") or [self.options.node_ip]

    def reach_pods(self, subnets, supervisor, config):
        interface = self.options.text("flannel-iface")
        if not interface:
            return
        if self.flannel is None:
            # Agents use the servers' settings. K3s v1.34 pkg/agent/config/config.go
            self.flannel = flannel(
                config["FlannelBackend"], interface, self.options.node_ip, subnets,
                pod_networks(config))
        if self.flannel is None:
            return
        others = json.loads(supervisor.need("GET", "/v1-k3s/standin-pods"))
        self.flannel.follow([tuple(other) for other in others if other[0] not in subnets])

    def credentials(self):
        """K3s v1.34 pkg/agent/config/config.go, `ensureNodePassword` and `getKubeletServingCert`"""
        path = self.options.password_file
        if not os.path.exists(path):
            write(path, os.urandom(16).hex() + "\n")
        ca = validated(self.url, self.token)
        remote = Remote(self.url, ca, self.token.header)
        answer = remote.need("GET", "/v1-k3s/serving-kubelet.crt", headers={
            "Node-Name": self.options.node_name,
            "Node-Password": read(path).decode().strip()})
        config = json.loads(remote.need("GET", "/v1-k3s/config"))
        return ca, {**json.loads(answer), "config": config}

    def node(self):
        """The labels and annotations of etcd: K3s v1.34 pkg/etcd/metadata_controller.go"""
        options = self.options
        labels = {"kubernetes.io/hostname": options.node_name}
        annotations = {"k3s.io/internal-ip": ",".join(self.addresses())}
        if self.flannel:
            annotations["flannel.alpha.coreos.com/backend-data"] = self.flannel.mac
        for label in options.list("node-label"):
            key, _, value = label.partition("=")
            labels[key] = value
        if self.server:
            labels["node-role.kubernetes.io/control-plane"] = "true"
            if hasattr(self.server.store, "wal"):
                labels["node-role.kubernetes.io/etcd"] = "true"
                annotations["etcd.k3s.cattle.io/node-address"] = options.node_ip
                annotations["etcd.k3s.cattle.io/node-name"] = self.server.member_name(
                    self.server.store)
        return {"kind": "Node", "apiVersion": "v1",
                "metadata": {"name": options.node_name, "labels": labels,
                             "annotations": annotations},
                "status": {"nodeInfo": {"kubeletVersion": self.version}, "addresses": [
                    *({"type": "InternalIP", "address": text} for text in self.addresses()),
                    {"type": "Hostname", "address": options.node_name}]}}
