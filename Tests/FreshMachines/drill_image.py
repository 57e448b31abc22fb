"""The disk image of the drill's machines: Debian with the package, a test service, and a local apt mirror."""
import hashlib
import shutil
import subprocess

from machines import PATH, make_root, run

SERVICE_PORT = 8080
# Several full packets, so that a wrong MTU fails too.
RESPONSE_SIZE = 20000

SERVICE = f"""#!/usr/bin/python3 -IS
import contextlib, socket
server = socket.create_server(("", {SERVICE_PORT}))
while True:
    with contextlib.suppress(OSError), server.accept()[0] as client:
        client.sendall(bytes({RESPONSE_SIZE}))
"""
UNIT = "[Service]\nExecStart=/usr/local/bin/test-service\n[Install]\nWantedBy=multi-user.target\n"


def make_image(package, directory):
    """Installs the package once, because unpacking it on every machine would take most of the drill's CPU time."""
    image = directory / "image"
    run("cp", "-a", str(make_root("bookworm", "systemd", "dbus", "procps", "sudo", "nftables", "ufw")), str(image))
    shutil.copy(package, image / "srv/edgevpn-swift.deb")
    (image / "usr/local/bin/test-service").write_text(SERVICE)
    (image / "etc/systemd/system/test-service.service").write_text(UNIT)
    make_mirror(image)
    # Debian's own etcd is idle in all but a few mishaps, which start it.
    script = """apt-get update; apt-get clean; dpkg -i /srv/edgevpn-swift.deb
                chmod +x /usr/local/bin/test-service; systemctl enable test-service; systemctl disable etcd"""
    done = subprocess.run(["chroot", image, "sh", "-ec", script], env={"PATH": PATH}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode != 0:
        raise SystemExit(f"cannot install {package}:\n{done.stdout}")
    return image


def make_mirror(image):
    """Lets `apt install` work without a network, for the packages that `doctor` may ask for."""
    mirror = image / "srv/mirror"
    mirror.mkdir()
    entries = []
    for pattern in ("etcd-*.deb", "nftables_*.deb"):
        for package in (image / "var/cache/apt/archives").glob(pattern):
            content = package.read_bytes()
            (mirror / package.name).write_bytes(content)
            entries.append(subprocess.check_output(["dpkg-deb", "--field", package], text=True)
                           + f"Filename: ./{package.name}\nSize: {len(content)}\n"
                           + f"SHA256: {hashlib.sha256(content).hexdigest()}\n")
    (mirror / "Packages").write_text("\n".join(entries))
    (image / "etc/apt/sources.list").write_text("deb [trusted=yes] file:/srv/mirror ./\n")
