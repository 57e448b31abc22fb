import Configuration
import Daemon
import Glibc
import LinuxIO
import ProcessSupport
import Storage

/// The parts of a report that come from this machine's files and programs.
struct HostSources {
    /// In bytes. Kubernetes can install megabytes of firewall rules.
    private static let sectionLimit: Int = 1 << 18
    private static let logLines: Int = 300
    private static let commands: [[String]] = [
        ["ip", "address", "show"],
        ["ip", "-4", "route", "show", "table", "all"], ["ip", "-4", "rule", "show"],
        ["ip", "-6", "route", "show", "table", "all"], ["ip", "-6", "rule", "show"],
        ["nft", "list", "ruleset"], ["iptables-save"], ["ip6tables-save"],
    ]
    private static let files: [String] = [
        "/etc/resolv.conf", "/proc/sys/net/ipv4/ip_forward",
        "/proc/sys/net/ipv4/conf/all/rp_filter", "/proc/sys/net/ipv6/conf/all/forwarding",
    ]
    /// The datastore's units, by the value of `--cluster`.
    private static let units: [String: [String]] = [
        "k3s": ["k3s", "k3s-agent"], "k0s": ["k0scontroller", "k0sworker"], "kubeadm": ["kubelet"],
    ]

    let options: [NodeOption: [String]]
    let configFiles: [String]

    private func value(_ option: NodeOption) -> String? { options[option]?.last }

    private var stateDirectory: String? {
        try? StateLocation.find(chosen: value(.stateDirectory)).path
    }

    var versions: String {
        let release = Self.read("/etc/os-release").lines.first { $0.hasPrefix("PRETTY_NAME=") }
        return """
            kernel: \(Self.output(of: ["uname", "-srm"]))
            system: \(release?.split(separator: "=", maxSplits: 1).last ?? "unknown")
            user ID: \(geteuid())
            """
    }

    /// This machine's names, and the hosts that its options name.
    var names: [String] {
        let own = machineHostname().split(separator: ".").prefix(1).map(String.init)
        let peers = (options[.peer, default: []] + options[.dhtBootstrap, default: []])
            .compactMap { $0.split(separator: ":").first.map(String.init) }
        let domains = Self.read("/etc/resolv.conf").lines.filter { $0.hasPrefix("search") }
            .flatMap { $0.split(whereSeparator: \.isWhitespace).dropFirst() }
            .map { String($0) }
        return own + peers + domains + [.hostname, .exitNode, .dnsZone].compactMap(value)
    }

    var sections: [(title: String, text: String)] {
        var sections = logs
        if let stateDirectory {
            let crash = Self.lastCrash(in: stateDirectory)
            sections.append(("Last crash", crash ?? "none is recorded in \(stateDirectory)"))
            sections.append(("State directory", Self.output(of: ["ls", "-ln", stateDirectory])))
        }
        sections += Self.commands.map { ($0.joined(separator: " "), Self.output(of: $0)) }
        return sections + Self.files.map { ($0, Self.end(of: $0)) }
    }

    /// These also cover earlier runs of the node.
    private var logs: [(title: String, text: String)] {
        var logs: [(title: String, text: String)] = []
        let units = Self.units[value(.cluster)?.lowercased() ?? ""] ?? []
        if ServiceManager.present == .systemd {
            for unit in [InstalledService.name] + units {
                // Newest first, because long output is cut at its end.
                let journal = Self.output(of: [
                    "journalctl", "--unit=\(unit)", "--lines=\(Self.logLines)", "--reverse",
                    "--output=short-iso", "--no-hostname", "--no-pager",
                ])
                logs.append(
                    ("Journal of \(unit)", journal.lines.reversed().joined(separator: "\n")))
            }
        }
        let supervised = stateDirectory.map { Self.paths(in: "\($0)/cluster", endingIn: ".log") }
        for path in [InstalledService.logFile] + units.map({ "/var/log/\($0).log" })
            + (supervised ?? []) where access(path, F_OK) == 0
        {
            logs.append(("Log file \(path)", Self.end(of: path)))
        }
        return logs
    }

    /// Passes the secrets that a person may have chosen. They can look like any other text.
    func teach(_ redactor: inout Redactor) {
        let k3s = K3sDirectories(
            dataDirectory: value(.k3sDataDirectory), configDirectory: value(.k3sConfigDirectory)
        ).settings
        let secrets =
            [value(.proxyLogin)].compactMap { $0 }
            + Self.paths(in: "\(k3s.dataDirectory)/server", endingIn: "token")
        for path in secrets {
            redactor.learn(secret: Self.read(path).lines.first { !$0.isEmpty } ?? "")
        }
        let directories =
            [k3s.configDirectory, "\(k3s.configDirectory)/config.yaml.d", "/etc/k0s"]
            + (options[.cloudConfig] ?? [])
        let environments = Self.units.values.joined().flatMap {
            ["/etc/systemd/system/\($0).service.env", "/etc/sysconfig/\($0)", "/etc/default/\($0)"]
        }
        for path in configFiles + environments + directories.flatMap({ Self.paths(in: $0) }) {
            redactor.learn(fromSettings: Self.read(path))
        }
        // The shell's PWD is a path, and is skipped as one.
        for (name, value) in ProcessInput.current.environment {
            redactor.learn(fromSettings: "\(name)=\(value)")
        }
    }

    // MARK: - Reading

    private static func paths(in directory: String, endingIn ending: String = "") -> [String] {
        SystemFile.names(in: directory).filter { $0.hasSuffix(ending) }.sorted().prefix(100).map {
            "\(directory)/\($0)"
        }
    }

    /// Empty unless `path` is a readable regular file. A pipe would block.
    private static func read(_ path: String) -> String {
        var file = stat()
        guard stat(path, &file) == 0, file.st_mode & S_IFMT == S_IFREG else { return "" }
        return fileText(path, limit: sectionLimit) ?? ""
    }

    private static func lastCrash(in stateDirectory: String) -> String? {
        let path = "\(stateDirectory)/\(CrashRecord.fileName)"
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        return CrashRecord.lastLocation(in: descriptor)
    }

    /// Returns the last lines of a file.
    private static func end(of path: String) -> String {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return "cannot read it: \(String(cString: strerror(errno)))" }
        defer { close(descriptor) }
        var bytes = makeReadBuffer(count: sectionLimit)
        let start = max(0, lseek(descriptor, 0, SEEK_END) - off_t(sectionLimit))
        let count = max(0, pread(descriptor, &bytes, sectionLimit, start))
        // A partial line could hold a secret without the context that marks it.
        let lines = bytes.prefix(count).split(separator: 10).dropFirst(start > 0 ? 1 : 0)
        return String(
            decoding: Array(lines.suffix(logLines).joined(separator: [10])), as: UTF8.self)
    }

    private static func output(of command: [String]) -> String {
        guard let program = command.first.flatMap({ ChildCommand.find($0) }),
            let result = try? ChildCommand.capture(
                [program] + command.dropFirst(), limit: sectionLimit, timeout: .seconds(10))
        else { return "not installed" }
        var lines = result.output.lines
        if result.timedOut || result.output.utf8.count >= sectionLimit {
            lines = lines.dropLast() + ["(truncated)"]
        }
        return (lines + result.errors.lines).filter { !$0.isEmpty }.joined(separator: "\n")
    }
}
