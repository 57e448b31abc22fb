"""A kubeadm cluster on offline machines, and the checks that its scenarios share."""
import json
import shutil
import time

from kubernetes_images import WORKLOAD
from machines import CHECKOUT, run, wait

KUBECTL = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s "


class Cluster:
    def __init__(self, site, options):
        self.site, self.options = site, options
        self.machines = {}
        self.token = None
        self.owner_key = None
        # The server that runs kubectl. Only a rebuild replaces it.
        self.client = "beta"
        # A machine outside the cluster that runs kubectl instead.
        self.operator = None

    def prepare(self, name, has_unit=True):
        """Boots a new machine and installs the product. Without kubelet.service, the node runs the kubelet itself."""
        machine = self.site.machine("%s-%d" % (name, len(self.site.machines) + 1))
        machine.write("/etc/hostname", name + "\n")
        # A machine that is prepared again under its name is the same hardware.
        machine.write("/serial-number", name + "-7f3a9c52")
        # A shutdown waits this long for the API server, whose etcd has stopped.
        machine.write("/etc/systemd/system.conf.d/timeout.conf", "[Manager]\nDefaultTimeoutStopSec=5s\n")
        if not has_unit:
            (machine.files / "lib/systemd/system/kubelet.service").unlink()
        machine.boot()
        machine.run("for image in /opt/images/*.tar; do ctr -n k8s.io images import $image || exit; done")
        self.install(machine)
        machine.run("echo 'cluster: kubeadm' > /etc/edgevpn/config.d/cluster.yaml")
        self.machines[name] = machine
        return machine

    def install(self, machine):
        shutil.copy(self.options.package, machine.files / "root/package.deb")
        machine.run("dpkg -i package.deb")

    def probe(self):
        run("swift", "build", "--package-path", str(CHECKOUT), "-c", "release", "--product", "ClusterHostProbe")
        return str(CHECKOUT / ".build/release/ClusterHostProbe")

    def start(self, machine):
        machine.write("/etc/edgevpn/token", self.token)
        machine.run("chmod 600 /etc/edgevpn/token && systemctl restart edgevpn-swift")

    def console(self):
        return self.operator or self.machines[self.client]

    def get(self, what):
        """Queries the shared API address from the client. Returns no items while that fails."""
        code, text = self.console().try_run(KUBECTL + "get -o json %s 2>/dev/null" % what)
        return json.loads(text)["items"] if code == 0 else []

    def kubectl(self, arguments):
        return self.console().run(KUBECTL + arguments)

    def nodes(self):
        return {node["metadata"]["name"]: node for node in self.get("nodes")}

    def node(self, name):
        return next(node for full, node in self.nodes().items() if full.startswith(name + "-"))

    def wait_until_ready(self, servers=3):
        """Until Kubernetes lists exactly these machines as Ready, with this many control-plane nodes."""
        for machine in self.machines.values():
            machine.run("edgevpn-swift wait-for cluster --timeout 900", limit=930)

        def is_ready():
            nodes = self.nodes()
            labels = [node["metadata"]["labels"] for node in nodes.values()]
            return (sorted(name[:-7] for name in nodes) == sorted(self.machines)
                    and all(map(has_ready_condition, nodes.values()))
                    and sum("node-role.kubernetes.io/control-plane" in each for each in labels) == servers)

        wait("every Node is Ready", is_ready, limit=300)

    def adapt_coredns(self):
        """conda-forge's CoreDNS predates the `disable` option that kubeadm writes."""
        edit = KUBECTL + "-n kube-system get configmap coredns -o json | sed 's/disable [a-z]* cluster.local//g' | " + KUBECTL + "replace -f -"
        wait("the Corefile is changed", lambda: self.console().try_run(edit)[0] == 0)
        self.kubectl("-n kube-system delete pods -l k8s-app=kube-dns --wait=false")

    def check_names(self):
        """Every host and a pod resolve the client's name."""
        client, name = self.machines[self.client], self.client + ".mesh.internal"
        address = client.status()["node"]["ipv4"]
        for machine in self.machines.values():
            wait("%s resolves %s" % (machine.name, name), lambda each=machine: address in each.try_run("getent ahostsv4 " + name)[1])
        lookup = KUBECTL + "exec daemonset/web -- busybox nslookup -type=a %s." % name
        wait("a pod resolves " + name, lambda: address in client.try_run(lookup)[1], limit=240)

    def check_pods(self):
        """Runs a web server on every machine, and has each pod download from every other and from a Service."""
        self.machines[self.client].write("/root/web.json", json.dumps(WEB))
        self.kubectl("apply -f web.json")

        def running_pods():
            pods = [pod for pod in self.get("pods -l app=web") if has_ready_condition(pod)]
            return pods if sorted(pod["spec"]["nodeName"][:-7] for pod in pods) == sorted(self.machines) else None

        def exchange():
            pods = running_pods()
            return pods and all(self.downloads(pod, [other["status"]["podIP"] for other in pods if other is not pod])
                                for pod in pods)

        wait("pods on different machines exchange data", exchange, limit=300)

    def downloads(self, pod, addresses):
        """Whether the pod receives 4 MB intact from each address, is seen there under its own, and resolves a Service."""
        script = " && ".join(
            ["busybox wget -qO- http://%s:8080/data | busybox cmp - /www/data" % address for address in [*addresses, "web"]]
            + ["busybox wget -qO- http://%s:8080/cgi-bin/peer | busybox grep -Fx %s" % (address, pod["status"]["podIP"])
               for address in addresses])
        command = "exec %s -- busybox timeout 30 busybox sh -c '%s'" % (pod["metadata"]["name"], script)
        return self.machines[self.client].try_run(KUBECTL.replace("10s", "40s") + command)[0] == 0


SERVER = """busybox mkdir -p /www/cgi-bin && busybox seq 600000 > /www/data
printf '#!/bin/busybox sh\\necho; echo $REMOTE_ADDR\\n' > /www/cgi-bin/peer && busybox chmod +x /www/cgi-bin/peer
exec busybox httpd -f -p 0.0.0.0:8080 -h /www"""

WEB = {"apiVersion": "v1", "kind": "List", "items": [
    {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{
            "name": "web", "image": WORKLOAD, "command": ["busybox", "sh", "-c", SERVER],
            "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2}}]}}}},
    {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
     "spec": {"selector": {"app": "web"}, "ports": [{"port": 8080}]}},
]}


def has_ready_condition(item):
    return any(each["type"] == "Ready" and each["status"] == "True" for each in item["status"].get("conditions", []))


def require(condition, problem):
    if not condition:
        raise SystemExit(problem)


def report(text, since):
    print("%4.0f s  %s" % (time.monotonic() - since, text), flush=True)
