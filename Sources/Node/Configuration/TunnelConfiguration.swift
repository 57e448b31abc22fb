import Cryptography
import MeshBase
import NetAddress

/// A plain WireGuard tunnel: what `edgevpn-swift tunnel` runs, without mesh, ledger or state.
package struct TunnelConfiguration: Sendable {
    /// Zeros where a command of ``TunnelHooks/postUp`` sets the key by `wg set`.
    package var privateKey: StaticPrivateKey
    /// 0 lets the kernel choose.
    package var listenPort: UInt16
    /// SO_MARK of the encrypted packets, 0 for none.
    package var firewallMark: UInt32
    /// Addresses of the interface.
    package var addresses: [TunnelAddress]
    /// Largest inner packet in bytes; `nil` follows the routes to the peers.
    package var mtu: Int?
    package var routing: TunnelRouting
    /// Name servers for the machine, and domains that names without dots are looked for in.
    package var nameServers: [IPAddress]
    package var searchDomains: [String]
    package var hooks: TunnelHooks
    package var peers: [TunnelPeerSettings]

    package var hasPrivateKey: Bool { privateKey.publicKey != Self.noPrivateKey.publicKey }
    static let noPrivateKey = StaticPrivateKey(SecretBytes(.zero))

    /// What an Ethernet path carries inside WireGuard over IPv6.
    package static let usualMTU = 1420
    /// What the packet threads have tables for.
    package static let peerLimit = 4096
}

/// `Table` of wg-quick(8): where blocks of peers are routed.
package enum TunnelRouting: Hashable, Sendable {
    case automatic, off
    case table(UInt32)
}

/// Lines for a shell around the life of the interface, whose name stands for `%i`.
package struct TunnelHooks: Hashable, Sendable {
    package var preUp: [String] = []
    package var postUp: [String] = []
    package var preDown: [String] = []
    package var postDown: [String] = []
}

/// An address with the length of its on-link block.
package struct TunnelAddress: Hashable, Sendable, CustomStringConvertible {
    package var ip: IPAddress
    /// 0...32 for IPv4, 0...128 for IPv6.
    package var prefixLength: Int

    package var description: String { "\(ip)/\(prefixLength)" }
}

/// One `[Peer]`.
package struct TunnelPeerSettings: Sendable {
    package var publicKey: StaticPublicKey
    package var presharedKey: SecretBytes?
    /// Inner addresses sent to this peer and accepted from it.
    package var allowedIPs: [IPPrefix]
    package var endpoint: TunnelEndpoint?
    package var persistentKeepalive: Duration?

    init(publicKey: StaticPublicKey, allowedIPs: [IPPrefix]) {
        self.publicKey = publicKey
        self.allowedIPs = allowedIPs
    }
}

/// Where a peer is reached: an address, or a name that is looked up until it has one.
package struct TunnelEndpoint: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    /// - Parameters:
    ///   - text: `HOST`, `HOST:PORT` or `[ADDRESS]:PORT`.
    ///   - port: for a text that names none; 0 asks for one.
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

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

extension TunnelConfiguration {
    /// The largest file that is read, in bytes: room for ``peerLimit`` peers.
    package static let sizeLimit = 2 << 20

    /// Reads a configuration in the format of wg(8) and wg-quick(8).
    ///
    /// - Parameters:
    ///   - bytes: the file's content.
    ///   - path: its name, for the problems.
    /// - Throws: every problem of the file, by line. Secrets are never quoted.
    package init(parsing bytes: [UInt8], path: String) throws(ConfigProblems) {
        var parser = TunnelConfigurationParser(path: path)
        guard bytes.count <= TunnelConfiguration.sizeLimit else {
            throw ConfigProblems([
                ConfigProblem(
                    path: path, message: "the file is larger than 2 MiB",
                    fix: "specify a WireGuard configuration file")
            ])
        }
        let text = savedText(bytes)
        for (index, line) in text.split(separator: 10, omittingEmptySubsequences: false)
            .enumerated()
        {
            parser.read(line, number: index + 1)
        }
        self = try parser.finish()
    }
}
