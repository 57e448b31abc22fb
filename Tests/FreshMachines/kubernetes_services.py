"""The step `services`: a laptop behind a NAT, a sensor and a phone use the cluster's Services."""
import json
import os
import re
import shutil
import statistics
import time

from kubernetes_cluster import report, require
from kubernetes_images import build_traefik
from machines import wait

POLICY = """\
groups: {viewers: [laptop], sensors: [sensor], nodes: [%s]}
cluster: {servers: [nodes], agents: [nodes]}
rules:
  - {from: viewers, to: [nodes, svc/*, svc/cluster-ips], allow: [all]}
  - {from: sensors, to: svc/default/shop, allow: [tcp/80]}
grants:
  - {from: viewers, to: nodes, allow: [kubectl]}
"""
ADMIN = " --yes --admin-key owner.key"


def services(cluster):
    cluster.check_pods()
    laptop, sensor = join(cluster, "laptop"), join(cluster, "sensor")
    for check in (names, ingress, guest, cluster_network, throughput, failover):
        check(cluster, laptop)
    policy(cluster, laptop, sensor)
    idle_cost(cluster, laptop)
    for machine in (laptop, sensor):
        dismiss(cluster, machine)


def dismiss(cluster, machine):
    beta = cluster.machines["beta"]
    machine.run("systemctl stop edgevpn-swift")
    beta.write("/root/owner.key", cluster.owner_key)
    beta.run("chmod 600 owner.key; edgevpn-swift withdraw " + machine.name.split("-")[0] + ADMIN)
    machine.cut_power()


def boot(cluster, name):
    machine = cluster.site.machine("%s-%d" % (name, len(cluster.site.machines) + 1))
    machine.write("/etc/hostname", name + "\n")
    (machine.files / "lib/systemd/system/kubelet.service").unlink()
    machine.boot()
    return machine


def join(cluster, name):
    machine = boot(cluster, name)
    machine.move_behind_nat(cluster.machines["beta"])
    cluster.install(machine)
    machine.write("/etc/edgevpn/config.d/cluster.yaml", "cluster: none\n")
    cluster.start(machine)
    machine.run("edgevpn-swift wait-for machine:gamma --timeout 60")
    return machine


def name_of(service):
    return service + ".default.svc.mesh.internal"


def fetch(machine, host, seconds=1):
    """Returns the client address that the pod sees, or nothing."""
    code, text = machine.try_run("timeout %s busybox wget -qO- http://%s/cgi-bin/peer" % (seconds, host))
    return text.strip() if code == 0 else ""


def expose(cluster, name, traffic_policy):
    cluster.kubectl("expose service web --name %s --port 80 --target-port 8080 --type LoadBalancer --overrides '%s'" % (
        name, json.dumps({"spec": {"externalTrafficPolicy": traffic_policy}})))


def published(machine, name):
    return next((each for each in machine.status().get("services", []) if each["id"].endswith("/" + name)), None)


def names(cluster, laptop):
    for name, traffic_policy in (("blog", "Cluster"), ("shop", "Local"), ("old", "Cluster")):
        start = time.monotonic()
        expose(cluster, name, traffic_policy)
        wait(name + " responds", lambda each=name: fetch(laptop, name_of(each)))
        report("from `kubectl expose` to a response from " + name_of(name), start)
    require(fetch(laptop, name_of("shop"), 5) == laptop.status()["node"]["ipv4"], "the pod sees another client address")
    for machine in cluster.machines.values():
        require(fetch(machine, name_of("shop"), 5), machine.name + " does not reach the Service")
    require(name_of("shop") in laptop.run("getent hosts " + published(laptop, "shop")["addresses"][0]), "no PTR record")
    cluster.kubectl("annotate service shop edgevpn-swift/name=store")
    cluster.kubectl("annotate service blog edgevpn-swift/name=beta")
    wait("the short name works", lambda: fetch(laptop, "store.mesh.internal"))
    cluster.check_names()
    cluster.kubectl("exec daemonset/web -- busybox wget -qO- http://store.mesh.internal./cgi-bin/peer")
    start = time.monotonic()
    cluster.kubectl("delete service old")
    wait("the name is gone", lambda: laptop.try_run("getent hosts " + name_of("old"))[0] != 0)
    report("a deleted Service stops resolving", start)
    cluster.kubectl("-n kube-system expose service kube-dns --name udp --port 53 --protocol UDP --type LoadBalancer")
    address = wait("the UDP Service has an address", lambda: published(laptop, "udp"))["addresses"][0]
    wait("it responds", lambda: "10.43.0.1" in laptop.try_run("busybox nslookup kubernetes.default.svc.cluster.local. " + address)[1])


def ingress(cluster, laptop):
    beta = cluster.machines["beta"]
    image = build_traefik(beta.files / "root/traefik.tar", cluster.site.root)
    beta.run("ctr -n k8s.io images import traefik.tar")
    start = time.monotonic()
    cluster.kubectl("create serviceaccount traefik")
    cluster.kubectl("create clusterrolebinding traefik --clusterrole cluster-admin --serviceaccount default:traefik")
    spec = {"nodeName": cluster.node("beta")["metadata"]["name"], "serviceAccountName": "traefik"}
    cluster.kubectl("run traefik --image %s --overrides '%s' --command -- /traefik --global.checknewversion=false "
                    "--providers.kubernetesingress.ingressendpoint.publishedservice=default/traefik" % (image, json.dumps({"spec": spec})))
    cluster.kubectl("expose pod traefik --port 80 --type LoadBalancer")
    cluster.kubectl("create ingress wiki --rule 'wiki.mesh.internal/*=web:8080'")
    wait("the Ingress responds", lambda: fetch(laptop, "wiki.mesh.internal"), limit=120)
    report("Traefik serves an Ingress by its host name", start)
    cluster.kubectl("delete ingress/wiki service/traefik pod/traefik --wait=false")


def guest(cluster, _):
    phone, beta = boot(cluster, "phone"), cluster.machines["beta"]
    for program in ("wg", "wg-quick", "wireguard-go"):
        shutil.copy(shutil.which(program), phone.files / "usr/bin")
    start = time.monotonic()
    text = json.loads(beta.run("edgevpn-swift guest add phone --json --endpoint 192.168.77.%d 2>/dev/null" % beta.number))["configuration"]
    resolver = re.search(r"DNS = ([^,\n]+).*", text)
    phone.write("/etc/wireguard/mesh.conf", text.replace(resolver[0], ""))
    phone.write("/etc/resolv.conf", "nameserver %s\n" % resolver[1])
    phone.run("wg-quick up mesh >wg.log 2>&1 </dev/null")
    for name in ("shop", "blog"):
        wait("the phone reaches " + name, lambda each=name: fetch(phone, name_of(each)))
    report("a stock WireGuard guest reaches Services by name", start)
    beta.run("edgevpn-swift guest rm phone")
    phone.cut_power()


def cluster_network(cluster, laptop):
    start = time.monotonic()
    laptop.run("edgevpn-swift set --cluster-network")
    for host in ["web.default.svc.cluster.local"] + [pod["status"]["podIP"] for pod in cluster.get("pods -l app=web")]:
        wait("the laptop reaches " + host, lambda each=host: fetch(laptop, each + ":8080"))
    report("with one option, the laptop reaches pods and ClusterIPs", start)


def throughput(cluster, laptop):
    service = published(laptop, "shop")
    pod = next(pod for pod in cluster.get("pods -l app=web") if pod["spec"]["nodeName"].startswith(service["via"]))
    cluster.kubectl("exec %s -- busybox truncate -s 200M /www/large" % pod["metadata"]["name"])

    def seconds(host):
        start = time.monotonic()
        laptop.run("busybox wget -qO /dev/null http://%s/large" % host)
        return time.monotonic() - start
    ratio = statistics.median(seconds(pod["status"]["podIP"] + ":8080") / seconds(service["addresses"][0]) for _ in range(9))
    print("        throughput to a Service: %.0f %% of that to its pod" % (100 * ratio), flush=True)


def failover(cluster, laptop):
    machine = cluster.machines[published(laptop, "shop")["via"]]
    require(fetch(laptop, name_of("shop"), 5), "the Service does not respond")
    start = time.monotonic()
    machine.cut_power()
    wait("another machine responds", lambda: fetch(laptop, name_of("shop"), 0.5))
    report("the serving machine lost power, and new connections work", start)
    machine.boot()
    cluster.wait_until_ready()
    cluster.check_pods()


def policy(cluster, laptop, sensor):
    beta = cluster.machines["beta"]
    require("not been granted" in laptop.try_run("edgevpn-swift cluster kubeconfig")[1], "kubectl needs no grant")
    sensor.run("edgevpn-swift set --cluster-network")
    spec = cluster.get("services --field-selector metadata.name=blog")[0]["spec"]
    others = [name_of("blog"), published(laptop, "blog")["addresses"][0], spec["clusterIP"],
              "%s:%d" % (beta.status()["node"]["ipv4"], spec["ports"][0]["nodePort"]),
              *(pod["status"]["podIP"] + ":8080" for pod in cluster.get("pods -l app=web"))]
    for host in others:
        wait("without a policy, the sensor reaches " + host, lambda each=host: fetch(sensor, each))
    start = time.monotonic()
    beta.write("/root/owner.key", cluster.owner_key)
    beta.write("/root/policy.yaml", POLICY % ", ".join(cluster.machines))
    beta.run("chmod 600 owner.key; edgevpn-swift access apply policy.yaml" + ADMIN)
    wait("the sensor has the policy", lambda: sensor.try_run("getent hosts " + name_of("blog"))[0] != 0)
    require(fetch(sensor, name_of("shop"), 5), "the sensor does not reach its Service")
    beta.run("edgevpn-swift access explain sensor svc/default/shop tcp/80")
    for host in others:
        require(not fetch(sensor, host), "the sensor reaches " + host)
        require(fetch(laptop, host, 5), "the laptop does not reach " + host)
    for machine in cluster.machines.values():
        host = "192.168.77.%d:%d" % (machine.number, spec["ports"][0]["nodePort"])
        require(not fetch(sensor, host), "the sensor reaches the NodePort " + host)
    require(laptop.run("edgevpn-swift access explain laptop store tcp/80").startswith("allowed"), "explain takes no short name")
    report("the sensor reaches its one Service and no other", start)

    start = time.monotonic()
    cluster.kubectl("create clusterrolebinding viewers --clusterrole view --group mesh:viewers")
    require("key" not in laptop.run("edgevpn-swift cluster kubeconfig >kubeconfig; cut -d: -f1 kubeconfig"), "the file holds a key")
    require("web-" in laptop.run("kubectl --kubeconfig kubeconfig get pods"), "the laptop lists no pods")
    require('User "mesh:laptop:' in laptop.try_run("kubectl --kubeconfig kubeconfig delete pods --all")[1], "the laptop deletes pods")
    report("the laptop lists pods under its own name, and cannot delete them", start)
    beta.run("edgevpn-swift access remove" + ADMIN)


def idle_cost(cluster, laptop):
    beta, period = cluster.machines["beta"], 120
    laptop.run("edgevpn-swift unset cluster-network")

    def counters():
        traffic = laptop.run("cat /sys/class/net/eth0/statistics/?x_bytes")
        # The node and its root helper, with the programs that they have run.
        ticks = beta.run("for pid in $(pgrep -x 'edgevpn-swift|evpn-helper'); do cut -d' ' -f14-17 /proc/$pid/stat; done")
        return [sum(map(int, text.split())) for text in (traffic, ticks)]

    def measure(count):
        wait("the laptop lists %d Services" % count, lambda: len(laptop.status().get("services", [])) == count, limit=600)
        time.sleep(45)
        before = counters()
        time.sleep(period)
        traffic, ticks = ((new - old) / period for new, old in zip(counters(), before))
        print("        %d Services: the laptop uses %.0f bytes/s, and a server's node %.2f %% of a core" % (
            count, traffic, 100 * ticks / os.sysconf("SC_CLK_TCK")), flush=True)

    delete = "delete services -A --field-selector spec.type=LoadBalancer --wait=false"
    cluster.kubectl(delete)
    measure(0)
    beta.write("/root/many.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "service-%d" % number},
         "spec": {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}}
        for number in range(500)]}))
    cluster.kubectl("create -f many.json")
    measure(500)
    require(fetch(laptop, name_of("service-499"), 5), "the last Service does not respond")
    cluster.kubectl(delete)
