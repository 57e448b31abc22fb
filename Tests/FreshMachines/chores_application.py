"""A web server with two replicas and a disruption budget, a database on a local volume, and a client."""
import threading
import time

from kubernetes_cluster import require
from kubernetes_images import WORKLOAD

VOLUME = "/var/lib/volumes/db"

WEB_SERVER = """busybox mkdir /www && echo shop > /www/index.html
trap exit TERM; busybox httpd -f -p 0.0.0.0:8080 -h /www & wait"""

# It needs longer to stop than a node waits for a pod that it did not drain.
DATABASE = """trap 'busybox sleep 12; echo stopped >> /data/journal; exit' TERM
echo started >> /data/journal
while :; do echo write >> /data/journal; busybox sleep 0.5; done"""

# The guard of docs/guides/back-up-volumes.md.
GUARD = "until [ -e /data/.complete ]; do busybox sleep 1; done"


def container(name, script, **fields):
    return {"name": name, "image": WORKLOAD, "command": ["busybox", "sh", "-c", script], **fields}


def resource(version, kind, name, **spec):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def workload(kind, name, pod, **spec):
    labels = {"app": name}
    return resource("apps/v1", kind, name, selector={"matchLabels": labels}, template={"metadata": {"labels": labels}, "spec": pod}, **spec)


def local_volume(name, node):
    """A volume and its claim, like those of K3s' local-path provisioner."""
    storage = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    affinity = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    return [resource("v1", "PersistentVolume", name, **storage, capacity={"storage": "1Gi"}, local={"path": VOLUME},
                     nodeAffinity={"required": {"nodeSelectorTerms": [{"matchExpressions": [affinity]}]}}),
            resource("v1", "PersistentVolumeClaim", name, **storage, volumeName=name, resources={"requests": {"storage": "1Gi"}})]


def faults():
    """A Service whose pod cannot be scheduled, one that is scaled to zero, and a volume on a missing Node."""
    pod = {"nodeSelector": {"disk": "missing"}, "containers": [container("main", "exit")]}
    return [*local_volume("lost", "ghost"), *(each for name, replicas in (("broken", 1), ("idle", 0)) for each in (
        workload("Deployment", name, pod, replicas=replicas),
        resource("v1", "Service", name, selector={"app": name}, ports=[{"port": 80}])))]


def manifest(database_node):
    shop, mounts = {"app": "shop"}, [{"name": "data", "mountPath": "/data"}]
    return {"apiVersion": "v1", "kind": "List", "items": [
        workload("Deployment", "shop", {"containers": [container(
            "shop", WEB_SERVER, readinessProbe={"tcpSocket": {"port": 8080}, "periodSeconds": 1},
            lifecycle={"preStop": {"exec": {"command": ["busybox", "sleep", "5"]}}})]}, replicas=2),
        resource("policy/v1", "PodDisruptionBudget", "shop", minAvailable=1, selector={"matchLabels": shop}),
        resource("v1", "Service", "shop", type="LoadBalancer", selector=shop, ports=[{"port": 80, "targetPort": 8080}]),
        *local_volume("db", database_node), *faults(),
        workload("StatefulSet", "db", {
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "db"}}],
            "initContainers": [container("wait-for-files", GUARD, volumeMounts=mounts)],
            "containers": [container("db", DATABASE, volumeMounts=mounts)]}, serviceName="db"),
    ]}


def journal(machine):
    file = machine.files / VOLUME.lstrip("/") / "journal"
    return file.read_text().split() if file.exists() else []


class Client:
    """Sends ten requests per second from a machine, each on a new connection and without a retry."""

    def __init__(self, machine, address):
        self.machine, self.address = machine, address
        self.count, self.failures = 0, []
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self.send_all)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_done.set()
        self.thread.join()

    def send(self):
        """Returns why the request failed, or None."""
        try:
            with self.machine.connect(self.address, 80, limit=10) as connection:
                connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
                response = connection.makefile("rb").read()
        except OSError as error:
            return repr(error)
        return None if response.endswith(b"shop\n") else repr(response)

    def send_all(self):
        while not self.is_done.wait(0.1):
            start = time.strftime("%T")
            if failure := self.send():
                self.failures.append("%s %s" % (start, failure))
            self.count += 1

    def check(self):
        require(self.thread.is_alive() and self.count, "the client sends no requests")
        require(not self.failures, "%d of %d requests failed:\n%s" % (len(self.failures), self.count, "\n".join(self.failures[:20])))
