import ClusterHost
import Configuration
import Glibc
import LinuxIO
import MeshBase
import ProcessSupport
import Storage

/// Writes to disk what the next boot needs to start the node as it runs now.
///
/// People provision a machine, see it run and unplug it. `cp`, `install` and `systemctl enable`
/// leave their files in the page cache for up to 30 s, and a power cut then leaves them empty.
/// syncfs(2) would also wait for everything that a busy machine's workloads have written.
package enum BootFiles {
    /// Bounds the work if an option points to a large directory.
    private static let pathLimit: Int = 1_024

    static func ofConfiguration(_ inputs: SettingsLoader.Inputs) -> [String] {
        let settings = inputs.sources.settings
        let named = [NodeOption.tokenFile, .proxyLogin, .cloudConfig].flatMap {
            settings[$0]?.values ?? []
        }
        // The directory records that a drop-in file was removed.
        return inputs.paths + named + inputs.paths.prefix(1).map(ConfigFile.dropInDirectory)
    }

    /// The installed files, including the token and the hooks, and what starts the service at boot.
    static var ofService: [String] {
        let name = InstalledService.name
        let units = ["/etc", "/usr/lib", "/lib"].flatMap { root in
            [".service", ".service.d", "-guard.service"].map {
                "\(root)/systemd/system/\(name)\($0)"
            }
        }
        return [
            InstalledService.configFile.parentPath, "/proc/self/exe",
            "/etc/systemd/system/multi-user.target.wants/\(name).service",
            "/etc/init.d/\(name)", "/etc/conf.d/\(name)", "/etc/runlevels/default/\(name)",
            "/etc/init.d/\(name)-guard", "/etc/runlevels/boot/\(name)-guard",
        ] + units + StateLocation.markers
    }

    /// The programs and the configuration that an operator installs for a datastore.
    static func ofDatastore(_ config: DaemonOptions) -> [String] {
        let kind = config.clusterKind
        let program = kind.path ?? config.k3sBinary ?? kind.name
        let programs = [program, "etcdctl", "kubelet"].compactMap(locateProgram)
        guard kind == Datastore.k3s.kind else { return programs }
        let units = ["k3s", "k3s-agent"].flatMap { name in
            ["", ".env", ".d"].map { "/etc/systemd/system/\(name).service\($0)" }
        }
        return programs + units + [config.k3sConfigDirectory ?? K3sSettings.defaultConfigDirectory]
    }

    /// Flushes files, and directories with their contents. Errors are ignored, because a file
    /// system that cannot be flushed must not stop the node.
    package static func flush(_ paths: [String]) {
        for path in closure(of: paths) {
            let descriptor = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
            guard descriptor >= 0 else { continue }
            fsync(descriptor)
            close(descriptor)
        }
    }

    /// Returns the regular files and directories at and below `paths`, followed by the directories
    /// that lead to them. Pipes and devices are left out, because opening them has effects.
    package static func closure(of paths: [String]) -> [String] {
        var (queue, found) = (paths[...], [String]())
        var parents: Set<String> = []
        while found.count < pathLimit, let path = queue.popFirst() {
            let real = SystemFile.realPath(path)
            // A symbolic link is stored in its own directory.
            for var directory in [real?.parentPath, SystemFile.realPath(path.parentPath)] {
                while let next = directory, parents.insert(next).inserted {
                    directory = next.parentPath
                }
            }
            guard let real, !found.contains(real),
                let kind = try? LinuxFileSystem().status(of: real)?.kind, kind != .other
            else { continue }
            found.append(real)
            guard kind == .directory else { continue }
            queue += SystemFile.names(in: real).filter { !$0.hasPrefix(".") }.map {
                "\(real)/\($0)"
            }
        }
        return found + parents.subtracting(found).sorted(by: >)
    }
}
