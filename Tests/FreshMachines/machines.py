"""Machines with a distribution's own files and init system, on one LAN, in namespaces.

Each keeps its changes to one unpacked root for itself, and is gone without a trace at the end.
"""
import contextlib, ctypes, fcntl, json, os, pathlib, re, select, shutil, signal, socket, struct, subprocess, sys, tempfile, threading, time

CHECKOUT = pathlib.Path(__file__).resolve().parents[2]
ROOTS = pathlib.Path(os.environ.get("MACHINE_ROOTS", CHECKOUT / ".build/roots"))
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# Runs as the first process of a machine: $1 is its root, $2 its name, $3 a terminal for its console,
# $4 its cgroup v1 controllers.
STARTER = r"""
set -e
mount --rbind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,rw proc/sys/net
mount -t sysfs -o ro sysfs sys
if [ -z "$4" ]; then mount -t cgroup2 cgroup2 sys/fs/cgroup; else mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup; fi
for controller in $4; do
    mkdir "sys/fs/cgroup/$controller"
    mount -t cgroup -o "$controller" cgroup "sys/fs/cgroup/$controller"
done
if [ -f serial-number ]; then
    mount -t tmpfs tmpfs sys/firmware
    install -D serial-number sys/firmware/devicetree/base/serial-number
fi
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/net dev/pts dev/shm
# Nodes of its own: through a bind mount, a machine could change the modes of the host's.
for device in null:1:3 zero:1:5 full:1:7 random:1:8 urandom:1:9 tty:5:0 net/tun:10:200; do
    numbers=${device#*:}
    mknod -m 666 "dev/${device%%:*}" c "${numbers%:*}" "${numbers#*:}"
done
touch dev/console
mount --bind "$3" dev/console
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=1777 tmpfs tmp
cat proc/sys/kernel/random/uuid >run/.boot_id
mount --bind run/.boot_id proc/sys/kernel/random/boot_id
hostname "$2"
mkdir -p .outside
pivot_root . .outside
exec env -i container=lxc PATH="$PATH" /bin/sh -c 'umount -l /.outside; rmdir /.outside; mount --make-rshared /; exec /sbin/init'
"""

# Whether a machine has started everything that it starts at boot, by a file of its init system.
IS_UP = {
    "sbin/openrc-run": "[ ! -e /run/openrc/rc.starting ] && grep -x default /run/openrc/softlevel",
    "bin/systemctl": "systemctl is-system-running | grep -x -e running -e degraded",
    "bin/busybox": "[ -e /run/booted ]",
}

# The prompts of edgevpn-swift, apt, ufw and etcdctl, and what a person types.
ANSWERS = {
    rb"type\s+yes\s[^:]*:|\[y/n\]|\(y\|n\)\?": b"yes\n",
    rb"or\s+nothing\s+to\s+keep\s+all:": b"\n",
    rb"\Apassword:": b"secret\n",
}

# The name server of the LAN's router, which knows no name.
NAME_SERVER = r"""
import socket
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("192.168.77.254", 53))
while True:
    question, client = server.recvfrom(4096)
    server.sendto(question[:2] + bytes([question[2] | 0x80, 0x83]) + question[4:], client)
"""


class Site:
    """A LAN with machines; what it made is gone when it ends."""

    def __init__(self, root, needs_controllers=False):
        """Containers need cgroup controllers, which older hosts keep in cgroup v1 hierarchies."""
        self.legacy_groups = legacy_groups() if needs_controllers else {}
        self.root = pathlib.Path(root).resolve()
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="ev-site-%d-" % os.getpid()))
        self.lan = "evs%d" % os.getpid()
        self.machines = []

    def __enter__(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        # Runs that start together would remove the same files.
        with open(__file__) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            remove_stale()
        run("ip", "netns", "add", self.lan)
        # Without a fixed address, the bridge would take another one whenever a port is added.
        run("ip", "-n", self.lan, "link", "add", "lan", "address", "02:00:00:00:00:fe", "type", "bridge")
        run("ip", "-n", self.lan, "link", "set", "lan", "up")
        run("ip", "-n", self.lan, "address", "add", "192.168.77.254/24", "dev", "lan")
        self.name_server = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "ip", "netns", "exec", self.lan, sys.executable, "-c", NAME_SERVER])
        return self

    def __exit__(self, *_):
        for machine in self.machines:
            machine.remove()
        self.name_server.kill()
        self.name_server.wait()
        run("ip", "netns", "del", self.lan)
        shutil.rmtree(self.directory)

    def machine(self, name, root=None, hostname=None):
        self.machines.append(Machine(self, name, len(self.machines) + 1, root or self.root, hostname or name))
        return self.machines[-1]

    def boot(self):
        """All machines at the same time."""
        for machine in self.machines:
            machine.start()
        for machine in self.machines:
            machine.wait_until_up()

    def cut_power(self):
        for machine in self.machines:
            machine.kill()
        for machine in self.machines:
            machine.cut_power()

    def clock_program(self):
        program = self.directory / "own_clock"
        if not program.exists():
            run("cc", "-O2", "-static", "-o", str(program), str(CHECKOUT / "Tests/Support/WrongClock/own_clock.c"))
        return str(program)


class DHCPServer:
    """Serves short leases, frequent router advertisements and DNS. It resolves example.com to its own address."""

    def __init__(self, site):
        self.site, self.number = site, 240
        self.file = site.directory / "dnsmasq.log"

    def __enter__(self):
        run("ip", "-n", self.site.lan, "address", "add", "fd77::1/64", "dev", "lan", "nodad")
        self.router = self.dnsmasq("--port=0", "--interface=lan", "--enable-ra", "--dhcp-range=fd77::,ra-only,64,1h", "--ra-param=lan,4")
        self.start()
        return self

    def __exit__(self, *_):
        for process in (self.router, self.server):
            process.kill()
            process.wait()

    def dnsmasq(self, *options):
        with open(self.file, "a") as log:
            return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "ip", "netns", "exec", self.site.lan, "dnsmasq", "--no-daemon",
                                     "--conf-file=/dev/null", *options], stderr=log)

    def start(self):
        self.address = "192.168.77.%d" % self.number
        run("ip", "-n", self.site.lan, "address", "add", self.address + "/24", "dev", "lan")
        options = ["router,192.168.77.254", "dns-server," + self.address, "T1,5"]
        self.server = self.dnsmasq(
            "--no-resolv", "--no-hosts", "--no-ping", "--bind-interfaces", "--listen-address=" + self.address, "--local=/#/",
            "--address=/example.com/" + self.address, "--log-queries", "--dhcp-authoritative",
            "--dhcp-range=192.168.77.100,192.168.77.150,2m", "--dhcp-leasefile=%s/leases" % self.site.directory,
            *["--dhcp-option=option:" + option for option in options])

    def move(self):
        """Serves DNS only at the next address."""
        self.server.kill()
        self.server.wait()
        self.number += 1
        self.start()

    def log(self):
        return self.file.read_text()

    def clear_log(self):
        self.file.write_text("")


class Machine:
    def __init__(self, site, name, number, root, hostname):
        self.site, self.name, self.number = site, name, number
        self.hostname = hostname
        self.namespace = "%s-%s" % (site.lan, name)
        self.directory = site.directory / name
        self.files = self.directory / "root"
        changes, scratch = self.directory / "changes", self.directory / "scratch"
        for directory in (self.files, changes, scratch):
            directory.mkdir(parents=True)
        run("mount", "-t", "overlay", site.lan, str(self.files), "-o",
            "lowerdir=%s,upperdir=%s,workdir=%s" % (root, changes, scratch))
        # A node on an overlay never votes, since those of live systems are gone at a restart.
        run("cp", "-a", str(root / "var"), str(self.directory))
        run("mount", "--bind", str(self.directory / "var"), str(self.files / "var"))
        self.write("/etc/hostname", hostname + "\n")
        # As Debian's installer writes it. Without localhost, Debian's own etcd does not start.
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {hostname}\n::1 localhost ip6-localhost\n")
        self.write("/etc/resolv.conf", "nameserver 192.168.77.254\n")
        self.write("/etc/machine-id", "%032x\n" % (0x1000 + number))
        self.first_process = None
        self.clock = []
        self.has_static_address = True
        self.is_up = next(test for file, test in IS_UP.items() if (self.files / file).exists())

    def write(self, path, text):
        place = self.files / path.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_text(text)

    def prepare(self, command):
        prepare(self, command)

    def boot(self):
        self.start()
        self.wait_until_up()

    def wait_until_up(self):
        wait("%s boots" % self.name, lambda: self.try_run(self.is_up)[0] == 0, limit=300)

    def move_behind_nat(self, peer):
        """Until the next boot. Multicast no longer finds the other nodes, so `peer` is configured."""
        link, network = "to-" + self.name, "172.30.%d" % self.number
        run("ip", "netns", "exec", self.site.lan, "sh", "-ec", f"""
            ip link set {link} nomaster; ip address add {network}.1/24 dev {link}; sysctl -qw net.ipv4.ip_forward=1
            nft 'table nat{self.number} {{
                chain out {{ type nat hook postrouting priority 100; ip saddr {network}.2 masquerade; }}
                chain inbound {{ type filter hook forward priority 0; oifname {link} ct state new drop; }}
                chain router {{ type filter hook input priority 0; udp dport != 53 ct state new drop; }}
            }}'""")
        for words in ("address flush eth0", f"address add {network}.2/24 dev eth0", f"route add default via {network}.1"):
            run("ip", "-n", self.namespace, *words.split())
        self.write("/etc/edgevpn/config.d/peer.yaml", "peer: 192.168.77.%d:%d\n" % (peer.number, peer.status()["node"]["port"]))

    def status(self):
        return json.loads(self.run("edgevpn-swift status --json"))

    def lose_battery(self):
        """Each later boot begins in 1970, until somebody sets the clock: that of this machine alone."""
        self.clock = [self.site.clock_program(), str(self.directory / "clock")]

    def start(self):
        """Gives the machine its link and starts its init system."""
        if self.clock:
            pathlib.Path(self.clock[1]).write_bytes(struct.pack("q", -int(time.time())))
        run("ip", "netns", "add", self.namespace)
        run("ip", "-n", self.site.lan, "link", "add", "to-" + self.name, "type", "veth",
            "peer", "name", "eth0", "netns", self.namespace)
        run("ip", "-n", self.site.lan, "link", "set", "to-" + self.name, "master", "lan", "up")
        static = ["link set eth0 up", "address add 192.168.77.%d/24 dev eth0" % self.number, "route add default via 192.168.77.254"]
        for words in ["link set lo up"] + static * self.has_static_address:
            run("ip", "-n", self.namespace, *words.split())
        for group in self.groups():
            group.mkdir(exist_ok=True)
            if self.site.legacy_groups.get("cpuset") == group.parent:
                for name in ("cpuset.cpus", "cpuset.mems"):
                    (group / name).write_text((group.parent / name).read_text())
        log = open(self.directory / "log", "ab")
        screen, self.terminal = os.openpty()
        threading.Thread(target=self.watch, args=[screen], daemon=True).start()
        # Whatever ends this process ends the machine.
        parent = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "sh", "-c", 'for group in $0; do echo $$ >"$group/cgroup.procs"; done; exec "$@"',
             " ".join(map(str, self.groups())),
             *self.clock, "ip", "netns", "exec", self.namespace,
             "unshare", "--pid", "--fork", "--kill-child", "--mount", "--uts", "--ipc", "--cgroup",
             "--propagation", "private", "sh", "-c", STARTER, "machine", str(self.files), self.hostname,
             os.ttyname(self.terminal), " ".join(name for name in self.site.legacy_groups if "=" not in name)],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
            env={"PATH": PATH})
        self.parent = parent

    def groups(self):
        return [parent / self.namespace for parent in [control_group(), *self.site.legacy_groups.values()]]

    def watch(self, screen):
        """Keeps what the console shows, until nobody has it open."""
        with open(self.directory / "console", "ab", buffering=0) as file:
            try:
                while True:
                    file.write(os.read(screen, 4096))
            except OSError:
                os.close(screen)

    def console(self):
        return (self.directory / "console").read_text(errors="replace")

    def inside(self):
        if self.first_process is None:
            children = pathlib.Path("/proc/%d/task/%d/children" % (self.parent.pid, self.parent.pid)).read_text()
            self.first_process = int(children.split()[0])
        return self.clock + ["nsenter", "-t", str(self.first_process), "-m", "-u", "-i", "-n", "-p", "-C", "-r", "-w"]

    def shell(self, command):
        return self.inside() + ["env", "-i", "PATH=" + PATH, "HOME=/root", "TERM=dumb", "sh", "-c", "cd; " + command]

    def try_run(self, command, limit=300):
        """The exit code, and what the command printed, for a person who types it as root."""
        try:
            done = subprocess.run(
                self.shell(command), input="y\n", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=limit)
        except (IndexError, FileNotFoundError):
            return 255, "not booted"
        return done.returncode, done.stdout

    def run(self, command, limit=300):
        code, text = self.try_run(command, limit)
        if code != 0:
            raise SystemExit("%s: `%s` ended with %d:\n%s" % (self.name, command, code, text))
        return text

    def run_on_terminal(self, command, limit):
        """Like `try_run`, but on a terminal, and confirms every prompt. The exit code is None after a timeout."""
        screen, terminal = os.openpty()
        process = subprocess.Popen(["setsid", "--ctty", *self.shell("export PAGER=cat; " + command)],
                                   stdin=terminal, stdout=terminal, stderr=terminal)
        output, answered = b"", 0
        end = time.monotonic() + limit
        while time.monotonic() < end:
            has_exited = process.poll() is not None
            if select.select([screen], [], [], 0 if has_exited else 0.1)[0]:
                output += os.read(screen, 65536)
                for prompt, answer in ANSWERS.items():
                    if re.search(rb"(%s)\s*\Z" % prompt, output[answered:], re.I):
                        answered = len(output)
                        os.write(screen, answer)
            elif has_exited:
                break
        code = process.poll()
        if code is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        os.close(terminal)
        os.close(screen)
        return code, output.decode(errors="replace").replace("\r", "")

    def connect(self, address, port, limit):
        """Opens a TCP connection from this machine, which is far cheaper than starting a client there."""
        with open("/proc/thread-self/ns/net") as own, open("/run/netns/" + self.namespace) as machines:
            enter_network(machines)
            try:
                return socket.create_connection((address, port), limit)
            finally:
                enter_network(own)

    def has_shut_down(self):
        return self.parent.poll() is not None

    def set_cable(self, is_plugged):
        run("ip", "-n", self.site.lan, "link", "set", "to-" + self.name, "up" if is_plugged else "down")

    def kill(self):
        """Ends everything that runs, at once."""
        if self.first_process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.first_process, signal.SIGKILL)

    def cut_power(self):
        """Everything that runs ends at once, and the link is gone; the disk stays."""
        self.kill()
        if self.first_process is not None:
            self.parent.wait()
            self.first_process = None
            os.close(self.terminal)
        run("ip", "-n", self.site.lan, "link", "del", "to-" + self.name)
        run("ip", "netns", "del", self.namespace)
        for group in self.groups():
            remove_groups(group)

    def remove(self):
        if pathlib.Path("/run/netns", self.namespace).exists():
            self.cut_power()
        run("umount", "--recursive", "--lazy", str(self.files))


def prepare(machine, command):
    """Runs a command in the files of a machine or a guest that has not booted yet."""
    done = subprocess.run(["unshare", "--mount", "chroot", str(machine.files), "sh", "-ec", command], env={"PATH": PATH}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode != 0:
        raise SystemExit("%s: `%s` exited with %d:\n%s" % (machine.name, command, done.returncode, done.stdout[-3000:]))


def make_root(suite, init="systemd", *packages):
    """The files of a release of Debian with an init system and further packages, unpacked once.

    They are kept in .build/roots, or in the directory that MACHINE_ROOTS specifies.
    """
    words = [suite] + [init] * (init != "systemd") + list(packages)
    directory = ROOTS / "-".join(words)
    run(str(CHECKOUT / "Tests/FreshMachines/make-root"), suite, str(directory), init, *packages)
    return directory / "root"


def check_removal(machine, command="apt-get purge -y edgevpn-swift"):
    """Removes the package, and looks for what it leaves."""
    machine.run(command)
    left = machine.run("find / /var -xdev -iname '*edgevpn*' -not -path '/root/*' -not -path '/proc/*'; "
                       "ps -eo args 2>/dev/null | grep '[e]tcd '; ls /sys/class/net | grep edgevpn; true").split("\n")
    if {line for line in left if line} != {"/var/lib/edgevpn"}:
        raise SystemExit("%s: the package leaves %s" % (machine.name, left))


def remove_stale():
    """What runs left that were killed."""
    for directory in pathlib.Path(tempfile.gettempdir()).glob("ev-site-*"):
        if not pathlib.Path("/proc", directory.name.split("-")[2]).exists():
            for files in directory.glob("*/root"):
                subprocess.run(["umount", "--recursive", "--lazy", str(files)], stderr=subprocess.DEVNULL)
            shutil.rmtree(directory)
    for place in pathlib.Path("/run/netns").glob("evs*"):
        owner = re.match(r"evs(\d+)(-|$)", place.name)
        if owner and not pathlib.Path("/proc", owner[1]).exists():
            run("ip", "netns", "del", place.name)
            for parent in [control_group(), *legacy_groups().values()]:
                remove_groups(parent / place.name)


def control_group():
    """The root of the unified hierarchy, which older setups have beside the others."""
    unified = pathlib.Path("/sys/fs/cgroup/unified")
    return unified if unified.exists() else pathlib.Path("/sys/fs/cgroup")


def legacy_groups():
    """This process's group in each cgroup v1 hierarchy, by controller."""
    lines = [line.split(":", 2) for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()]
    return {name: pathlib.Path("/sys/fs/cgroup", name.removeprefix("name="), path.lstrip("/"))
            for _, name, path in lines if name}


def remove_groups(group):
    for _ in range(50):
        for directory, _, _ in os.walk(group, topdown=False):
            try:
                os.rmdir(directory)
            except OSError:
                pass
        if not group.exists():
            return
        time.sleep(0.1)


def enter_network(namespace):
    """Moves only the calling thread."""
    if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter " + namespace.name)


def run(*words):
    subprocess.run(words, check=True)


def check(what, is_true):
    if not is_true:
        raise SystemExit("not true: " + what)


def wait(what, condition, limit=60):
    """Until the condition gives something true, which is returned."""
    end = time.monotonic() + limit
    while True:
        result = condition()
        if result:
            return result
        if time.monotonic() > end:
            raise SystemExit("not within %d s: %s" % (limit, what))
        time.sleep(0.3)
