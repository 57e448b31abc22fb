import Cryptography
import Logging
import MeshNode
import NetAddress

/// Everything that `up` was told, checked as a whole. ``NodeOption`` has what sets it.
@dynamicMemberLookup
package struct NodeConfig: Hashable, Sendable {
    /// What the node itself uses, as it is.
    package var choices: NodeChoices
    /// The token's text. Whoever parses it decides what it grants.
    package var token: RedactedText?
    /// Read by the caller, so that the text never stands in an argument list.
    package var tokenFile: String?
    /// Where state lives; `nil` leaves it to the location rule of the state directory.
    package var stateDirectory: String?
    /// The TUN device's name; `nil` means none, and then no root is needed.
    package var interfaceName: String? = "edgevpn0"
    /// The length of the plan that the user has in mind with a fixed address, 8...28.
    package var addressLength: Int?
    /// The UDP port; `nil` means random once, then kept.
    package var listenPort: UInt16?
    /// Where members may be found, besides everything that is found without being told.
    package var peers: [HostAndPort] = []
    /// Nodes of the DHT to begin with; empty takes the well-known ones in public mode.
    package var dhtBootstrap: [HostAndPort] = []
    package var dns = DNSListen.overlay
    /// `nil` means the machine's resolv.conf minus ourselves.
    package var dnsUpstreams: [DNSUpstream]?
    /// Who resolves the names below single suffixes.
    package var dnsRoutes: [DNSRoute] = []
    /// Who may ask this node beside its machine and the mesh.
    package var dnsClients = DNSClientChoice.usual
    /// Whether every answered question is a line of the log. Off: it is what people do all day.
    package var logsDNSQueries = false
    /// Whether and how the machine's programs are made to ask this node; `nil` leaves it to the
    /// node's age and to what is safe.
    package var dnsIntegration: DNSIntegrationChoice?
    /// `nil` means no API.
    package var api: APIAddress? = NodeConfig.defaultAPI
    /// Who keeps the datastore's process.
    package var initSystem = InitChoice.auto
    /// A name looked up in the usual directories, or a path.
    package var k3sBinary: String?
    package var k3sDataDirectory: String?
    package var k3sConfigDirectory: String?
    /// Packet threads, 0...16; 0 leaves their number to the machine.
    package var shards = 0
    /// Who encrypts packets; `nil` for the fastest on this machine.
    package var cipherLibrary: CipherLibrary?
    /// Whether members whose network lets nothing else out may come by TLS on port 443.
    package var relaysByTLS = false
    /// Whether the machine's firewall is told to accept what comes in by the device.
    package var opensFirewall = false
    /// Whether packets from the mesh into offered networks get this machine's address there.
    package var masqueradesRoutes = true
    package var proxy = ProxyChoices()
    /// Where what happens to the founding is written down; `nil` for nowhere.
    package var foundingLog: String?
    package var logLevel = Logger.Level.info

    package static let defaultAPI = APIAddress.unix(path: "/run/edgevpn/api.sock")

    package init(hostname: String) {
        choices = NodeChoices(hostname: hostname)
    }

    package subscript<Value>(dynamicMember choice: WritableKeyPath<NodeChoices, Value>) -> Value {
        get { choices[keyPath: choice] }
        set { choices[keyPath: choice] = newValue }
    }
}

/// Text that must not appear in a log, a description or a dump.
package struct RedactedText: Hashable, Sendable, CustomStringConvertible,
    CustomDebugStringConvertible, CustomReflectable
{
    package let text: String

    package init(_ text: String) {
        self.text = text
    }

    package var description: String { "(redacted)" }
    package var debugDescription: String { "(redacted)" }
    package var customMirror: Mirror { Mirror(self, children: [:]) }
}

/// A host by address or name, and a port.
package struct HostAndPort: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package var description: String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

/// Where names are answered.
package enum DNSListen: Hashable, Sendable {
    /// Port 53 of the node's own overlay addresses.
    case overlay
    case address(SocketAddress)
    case off
}

/// A resolver that is asked for names that are not the mesh's.
package struct DNSUpstream: Hashable, Sendable {
    package var address: SocketAddress
    /// It is asked over TLS, and its certificate must be for this name; an empty one stands for its
    /// address. `nil` for plain DNS.
    package var tlsName: String?

    package init(address: SocketAddress, tlsName: String? = nil) {
        self.address = address
        self.tlsName = tlsName
    }
}

/// A resolver for the names below a suffix; several routes with one suffix stand together.
package struct DNSRoute: Hashable, Sendable {
    package var suffix: String
    package var upstream: DNSUpstream
}

/// Who may ask a node for names beside its own machine and the members of its mesh.
package struct DNSClientChoice: Hashable, Sendable {
    let clients: [DNSClient]

    init(_ clients: [DNSClient]) {
        self.clients = clients
    }

    package var networks: [IPPrefix] { clients.compactMap(\.network) }
    /// The machine's own containers, wherever their networks are.
    package var includesContainers: Bool { clients.contains(.containers) }

    package static let usual = DNSClientChoice([.containers])
}

enum DNSClient: Hashable, Sendable {
    case none
    case containers
    case network(IPPrefix)

    init?(_ text: String) {
        switch text {
        case "none": self = .none
        case "containers": self = .containers
        default:
            guard let network = IPPrefix(text) else { return nil }
            self = .network(network)
        }
    }

    var network: IPPrefix? { if case .network(let network) = self { network } else { nil } }
}

/// How the machine's programs are made to ask this node for names.
package enum DNSIntegrationChoice: String, Hashable, Sendable, CaseIterable {
    /// The first of the others, `off` aside, that the machine has.
    case auto
    case off
    /// systemd-resolved sends the names of the mesh here and no others.
    case resolved
    /// resolvconf or openresolv lists this node in resolv.conf.
    case resolvconf
    /// A file of ours lies over /etc/resolv.conf while the node runs.
    case file
}

/// Who keeps the datastore's process.
package enum InitChoice: String, Hashable, Sendable, CaseIterable {
    /// systemd or OpenRC where they run and know the service, else a supervised child.
    case auto
    case systemd
    case openrc
    case supervise
}
