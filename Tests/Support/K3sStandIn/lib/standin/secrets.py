"""Certificate authorities, certificates and tokens."""
import base64, hashlib, hmac, json, os, re, subprocess

from .config import Failure


def write(path, data, mode=0o600):
    os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
    with open(path + ".tmp", "wb", opener=lambda p, f: os.open(p, f, mode)) as file:
        file.write(data if isinstance(data, bytes) else data.encode())
    os.rename(path + ".tmp", path)


def read(path):
    with open(path, "rb") as file:
        return file.read()


def openssl(*words, data=None):
    done = subprocess.run(["openssl"] + list(words), input=data, capture_output=True)
    if done.returncode != 0:
        raise Failure("openssl: " + done.stderr.decode()[-300:])
    return done.stdout


def new_certificate(subject, extensions, *options):
    """A new key and its certificate, both as PEM."""
    pem = openssl(
        "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
        "-keyout", "-", "-config", "/dev/null", "-days", "3650", "-subj", subject, *options,
        *(word for extension in extensions for word in ("-addext", extension)))
    start = pem.index(b"-----BEGIN CERTIFICATE")
    # K3s writes its keys in the format of SEC 1.
    return openssl("ec", data=pem[:start]), pem[start:]


def new_authority(path, name):
    key, certificate = new_certificate("/CN=" + name, [
        "basicConstraints=critical,CA:TRUE",
        "keyUsage=critical,keyCertSign,digitalSignature,keyEncipherment"])
    write(path + ".key", key)
    write(path + ".crt", certificate, 0o644)


def issue(authority, subject, names=()):
    """A key and a certificate of `authority`, both as PEM."""
    lines = ["extendedKeyUsage=serverAuth,clientAuth", "keyUsage=critical,digitalSignature"]
    if names:
        lines.append("subjectAltName=" + ",".join(names))
    return new_certificate(subject, lines, "-CA", authority + ".crt", "-CAkey", authority + ".key")


# What a joining server gets from server-bootstrap. K3s v1.34 pkg/bootstrap/bootstrap.go
BOOTSTRAP = [
    "server-ca.crt", "server-ca.key", "client-ca.crt", "client-ca.key", "etcd/server-ca.crt",
    "etcd/server-ca.key", "etcd/peer-ca.crt", "etcd/peer-ca.key",
]


def authorities(tls):
    for name in ["server-ca", "client-ca", "etcd/server-ca", "etcd/peer-ca"]:
        if not os.path.exists(tls + "/" + name + ".crt"):
            new_authority(tls + "/" + name, "k3s-" + name.replace("/", "-"))


def pack(tls, token):
    """The authorities, encrypted under the server token, as K3s keeps them in the datastore.

    K3s v1.34 pkg/cluster/storage.go"""
    content = json.dumps(bootstrap_files(tls)).encode()
    salt = os.urandom(8)
    return base64.b64encode(salt + seal(content, token, salt)).decode()


def unpack(text, token):
    raw = base64.b64decode(text)
    return json.loads(seal(raw[8:], token, raw[:8], opening=True))


def seal(content, token, salt, opening=False):
    key = hashlib.pbkdf2_hmac("sha1", token.encode(), salt, 4096)
    if opening:
        content, tag = content[:-32], content[-32:]
        if not hmac.compare_digest(tag, hmac.new(key, content, "sha256").digest()):
            raise Failure("bootstrap data already found and encrypted with different token")
    stream = b"".join(
        hashlib.sha256(key + block.to_bytes(4, "big")).digest()
        for block in range(len(content) // 32 + 1))
    mixed = bytes(a ^ b for a, b in zip(content, stream))
    return mixed if opening else mixed + hmac.new(key, mixed, "sha256").digest()


def bootstrap_files(tls):
    return {name: read(tls + "/" + name).decode() for name in BOOTSTRAP}


def store_bootstrap(tls, files):
    for name in BOOTSTRAP:
        write(tls + "/" + name, files[name])


def ca_hash(pem):
    """Of the file's bytes for a single certificate. K3s v1.34 pkg/clientaccess/token.go, `hashCA`

    Since v1.34.12 and v1.37.1, a CA also needs the key usage keyCertSign, which `new_authority` sets."""
    return hashlib.sha256(pem).hexdigest()


class Token:
    """`K10<hash>::<user>:<password>`, `<user>:<password>` or a bare password; in the place of user and
    password also a bootstrap token. K3s v1.34 pkg/clientaccess/token.go, `parseToken`"""

    def __init__(self, text, user="server"):
        self.hash = ""
        if text.startswith("K10"):
            head, separator, rest = text[3:].partition("::")
            if not separator or len(head) not in (0, 64):
                raise Failure("invalid token format")
            self.hash, text = head, rest
        self.user, colon, self.password = text.partition(":")
        self.is_bootstrap = re.fullmatch(r"[a-z0-9]{6}\.[a-z0-9]{16}", text) is not None
        if not colon:
            self.user, self.password = user, text
        if not self.password:
            raise Failure("invalid token format")

    @property
    def header(self):
        if self.is_bootstrap:
            return "Bearer " + self.password
        pair = "%s:%s" % (self.user, self.password)
        return "Basic " + base64.b64encode(pair.encode()).decode()
