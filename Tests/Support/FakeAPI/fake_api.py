"""A fake Kubernetes API, and optionally etcd's peer port: fake_api.py DIRECTORY [PEER-ADDRESS]

It writes its port to the file `port`, logs to `requests`, and exits at the end of its input. Tests
control it through other files in the directory:

    nodes         one line per Node: NAME UID ADDRESS ETCD-LABEL VOTER-REASON READY DELETED POD-CIDR
    pods          one line per Pod: NAMESPACE NAME NODE [FINALIZER]
    members       the response of the peer port
    failure       makes every API request fail with this message
    forbid-lists  makes it treat the client as a kubelet
    keep-alive    makes it keep connections open, which it logs to `connections`
    raw           sent in place of any response
"""
import json
import os
import socketserver
import ssl
import sys
import threading
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

PAGE_SIZE = 2


def node(row):
    name, uid, address, etcd, reason, ready, deleted, pods = (
        None if word == "<none>" else word for word in row)
    return {
        "metadata": {"name": name, "uid": uid, "deletionTimestamp": deleted,
                     "labels": etcd and {"node-role.kubernetes.io/etcd": etcd},
                     "finalizers": ["wrangler.cattle.io/node", "example.com/other"]},
        "spec": {"podCIDRs": pods and [pods]},
        "status": {"addresses": [{"type": "InternalIP", "address": address}],
                   "conditions": [{"type": "EtcdIsVoter", "reason": reason},
                                  {"type": "Ready", "status": ready}]}}


def page(items, query):
    # The token has characters that the client must escape.
    start = int(query.get("continue", ["+&0"])[0].removeprefix("+&"))
    end = start + PAGE_SIZE
    return 200, {"metadata": {"continue": f"+&{end}" if items[end:] else ""},
                 "items": items[start:end]}


def nodes(method, name, query):
    rows = [line.split() for line in Path("nodes").read_text().splitlines()]
    if not name:
        if Path("forbid-lists").exists():
            return 403, {}
        return page([node(row) for row in rows], query)
    row = next((row for row in rows if row[0] == name), None)
    if row is None:
        return 404, {}
    # A deleted Node stays until its finalizers are patched.
    if method == "DELETE":
        row[6] = "2026-12-18T17:00:00Z"
    elif method == "PATCH":
        rows.remove(row)
    Path("nodes").write_text("".join(" ".join(each) + "\n" for each in rows))
    return 200, node(row)


def pods(method, path, query, body):
    file = Path("pods")
    rows = [line.split() for line in file.read_text().splitlines()] if file.exists() else []
    if method == "GET":
        selected = query["fieldSelector"][0].removeprefix("spec.nodeName=")
        return page([{"metadata": {"namespace": row[0], "name": row[1], "uid": "uid-" + row[1],
                                   "finalizers": row[3:]}}
                     for row in rows if row[2] == selected], query)
    namespace, _, name = path.split("/")[-3:]
    options = json.loads(body or "{}")
    if options.get("preconditions", {}).get("uid", "uid-" + name) != "uid-" + name:
        return 409, {}
    # With a grace period, a Pod stays until its kubelet confirms that it has stopped.
    if options.get("gracePeriodSeconds") == 0:
        file.write_text("".join(" ".join(row) + "\n" for row in rows if row[:2] != [namespace, name]))
    return 200, {}


def join_lock(method, body):
    lock = Path("lock")
    if method == "POST":
        if lock.exists():
            return 409, {}
        lock.write_text(body)
    stored = json.loads(lock.read_text())
    if method == "DELETE":
        lock.unlink()
    return 200, stored


def respond(method, url, body):
    if url.path == "/members":
        return 200, json.loads(Path("members").read_text())
    if Path("failure").exists():
        return 500, {"message": Path("failure").read_text()}
    if method == "PATCH" and "edgevpn-swift/name" in body or url.path.endswith("/status"):
        return 200, {}
    if url.path.startswith("/api/v1/nodes"):
        return nodes(method, url.path[len("/api/v1/nodes/"):], parse_qs(url.query))
    if "/pods" in url.path:
        return pods(method, url.path, parse_qs(url.query), body)
    if "/configmaps" in url.path:
        if "edgevpn-swift-joining" in url.path + body:
            return join_lock(method, body)
        return 404 if method == "GET" else 200, {}
    if url.path.endswith("/secrets"):
        return 200, {"metadata": {}, "items": None}
    return 200 if url.path == "/readyz" else 404, {}


class Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        with open("connections", "a") as log:
            print("opened", file=log)
        self.exchange()
        while Path("keep-alive").exists() and self.rfile.peek(1):
            self.exchange()

    def exchange(self):
        method, target, _ = self.rfile.readline().decode().split()
        headers = dict(line.decode().split(": ", 1) for line in iter(self.rfile.readline, b"\r\n"))
        body = self.rfile.read(int(headers["Content-Length"])).decode()
        with open("requests", "a") as log:
            print(method, target, body, file=log)
        if Path("raw").exists():
            self.wfile.write(Path("raw").read_bytes())
            return
        try:
            status, value = respond(method, urlsplit(target), body)
        except FileNotFoundError:
            status, value = 404, {}
        data = json.dumps(value).encode()
        self.wfile.write(b"HTTP/1.1 %d -\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n"
                         % (status, len(data), data))


def serve(address):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("api/tls.crt", "api/tls.key")
    context.load_verify_locations("api/ca.crt")
    context.verify_mode = ssl.CERT_REQUIRED
    socketserver.TCPServer.allow_reuse_address = True
    server = socketserver.TCPServer(address, Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


os.chdir(sys.argv[1])
for peer in sys.argv[2:]:
    serve((peer, 2380))
Path("port").write_text(str(serve(("127.0.0.1", 0))))
sys.stdin.read()
