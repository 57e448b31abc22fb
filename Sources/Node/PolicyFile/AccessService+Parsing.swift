import AccessPolicy
import Configuration
import MeshBase

extension AccessService {
    /// Parses a service in any case, also as other firewalls write it: `22/tcp`, `tcp:22`, `any`.
    /// `53`, `any/53` and `tcp+udp/53` are one port for both protocols.
    package static func services(parsing text: String) throws(ConfigError) -> [AccessService] {
        var parts = text.lowercased().split(omittingEmptySubsequences: false) { "/: ".contains($0) }
            .map { ["*", "any"].contains($0) ? "all" : String($0) }
        if isPortRange(text) { parts.insert("all", at: 0) }
        if parts.count == 2, isPortRange(parts[0]) { parts.reverse() }
        if parts.count == 2, parts[1] == "all" { parts.removeLast() }
        let isBoth =
            ["tcp+udp", "udp+tcp"].contains(parts[0]) || parts[0] == "all" && parts.count == 2
        let services = (isBoth ? ["tcp", "udp"] : [parts[0]]).compactMap {
            AccessService(([$0] + parts.dropFirst()).joined(separator: "/"))
        }
        guard services.isEmpty else { return services }
        throw ConfigError(
            path: "", message: "\(shown(text)) is not a service",
            fix:
                "use tcp/PORT, udp/FIRST-LAST, tcp+udp/PORT, tcp, udp, ping, icmp, ip/NUMBER or all, "
                + "with ports from 1 to 65535")
    }

    /// Whether `text` has the form `80` or `80-90`.
    static func isPortRange(_ text: String) -> Bool {
        text.first?.isNumber == true && text.utf8.allSatisfy("0123456789-".utf8.contains)
    }

    /// Parses one service.
    package init(parsing text: String) throws(ConfigError) {
        let services = try Self.services(parsing: text)
        guard services.count == 1, let service = services.first else {
            throw ConfigError(
                path: "", message: "\(shown(text)) has no single protocol",
                fix: "use " + services.map(\.description).joined(separator: " or "))
        }
        self = service
    }
}
