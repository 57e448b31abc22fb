"""The mesh of one drill site: its machines, what the user wants of them, and what a person can do to them."""
import dataclasses
import shutil
import time

TOKEN_FILE = "/etc/edgevpn/token"
KEYS = "root/.config/edgevpn"
RESTART = "systemctl restart edgevpn-swift"


@dataclasses.dataclass(frozen=True)
class Layout:
    """The machines before a mishap."""
    token_options: str
    cluster: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    # False for a mishap during the first installation: the machines have only the package.
    is_running: bool = True
    # This machine also has the admin key.
    token_maker: str = "alpha"


class Transcript:
    """Everything that was run and observed during one mishap."""

    def __init__(self, path):
        self.path = path
        self.begin = time.monotonic()
        path.write_text("")

    def add(self, heading, text=""):
        lines = [f"[{time.monotonic() - self.begin:5.0f} s] {heading}"] + ["    " + line for line in text.splitlines()]
        with open(self.path, "a") as file:
            file.write("\n".join(lines) + "\n")


class Host:
    """A machine, and what the user expects of it."""

    def __init__(self, mesh, machine, has_datastore):
        self.mesh = mesh
        self.machine = machine
        self.label = machine.name
        self.has_datastore = has_datastore
        # None if another machine has this hostname, so that any name is acceptable.
        self.name = machine.hostname
        self.address = None
        # Traffic can flow long before the boot finishes and commands can run.
        self.has_power = False
        self.is_on = False
        self.is_plugged = True

    def try_run(self, command, limit=120):
        self.mesh.transcript.add(f"{self.label}# {command}")
        code, text = self.machine.run_on_terminal(command, limit)
        if code != 0 or text:
            self.mesh.transcript.add(f"{self.label}: " + ("timed out" if code is None else f"exit status {code}"), text)
        return code, text

    def run(self, command):
        code, text = self.try_run(command)
        if code != 0:
            raise SystemExit(f"`{command}` fails on {self.label}: {text.strip()}")
        return text

    def file(self, path):
        return self.machine.files / path.lstrip("/")

    def write(self, path, text):
        self.mesh.transcript.add(f"{self.label}: write {path}", text)
        self.machine.write(path, text + "\n")

    def configure(self, text, name="site.yaml"):
        self.write("/etc/edgevpn/config.d/" + name, text)

    def save_token(self, token=None):
        self.mesh.transcript.add(f"{self.label}: save a token")
        self.machine.write(TOKEN_FILE, token or self.mesh.token)
        self.file(TOKEN_FILE).chmod(0o600)

    def join(self, token=None):
        """A start that fails is left for `doctor` to explain."""
        self.save_token(token)
        self.try_run(RESTART)

    def power_on(self):
        self.mesh.transcript.add(f"{self.label}: power on")
        self.machine.start()
        self.has_power = True
        self.machine.wait_until_up()
        self.is_on = True

    def power_off(self):
        self.mesh.transcript.add(f"{self.label}: power off")
        self.has_power = self.is_on = False
        self.machine.cut_power()

    def power_cycle(self):
        self.power_off()
        self.power_on()

    def set_cable(self, is_plugged):
        self.mesh.transcript.add(f"{self.label}: {'plug in' if is_plugged else 'unplug'} the cable")
        self.machine.set_cable(is_plugged)
        self.is_plugged = is_plugged


class Mesh:
    def __init__(self, site, layout, transcript):
        self.site = site
        self.layout = layout
        self.transcript = transcript
        # The machines that should work together when the mishap is over.
        self.hosts = []
        self.lost = []
        for name in layout.cluster + layout.others:
            self.add(name, has_datastore=name in layout.cluster)
        self.admin = self[layout.token_maker]
        self.token = self.new_token(self.admin, layout.token_options)
        # Whether the datastore has a key that must survive the mishap.
        self.has_data = False
        if layout.is_running:
            for host in self.hosts:
                host.join()

    def __getitem__(self, name):
        """Returns the machine that `doctor` or a mishap calls `name`, or None."""
        hosts = [host for host in self.hosts if name in (host.name, host.label)]
        renamed = [host for host in self.hosts if host.name is None and name.startswith(host.machine.hostname + "-")]
        return next(iter(hosts + renamed), None)

    def add(self, label, hostname=None, has_datastore=False):
        """Boots a machine that has the package, but no token."""
        host = Host(self, self.site.machine(label, hostname=hostname), has_datastore)
        if self[host.name]:
            host.name = None
        if has_datastore:
            host.configure("cluster: etcd", "cluster.yaml")
        host.power_on()
        self.hosts.append(host)
        return host

    def new_token(self, host, options):
        host.run(f"umask 077; edgevpn-swift token new --dht off {options} > token")
        return host.file("/root/token").read_text()

    def lose(self, *names):
        for host in [self[name] for name in names]:
            host.power_off()
            self.hosts.remove(host)
            self.lost.append(host)

    def reinstall(self, name):
        has_datastore = self[name].has_datastore
        self.lose(name)
        return self.add("new-" + name, hostname=name, has_datastore=has_datastore)

    def bring_owner_key(self, host):
        """Copies the key as from the user's backup, which outlives the machine that created the key."""
        if host is not self.admin:
            self.transcript.add(f"{host.label}: copy the owner key here")
            shutil.copytree(self.admin.file(KEYS), host.file(KEYS), dirs_exist_ok=True)
