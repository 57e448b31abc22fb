import Glibc
import LinuxIO

/// The programs that configure this machine's network, and may write its resolv.conf.
package struct NetworkClients: Hashable, Sendable {
    /// The names of those that run in this network namespace.
    package var running: Set<String> = []
    /// Those that are installed, can be diverted, and are not configured to leave resolv.conf alone.
    package var divertible: Set<ResolvConfWriter> = []
    /// Whether ifupdown starts a DHCP client at boot. With `allow-hotplug`, the node may start first.
    package var startsDHCP: Bool = false

    package init() {}

    /// Whether a lease may still bring the first DNS server.
    var expectsLease: Bool { startsDHCP || !running.isEmpty }

    /// Returns the program to divert. It must also run after the next boot, to repair resolv.conf.
    ///
    /// - Parameter mayBeExpected: whether a client counts that ifupdown has not started yet.
    package func writer(of file: ResolvConf, mayBeExpected: Bool) -> ResolvConfWriter? {
        guard file.path == ResolvConf.path else { return nil }
        // A DHCP client may then be NetworkManager's child, which runs no hooks.
        if running.contains(ResolvConfWriter.networkManager.rawValue) {
            let isOwner = file.owner == .networkManager && divertible.contains(.networkManager)
            return isOwner ? .networkManager : nil
        }
        guard file.owner == .nobody else { return nil }
        let isSigned = file.origin?.contains("dhcpcd") == true
        let order: [ResolvConfWriter] = isSigned ? [.dhcpcd, .dhclient] : [.dhclient, .dhcpcd]
        let clients = order.filter(divertible.contains)
        return clients.first { running.contains($0.rawValue) }
            ?? (mayBeExpected && startsDHCP && running.isEmpty ? clients.first : nil)
    }

    /// Whether files in the format of interfaces(5) bring up an interface with DHCP at boot.
    package static func startsDHCP(interfaces text: String) -> Bool {
        let lines = text.split(whereSeparator: \.isNewline).map {
            $0.split(whereSeparator: \.isWhitespace)
        }
        let started = lines.filter { ["auto", "allow-auto", "allow-hotplug"].contains($0.first) }
            .flatMap { $0.dropFirst() }
        return lines.contains {
            $0.count >= 4 && $0[0] == "iface" && $0[3] == "dhcp" && started.contains($0[1])
        }
    }

    /// Whether the output of `NetworkManager --print-config` lets it write resolv.conf.
    package static func writesResolvConf(networkManagerConfig text: String) -> Bool {
        let exclusions: Set<Substring> = ["dns=none", "rc-manager=unmanaged", "rc-manager=none"]
        return exclusions.isDisjoint(with: text.split(whereSeparator: \.isNewline))
    }
}

extension NetworkClients {
    private static let names: Set<String> = [
        "dhclient", "dhcpcd", "udhcpc", "udhcpc6", "connmand", "wickedd", "pppd", "NetworkManager",
    ]

    /// - Parameter isMachine: whether this process has the network that the files in /etc configure.
    static func observe(isMachine: Bool) -> NetworkClients {
        var found = NetworkClients()
        found.running = observeProcesses()
        let directory = "/etc/network/interfaces.d"
        let files =
            ["/etc/network/interfaces"]
            + SystemFile.names(in: directory).map { "\(directory)/\($0)" }
        let interfaces = files.compactMap { SystemFile.text($0) }.joined(separator: "\n")
        found.startsDHCP =
            isMachine && ChildCommand.find("ifup") != nil && startsDHCP(interfaces: interfaces)
        guard access(ResolvConf.path, W_OK) == 0 else { return found }
        found.divertible = Set(ResolvConfWriter.allCases.filter(found.isDivertible))
        return found
    }

    private func isDivertible(_ writer: ResolvConfWriter) -> Bool {
        if let script = writer.script {
            return script.paths.contains { SystemFile.text($0)?.contains(script.call) == true }
        }
        guard running.contains(writer.rawValue),
            let config = ChildCommand.output(
                of: [writer.rawValue, "--print-config"], limit: 65_536)
        else { return false }
        return Self.writesResolvConf(networkManagerConfig: config)
    }

    private static func observeProcesses() -> Set<String> {
        let network = SystemFile.linkTarget("/proc/self/ns/net")
        let found = SystemFile.names(in: "/proc").filter { $0.allSatisfy(\.isNumber) }.compactMap {
            let text = SystemFile.text("/proc/\($0)/comm")
            guard let name = text?.split(separator: "\n").first.map(String.init),
                names.contains(name), SystemFile.linkTarget("/proc/\($0)/ns/net") == network
            else { return String?.none }
            return name
        }
        return Set(found)
    }
}
