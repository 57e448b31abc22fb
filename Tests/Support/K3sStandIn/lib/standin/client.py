"""Requests to servers, and the load balancer of every node."""
import contextlib, http.client, json, socket, ssl, threading
from urllib.parse import urlparse

from .config import Failure
from .secrets import ca_hash, write

# Seconds until a node tries the next server.
CONNECT_TIMEOUT = 2


def context_for(ca=None):
    if ca is None:
        context = ssl._create_unverified_context()
    else:
        context = ssl.create_default_context(cadata=ca)
    return context


class Remote:
    def __init__(self, url, ca=None, header=None, certificate=None, limit=10):
        self.url, self.header = urlparse(url), header
        self.context = context_for(ca)
        if certificate:
            self.context.load_cert_chain(*certificate)
        self.link = http.client.HTTPSConnection(
            self.url.hostname, self.url.port or 443, context=self.context, timeout=limit)

    def ask(self, method, path, body=None, headers=()):
        headers = dict(headers)
        if self.header:
            headers["Authorization"] = self.header
        request = (method, path, json.dumps(body) if body is not None else None, headers)
        # A handshake costs more than a request. The server of an open connection may be gone, so
        # only requests that are safe to repeat use it.
        if self.link.sock and method in ("GET", "PUT"):
            self.link.sock.settimeout(CONNECT_TIMEOUT)
            with contextlib.suppress(Failure):
                return self.send(request)
        self.link.close()
        return self.send(request)

    def send(self, request):
        try:
            self.link.request(*request)
            response = self.link.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            self.link.close()
            raise Failure("%s: %s" % (self.url.geturl(), error))

    def need(self, method, path, body=None, headers=()):
        status, data = self.ask(method, path, body, headers)
        if status >= 300:
            try:
                message = json.loads(data)["message"]
            except (ValueError, KeyError):
                message = data.decode(errors="replace")[:200]
            raise Failure("%s %s: %s" % (path, status, message))
        return data


def validated(url, token):
    """The CA of a server, checked against the token's hash before any credential is sent.

    K3s v1.34 pkg/clientaccess/token.go, `ParseAndValidateToken`"""
    _, pem = Remote(url).ask("GET", "/cacerts")
    if token.hash and ca_hash(pem) != token.hash:
        raise Failure("token CA hash does not match the Cluster CA certificate hash: %s != %s"
                      % (token.hash, ca_hash(pem)))
    return pem.decode()


class LoadBalancer:
    """127.0.0.1:6444: forwards to the first server that takes the connection.

    It remembers the servers in a file, for as long as its configured URL stays the same.
    K3s v1.34 pkg/agent/loadbalancer/config.go"""

    def __init__(self, url, path):
        self.url, self.path, self.servers = url, path, []
        self.learn(self.saved())
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(("127.0.0.1", 6444))
        self.socket.listen(64)
        threading.Thread(target=self.accept, daemon=True).start()

    def saved(self):
        try:
            with open(self.path) as file:
                config = json.load(file)
        except (OSError, ValueError):
            return []
        addresses = config["ServerAddresses"] if config["ServerURL"] == self.url else []
        return [address.rsplit(":", 1)[0] for address in addresses]

    def learn(self, servers):
        default = self.url.split("//")[1].rsplit(":", 1)[0]
        self.servers = list(dict.fromkeys(servers + [default]))
        write(self.path, json.dumps({
            "ServerURL": self.url, "ServerAddresses": [server + ":6443" for server in servers]}))

    def accept(self):
        while True:
            client, _ = self.socket.accept()
            threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        for server in list(self.servers):
            try:
                link = socket.create_connection((server, 6443), timeout=CONNECT_TIMEOUT)
            except OSError:
                continue
            if server != self.servers[0] and server in self.servers:
                self.servers.remove(server)
                self.servers.insert(0, server)
            for ends in [(client, link), (link, client)]:
                threading.Thread(target=pump, args=ends, daemon=True).start()
            return
        client.close()


def pump(source, target):
    source.settimeout(30)
    try:
        while True:
            data = source.recv(65536)
            if not data:
                break
            target.sendall(data)
    except OSError:
        pass
    for end in (source, target):
        try:
            end.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        end.close()
