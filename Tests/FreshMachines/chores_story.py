"""The steps of `chores`. beta has the database, and every command runs on the laptop unless it needs a server."""
import concurrent.futures
import itertools
import json
import shutil
import time

from chores_application import VOLUME, Client, journal, manifest
from kubernetes_cluster import has_ready_condition, report, require
from kubernetes_services import join
from machines import wait

ADMIN = " --yes --admin-key owner.key"
RESTIC = "restic --repo /var/backups/volumes --password-file /var/backups/password "


class Story:
    def __init__(self, cluster):
        self.cluster, self.machines = cluster, cluster.machines
        self.laptop = self.client = self.node_name = self.backups = None
        self.stops = 0

    def run(self):
        self.step(self.deploy, "one server and two agents run the application")
        with self.client:
            for step, text in self.planned_changes():
                self.step(step, text)
                self.client.check()
        print("        none of %d requests failed" % self.client.count)
        self.step(self.reinstall, "the database's machine was reinstalled, and the database has its files")
        self.step(self.rebuild, "the cluster was rebuilt, and the database has its files")

    def planned_changes(self):
        return [(self.grow, "the cluster has three servers"), (self.reboot, "all machines have rebooted"),
                (self.move, "a server has moved"), (self.shrink, "the cluster has one server")]

    def step(self, step, text):
        start = time.monotonic()
        step()
        report(text, start)

    def deploy(self):
        cluster = self.cluster
        alpha = cluster.prepare("alpha")
        cluster.token = alpha.run("edgevpn-swift token new --servers 1 --admin-key owner.key 2>/dev/null")
        cluster.owner_key = alpha.run("cat owner.key")
        cluster.start(alpha)
        for name in ("beta", "gamma"):
            cluster.start(cluster.prepare(name))
        self.laptop = join(cluster, "laptop")
        self.give_owner_key(self.laptop)
        self.laptop.run("edgevpn-swift wait-for cluster --timeout 600", limit=630)
        self.laptop.run("edgevpn-swift access grant laptop write" + ADMIN)
        self.laptop.write("/etc/kubernetes/admin.conf", alpha.run("edgevpn-swift cluster kubeconfig"))
        cluster.operator = self.laptop
        self.settle(servers=1)
        cluster.adapt_coredns()

        self.node_name = cluster.node("beta")["metadata"]["name"]
        self.machines["beta"].run("mkdir -p {0} && touch {0}/.complete".format(VOLUME))
        self.laptop.write("/root/application.json", json.dumps(manifest(self.node_name)))
        cluster.kubectl("apply -f application.json")
        cluster.kubectl("label node %s disk=fast" % self.node_name)
        self.check_application()
        service = wait("the laptop lists the Service", lambda: [
            each for each in self.laptop.status().get("services", []) if each["id"] == "default/shop" and each.get("readyMachines")])
        self.client = Client(self.laptop, service[0]["addresses"][0])
        wait("the application responds", lambda: self.client.send() is None)

    def grow(self):
        print(self.laptop.run("edgevpn-swift cluster scale --servers 3" + ADMIN, limit=900))
        self.settle(servers=3)
        self.check_application(stops=1)

    def reboot(self):
        plan = self.laptop.run("edgevpn-swift cluster reboot --on all --dry-run")
        require("the pod default/db-0 is down until the machine returns" in plan, plan)
        rebooted = []
        with concurrent.futures.ThreadPoolExecutor() as pool:
            command = pool.submit(self.laptop.run, "edgevpn-swift cluster reboot --on all --yes", limit=1200)
            while not concurrent.futures.wait([command], timeout=0.3).done:
                off = [name for name, machine in self.machines.items() if machine.has_shut_down()]
                require(len(off) <= 1, "these machines are off at once: %s" % off)
                for name in off:
                    self.machines[name].cut_power()
                    self.machines[name].boot()
                    rebooted.append(name)
            print(command.result())
        require(sorted(rebooted) == sorted(self.machines), "these machines rebooted: %s" % rebooted)
        self.settle(servers=3)
        self.check_application(stops=1)

    def move(self):
        other_cluster = "/etc/kubernetes/fenced-g9/pki/ca"
        for suffix in (".crt", ".key"):
            self.machines["beta"].write(other_cluster + suffix, "the only copy")
        self.cluster.start(self.cluster.prepare("delta"))
        self.settle(servers=3)
        print(self.laptop.run("edgevpn-swift cluster move --from beta --to delta --on alpha", limit=900))
        self.settle(servers=3)
        require("beta" not in self.servers(), "beta is still a server")
        self.check_application(stops=1)
        find_keys = "find /etc/kubernetes /var/lib/rancher /var/lib/edgevpn -name '*ca.key' -o -name '*admin.conf' 2>/dev/null; true"
        wait("beta has deleted the keys of this cluster only", lambda: self.machines["beta"].run(find_keys).split() == [other_cluster + ".key"])

    def shrink(self):
        print(self.laptop.run("edgevpn-swift cluster scale --servers 1" + ADMIN, limit=900))
        self.settle(servers=1)
        self.check_application()
        self.check_findings()

    def reinstall(self):
        """Follows docs/guides/replace-a-machine.md and back-up-volumes.md."""
        old = self.machines["beta"]
        old.run("head -c 30 /dev/urandom | base64 > /var/backups/password && " + RESTIC + "init")
        old.run(RESTIC + "backup --exclude .complete " + VOLUME)
        old_id = old.run("edgevpn-swift id").strip()
        old.cut_power()
        self.backups = old.files / "var/backups"
        beta = self.cluster.prepare("beta")
        beta.run("mkdir -p " + VOLUME)
        self.cluster.start(beta)
        new_id = wait("beta has an ID", lambda: beta.try_run("edgevpn-swift id 2>/dev/null")[1].strip())
        wait("the laptop knows the new machine", lambda: self.laptop.try_run("edgevpn-swift ping " + new_id)[0] == 0)
        self.laptop.run("edgevpn-swift forget %s --replaced-by %s" % (old_id, new_id) + ADMIN)
        self.settle(servers=1)
        self.restore_volume(beta)

    def rebuild(self):
        server = self.machines[self.servers()[0]]
        server.run("edgevpn-swift cluster backup save cluster.backup")
        while self.machines:
            self.machines.popitem()[1].cut_power()
        beta = self.cluster.prepare("beta")
        beta.run("mkdir -p " + VOLUME)
        self.cluster.start(beta)
        shutil.copy(server.files / "root/cluster.backup", beta.files / "root")
        self.give_owner_key(beta)
        text = beta.run("edgevpn-swift cluster backup verify cluster.backup --admin-key owner.key")
        require("default/db on %s in %s" % (self.node_name, VOLUME) in text, text)
        beta.run("edgevpn-swift cluster restore cluster.backup" + ADMIN, limit=900)
        # Behind its NAT, the laptop knows only the lost machines.
        self.cluster.operator = beta
        self.settle(servers=1)
        self.restore_volume(beta)

    def restore_volume(self, beta):
        def is_waiting():
            return any("running" in each["state"] for pod in self.cluster.get("pods -l app=db")
                       for each in pod["status"].get("initContainerStatuses", []))

        wait("the database waits for its files", is_waiting, limit=300)
        require(not journal(beta), "the database has started without its files")
        shutil.copytree(self.backups, beta.files / "var/backups", dirs_exist_ok=True)
        beta.run(RESTIC + "restore latest --target / && touch %s/.complete" % VOLUME)
        wait("the database starts", lambda: journal(beta).count("started") == self.stops + 2, limit=120)
        node = self.cluster.node("beta")["metadata"]
        require(node["name"] == self.node_name and node["labels"].get("disk") == "fast", "beta has another Node: %s" % node)

    def servers(self):
        nodes = wait("the API lists the Nodes", self.cluster.nodes)
        return [name[:-7] for name, node in nodes.items() if "node-role.kubernetes.io/control-plane" in node["metadata"]["labels"]]

    def settle(self, servers):
        self.cluster.wait_until_ready(servers)
        wait("no Node is cordoned", lambda: (nodes := self.cluster.nodes()) and not any(
            node["spec"].get("unschedulable") for node in nodes.values()))

    def check_application(self, stops=0):
        """`stops` is how often the last step had to stop the database."""
        self.stops += stops
        beta = self.machines["beta"]
        wait("the application is ready", lambda: sum(map(has_ready_condition, self.cluster.get("pods"))) == 3, limit=300)
        length = len(journal(beta))
        wait("the database writes", lambda: len(journal(beta)) > length + 2)
        events = [event for event, _ in itertools.groupby(journal(beta))]
        require(events == ["started", "write", "stopped"] * self.stops + ["started", "write"], "the database's journal is %s" % events)

    def check_findings(self):
        server = self.machines[self.servers()[0]]

        def reports_faults():
            text = server.try_run("edgevpn-swift doctor")[1]
            require("default/idle" not in text, text)
            return "Service default/broken is down" in text and "default/lost needs ghost" in " ".join(text.split())

        wait("doctor reports the Service that is down and the lost volume", reports_faults, limit=240)

    def give_owner_key(self, machine):
        machine.write("/root/owner.key", self.cluster.owner_key)
        machine.run("chmod 600 owner.key")
