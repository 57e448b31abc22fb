import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// What a node sees around the machine's resolver. It decides whether the node may join it although
/// nobody said so: only where nothing is lost by that.
package struct ResolverEnvironment: Hashable, Sendable {
    package enum View: Hashable, Sendable {
        /// This node and the machine's programs read the same resolv.conf and use the same network.
        case machine
        /// This node has a network of its own and reads the resolv.conf of programs in another one.
        case foreign
        /// This node sees a resolv.conf that the machine's programs do not.
        case own
        /// This node has a network and a resolv.conf of its own, and may share all other files.
        case apart
    }

    package var view = View.machine
    package var isRoot = true
    /// Whether the host booted less than a minute ago, so that ``clients`` may still start.
    package var isBooting = false
    package var addresses: Set<IPAddress> = []
    package var clients: NetworkClients = NetworkClients()
    /// Running DHCP clients that write into resolv.conf, which a mount does not prevent. Others
    /// rename a file over it.
    package var inPlaceWriters: [String] = []
    /// Proxmox VE copies the host's DNS servers into containers, which it bridges to the LAN.
    package var isProxmox: Bool = false

    package init() {}

    /// Why the resolver is left alone, whatever resolv.conf says; `nil` when that may decide.
    package var objection: String? {
        if !isRoot { return "changing it requires root" }
        return view == .foreign ? "resolv.conf is shared with another network namespace" : nil
    }

    /// Why the resolver that `file` describes is left alone; `nil` when it can be joined.
    ///
    /// - Parameter writer: the program that the node diverts, instead of mounting its file.
    package func objection(to file: ResolvConf, diverting writer: ResolvConfWriter? = nil)
        -> IntegrationProblem?
    {
        switch file.owner {
        // They are told, and put the machine's resolver together themselves.
        case .systemdResolved: return nil
        case .resolvconf:
            return view == .apart
                ? .isolated("resolvconf may be shared with another network namespace") : nil
        // Left by this node, or another one's, which is told from it later.
        case .edgevpn: return nil
        case .networkManager, .nobody: break
        }
        if view == .own {
            return .isolated("other processes on this machine see a different resolv.conf")
        }
        // It may get its own upstreams from resolv.conf, and would ask in a circle.
        if let local = file.nameServers.first(where: { $0.isLoopback || addresses.contains($0) }) {
            return .unasked("\(local) is a DNS server on this machine")
        }
        if isProxmox {
            return .unasked(
                "Proxmox copies resolv.conf into containers, which have no route to the node")
        }
        guard file.owner == .nobody else { return nil }
        if file.path != ResolvConf.path {
            return .unasked("resolv.conf is a symlink to \(file.path)")
        }
        let supported = inPlaceWriters + [writer?.rawValue].compactMap { $0 }
        if let origin = file.origin, !supported.contains(where: { origin.contains($0) }) {
            return .unasked("resolv.conf has the comment \"\(origin)\"")
        }
        let others = clients.running.subtracting(
            supported + [ResolvConf.Owner.networkManager.rawValue])
        if let other = others.min() { return .unasked("\(other) manages resolv.conf") }
        return isBooting && clients.startsDHCP && supported.isEmpty ? .booting : nil
    }

    /// Whether a DHCP client writes into resolv.conf. That depends on the distribution's script for
    /// dhclient: those of Debian 12 and Fedora do, and ISC's own renames a new file over it.
    package static func writesInPlace(_ program: String, dhclientScript: String?) -> Bool {
        guard program == "dhclient", let script = dhclientScript else { return program == "dhcpcd" }
        return !script.split(separator: "\n").contains { line in
            line.contains("resolv") && line.split(whereSeparator: \.isWhitespace).contains("mv")
        }
    }
}

extension ResolverEnvironment {
    /// Looks at this process, its machine and the programs that run there.
    package static func observe() -> ResolverEnvironment {
        var found = ResolverEnvironment()
        found.isRoot = geteuid() == 0
        found.view = observeView()
        found.isProxmox = SystemFile.names(in: "/etc").contains("pve")
        let interfaces = try? Netlink().interfaces()
        found.addresses = Set((interfaces ?? []).flatMap { $0.addresses.map(\.ip) })
        found.isBooting = SystemClock.boot() < BootInstant(nanoseconds: 60_000_000_000)
        let script = ChildCommand.find("dhclient-script").flatMap { SystemFile.text($0) }
        found.clients = NetworkClients.observe(isMachine: found.view == .machine)
        found.inPlaceWriters = found.clients.running.sorted().filter {
            writesInPlace($0, dhclientScript: script)
        }
        return found
    }

    private struct Namespaces {
        let network: String?
        let mounts: String?

        init(of process: String) {
            network = SystemFile.linkTarget("/proc/\(process)/ns/net")
            mounts = SystemFile.linkTarget("/proc/\(process)/ns/mnt")
        }
    }

    private static func observeView() -> View {
        let own = Namespaces(of: "self")
        let first = Namespaces(of: "1")
        var ancestors = [first]
        var process = getppid()
        while process > 1, ancestors.count < 64 {
            ancestors.append(Namespaces(of: "\(process)"))
            // proc_pid_stat(5): the name may hold spaces and parentheses.
            let status = SystemFile.text("/proc/\(process)/stat") ?? ""
            let fields = status.split(separator: ")").last?.split(separator: " ") ?? []
            process = fields.count > 1 ? pid_t(fields[1]) ?? 0 : 0
        }
        if ancestors.contains(where: { $0.mounts == own.mounts && $0.network != own.network }) {
            return .foreign
        }
        guard first.mounts != own.mounts else { return .machine }
        return first.network == own.network ? .own : .apart
    }
}
