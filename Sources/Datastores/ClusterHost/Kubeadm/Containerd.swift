import Glibc
import LinuxIO
import MeshBase

/// The settings of containerd that distributions' packages choose differently from kubeadm.
package struct Containerd {
    /// The first value of each key, without its section.
    private var values: [Substring: [String]] = [:]

    private static let plugins: [String] = ["bridge", "host-local", "loopback", "portmap"]
    private static let usualDirectories: [String] = [
        "/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni",
    ]

    /// - Parameter text: the output of `containerd config dump`.
    package init(_ text: String) {
        for line in text.split(separator: "\n") {
            let words = line.split { " =,[]'\"".contains($0) }
            guard line.contains(" = "), let key = words.first, values[key] == nil else { continue }
            values[key] = words.dropFirst().map(String.init)
        }
    }

    /// `nil` if containerd does not show its settings. kubeadm's own checks then apply.
    static var installed: Containerd? {
        (try? run("containerd", "config", "dump")).map(Containerd.init)
    }

    /// Whether the kubelet needs to be configured to match. containerd 2 reports its driver itself.
    package var needsCgroupfs: Bool {
        values["version"] == ["2"] && values["SystemdCgroup"] != ["true"]
    }

    /// Makes sure that containerd can run pods, and links the CNI plugins to where it looks for them.
    package func prepare(searching directories: [String]? = nil) throws(HostFailure) {
        let file = "/etc/containerd/config.toml"
        guard !values["disabled_plugins", default: []].contains(where: { $0.hasSuffix("cri") })
        else {
            throw HostFailure(
                "containerd's CRI plugin is off; remove it from disabled_plugins in \(file), and restart containerd"
            )
        }
        let configured = values["bin_dir", default: []] + values["bin_dirs", default: []]
        guard let target = configured.first else { return }
        for name in Self.plugins where ChildCommand.find(name, in: configured) == nil {
            guard let source = ChildCommand.find(name, in: directories ?? Self.usualDirectories)
            else {
                throw HostFailure(
                    "the CNI plugin \(name) is not in \(target); install containernetworking-plugins"
                )
            }
            try? makeDirectories(target)
            guard symlink(source, "\(target)/\(name)") == 0 else {
                throw HostFailure(
                    "containerd looks for CNI plugins in \(target); set bin_dir to \(source.parentPath) "
                        + "in \(file), and restart containerd")
            }
        }
    }

    static func images() throws(HostFailure) -> Set<Substring> {
        Set(
            try run("ctr", "--namespace=k8s.io", "images", "list", "--quiet").split(separator: "\n")
        )
    }

    /// Calls `body` with a directory that shows the image's files.
    static func withFiles(ofImage image: String, _ body: (String) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        let root = "/run/edgevpn-image"
        let unmount = {
            _ = try? run("ctr", "--namespace=k8s.io", "images", "unmount", "--rm", root)
        }
        try makeDirectories(root)
        // A crash may have left the mount.
        unmount()
        defer {
            unmount()
            rmdir(root)
        }
        _ = try run("ctr", "--namespace=k8s.io", "images", "mount", image, root)
        try body(root)
    }

    private static func run(_ program: String, _ arguments: String...) throws(HostFailure) -> String
    {
        try runProgram(program, arguments, limit: 60_000).require("\(program) failed")
    }
}
