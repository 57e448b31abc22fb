import ClusterModel
import MeshBase

/// The cgroup controllers without which K3s and the kubelet exit (K3s, pkg/cgroups/cgroups_linux.go).
package struct Cgroups {
    /// The file system's root; empty for the running system.
    private let root: String

    package static var installed: Cgroups { Cgroups(root: "") }

    package init(root: String) { self.root = root }

    /// `nil` if nothing is missing, or if no hierarchy is visible.
    package var problem: Diagnostic? {
        let missing = missing
        guard !missing.isEmpty else { return nil }
        // Since Debian 12, the second file is only a note about the first.
        let files = ["/boot/firmware/cmdline.txt", "/boot/cmdline.txt"].map { root + $0 }
        return Diagnostic(
            .cgroupsMissing,
            "Kubernetes cannot start, because the kernel lacks these cgroup controllers: "
                + missing.joined(separator: ", "),
            remedy: Self.remedy(for: missing, bootFile: files.first(where: fileExists)))
    }

    /// Version 1 has a directory for each controller, also in systemd's hybrid layout.
    var isVersion1: Bool {
        let base = root + "/sys/fs/cgroup/"
        return !fileExists(base + "cgroup.controllers") && fileExists(base + "memory")
    }

    private var missing: [String] {
        if let text = try? readText(root + "/sys/fs/cgroup/cgroup.controllers") {
            let present = text.split(whereSeparator: \.isWhitespace).map(String.init)
            return ["cpu", "cpuset", "memory"].filter { !present.contains($0) }
        }
        // In version 1, each line is `ID:CONTROLLERS:PATH`.
        let lines = ((try? readText(root + "/proc/self/cgroup")) ?? "").split(separator: "\n")
        let present = lines.flatMap {
            $0.drop(while: \.isNumber).dropFirst().prefix { $0 != ":" }.split(separator: ",")
        }
        return present.contains("cpu") && !present.contains("memory") ? ["memory"] : []
    }

    private static func remedy(for missing: [String], bootFile: String?) -> Remedy {
        let options = missing.map { "cgroup_enable=\($0)" }.joined(separator: " ")
        let words = missing.contains("memory") ? "cgroup_memory=1 " + options : options
        guard let bootFile else {
            return Remedy(.manual("add \(words) to the kernel command line, and reboot"))
                .or(.manual("use a kernel that has those controllers"))
        }
        // The firmware reads only the first line.
        return Remedy(.shell("sed -i '1s/\\r*$/ \(words)/' \(bootFile.shellQuoted)"))
            .then(.shell("reboot"))
    }
}
