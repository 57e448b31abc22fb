"""`k3s server`, as its decision table starts it."""
import base64, hashlib, json, os, shutil, signal, socket, subprocess, threading, time

from .agent import Agent
from .api import API, ETCD_FINALIZER, HOSTS_FINALIZER, MAPS, NODES, update
from .client import Remote, validated
from .config import Failure
from .etcd import Etcd, SQLite, address
from .secrets import (Token, authorities, ca_hash, issue, pack, read, store_bootstrap, unpack,
                      write)

# How often the leader looks for learners to promote (15 s in K3s v1.34 pkg/etcd/etcd.go,
# `manageTickerTime`).
PROMOTION = 4

# For how long its controllers stand it that nothing can be written (renewDeadline; K3s v1.21
# pkg/server/server.go, through wrangler's leader election).
LEADERLESS = 20

LEARNER = "this server has not yet been promoted from learner to voting member"


class Server:
    # The addresses of etcd members that did not respond at the last check.
    unreachable = frozenset()

    def __init__(self, options):
        self.options = options
        self.root = options.data + "/server"
        self.tls = self.root + "/tls"
        self.sqlite = self.root + "/db/state.db"
        self.address = options.text("advertise-address") or options.node_ip
        self.store = None
        self.is_ready = False
        self.is_voter = True
        # When the datastore was last seen with a leader; a single server's needs none.
        self.led_at = float("inf")

    def run(self):
        """K3s v1.34 pkg/cluster/managed.go (`assignManagedDriver`) and pkg/cluster/bootstrap.go
        (`shouldBootstrapLoad`): existing data wins over `server`, and that over `cluster-init`.
        With none of them it creates an SQLite cluster. pkg/etcd/etcd.go (`Register`)
        handles the tombstone."""
        options = self.options
        etcd = Etcd(options.data, options.node_ip)
        tombstone = etcd.data + "/tombstone"
        if os.path.exists(tombstone):
            os.rename(etcd.data, "%s-backup-%d" % (etcd.data, time.time()))
        os.makedirs(self.root, mode=0o700, exist_ok=True)
        url = options.text("server")
        if options.flag("cluster-reset"):
            return self.reset(etcd)
        if etcd.is_initialized:
            say("Managed etcd cluster bootstrap already complete and initialized")
            self.token_secrets()
            etcd.start(self.member_name(etcd), "unused=https://%s:2380" % options.node_ip, "new")
            self.store = etcd
        elif url:
            self.join(etcd, url)
        elif options.flag("cluster-init"):
            self.token_secrets(mint=True)
            authorities(self.tls)
            name = self.member_name(etcd)
            say("Managed etcd cluster initializing")
            etcd.start(name, "%s=https://%s:2380" % (name, options.node_ip), "new")
            # Only a new etcd gets the data: K3s v1.34 pkg/etcd/etcd.go (`newCluster`).
            if os.path.exists(self.sqlite):
                etcd.wait(3600)
                SQLite(self.sqlite).migrate(etcd)
            self.store = etcd
        else:
            self.token_secrets(mint=True)
            authorities(self.tls)
            os.makedirs(self.root + "/db", mode=0o700, exist_ok=True)
            self.store = SQLite(self.sqlite)
        self.serve(etcd)

    def member_name(self, etcd):
        return etcd.name(self.options.node_name)

    def token_secrets(self, mint=False):
        given = self.options.secret("token")
        saved = self.root + "/cred/passphrase"
        if given:
            self.server_token = Token(given).password
        elif os.path.exists(saved):
            self.server_token = read(saved).decode()
        elif mint:
            self.server_token = os.urandom(16).hex()
        else:
            raise Failure("--token is required to join a cluster")
        if mint and given.startswith("K10"):
            raise Failure("token is not in the short form, and there is no custom CA")
        write(saved, self.server_token)
        agent = self.options.secret("agent-token")
        self.agent_token = Token(agent, "node").password if agent else self.server_token

    def reconcile_passwords(self):
        """K3s v1.34 pkg/cluster/bootstrap.go (`ReconcileBootstrapData`), and then
        pkg/daemons/control/deps/deps.go (`genUsers`). Only the agent token is compared."""
        path = self.root + "/cred/passwd"
        digest = hashlib.sha256(self.agent_token.encode()).hexdigest()
        if self.store.get("/passwd") is None:
            self.store.put("/passwd", json.dumps([digest, time.time()]))
        stored, saved_at = json.loads(self.store.get("/passwd"))
        if (os.path.exists(path) and read(path).decode() != stored
                and os.path.getmtime(path) > saved_at):
            raise Failure(path + " newer than datastore and could cause a cluster outage")
        write(path, digest)

    def join(self, etcd, url):
        """K3s v1.34 pkg/cluster/bootstrap.go (`compareConfig`), pkg/etcd/etcd.go (`join`)"""
        self.token_secrets()
        token = Token(self.options.secret("token"))
        token.user = "server"
        ca = validated(url, token)
        remote = Remote(url, ca, token.header)
        files = json.loads(remote.need("GET", "/v1-k3s/server-bootstrap"))
        theirs = json.loads(remote.need("GET", "/v1-k3s/config"))
        mine = self.options.critical()
        wrong = [key for key in mine if theirs[key] != mine[key]]
        if wrong:
            raise Failure("critical configuration value mismatch between servers: "
                          + ", ".join(wrong))
        store_bootstrap(self.tls, files)
        etcd.certificates()
        members = json.loads(remote.need("GET", "/db/info"))["members"]
        etcd.others = [address(member) for member in members if not member.get("isLearner")]
        name = self.member_name(etcd)
        peer = "https://%s:2380" % self.options.node_ip
        end = time.monotonic() + 120
        while True:
            try:
                known = [m for m in etcd.members() if address(m) == self.options.node_ip]
                for stale in known:
                    etcd.call("/cluster/member/remove", {"ID": stale["ID"]})
                etcd.call("/cluster/member/add", {"peerURLs": [peer], "isLearner": True})
                break
            except Failure as failure:
                say("Failed to add this server as a learner: %s" % failure)
                if time.monotonic() > end:
                    raise
                time.sleep(2)
        peers = ["%s=https://%s:2380" % (m["name"], address(m)) for m in members if m.get("name")]
        say("Adding member %s=%s to etcd cluster" % (name, peer))
        say(LEARNER)
        etcd.start(name, ",".join(peers + ["%s=%s" % (name, peer)]), "existing")
        self.store = etcd

    def serve(self, etcd):
        options = self.options
        key, certificate = issue(
            self.tls + "/server-ca", "/CN=k3s",
            ["IP:127.0.0.1", "IP:" + options.node_ip, "IP:" + self.address, "IP:10.43.0.1",
             "DNS:localhost", "DNS:kubernetes", "DNS:kubernetes.default.svc"]
            + [("IP:" if name.replace(".", "").isdigit() or ":" in name else "DNS:") + name
               for name in options.list("tls-san")])
        write(self.tls + "/serving.key", key)
        write(self.tls + "/serving.crt", certificate)
        self.files()
        API(self)
        if self.store is etcd:
            etcd.wait(3600)
        self.keep_bootstrap()
        self.reconcile_passwords()
        # Kubernetes puts the authority into every namespace.
        self.store.put(MAPS + "kube-root-ca.crt", json.dumps({
            "metadata": {"name": "kube-root-ca.crt", "namespace": "kube-system"},
            "data": {"ca.crt": read(self.tls + "/server-ca.crt").decode()}}))
        threading.Thread(target=self.tend, args=(etcd,), daemon=True).start()
        threading.Thread(target=self.watch_members, args=(etcd,), daemon=True).start()
        agent = Agent(options, server=self)
        if not options.flag("disable-agent"):
            threading.Thread(target=agent.run, daemon=True).start()
        self.is_ready = True
        notify("READY=1")
        say("k3s is up and running")
        signal.signal(signal.SIGTERM, lambda *_: self.end(etcd))
        while self.store is not etcd or etcd.process.poll() is None:
            if time.monotonic() - self.led_at > LEADERLESS:
                raise Failure("leaderelection lost for k3s")
            time.sleep(0.5)
        if not etcd.was_removed():
            raise Failure("etcd ended")
        # It keeps running: K3s v1.34 pkg/executor/embed/etcd/etcd.go
        write(etcd.data + "/tombstone", "")
        say("This node has been removed from the cluster - please restart k3s to rejoin the "
            "cluster")
        while True:
            time.sleep(3600)

    def end(self, etcd):
        etcd.stop()
        os._exit(0)

    def files(self):
        """K3s v1.34 pkg/server/server.go, `printTokens` and `writeKubeConfig`"""
        digest = ca_hash(read(self.tls + "/server-ca.crt"))
        server = "K10%s::server:%s\n" % (digest, self.server_token)
        agent = "K10%s::node:%s\n" % (digest, self.agent_token)
        write(self.root + "/token", server)
        write(self.root + "/node-token", server)
        # Without an agent token, that file is a link: K3s v1.34 pkg/server/server.go, `printTokens`.
        agent_file = self.root + "/agent-token"
        if os.path.lexists(agent_file):
            os.remove(agent_file)
        if self.options.secret("agent-token"):
            write(agent_file, agent)
        else:
            os.symlink(self.root + "/token", agent_file)
        key, certificate = issue(
            self.tls + "/client-ca", "/O=system:masters/CN=system:admin")
        write(self.options.kubeconfig, kubeconfig(
            "https://127.0.0.1:6443", read(self.tls + "/server-ca.crt"), certificate, key))

    def keep_bootstrap(self):
        """K3s v1.34 pkg/cluster/storage.go"""
        place = "/bootstrap/" + hashlib.sha256(self.server_token.encode()).hexdigest()[:12]
        kept = self.store.list("/bootstrap/")
        if kept and place not in kept:
            raise Failure("bootstrap data already found and encrypted with different token")
        if kept:
            unpack(kept[place], self.server_token)
        else:
            self.store.put(place, pack(self.tls, self.server_token))

    def tend(self, etcd):
        """Promotes learners while this member leads. K3s v1.34 pkg/etcd/etcd.go, `manageLearners`"""
        self.led_at = time.monotonic()
        while self.store is etcd and etcd.process.poll() is None:
            try:
                self.is_voter = etcd.learn_members()
                if etcd.has_leader():
                    self.led_at = time.monotonic()
                    self.finalize(etcd)
                if self.is_voter and etcd.is_leader():
                    etcd.promote_learners()
                elif not self.is_voter:
                    say(LEARNER)
            except Failure as failure:
                say(str(failure))
            time.sleep(PROMOTION)

    def watch_members(self, etcd):
        while self.store is etcd and etcd.process.poll() is None:
            try:
                self.unreachable = etcd.unreachable_members()
            except Failure as failure:
                say(str(failure))
            time.sleep(PROMOTION)

    def voter_condition(self, own):
        """EtcdIsVoter is also False for a voter that is down.

        K3s v1.34 pkg/etcd/etcd.go, `manageLearners` and `setEtcdStatusCondition`; v1.21 has no such
        condition."""
        member = next((m for m in self.store.members() if address(m) == own), None)
        if member is None:
            reason = "NotAMember"
        elif own in self.unreachable:
            reason = "Unhealthy"
        else:
            reason = "MemberIsLearner" if member.get("isLearner") else "MemberNotLearner"
        return {"type": "EtcdIsVoter", "status": str(reason == "MemberNotLearner"), "reason": reason}

    def finalizers(self, labels):
        """What a Node has of its controllers, which must do something before it may go."""
        is_member = "node-role.kubernetes.io/etcd" in labels
        return [HOSTS_FINALIZER] + ([ETCD_FINALIZER] if is_member else [])

    def finalize(self, store):
        """Does what must be done before a Node that is being deleted may go.

        K3s v1.34 pkg/etcd/member_controller.go (`onRemove`); K3s v1.21 pkg/node/controller.go"""
        def finalized(item):
            if item is None or "deletionTimestamp" not in item["metadata"]:
                return None
            meta = item["metadata"]
            done = set()
            if ETCD_FINALIZER in meta["finalizers"]:
                store.remove_member(meta["annotations"]["etcd.k3s.cattle.io/node-address"])
                done.add(ETCD_FINALIZER)
            # Its handler wants CoreDNS' hosts and gets nowhere without them.
            if "coredns" not in self.options.list("disable"):
                done.add(HOSTS_FINALIZER)
            if done.isdisjoint(meta["finalizers"]):
                return None
            meta["finalizers"] = [name for name in meta["finalizers"] if name not in done]
            return item

        for key in store.list(NODES):
            update(store, key, finalized)

    def api_servers(self):
        voters = [address(m) for m in self.store.members() if not m.get("isLearner")]
        return voters or [self.address]

    def reset(self, etcd):
        """`--cluster-reset`: this machine's data, or a snapshot, becomes a cluster of one.

        K3s v1.34 pkg/cli/server/server.go, pkg/cluster/managed.go and pkg/etcd/etcd.go"""
        if self.options.text("server"):
            raise Failure("cannot perform cluster-reset while server URL is set - remove server "
                          "from configuration before resetting")
        # etcd listens on the node's address meanwhile.
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((self.options.node_ip, 2380))
            except OSError as error:
                raise Failure("listen tcp %s:2380: %s" % (self.options.node_ip, error))
        self.token_secrets()
        name = self.member_name(etcd)
        peer = "https://%s:2380" % self.options.node_ip
        snapshot = self.options.text("cluster-reset-restore-path")
        if snapshot:
            # pkg/etcd/etcd.go, Reset (2024): with S3 enabled, the path is an object in the bucket.
            if self.options.flag("etcd-s3"):
                raise Failure("failed to download snapshot from S3")
            # A snapshot that the node took has no such file, and is of this cluster.
            files = os.path.realpath(snapshot) + ".bootstrap"
            if os.path.exists(files) or not os.path.exists(self.tls + "/server-ca.key"):
                store_bootstrap(self.tls, unpack(read(files).decode(), self.server_token))
            if os.path.isdir(etcd.data + "/member"):
                os.rename(etcd.data, "%s-old-%d" % (etcd.data, time.time()))
            write(etcd.data + "/name", name)
            subprocess.run(
                ["etcdctl", "snapshot", "restore", snapshot, "--name", name, "--data-dir",
                 etcd.data + "/restored", "--initial-cluster", "%s=%s" % (name, peer),
                 "--initial-advertise-peer-urls", peer, "--skip-hash-check"],
                check=True, env=dict(os.environ, ETCDCTL_API="3"), capture_output=True)
            os.rename(etcd.data + "/restored/member", etcd.data + "/member")
            shutil.rmtree(etcd.data + "/restored")
        elif not etcd.is_initialized:
            raise Failure("cluster-reset without a datastore or a snapshot")
        else:
            etcd.start(name, "unused=%s" % peer, "new")
            etcd.stop()
            config = read(etcd.data + "/config").decode() + "force-new-cluster: true\n"
            # pkg/etcd/etcd.go, `ExtraEtcdArgs` (since November 2021)
            for argument in self.options.list("etcd-arg"):
                config += argument.replace("=", ": ", 1) + "\n"
            write(etcd.data + "/config", config)
            etcd.process = subprocess.Popen(
                ["etcd", "--config-file", etcd.data + "/config"], stdout=etcd.log,
                stderr=etcd.log)
            etcd.wait(60)
            etcd.stop()
        write(self.root + "/db/reset-flag", "")
        say("Managed etcd cluster membership has been reset, restart without --cluster-reset "
            "flag now. Backup and delete ${datadir}/server/db on each peer etcd server and rejoin "
            "the nodes")


def kubeconfig(url, ca, certificate, key):
    text = [base64.b64encode(part).decode() for part in (ca, certificate, key)]
    return (
        "apiVersion: v1\nclusters:\n- cluster:\n    certificate-authority-data: %s\n"
        "    server: %s\n  name: default\ncontexts:\n- context:\n    cluster: default\n"
        "    user: default\n  name: default\ncurrent-context: default\nkind: Config\n"
        "preferences: {}\nusers:\n- name: default\n  user:\n    client-certificate-data: %s\n"
        "    client-key-data: %s\n" % (text[0], url, text[1], text[2]))


def say(text):
    import sys
    print("level=info msg=\"%s\"" % text, file=sys.stderr, flush=True)


def notify(text):
    path = os.environ.get("NOTIFY_SOCKET")
    if path:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as link:
            link.connect(path.replace("@", "\0", 1))
            link.send(text.encode())
