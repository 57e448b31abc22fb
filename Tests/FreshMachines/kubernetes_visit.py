"""A user without root works with the cluster through `mesh exec`."""
import json
import shlex
import time

from kubernetes_cluster import report, require
from kubernetes_images import WORKLOAD
from machines import wait


def visit(cluster):
    laptop = cluster.site.machine("visitor")
    laptop.boot()
    cluster.install(laptop)
    laptop.run("useradd --create-home --home-dir /srv/admin visitor")
    laptop.write("/srv/admin/token", cluster.token)
    laptop.write("/srv/admin/owner.key", cluster.owner_key)
    laptop.run("chown visitor /srv/admin/* && chmod 600 /srv/admin/*")

    def as_user(command):
        return laptop.run("runuser -l visitor -c " + shlex.quote(command))

    kubectl = "edgevpn-swift mesh exec shop -- kubectl "
    start = time.monotonic()
    as_user("edgevpn-swift mesh add shop --token-file token --admin-key owner.key --yes")
    user = json.loads(as_user(kubectl + "auth whoami -o json"))["status"]["userInfo"]["username"]
    cluster.kubectl("create clusterrolebinding visitor --clusterrole cluster-admin --user " + user)
    script = "until [ -e /stop ]; do busybox sleep 1; done; busybox sleep 5; busybox cat /stop"
    wait("the default service account exists", lambda: cluster.get("serviceaccounts"))
    as_user(kubectl + "run echo --restart Never --image %s --command -- busybox sh -c '%s'" % (WORKLOAD, script))
    as_user(kubectl + "wait --for condition=Ready --timeout 120s pod/echo")
    text = as_user("%s logs -f echo & echo from-stdin | %s exec -i echo -- busybox sh -c 'busybox cat >/stop' && wait $!" % (kubectl, kubectl))
    require(text.strip() == "from-stdin", text)
    as_user(kubectl + "delete pod/echo clusterrolebinding/visitor --wait=false")
    require(laptop.try_run("pgrep -u visitor edgevpn")[0] == 1, "the visiting node is still running")
    laptop.cut_power()
    report("kubectl follows a log and runs a command in a pod through mesh exec", start)
