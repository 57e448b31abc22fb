"""Follows docs/guides/back-up-a-cluster.md under an access policy, and loses every server."""
import json
import shlex
import shutil
import time

from kubernetes_cluster import KUBECTL, has_ready_condition, report, require
from kubernetes_images import WORKLOAD
from machines import wait

PASSWORD = "kept-in-the-backup"

# Serves the Secret. Unlike a DaemonSet's pod, this one is replaced only after the pod on the lost Node is deleted.
SHOP = {"apiVersion": "v1", "kind": "List", "items": [
    {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop"}, "stringData": {"password": PASSWORD}},
    {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "shop"}, "spec": {
        "selector": {"matchLabels": {"app": "shop"}},
        "template": {"metadata": {"labels": {"app": "shop"}}, "spec": {
            "nodeSelector": {"node-role.kubernetes.io/control-plane": ""},
            "volumes": [{"name": "secret", "secret": {"secretName": "shop"}}],
            "containers": [{
                "name": "shop", "image": WORKLOAD, "command": ["busybox", "httpd", "-f", "-p", "0.0.0.0:8080", "-h", "/www"],
                "volumeMounts": [{"name": "secret", "mountPath": "/www"}],
                "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2}}]}}}},
    {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop"},
     "spec": {"selector": {"app": "shop"}, "ports": [{"port": 8080}]}},
]}

POLICY = """\
cluster: {{servers: [{servers}], agents: [{agents}]}}
rules:
  - {{from: nas, to: [{servers}], allow: [tcp/6443, ping]}}
"""


def rebuild(cluster):
    """Leaves a cluster with one server, so no other step can follow."""
    beta = cluster.machines["beta"]
    nodes = wait("the API lists the Nodes", cluster.nodes)
    servers = [name[:-7] for name, node in nodes.items() if "node-role.kubernetes.io/control-plane" in node["metadata"]["labels"]]
    agents = [name for name in cluster.machines if name not in servers]
    beta.write("/root/shop.json", json.dumps(SHOP))
    cluster.kubectl("apply -f shop.json")
    wait_for_shop(beta)
    kubeconfig = beta.run("edgevpn-swift cluster kubeconfig")

    copy_owner_key(cluster, beta, "/root/.config/edgevpn/owner.key")
    nas = start_keeper(cluster)
    beta.write("/root/policy.yaml", POLICY.format(servers=", ".join(servers), agents=", ".join(agents)))
    confirm(beta, "edgevpn-swift access apply policy.yaml")
    start = time.monotonic()
    copy_owner_key(cluster, nas, "/root/owner.key")
    confirm(nas, "edgevpn-swift access grant nas backup --admin-key owner.key")
    nas.run("edgevpn-swift set --keep-backups 14")
    wait("nas has a copy", lambda: list(nas.files.glob("var/lib/edgevpn/backups/*.backup")), limit=90)
    nas.run("edgevpn-swift doctor")
    nas.run("edgevpn-swift cluster backup save cluster.backup")
    report("under an access policy, a member outside the cluster keeps a backup", start)

    for name in servers:
        cluster.machines.pop(name).cut_power()

    # The five steps of "Rebuild the cluster".
    phoenix = cluster.prepare("phoenix")
    cluster.client = "phoenix"
    cluster.start(phoenix)

    shutil.copy(nas.files / "root/cluster.backup", phoenix.files / "root")
    copy_owner_key(cluster, phoenix, "/root/owner.key")
    start = time.monotonic()
    confirm(phoenix, "edgevpn-swift cluster restore cluster.backup --admin-key owner.key")
    report("every server is lost, and a new machine has restored the backup", start)

    for name in servers:
        confirm(phoenix, "edgevpn-swift forget %s --admin-key owner.key" % name)

    phoenix.write("/root/policy.yaml", POLICY.format(servers="phoenix", agents=", ".join(agents)))
    confirm(phoenix, "edgevpn-swift access apply policy.yaml --admin-key owner.key")

    phoenix.run("rm owner.key")

    wait_for_shop(phoenix)
    report("the workload serves its Secret through its Service's DNS name", start)
    check_result(cluster, nas, kubeconfig)
    report("no pod is left on a lost Node, the previous kubeconfig works, and doctor passes", start)


def start_keeper(cluster):
    """Joins with an invitation, because an earlier step may have closed the token."""
    beta, nas = cluster.machines["beta"], cluster.site.machine("nas")
    nas.boot()
    nas.run("systemctl disable --now kubelet containerd")
    cluster.install(nas)
    nas.write("/etc/edgevpn/token", beta.run("edgevpn-swift invite 2>/dev/null"))
    nas.run("chmod 600 /etc/edgevpn/token && systemctl restart edgevpn-swift")
    wait("nas joins", lambda: beta.try_run("edgevpn-swift ping nas")[0] == 0)
    return nas


def wait_for_shop(machine):
    download = KUBECTL + "exec shop-0 -- busybox timeout 5 busybox wget -qO- http://shop:8080/password"
    wait("the workload serves its Secret", lambda: machine.try_run(download) == (0, PASSWORD), limit=420)


def check_result(cluster, nas, kubeconfig):
    def is_settled():
        nodes, pods = cluster.nodes(), cluster.get("pods --all-namespaces")
        return (sorted(name[:-7] for name in nodes) == sorted(cluster.machines) and all(map(has_ready_condition, nodes.values()))
                and pods and all(pod["spec"].get("nodeName") in nodes and has_ready_condition(pod) for pod in pods))

    wait("only the running machines are Nodes, and every pod is Ready on one of them", is_settled, limit=300)
    phoenix = cluster.machines["phoenix"]
    phoenix.write("/root/previous.conf", kubeconfig)
    password = phoenix.run("kubectl --kubeconfig previous.conf get secret shop -o jsonpath={.data.password} | base64 -d")
    require(password == PASSWORD, "the Secret has changed: " + password)
    cluster.check_pods()
    cluster.check_names()
    for machine in [*cluster.machines.values(), nas]:
        machine.run("edgevpn-swift doctor")


def copy_owner_key(cluster, machine, path):
    machine.write(path, cluster.owner_key)
    machine.run("chmod 600 " + path)


def confirm(machine, command):
    """Runs the command on a terminal and types yes, so that it needs no option that the guide lacks."""
    # A command discards what was typed before its question.
    return machine.run("while sleep 1; do echo yes; done | script -qec %s /dev/null" % shlex.quote(command), limit=900)
