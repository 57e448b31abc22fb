import Operations

/// A WireGuard configuration for standard clients.
package struct GuestConfiguration {
    private let access: GuestAccessModel
    private let endpoint: String

    /// Works on every path, and the apps do not choose a larger MTU by default.
    private static let mtu = 1_280
    /// In seconds. NATs expire idle flows after 30 seconds or more.
    private static let keepalive = 25

    package init(_ access: GuestAccessModel, endpoint: String) {
        self.access = access
        self.endpoint = endpoint
    }

    /// Returns the configuration file, with descriptive comments.
    package func text(privateKey: String) -> String {
        "# \(access.guest.name) in the mesh \(access.zone), via \(access.member)\n"
            + exitComment + "[Interface]\n"
            + lines(interface(privateKey), separator: " = ") + "\n" + peerSection + "\n"
    }

    /// Returns the shortest equivalent text, for a QR code.
    func shortText(privateKey: String) -> String {
        "[Interface]\n" + lines(interface(privateKey), separator: "=") + "[Peer]\n"
            + lines(peer, separator: "=")
    }

    /// A comment line for a guest that may use an exit node; empty for other guests.
    package var exitComment: String {
        guard access.guest.allowExit == true else { return "" }
        return access.usesExit == true
            ? "# exit allowed: Internet traffic goes through \(access.member)\n"
            : "# exit allowed, but \(access.member) is not an exit node: Internet traffic bypasses the tunnel\n"
    }

    package var peerSection: String { "[Peer]\n" + lines(peer, separator: " = ").dropLast() }

    private func interface(_ privateKey: String) -> [(String, [String])] {
        let addresses =
            [access.guest.ipv4.map { "\($0)/32" }, "\(access.guest.ipv6)/128"].compactMap { $0 }
        let names = access.nameServers.isEmpty ? [] : access.nameServers + [access.zone]
        return [
            ("PrivateKey", [privateKey]), ("Address", addresses), ("DNS", names),
            ("MTU", ["\(GuestConfiguration.mtu)"]),
        ]
    }

    private var peer: [(String, [String])] {
        [
            ("PublicKey", [access.publicKey]), ("AllowedIPs", access.networks),
            ("Endpoint", [endpoint]), ("PersistentKeepalive", ["\(GuestConfiguration.keepalive)"]),
        ]
    }

    private func lines(_ settings: [(String, [String])], separator: String) -> String {
        let comma = separator == "=" ? "," : ", "
        return settings.filter { !$0.1.isEmpty }
            .map { "\($0.0)\(separator)\($0.1.joined(separator: comma))\n" }.joined()
    }
}
