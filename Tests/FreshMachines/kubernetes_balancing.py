"""The step `balancing`: Services keep their connections, report their outcome, and live beside other load balancers."""
import json
import time

from kubernetes_cluster import KUBECTL, has_ready_condition, report, require
from kubernetes_images import WORKLOAD
from kubernetes_services import dismiss, expose, fetch, join, name_of, published
from machines import wait

ECHO = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "echo"}, "spec": {
    "replicas": 2, "selector": {"matchLabels": {"app": "echo"}},
    "template": {"metadata": {"labels": {"app": "echo"}}, "spec": {
        "terminationGracePeriodSeconds": 35,
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "echo"}}}]}},
        "containers": [{
            "name": "echo", "image": WORKLOAD, "command": "busybox nc -ll -p 7 -e /bin/busybox cat".split(),
            "readinessProbe": {"exec": {"command": "busybox test ! -e /unready".split()}, "periodSeconds": 2, "timeoutSeconds": 5,
                               "failureThreshold": 1},
            "lifecycle": {"preStop": {"exec": {"command": "busybox sleep 30".split()}}}}]}}}}

# Exchanges a line twice a second until the file `stop` exists, and then once more.
CLIENT = """\
exec 3<>/dev/tcp/$1/7 || exit
exchange() { echo x >&3 && read -r -t 40 -u 3 _ || { echo lost; exit; }; }
exchange; echo open
until [ -e stop ]; do exchange; sleep 0.5; done
exchange; echo kept
"""
CONNECTIONS = 6


def balancing(cluster):
    cluster.check_pods()
    laptop = join(cluster, "laptop")
    for check in (other_balancers, requests, hanging_api, open_connections):
        check(cluster, laptop)
    cluster.kubectl("delete services -A --field-selector spec.type=LoadBalancer --wait=false")
    dismiss(cluster, laptop)


def events(cluster, name):
    return " ".join(each["reason"] for each in cluster.get("events --field-selector involvedObject.name=" + name))


def service(cluster, name):
    return next(iter(cluster.get("services --field-selector metadata.name=" + name)), None)


def set_status(cluster, name, ingress):
    cluster.kubectl("patch service %s --subresource status --type merge -p '%s'" % (
        name, json.dumps({"status": {"loadBalancer": {"ingress": ingress}}})))


def other_balancers(cluster, laptop):
    start = time.monotonic()
    for name, ingress in (("foreign", [{"ip": "192.168.77.240"}]), ("cleared", None)):
        expose(cluster, name, "Local")
        wait(name + " responds", lambda each=name: fetch(laptop, name_of(each)))

        def yields(name=name, ingress=ingress):
            set_status(cluster, name, ingress)
            time.sleep(2)
            return service(cluster, name + "-mesh")
        wait("the mesh leaves the status alone", yields)
        # Each server may write the status once before it sees the companion, and then removes it.
        time.sleep(6)
        version = service(cluster, name)["metadata"]["resourceVersion"]
        wait(name + " responds through its companion", lambda each=name: fetch(laptop, name_of(each)))
        time.sleep(6)
        found = service(cluster, name)
        require(found["metadata"]["resourceVersion"] == version, "the mesh keeps writing the status")
        status = found["status"]["loadBalancer"].get("ingress", [])
        require([each["ip"] for each in status] == [each["ip"] for each in ingress or []], "the status is %s" % status)
    expose(cluster, "later", "Local")
    wait("a later Service gets an address", lambda: service(cluster, "later")["status"]["loadBalancer"].get("ingress"))
    cluster.kubectl("delete service cleared")
    wait("its companion is deleted", lambda: not service(cluster, "cleared-mesh"))
    report("Services whose status another controller sets or clears work through companions", start)


def requests(cluster, laptop):
    start = time.monotonic()
    address = laptop.status()["node"]["ipv4"].rsplit(".", 2)[0] + ".0.53"
    cluster.kubectl("expose service web --name first --port 80 --target-port 8080 --type LoadBalancer --load-balancer-ip " + address)
    cluster.kubectl("expose service web --name second --port 81 --target-port 8080 --type LoadBalancer --load-balancer-ip " + address)
    for port in (80, 81):
        wait("the shared address responds", lambda each=port: fetch(laptop, "%s:%d" % (address, each)))
    cluster.kubectl("create service loadbalancer empty --tcp 80")
    wait("a Service without pods resolves", lambda: laptop.try_run("getent hosts " + name_of("empty"))[0] == 0)
    for host in (address + ":82", name_of("empty")):
        require("refused" in laptop.try_run("timeout 2 busybox wget -qO- http://" + host)[1], host + " does not refuse")
    cluster.kubectl("annotate service first edgevpn-swift/name=one,two.mesh.internal,api")
    for name in ("one", "two"):
        wait(name + " responds", lambda each=name: fetch(laptop, each + ".mesh.internal"))
    wait("the refused name has an Event", lambda: "MeshNameRefused" in events(cluster, "first"))
    require("default/first" in cluster.machines["beta"].try_run("edgevpn-swift doctor | grep ^PROBLEM")[1], "doctor omits it")
    report("Services share a requested address, and a refused name is reported", start)


def hanging_api(cluster, laptop):
    gamma, start = cluster.machines["gamma"], time.monotonic()
    gamma.run("pkill -STOP kube-apiserver")
    expose(cluster, "hang", "Local")
    wait("the new Service is listed", lambda: published(laptop, "hang"))
    for _ in range(40):
        require(published(laptop, "hang"), "a server has published its old list")
        time.sleep(0.4)
    gamma.run("pkill -CONT kube-apiserver")
    report("a server whose API hangs keeps the current list", start)


def open_connections(cluster, laptop):
    cluster.machines["beta"].write("/root/echo.json", json.dumps(ECHO))
    cluster.kubectl("apply -f echo.json")
    cluster.kubectl("""expose deployment echo --port 7 --type LoadBalancer --overrides '{"spec":{"externalTrafficPolicy":"Local"}}'""")
    laptop.write("/root/client", CLIENT)

    def pod_on(machine):
        return next(pod for pod in cluster.get("pods -l app=echo")
                    if pod["spec"].get("nodeName", "").startswith(machine) and has_ready_condition(pod))

    def wait_for_switch(machine):
        wait("new connections avoid " + machine, lambda: published(laptop, "echo")["via"] != machine)

    def drop_link(_):
        laptop.run("nft 'table inet blip { chain i { type filter hook input priority 0; iifname eth0 drop; }; }'; "
                   "sleep 5; nft delete table inet blip")

    def fail_probe(machine):
        pod = pod_on(machine)["metadata"]["name"]
        cluster.kubectl("exec %s -- busybox touch /unready" % pod)
        wait_for_switch(machine)
        # After a restart, only the stored flows show which machine has the connections.
        laptop.run("systemctl restart edgevpn-swift")
        time.sleep(5)
        cluster.kubectl("exec %s -- busybox rm /unready" % pod)

    def drain(machine):
        node = pod_on(machine)["spec"]["nodeName"]
        cluster.machines["beta"].try_run(KUBECTL + "drain %s --ignore-daemonsets --pod-selector app=echo --timeout 3s" % node)
        wait_for_switch(machine)
        cluster.kubectl("uncordon " + node)

    for text, event in (("a link drop of 5 s", drop_link),
                        ("a restart of the laptop's node", lambda _: laptop.run("systemctl restart edgevpn-swift")),
                        ("a failed readiness probe and a restart", fail_probe), ("a drain", drain)):
        wait("two machines are ready", lambda: len((published(laptop, "echo") or {}).get("readyMachines", [])) == 2, limit=120)
        start, echo = time.monotonic(), published(laptop, "echo")
        laptop.run("rm -f stop result; for i in $(seq %d); do bash client %s >>result 2>&1 </dev/null & done" % (
            CONNECTIONS, echo["addresses"][0]))
        wait("the connections are open", lambda: laptop.run("cat result").count("open") == CONNECTIONS)
        event(echo["via"])
        time.sleep(4)
        laptop.run("touch stop")
        wait("the connections end", lambda: len(laptop.run("grep -e kept -e lost result || true").split()) == CONNECTIONS)
        require("lost" not in laptop.run("cat result"), "connections are lost in " + text)
        report("open connections survive " + text, start)
    cluster.kubectl("delete deployment echo --wait=false")
