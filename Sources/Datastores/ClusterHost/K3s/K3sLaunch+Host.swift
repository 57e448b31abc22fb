import ClusterModel
import Glibc
import LinuxIO

extension K3sLaunch {
    private static let usualUnits: [String] = ["k3s", "k3s-agent"]

    /// Returns the services of K3s on this machine, and its processes in this network namespace.
    package static func installed(program: String) -> [K3sLaunch] {
        usualUnits.compactMap(service) + renamedServices
            + processes(of: program).map {
                K3sLaunch(unit: nil, isRunning: true, arguments: $0.arguments)
            }
    }

    /// `INSTALL_K3S_NAME` creates a service `k3s-NAME`. The node never starts one, so it gets no unit.
    private static var renamedServices: [K3sLaunch] {
        let units = directoryEntries("/etc/systemd/system").filter { $0.hasSuffix(".service") }
            .map { String($0.dropLast(".service".count)) }
        return (units + directoryEntries("/etc/init.d"))
            .filter { $0.hasPrefix("k3s-") && !usualUnits.contains($0) }.compactMap(service)
            .filter { $0.arguments.prefix(2).contains(where: ["server", "agent"].contains) }
            .map { service in
                var launch = service
                launch.unit = nil
                return launch
            }
    }

    private static func service(_ unit: String) -> K3sLaunch? {
        systemdUnit(unit) ?? openRCService(unit)
    }

    private static func systemdUnit(_ unit: String) -> K3sLaunch? {
        guard fileExists("/run/systemd/system"), let program = locateProgram("systemctl") else {
            return nil
        }
        let properties = "--property=ExecStart,Environment,EnvironmentFiles,ActiveState"
        let shown = querySystemd([program, "show", properties, unit + ".service"])
        return K3sLaunch(unit: unit, systemdProperties: shown.output) { try? readText($0) }
    }

    /// Kairos sets `command_args` in the environment file, which the service sources last.
    private static func openRCService(_ unit: String) -> K3sLaunch? {
        guard OpenRCFiles.hasService(unit) else { return nil }
        let files = [
            "/etc/conf.d/\(unit)", "/etc/init.d/\(unit)", "/etc/environment",
            OpenRCFiles.environmentFile(unit),
        ]
        return K3sLaunch(unit: unit, openRCScripts: files.compactMap { try? readText($0) })
    }

    /// K3s renames its process after its role, and usually hides the other arguments.
    static func processes(of program: String) -> [(id: pid_t, arguments: [String])] {
        let network = SystemFile.linkTarget("/proc/self/ns/net")
        return directoryEntries("/proc").compactMap { pid_t($0) }.compactMap { id in
            let command = (try? readFile("/proc/\(id)/cmdline")) ?? []
            let words = command.split { $0 == 0 || $0 == 32 }
                .map { String(decoding: $0, as: UTF8.self) }
            guard ["k3s", program.fileName].contains(words.first?.fileName),
                ["server", "agent"].contains(words.dropFirst().first),
                SystemFile.linkTarget("/proc/\(id)/ns/net") == network
            else { return nil }
            return (id, words)
        }
    }
}
