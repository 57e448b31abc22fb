"""Installs Kubernetes into an unpacked Debian root, with container images built from the programs themselves.

No registry is needed, so the machines stay offline.
"""
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile

from machines import CHECKOUT, make_root, run

VERSION = "1.34.3"
PACKAGES = ["containerd", "runc", "containernetworking-plugins", "iptables", "nftables", "busybox-static", "procps", "dbus",
            "systemd-resolved", "restic"]

# The image that the scenario's pods run.
WORKLOAD = "localhost/busybox:1"

# The kubelet insists on these values. They are shared with the host, so each machine gets files in their place.
SYSCTLS = {
    "vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000,
}

# What an operator would put into /etc/edgevpn/kubeadm.yaml for machines like these.
OVERRIDES = """\
kind: ClusterConfiguration
etcd:
  local:
    imageTag: {etcd}-0
---
kind: InitConfiguration
nodeRegistration:
  ignorePreflightErrors: [SystemVerification]
---
kind: JoinConfiguration
nodeRegistration:
  ignorePreflightErrors: [SystemVerification]
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
evictionHard: {{nodefs.available: 1%, imagefs.available: 1%}}
imageGCHighThresholdPercent: 100
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {{maxPerCore: 0}}
"""

# Behaves like the unit and drop-in in kubeadm's packages.
KUBELET_UNIT = """\
[Unit]
StartLimitIntervalSec=0

[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
    --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=10

[Install]
WantedBy=multi-user.target
"""

CONTAINERD = """\
version = 2
[plugins."io.containerd.grpc.v1.cri"]
restrict_oom_score_adj = true
sandbox_image = "{pause}"
"""


def prepare_root():
    """Returns a root with containerd, kubeadm and, in /opt/images, archives for `ctr images import`."""
    root = make_root("bookworm", "systemd", *PACKAGES)
    if (root / "opt/images").exists():
        return root
    programs = kubernetes_programs()
    for name in ("kubeadm", "kubelet", "kubectl"):
        shutil.copy(programs / name, root / "usr/bin")
    # Debian 12's etcd is too old for Kubernetes.
    etcd_root = make_root("trixie")
    etcd = re.search(r"\d[\d.]+", output("chroot", etcd_root, "etcd", "--version"))[0]
    write(root, "etc/edgevpn/kubeadm.yaml", OVERRIDES.format(etcd=etcd))
    listed = output(programs / "kubeadm", "config", "images", "list", "--kubernetes-version", VERSION).split()
    names = {name.split("/")[-1].split(":")[0]: name for name in listed}
    names["etcd"] = "%s:%s-0" % (names["etcd"].split(":")[0], etcd)

    write(root, "etc/containerd/config.toml", CONTAINERD.format(pause=names["pause"]))
    write(root, "etc/sysctl.d/kubernetes.conf", "net.ipv4.ip_forward = 1\n")
    write(root, "lib/systemd/system/kubelet.service", KUBELET_UNIT)
    for path, value in SYSCTLS.items():
        write(root, "opt/sysctl/" + path, "%d\n" % value)
    mounts = "".join("ExecStart=mount --bind /opt/sysctl/%s /proc/sys/%s\n" % (path, path) for path in SYSCTLS)
    write(root, "lib/systemd/system/sandbox.service",
          "[Unit]\nBefore=containerd.service edgevpn-swift.service\n[Service]\nType=oneshot\n" + mounts
          + "ExecStart=ln -s /dev/null /dev/kmsg\n[Install]\nWantedBy=multi-user.target\n")
    run("systemctl", "--quiet", "--root", str(root), "enable", "kubelet", "sandbox")
    run("systemctl", "--quiet", "--root", str(root), "mask", "etcd")
    run("systemctl", "--quiet", "--root", str(root), "disable", "systemd-resolved")
    (root / "etc/resolv.conf").unlink(missing_ok=True)

    images = root / "opt/images.new"
    images.mkdir(exist_ok=True)
    busybox = {"bin/busybox": root / "bin/busybox"}
    build(images / "busybox.tar", [names["pause"], WORKLOAD], busybox, ["busybox", "sleep", "2000000000"])
    tools = {path: etcd_root / path for path in ("usr/bin/etcdctl", "usr/bin/etcdutl")}
    build(images / "etcd.tar", [names["etcd"]], {**with_libraries(etcd_root, "/usr/bin/etcd"), **tools})
    loader = with_libraries(root, "/usr/bin/true")
    for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler"):
        build(images / (name + ".tar"), [names[name]], {**loader, "usr/bin/" + name: programs / name})
    build(images / "coredns.tar", [names["coredns"]], {**loader, "coredns": programs / "coredns"}, entrypoint=["/coredns"])
    build(images / "kube-proxy.tar", [names["kube-proxy"]],
          {**loader, **iptables(root), "usr/local/bin/kube-proxy": programs / "kube-proxy"})
    images.rename(root / "opt/images")
    return root


def kubernetes_programs():
    """The directory with Kubernetes' programs and CoreDNS: $KUBERNETES_BIN, or an installation from conda-forge."""
    if "KUBERNETES_BIN" in os.environ:
        return pathlib.Path(os.environ["KUBERNETES_BIN"])
    if not shutil.which("micromamba"):
        raise SystemExit("install micromamba, or set KUBERNETES_BIN to a directory with Kubernetes' programs and coredns")
    prefix = CHECKOUT / ".build/kubernetes"
    run("micromamba", "create", "--quiet", "--yes", "--prefix", str(prefix), "--channel", "conda-forge",
        "kubernetes-server=" + VERSION, "kubernetes-client=" + VERSION, "coredns")
    return prefix / "bin"


def build_traefik(archive, root):
    """Writes an image with conda-forge's Traefik, and returns its name."""
    prefix, name = CHECKOUT / ".build/traefik", "localhost/traefik:1"
    if not (prefix / "bin/traefik").exists():
        run("micromamba", "create", "--quiet", "--yes", "--prefix", str(prefix), "--channel", "conda-forge", "traefik")
    libraries = {"lib/" + path.name: path for library in ("libpthread.so.0", "libresolv.so.2", "libdl.so.2")
                 for path in root.glob("usr/lib/*/" + library)}
    build(archive, [name], {**with_libraries(root, "/usr/bin/true"), **libraries, "traefik": prefix / "bin/traefik"})
    return name


def with_libraries(root, program):
    """A program of `root` and its shared libraries, by their paths in an image."""
    libraries = subprocess.run(["chroot", root, "ldd", program], capture_output=True, text=True, check=False).stdout
    paths = [program, *re.findall(r"(/\S+) \(0x", libraries)]
    return {path[1:]: root / output("chroot", root, "realpath", path).strip()[1:] for path in paths}


def iptables(root):
    files = with_libraries(root, "/usr/sbin/xtables-nft-multi")
    for name in ("iptables", "iptables-save", "iptables-restore", "ip6tables", "ip6tables-save", "ip6tables-restore"):
        files["usr/sbin/" + name] = files["usr/sbin/xtables-nft-multi"]
    for library in [*root.glob("usr/lib/*/xtables/*.so"), *root.glob("usr/lib/*/libm.so.6"), root / "etc/protocols"]:
        if library.exists():
            files[str(library.relative_to(root))] = library
    return files


def build(archive, tags, files, command=None, entrypoint=None):
    """Writes an image with one layer in the format of `docker save`."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        for path, source in files.items():
            add(tar, path, source.read_bytes())
    config = {
        "os": "linux", "architecture": output("dpkg", "--print-architecture").strip(),
        "config": {"Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin"], "Cmd": command, "Entrypoint": entrypoint},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer.getbuffer()).hexdigest()]},
    }
    with tarfile.open(archive, "w") as tar:
        add(tar, "layer.tar", layer.getvalue())
        add(tar, "config.json", json.dumps(config).encode())
        add(tar, "manifest.json", json.dumps([{"Config": "config.json", "RepoTags": tags, "Layers": ["layer.tar"]}]).encode())


def add(tar, path, content):
    entry = tarfile.TarInfo(path)
    entry.size, entry.mode = len(content), 0o755
    tar.addfile(entry, io.BytesIO(content))


def write(root, path, text):
    (root / path).parent.mkdir(parents=True, exist_ok=True)
    (root / path).write_text(text)


def output(*words):
    return subprocess.check_output(words, text=True)
