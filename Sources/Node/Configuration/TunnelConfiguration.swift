import Cryptography
import MeshBase
import NetAddress

/// A plain WireGuard tunnel: what `edgevpn-swift tunnel` runs, without mesh, ledger or state.
package struct TunnelConfiguration: Sendable {
    /// All zeros if a ``TunnelHooks/postUp`` command sets the key with `wg set`.
    package var privateKey: StaticPrivateKey
    /// 0 lets the kernel choose.
    package var listenPort: UInt16
    /// SO_MARK of the encrypted packets, 0 for none.
    package var firewallMark: UInt32
    /// Addresses of the interface.
    package var addresses: [InterfaceAddress]
    /// The largest inner packet in bytes; `nil` derives it from the routes to the peers.
    package var mtu: Int?
    package var routing: TunnelRouting
    /// The DNS servers and search domains for the host.
    package var nameServers: [IPAddress]
    package var searchDomains: [String]
    package var hooks: TunnelHooks
    package var peers: [TunnelPeerSettings]

    package var hasPrivateKey: Bool { privateKey.publicKey != Self.noPrivateKey.publicKey }
    static let noPrivateKey = StaticPrivateKey(SecretBytes(.zero))

    /// The inner MTU of WireGuard over IPv6 on an Ethernet path.
    package static let defaultMTU = 1420
    /// The capacity of the packet threads' peer tables.
    package static let peerLimit = 4096
}

/// `Table` in wg-quick(8): the routing table for the peers' allowed IPs.
package enum TunnelRouting: Hashable, Sendable {
    case automatic, off
    case table(UInt32)
}

/// Shell commands that run when the interface goes up or down. `%i` expands to its name.
package struct TunnelHooks: Hashable, Sendable {
    package var preUp: [String] = []
    package var postUp: [String] = []
    package var preDown: [String] = []
    package var postDown: [String] = []
}

/// One `[Peer]`.
package struct TunnelPeerSettings: Sendable {
    package var publicKey: StaticPublicKey
    package var presharedKey: SecretBytes?
    /// Inner addresses sent to this peer and accepted from it.
    package var allowedIPs: [IPPrefix]
    /// A hostname is retried until it resolves.
    package var endpoint: HostAndPort?
    package var persistentKeepalive: Duration?

    init(publicKey: StaticPublicKey, allowedIPs: [IPPrefix]) {
        self.publicKey = publicKey
        self.allowedIPs = allowedIPs
    }
}

extension HostAndPort {
    /// - Parameter text: `HOST`, `HOST:PORT` or `[ADDRESS]:PORT`.
    /// - Parameter port: the default port; 0 requires `text` to have one.
    package init?(_ text: String, port: UInt16) {
        let isAddress = IPAddress(text) != nil
        if !isAddress, let (host, ownPort) = splitHostPort(text), isHost(host) {
            self.init(host: host, port: ownPort)
        } else if port > 0, isAddress || isHost(text) {
            self.init(host: text, port: port)
        } else {
            return nil
        }
    }
}

extension TunnelConfiguration {
    /// The maximum file size in bytes, enough for ``peerLimit`` peers.
    package static let sizeLimit = 2 << 20

    /// Parses a configuration in the format of wg(8) and wg-quick(8).
    ///
    /// - Parameter bytes: the file's content.
    /// - Parameter path: the file's name, for error messages.
    /// - Throws: all errors in the file, by line. Secrets are never quoted.
    package init(parsing bytes: [UInt8], path: String) throws(ConfigErrors) {
        var parser = TunnelConfigurationParser(path: path)
        guard bytes.count <= TunnelConfiguration.sizeLimit else {
            throw ConfigErrors([
                ConfigError(
                    path: path, message: "the file is larger than 2 MiB",
                    fix: "specify a WireGuard configuration file")
            ])
        }
        let text = normalizedText(bytes)
        for (index, line) in text.split(separator: 10, omittingEmptySubsequences: false)
            .enumerated()
        {
            parser.read(line, number: index + 1)
        }
        self = try parser.finish()
    }
}
