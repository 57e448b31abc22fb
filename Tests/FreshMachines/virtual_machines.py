"""Debian guests with a kernel of their own, under QEMU, on the LAN of a Site.

Emulation is slow, so a guest's files are prepared in a chroot, and its peers are machines in namespaces.
"""
import contextlib, os, re, shlex, shutil, socket, subprocess, time

from machines import ROOTS, Site, prepare, run, wait

PACKAGES = """systemd-sysv udev dbus kmod e2fsprogs zstd procps iproute2 iputils-ping nftables iptables etcd-server etcd-client
    ifupdown isc-dhcp-client network-manager firewalld ufw wireguard-tools selinux-policy-default policycoreutils""".split()
TRIXIE_PACKAGES = "systemd-sysv udev dbus kmod e2fsprogs zstd procps iproute2 iputils-ping nftables ifupdown dhcpcd-base".split()
# Each scenario enables the services that it is about.
OPTIONAL_SERVICES = "NetworkManager NetworkManager-wait-online firewalld ufw nftables etcd".split()
# These would only use up emulated CPU time.
UNUSED_UNITS = """getty.target e2scrub_reap.service e2scrub_all.timer fstrim.timer apt-daily.timer apt-daily-upgrade.timer
    dpkg-db-backup.timer""".split()
UNUSED_FILES = ["/usr/share/locale/*", "/usr/share/man/*"] + [
    "*/lib/modules/*/kernel/%s/*" % part
    for part in "sound drivers/gpu drivers/media drivers/infiniband drivers/net/wireless drivers/net/ethernet".split()]

# No firewall can block a virtio port.
SHELL_UNIT = """[Unit]
DefaultDependencies=no
StartLimitIntervalSec=0
[Service]
ExecStart=/bin/sh -c 'exec <>/dev/virtio-ports/shell >&0 2>&0; echo @@ready; exec sh'
Environment=HOME=/root
Restart=always
RestartSec=2
[Install]
WantedBy=sysinit.target
"""
ROUTER, NAME_SERVER = "192.168.77.254", "192.168.77.253"
# Seconds for any step of an emulated guest.
LIMIT = int(os.environ.get("GUEST_TIMEOUT", 300))
DIAGNOSTICS = """edgevpn-swift doctor; edgevpn-swift status; systemctl --failed; cat /proc/loadavg /etc/resolv.conf; ip -brief address
    nft list ruleset; tail -n 60 /var/lib/edgevpn/cluster/etcd.log; journalctl --output short-monotonic --no-hostname -n 1000"""


def make_guest_root(suite="bookworm"):
    """Debian 12 with its own kernel and that of Debian 11, or Debian 13 with its defaults, unpacked once."""
    suites, packages = (["bookworm", "bullseye"], PACKAGES) if suite == "bookworm" else ([suite], TRIXIE_PACKAGES)
    directory = ROOTS / ("guest" if suite == "bookworm" else "guest-" + suite)
    root = directory / "root"
    if (directory / "unpacked").exists():
        return root
    targets = subprocess.check_output(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages"], text=True)
    mirror = next(uri for uri in targets.split() if uri.rstrip("/").endswith("/debian"))
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    small_initrd = ('mkdir -p "$1/etc/initramfs-tools/conf.d" && cd "$1/etc/initramfs-tools" && echo MODULES=list >conf.d/guest')
    drivers = 'printf "%s\\n" virtio_pci virtio_blk virtio_console ext4 >>"$1/etc/initramfs-tools/modules"'
    kernels = ('APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get download -qq $(APT_CONFIG=$MMDEBSTRAP_APT_CONFIG '
               'apt-cache depends %s | sed -n "s/ *Depends: //p") && '
               'mv linux-image-*.deb "$1/tmp" && chroot "$1" sh -c "dpkg -i /tmp/*.deb && rm /tmp/*.deb"'
               % " ".join("linux-image-amd64/" + name for name in suites))
    with open(directory / "log", "w") as log:
        done = subprocess.run(
            ["mmdebstrap", "--variant=apt", "--include=" + ",".join(packages + ["initramfs-tools", "linux-base"]),
             "--aptopt=Acquire::Check-Valid-Until false", *["--dpkgopt=path-exclude=" + pattern for pattern in UNUSED_FILES],
             "--setup-hook=" + small_initrd, "--customize-hook=" + drivers, "--customize-hook=" + kernels,
             suite, str(root), *["deb %s %s main" % (mirror, name) for name in suites]],
            stdout=log, stderr=log, cwd=directory)
    if done.returncode != 0:
        raise SystemExit("cannot unpack Debian; see %s" % (directory / "log"))
    if suite == "bookworm":
        run("chroot", str(root), "systemctl", "--quiet", "disable", *OPTIONAL_SERVICES)
    (directory / "unpacked").touch()
    return root


def has_kvm():
    """Without hardware virtualization, /dev/kvm may exist but cannot boot Debian's kernels."""
    with open("/proc/cpuinfo") as file:
        return os.access("/dev/kvm", os.W_OK) and not {"vmx", "svm"}.isdisjoint(file.read().split())


class GuestSite(Site):
    """A LAN with a DHCP server. The guests' commands and their output go to the open file `transcript`."""

    def __init__(self, root, transcript):
        super().__init__(root)
        self.transcript = transcript
        self.begin = time.monotonic()
        self.dhcp = None

    def __enter__(self):
        super().__enter__()
        run("ip", "-n", self.lan, "link", "set", "lo", "up")
        run("ip", "-n", self.lan, "address", "add", NAME_SERVER + "/24", "dev", "lan")
        self.announce(ROUTER, "first.example")
        return self

    def __exit__(self, *details):
        self.stop_dhcp()
        super().__exit__(*details)

    def announce(self, name_server, domain):
        """Only NAME_SERVER resolves printer.second.example.

        dhclient renews its lease every 30 s. NetworkManager renews later, so the lease is as short as dnsmasq allows.
        """
        self.stop_dhcp()
        options = ["router," + ROUTER, "dns-server," + name_server, "domain-name," + domain, "T1,30"]
        self.dhcp = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "ip", "netns", "exec", self.lan, "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
             "--no-resolv", "--no-hosts", "--no-ping", "--bind-interfaces", "--listen-address=" + NAME_SERVER, "--local=/#/",
             "--host-record=printer.second.example,192.168.77.200", "--dhcp-authoritative",
             "--dhcp-range=192.168.77.100,192.168.77.150,2m", "--dhcp-leasefile=%s/leases" % self.directory,
             *["--dhcp-option=option:" + option for option in options]], stderr=subprocess.DEVNULL)

    def stop_dhcp(self):
        if self.dhcp:
            self.dhcp.kill()
            self.dhcp.wait()

    def note(self, text):
        print("[%3d s] %s" % (time.monotonic() - self.begin, text.rstrip()), file=self.transcript, flush=True)

    def save_diagnostics(self):
        for machine in self.machines:
            with contextlib.suppress(SystemExit, OSError, subprocess.TimeoutExpired):
                text = machine.try_run(DIAGNOSTICS, 90)[1]
                self.note("%s:\n%s" % (machine.name, machine.console() if isinstance(machine, Guest) else text))

    def guest(self, name, kernel="6.1"):
        self.machines.append(Guest(self, name, kernel))
        return self.machines[-1]


class Guest:
    """A standard server with ifupdown and dhclient. `write` and `prepare` change its files before the first boot."""

    def __init__(self, site, name, kernel):
        self.site, self.name = site, name
        self.number = len(site.machines) + 1
        self.directory = site.directory / name
        self.files, self.disk = self.directory / "root", self.directory / "disk"
        self.kernel_options = ["root=/dev/vda", "console=ttyS0", "net.ifnames=0", "quiet", "mitigations=off", "cryptomgr.notests"]
        self.qemu = None
        self.shell = socket.socket(socket.AF_UNIX)
        self.volumes = [(self.files, self.disk)]
        (self.kernel,) = (site.root / "boot").glob("vmlinuz-%s.*" % kernel)
        self.release = self.kernel.name.removeprefix("vmlinuz-")
        for part in ("root", "changes", "scratch"):
            (self.directory / part).mkdir(parents=True)
        run("mount", "-t", "overlay", site.lan, str(self.files), "-o",
            "lowerdir={0},upperdir={1}/changes,workdir={1}/scratch".format(site.root, self.directory))
        self.write("/etc/hostname", name + "\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {name}\n::1 localhost ip6-localhost\n")
        self.write("/etc/resolv.conf", "")
        self.write("/etc/machine-id", "%032x\n" % (0x2000 + self.number))
        self.write("/etc/fstab", "/dev/vda / ext4 rw 0 1\n")
        self.write("/etc/network/interfaces", "auto lo eth0\niface lo inet loopback\niface eth0 inet dhcp\n")
        self.write("/etc/systemd/system/test-shell.service", SHELL_UNIT)
        self.prepare("systemctl enable test-shell; systemctl mask " + " ".join(UNUSED_UNITS))

    def write(self, path, text):
        place = self.files / path.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_text(text)

    def prepare(self, command):
        prepare(self, command)

    def separate_var(self):
        """Makes the root read-only, and moves /var to a second disk."""
        self.write("/etc/fstab", "/dev/vda / ext4 ro 0 0\n/dev/vdb /var ext4 rw 0 2\ntmpfs /tmp tmpfs mode=1777 0 0\n")
        self.volumes.append((self.files / "var", self.directory / "var-disk"))

    def label_files(self):
        """Gives the files their SELinux labels. Call it after the last change."""
        self.prepare("mount -t proc proc /proc; cd /etc/selinux/default; "
                     "setfiles -F -e /proc -c policy/policy.* contexts/files/file_contexts /")

    def start(self):
        tap = "tap%d" % self.number
        if not self.disk.exists():
            for files, disk in self.volumes:
                disk.touch()
                run("mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", str(files), str(disk), "4G")
            run("ip", "-n", self.site.lan, "tuntap", "add", tap, "mode", "tap")
            run("ip", "-n", self.site.lan, "link", "set", tap, "master", "lan", "up")
        self.shell, port = socket.socketpair()
        self.unread = b""
        self.site.note(self.name + " starts")
        accelerator = ["-accel", "kvm", "-cpu", "host"] if has_kvm() else ["-accel", "tcg", "-cpu", "Westmere"]
        drives = [word for _, disk in self.volumes for word in ("-drive", "if=virtio,format=raw,cache=unsafe,file=%s" % disk)]
        with port:
            self.qemu = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "ip", "netns", "exec", self.site.lan, "qemu-system-x86_64", *accelerator,
                 "-m", "1024", "-nodefaults", "-no-reboot", "-display", "none", "-serial", "file:%s/console" % self.directory,
                 "-kernel", str(self.kernel), "-initrd", str(self.kernel.with_name("initrd.img-" + self.release)),
                 "-append", " ".join(self.kernel_options), *drives,
                 "-netdev", "tap,id=eth0,script=no,downscript=no,ifname=" + tap,
                 "-device", "virtio-net-pci,netdev=eth0,romfile=,mac=02:00:00:00:01:%02x" % self.number,
                 "-device", "virtio-rng-pci", "-device", "virtio-serial-pci", "-chardev", "socket,id=shell,fd=%d" % port.fileno(),
                 "-device", "virtserialport,chardev=shell,name=shell"],
                stdin=subprocess.DEVNULL, stderr=self.site.transcript, pass_fds=[port.fileno()])

    def boot(self):
        self.start()
        self.wait_until_up()

    def wait_until_up(self):
        self.read_until(rb"@@ready\n", LIMIT)
        wait(self.name + " boots", lambda: self.try_run("systemctl is-system-running --wait")[1].strip() in ("running", "degraded"), LIMIT)

    def read_until(self, pattern, limit):
        """Returns what the shell printed before the pattern, and the match."""
        end = time.monotonic() + limit
        while not (match := re.search(pattern, self.unread)):
            self.shell.settimeout(max(end - time.monotonic(), 0.01))
            try:
                data = self.shell.recv(65536)
            except (TimeoutError, ConnectionError):
                data = b""
            if not data:
                self.cut_power()
                raise SystemExit("%s does not respond; its console shows:\n%s" % (self.name, self.console()[-3000:]))
            self.unread += data
        text, self.unread = self.unread[:match.start()], self.unread[match.end():]
        return text.decode(errors="replace"), match

    def try_run(self, command, limit=LIMIT):
        """The exit status and the output of a command that root runs."""
        # The port can be open only once, so the command gets a pipe for /dev/stdout and /dev/stderr.
        self.shell.sendall(("{ timeout %d sh -c %s </dev/null 2>&1; echo @@$?; } | cat\n" % (limit, shlex.quote(command))).encode())
        text, match = self.read_until(rb"@@(\d+)\n", limit + 30)
        self.site.note("%s: `%s` exited with %d\n%s" % (self.name, command, int(match[1]), text))
        return int(match[1]), text

    def run(self, command, limit=LIMIT):
        code, text = self.try_run(command, limit)
        if code != 0:
            raise SystemExit("%s: `%s` exited with %d:\n%s" % (self.name, command, code, text))
        return text

    def console(self):
        return (self.directory / "console").read_text(errors="replace")

    def shut_down(self):
        self.shell.sendall(b"systemctl poweroff\n")
        wait(self.name + " powers off", lambda: self.qemu.poll() is not None, LIMIT)
        self.cut_power()

    def cut_power(self):
        """Loses the guest's page cache, but no write that has reached the virtual disk."""
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
            self.shell.close()
        self.qemu = None

    def remove(self):
        self.cut_power()
        run("umount", "--lazy", str(self.files))
