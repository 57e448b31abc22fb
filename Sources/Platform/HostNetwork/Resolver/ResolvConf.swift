import LinuxIO
import NetAddress

/// A resolv.conf (resolv.conf(5)), and who looks after it.
package struct ResolvConf: Hashable, Sendable {
    package let text: String
    /// The addresses of the `nameserver` lines, in their order.
    package var nameServers: [IPAddress] = []
    /// The interfaces behind link-local ones, as in `fe80::1%eth0`.
    package var scopes: [IPAddress: String] = [:]
    /// The last `search` or `domain` line.
    package var search: [String] = []
    /// All words of the `options` lines.
    package var options: [String] = []
    package var owner: Owner
    /// Behind all symbolic links.
    package var path: String
    /// The comment that names the program which wrote it.
    package var origin: String?

    package enum Owner: String, Codable, Hashable, Sendable {
        case systemdResolved = "systemd-resolved"
        case resolvconf
        case networkManager = "NetworkManager"
        case edgevpn
        /// An ordinary file, which an administrator or a DHCP client writes.
        case nobody
    }

    package static let path = "/etc/resolv.conf"
    /// systemd-resolved's list of upstream servers. Programs that read it bypass systemd-resolved.
    package static let uplinkPath: String = "/run/systemd/resolve/resolv.conf"
    static let networkManagerDirectory: String = "/run/NetworkManager"
    /// What the current networks announce. NetworkManager also writes it if it cannot replace ``path``.
    package static let networkManagerPath: String = "\(networkManagerDirectory)/no-stub-resolv.conf"
    /// glibc and musl read this many servers.
    package static let serverLimit = 3
    private static let tcpOption: String = "use-vc"
    /// The first words of the first line of files that this program writes.
    static let marker = "# edgevpn-swift"

    /// The second line of the node's file.
    static func note(diverting writer: ResolvConfWriter?) -> String {
        guard let writer else {
            return "# This file is mounted over the host's resolv.conf while the node runs."
        }
        return "# While the node runs, \(writer.rawValue) writes \(writer.outputFile) instead."
    }

    /// The text without the lines that list `servers`.
    func text(without servers: [IPAddress]) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false).filter {
            !ResolvConf(String($0), realPath: path).nameServers.contains(where: servers.contains)
        }.joined(separator: "\n")
    }

    /// The file that programs see now; `nil` when there is none.
    static var current: ResolvConf? {
        guard let real = SystemFile.realPath(path) else { return nil }
        return SystemFile.text(real).map { ResolvConf($0, realPath: real) }
    }

    /// - Parameter realPath: the path behind all symbolic links.
    package init(_ text: String, realPath: String) {
        self.text = text
        owner = ResolvConf.owner(text, realPath)
        path = realPath
        origin = text.split(whereSeparator: \.isNewline).first {
            $0.hasPrefix("#") && $0.lowercased().contains("generated")
        }.map(String.init)
        for line in text.split(whereSeparator: \.isNewline) {
            let words = line.split(whereSeparator: \.isWhitespace).map(String.init)
            guard words.count >= 2 else { continue }
            switch words[0] {
            case "nameserver":
                let parts = words[1].split(separator: "%", maxSplits: 1).map(String.init)
                guard let ip = parts.first.flatMap({ IPAddress($0) }) else { continue }
                nameServers.append(ip)
                if parts.count == 2 { scopes[ip] = parts[1] }
            case "search": search = Array(words.dropFirst())
            case "domain": search = [words[1]]
            case "options": options += words.dropFirst()
            default: break
            }
        }
    }

    /// Whether the C library queries the servers over TCP, as on a network that drops DNS over UDP.
    package var usesTCP: Bool { options.contains(Self.tcpOption) }

    /// Whether resolv.conf is a link to a file that its manager must be able to replace. The node then
    /// covers the link, and keeps reading that file.
    var isLinkCovered: Bool { path == Self.uplinkPath || path != Self.path && owner == .resolvconf }

    private static func owner(_ text: String, _ realPath: String) -> Owner {
        if text.hasPrefix(marker) { return .edgevpn }
        if realPath.hasPrefix("/run/systemd/resolve/") { return .systemdResolved }
        if realPath.hasPrefix("/run/resolvconf/") { return .resolvconf }
        if realPath.hasPrefix("/run/NetworkManager/") { return .networkManager }
        let comments = text.split(whereSeparator: \.isNewline).filter { $0.hasPrefix("#") }
            .joined(separator: "\n")
        if comments.contains("NetworkManager") { return .networkManager }
        if comments.contains("systemd-resolved") { return .systemdResolved }
        if comments.contains("resolvconf") { return .resolvconf }
        // Its stub, in a file that somebody wrote.
        return text.contains("nameserver 127.0.0.53") ? .systemdResolved : .nobody
    }

    /// The file that points at `servers` and keeps this one's search domains and options.
    ///
    /// - Parameter listsUpstreams: keeps this file's servers too, after the three lines that C libraries
    ///   read. dnsmasq reads all lines but ignores local addresses, and would have no upstream left.
    func asking(_ servers: [IPAddress], zones: [String], header: String, listsUpstreams: Bool)
        -> String
    {
        var lines = [
            header,
            "search "
                + (zones + search.filter { !zones.contains($0) && $0 != "." })
                .joined(separator: " "),
        ]
        let own = listsUpstreams ? servers + servers + servers : servers
        lines += own.prefix(Self.serverLimit).map { "nameserver \($0)" }
        if listsUpstreams {
            lines.append("# For dnsmasq. The C library reads only the first three servers.")
            lines += nameServers.map { ip in
                "nameserver \(ip)" + (scopes[ip].map { "%\($0)" } ?? "")
            }
        }
        // The node may serve only UDP. It applies this option to its own queries instead.
        let kept = options.filter { $0 != Self.tcpOption }
        if !kept.isEmpty { lines.append("options \(kept.joined(separator: " "))") }
        return lines.joined(separator: "\n") + "\n"
    }
}
