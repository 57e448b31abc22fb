import ClusterHost
import Glibc
import ProcessSupport

/// The K3s binary and container images, for air-gapped machines.
package struct K3sFiles {
    var k3s: String?
    var k3sImages: [String]

    package init(k3s: String? = nil, k3sImages: [String] = []) {
        self.k3s = k3s
        self.k3sImages = k3sImages
    }

    /// A source file and its destination.
    struct Copy {
        var file: String
        var path: String
        var mode: mode_t
    }

    /// - Parameter dataDirectory: the K3s data directory; `nil` for the default.
    func copies(dataDirectory: String?) -> [Copy] {
        let images = (dataDirectory ?? K3sSettings.defaultDataDirectory) + "/agent/images"
        let program = k3s.map { Copy(file: $0, path: "/usr/local/bin/k3s", mode: 0o755) }
        return (program.map { [$0] } ?? [])
            + k3sImages.map { file in
                let name = file.split(separator: "/").last ?? ""
                return Copy(file: file, path: "\(images)/\(name)", mode: 0o644)
            }
    }

    /// The archive types that K3s imports from its images directory.
    private static let imageExtensions = [
        ".tar", ".tar.gz", ".tgz", ".tar.zst", ".tzst", ".tar.lz4", ".tar.bz2", ".tbz",
    ]

    /// - Throws: if K3s cannot use a file on this machine.
    package func check() throws(CommandFailure) {
        if let k3s {
            let start = try K3sFiles.start(of: k3s, option: "--k3s")
            let own = try K3sFiles.start(of: "/proc/self/exe", option: "--k3s")
            // Compare ELF's e_machine with this binary's. A script runs on any architecture.
            let isOwnKind = start.starts(with: own.prefix(4)) && start[18..<20] == own[18..<20]
            guard isOwnKind || start.starts(with: Array("#!".utf8)) else {
                throw .usageError(
                    "--k3s", "\(k3s) is not an executable for this machine's architecture",
                    fix: "download the K3s binary for this architecture")
            }
        }
        for file in k3sImages {
            _ = try K3sFiles.start(of: file, option: "--k3s-images")
            guard K3sFiles.imageExtensions.contains(where: file.hasSuffix)
            else {
                throw .usageError(
                    "--k3s-images",
                    "K3s ignores \(file) without an archive extension such as .tar.zst",
                    fix: "use the file name from the K3s release")
            }
        }
    }

    private static func start(of path: String, option: String) throws(CommandFailure) -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else {
            throw .usageError(
                option, "cannot read \(path): \(String(cString: strerror(errno)))",
                fix: "specify a readable file")
        }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 64)
        guard read(file, &bytes, bytes.count) == bytes.count else {
            throw .usageError(
                option, "\(path) is truncated or is not a file", fix: "download it again")
        }
        return bytes
    }
}
