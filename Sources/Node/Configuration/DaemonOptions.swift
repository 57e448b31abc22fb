import ClusterModel
import Cryptography
import Logging
import MeshBase
import MeshNode
import NetAddress

/// The validated configuration of `up`. ``NodeOption`` defines the options that set it.
@dynamicMemberLookup
package struct DaemonOptions: Hashable, Sendable {
    /// The settings that are passed to the node unchanged.
    package var settings: NodeSettings
    /// The unparsed token.
    package var token: RedactedText?
    /// Read by the caller, so that the token never appears in an argument list.
    package var tokenFile: String?
    /// `nil` selects the default location.
    package var stateDirectory: String?
    /// The name of the TUN interface. `nil` means no interface, which does not require root.
    package var interfaceName: String? = "edgevpn0"
    /// The address range's prefix length as given with a fixed address, 8...28.
    package var addressLength: Int?
    /// The UDP port. `nil` selects a random port, which is reused after restarts.
    package var listenPort: UInt16?
    /// Static peer addresses, used in addition to automatic discovery.
    package var peers: [HostAndPort] = []
    /// The external addresses that are forwarded to this node's port.
    package var advertisedEndpoints: [HostAndPort] = []
    /// DHT bootstrap nodes. If empty, public mode uses the well-known nodes.
    package var dhtBootstrap: [HostAndPort] = []
    package var dns = DNSListen.overlay
    /// `nil` means the servers in resolv.conf, excluding this node.
    package var dnsUpstreams: [DNSUpstream]?
    /// Upstreams for specific domain suffixes (split DNS).
    package var dnsRoutes: [DNSRoute] = []
    /// The DNS clients that are allowed in addition to this machine and the mesh.
    package var dnsClients = AllowedDNSClients.usual
    /// Whether to log every answered query. Off by default, because queries reveal user activity.
    package var logsDNSQueries = false
    /// How to point the system resolver at this node. `nil` decides based on the node's stored
    /// defaults and on whether the change is safe.
    package var dnsIntegration: DNSIntegrationMode?
    /// `nil` means no API.
    package var api: APIAddress? = DaemonOptions.defaultAPI
    /// The name or ID of the group that owns the API's unix socket; `nil` keeps the process's.
    package var apiSocketGroup: String?
    /// The permission bits of that socket; `nil` selects 0660 with a group, and otherwise 0600.
    package var apiSocketMode: UInt32?
    /// What manages the datastore's process.
    package var initSystem = InitSystemMode.auto
    /// A path, or a name to look up in the standard directories.
    package var k3sBinary: String?
    package var k3sDataDirectory: String?
    package var k3sConfigDirectory: String?
    /// Whether to restart K3s before its certificates expire.
    package var renewsCertificates: Bool = true
    /// The number of packet threads, 0...16; 0 selects it automatically.
    package var shards = 0
    /// Whether sessions may use the AES variant of WireGuard.
    package var allowsAES: Bool = true
    /// The library that encrypts packets; `nil` selects the fastest on this machine.
    package var cipherLibrary: CipherLibrary?
    /// Whether to accept TLS on port 443 from peers whose network blocks all other traffic.
    package var relaysOverTLS = false
    /// Whether to configure the host firewall to accept traffic from the mesh interface.
    package var opensFirewall = false
    package var trustedNetworks: [IPPrefix] = []
    package var clusterPorts: ClusterPortMode = .auto
    /// Whether the datastore's own configuration named addresses outside the mesh at startup.
    package var servesClusterOnLAN: Bool = false
    /// Where the datastore would have data, according to its own configuration at startup.
    package var datastorePaths: [String]?
    package var proxy = ProxyOptions()
    /// A cloud-config's `HTTPS_PROXY` and related variables. They may contain a password, so they
    /// stay out of the environment that child processes inherit.
    package var httpProxy: [String: RedactedText] = [:]
    /// Whether a node that starts as root drops its privileges.
    package var usesSandbox = true

    /// The path of the bootstrap log; `nil` disables it.
    package var bootstrapLog: String?
    package var logLevel = Logger.Level.info
    package var logFormat: LogFormat = .text

    package static let defaultAPI = APIAddress.unix(path: "/run/edgevpn/api.sock")

    package init(hostname: String) {
        settings = NodeSettings(hostname: hostname)
    }

    package subscript<Value>(dynamicMember setting: WritableKeyPath<NodeSettings, Value>) -> Value {
        get { settings[keyPath: setting] }
        set { settings[keyPath: setting] = newValue }
    }
}

extension DaemonOptions {
    /// Returns the options of a ``ResolvedOptions``.
    package static func resolve(
        _ sources: ConfigSources, machineHostname: String, datastores: [DatastoreKind]
    ) throws(ConfigErrors) -> DaemonOptions {
        try ResolvedOptions(sources, machineHostname: machineHostname, datastores: datastores)
            .options
    }

    /// Converts the first label of `machineHostname` to a DNS label, or returns `node` if that
    /// fails.
    static func defaultHostname(_ machineHostname: String) -> String {
        let label = machineHostname.lowercased().prefix { $0 != "." }.prefix(63)
        let sanitized = String(label.map { isLabelCharacter($0) ? $0 : "-" })
        return hostLabel(sanitized) ?? "node"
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

/// A hostname or IP address, and a port.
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

/// Where the DNS server listens.
package enum DNSListen: Hashable, Sendable {
    /// Port 53 of the node's own overlay addresses.
    case overlay
    case address(SocketAddress)
    case off
}

/// An upstream DNS server for names outside the mesh.
package struct DNSUpstream: Hashable, Sendable {
    package var address: SocketAddress
    /// The name that the server's certificate must match for DNS over TLS. An empty string means
    /// its address, and `nil` means plain DNS.
    package var tlsName: String?

    package init(address: SocketAddress, tlsName: String? = nil) {
        self.address = address
        self.tlsName = tlsName
    }
}

/// An upstream for a domain suffix. Routes with the same suffix are combined.
package struct DNSRoute: Hashable, Sendable {
    package var suffix: String
    package var upstream: DNSUpstream
}

/// The DNS clients that are allowed in addition to this machine and the mesh.
package struct AllowedDNSClients: Hashable, Sendable {
    let clients: [DNSClientRule]

    init(_ clients: [DNSClientRule]) {
        self.clients = clients
    }

    package var networks: [IPPrefix] { clients.compactMap(\.network) }
    /// Whether containers on this machine are allowed, on any subnet.
    package var includesContainers: Bool { clients.contains(.containers) }

    package static let usual = AllowedDNSClients([.containers])
}

enum DNSClientRule: Hashable, Sendable {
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

/// How the system resolver is pointed at this node.
package enum DNSIntegrationMode: String, Codable, Hashable, Sendable, CaseIterable {
    /// The first of the methods below that the machine supports.
    case auto
    case off
    /// systemd-resolved forwards only the mesh's names to this node.
    case resolved
    /// resolvconf or openresolv lists this node in resolv.conf.
    case resolvconf
    /// A file is mounted over /etc/resolv.conf while the node runs.
    case file
}

/// What manages the datastore's process.
package enum InitSystemMode: String, Hashable, Sendable, CaseIterable {
    /// systemd or OpenRC if it is running and has the service; otherwise a supervised child
    /// process.
    case auto
    case systemd
    case openrc
    case supervise
}
