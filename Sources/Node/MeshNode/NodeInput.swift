import AccessPolicy
import ClusterModel
import Cryptography
import DNS
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// An input to the node's state machine.
package enum NodeInput: Sendable {
    /// A datagram at the UDP port that is not a packet of a known session.
    case datagram([UInt8], from: SocketAddress)
    /// A decrypted tunnel payload whose first nibble is neither 4 nor 6, and the path that it took.
    case controlFrame([UInt8], from: StaticPublicKey, on: SocketAddress? = nil)
    /// Packets are queued until there is a session with this peer.
    case sessionWanted(StaticPublicKey)
    /// Bulk traffic is being sent to this peer. Reported once per second.
    case bulkSent(StaticPublicKey)
    /// A sample of the packets to a peer whose forwarding entry has `isSampled`. A TCP packet has its
    /// source and destination port.
    case packetSampled(StaticPublicKey, tcpPorts: [UInt16])
    /// The first authenticated packet came in on this session.
    case sessionConfirmed(localIndex: UInt32)
    /// An authenticated packet of this peer came from another address.
    case endpointMoved(StaticPublicKey, to: SocketAddress)
    /// A sample of the packets that the access policy denied.
    case denied(AccessDenial)
    /// A multicast DNS datagram.
    case multicast([UInt8], from: SocketAddress, interface: UInt32, toGroup: Bool)
    /// This machine's interfaces, at startup and after every change.
    case interfaces(LocalNetworks)
    /// The networks that this machine reaches without the mesh changed.
    case outsideNetworks([OutsideNetwork])
    /// The local pod networking state changed.
    case pods(LocalPods)
    /// The address families that have a default route outside the mesh changed.
    case internet(InternetFamilies)
    /// The families in which the host can forward safely. The node advertises no route and no exit
    /// in the others.
    case forwardable(InternetFamilies)
    /// Whether the interface lacks the node's IPv6 address, as on a host with IPv6 disabled.
    case lacksIPv6(Bool)
    /// The operator changed the settings. Only live options may differ.
    case settings(NodeSettings)
    /// All peer addresses that the user configured; replaces the previous list.
    case candidates([SocketAddress])
    /// The external addresses that the user configured for this node; replaces the previous list.
    case advertised([SocketAddress])
    /// All addresses of DHT bootstrap nodes; replaces the previous list.
    case dhtBootstrap([SocketAddress])
    /// A stream or an extra UDP socket opened or closed.
    case socket(SocketEvent)
    /// The default route changed, but this machine's addresses did not.
    case defaultRouteChanged
    /// The gateway to ask for port mappings, at startup and after every change.
    case gatewayChanged(GatewayLink?)
    case gateway(GatewayReport)
    /// A datastore command finished.
    case host(HostReport)
    /// Whether this machine can run its datastore. A node that cannot does not become the founder.
    case datastoreRunnable(Bool)
    /// A lease vote could not be written, or votes can be written again. After such a failure, the
    /// interpreter must drop the step's remaining datagrams, and pass this as the next input.
    case leasesReloaded(SavedLeases)
    /// Every write of the admin log and of the discovery secret so far is durable.
    case adminLogSaved
    /// The packet threads have dropped relayed packets at the bandwidth limit.
    case relayLimitReached
    /// A request from the API.
    case command(NodeCommand)
    /// The deadline passed.
    case timeout
}

/// The interfaces usable for reaching members, and the destinations that are routed into the mesh.
package struct LocalNetworks: Hashable, Sendable, ExpressibleByArrayLiteral {
    /// Excludes interfaces that run over the mesh.
    package var interfaces: [LocalInterface]
    package var overlay: OverlayDestinations
    /// The destinations that are routed through other VPNs.
    package var otherTunnels: OverlayDestinations = OverlayDestinations()
    /// The uplinks that have a default route, but not the preferred one.
    package var standbyUplinks: [LocalEnd] = []
    /// The IPv6 address from which this machine sends to the Internet. It may be a temporary one.
    package var ipv6Source: IPAddress?

    package init(interfaces: [LocalInterface], overlay: OverlayDestinations) {
        self.interfaces = interfaces
        self.overlay = overlay
    }

    /// Creates the networks of a machine that routes nothing over the mesh.
    package init(arrayLiteral interfaces: LocalInterface...) {
        self.init(interfaces: interfaces, overlay: OverlayDestinations())
    }
}

/// A local network interface on which members can be reached.
package struct LocalInterface: Hashable, Sendable {
    package var index: UInt32
    package var name: String
    package var addresses: [IPAddress]
    /// The on-link prefixes.
    package var prefixes: [IPPrefix]
    package var isMulticast: Bool
    /// Whether to advertise the addresses to peers. `false` for container-only networks.
    package var isAnnounced: Bool

    package init(
        index: UInt32, name: String, addresses: [IPAddress], prefixes: [IPPrefix],
        isMulticast: Bool, isAnnounced: Bool = true
    ) {
        self.index = index
        self.name = name
        self.addresses = addresses
        self.prefixes = prefixes
        self.isMulticast = isMulticast
        self.isAnnounced = isAnnounced
    }
}

/// A request from the API.
package enum NodeCommand: Sendable {
    /// Probe a member through its tunnel; answered by ``NodeAction/pong(id:roundTrip:)``.
    case ping(id: UInt32, NodeID)
    /// Announce the node's departure, because it is about to stop.
    case leave
}

/// A side effect that the node requests. The interpreter executes actions in order.
package enum NodeAction: Sendable {
    case send([UInt8], to: SocketAddress)
    /// Send a datagram with fragmentation disabled, to test the path MTU.
    case sendUnfragmented([UInt8], to: SocketAddress)
    /// Send equal-sized datagrams in one call with UDP GSO, as the data plane does.
    case sendSegmented([[UInt8]], to: SocketAddress)
    /// Send with a low TTL, so that the datagram opens the local NAT but does not arrive.
    case sendWithTTL([UInt8], to: SocketAddress, hops: UInt8)
    /// A command for streams and extra UDP sockets.
    case socket(SocketCommand)
    /// A command for the port mapping client.
    case gateway(PortMappingAction)
    /// Resolve the hostnames of the configured peers ahead of the regular interval.
    case resolvePeers
    case sendMulticast([UInt8], to: DiscoveryDestination)
    /// A vote must be durable before any later action of the same list is carried out. Other records
    /// should be, but a failing disk may save them later or never.
    case persist(DurableRecord)
    /// The forwarding snapshot changed: publish ``Node/forwarding`` after this step.
    case forwardingChanged(ForwardingChange)
    /// The addresses of the interface changed to these.
    case addressesChanged(ipv4: IPAddress?, ipv6: IPAddress)
    /// The zone changed: publish ``Node/names``.
    case namesChanged
    case host(HostCommand)
    case maintenance(MaintenanceOutput)
    case call(CallOutput)
    case pong(id: UInt32, roundTrip: Duration)
    case log(LogLevel, String)
    /// Lines for the bootstrap log: the input, the actions and the resulting state. They precede
    /// the actions that they describe.
    case record(String)
}

extension NodeAction {
    package var isDatagram: Bool {
        switch self {
        case .send, .sendUnfragmented, .sendSegmented, .sendWithTTL: true
        default: false
        }
    }
}

/// The lease state that a restart would find.
package struct SavedLeases: Sendable {
    package let record: [UInt8]?
    package let voters: [UInt8]?
    package let isWritable: Bool

    package init(record: [UInt8]?, voters: [UInt8]?, isWritable: Bool) {
        (self.record, self.voters, self.isWritable) = (record, voters, isWritable)
    }
}

/// State that a node persists across restarts.
package enum DurableRecord: Sendable {
    /// The whole bootstrap record; replaces the previous one.
    case bootstrapping([UInt8])
    /// The whole lease record; replaces the previous one.
    case leases([UInt8])
    /// The whole chain of lease voter changes.
    case leaseVoters([UInt8])
    /// The node's self-issued membership certificate; replaces the previous one.
    case certificate([UInt8])
    /// One ledger entry, appended.
    case ledgerEntry([UInt8])
    /// An entry was removed: rewrite the file with the live entries before the next append.
    case ledgerShrank
    /// The whole admin log with its pinned owners, or a record to append to it.
    case adminLog([UInt8], isAppended: Bool)
    /// The rotated discovery secret; replaces the previous one.
    case discoverySecret(SecretBytes)
    /// When each member was first seen; need not be durable at once.
    case firstContacts([UInt8])
    /// The highest handshake timestamp that may be used, reserved in advance.
    case timestamp(TAI64N)
    /// Addresses of members, for the next start; need not be durable at once.
    case peerCache([UInt8])
    /// Nodes of the DHT, for the next start; need not be durable at once.
    case dhtContacts([UInt8])
    /// What the host must block at the next boot. The interpreter writes it, and not the node.
    case protection([UInt8])
}

package enum LogLevel: String, Sendable {
    case debug, info, notice, warning, error
}
