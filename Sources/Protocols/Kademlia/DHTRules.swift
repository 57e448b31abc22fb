import MeshBase
import NetAddress

/// The limits and policies of a node, which differ between the public DHT and a private one.
package struct DHTRules: Hashable, Sendable {
    /// Nodes derive their IDs from their IP addresses (BEP 42). Those that do not rank last
    /// for storage.
    var requiresSecureIDs: Bool
    /// Allows one entry per /24 or /64 instead of one per address and port.
    var limitsPerSubnet: Bool
    /// The node is read-only until it proves to be reachable (BEP 43).
    var startsReadOnly: Bool
    /// The query rate limit per source: queries per second, and burst.
    var sourceRate: Int
    var sourceBurst: Int
    /// The response rate limit: bytes per second, and burst.
    var replyRate: Int
    var replyBurst: Int
    /// Prevents amplification: a response to an unverified address is never larger than the query.
    var limitsAmplification: Bool
    /// How many distinct observers must agree on the external address before the node ID changes.
    var observerQuorum: Int
    /// The number of disjoint paths in a lookup.
    var branches: Int
    /// Whether to expect Sybil attacks, in which many IDs are placed near a target.
    var expectsSybils: Bool
    /// Pings per second to nodes that sent a query, to verify them for the routing table.
    var verificationRate: Int
    /// Whether other nodes ban a source that sends too fast, and are too many for a router's connection
    /// table. See ``QueryPacer`` and ``HostBudget``.
    var pacesQueries: Bool = false

    /// The public DHT, with libtorrent's limits (5 messages per second per source, 8 kB/s).
    package static let world = DHTRules(
        requiresSecureIDs: true, limitsPerSubnet: true, startsReadOnly: true,
        sourceRate: 5, sourceBurst: 50, replyRate: 8_000, replyBurst: 24_000,
        limitsAmplification: false, observerQuorum: 5, branches: 2, expectsSybils: true,
        verificationRate: 2, pacesQueries: true)

    /// The private DHT of members, inside the encrypted envelope. Many may share one IP address.
    package static let members = DHTRules(
        requiresSecureIDs: false, limitsPerSubnet: false, startsReadOnly: false,
        sourceRate: 50, sourceBurst: 200, replyRate: 64_000, replyBurst: 192_000,
        limitsAmplification: true, observerQuorum: 2, branches: 1, expectsSybils: false,
        verificationRate: 10)

    /// A private network with plain KRPC, for interoperability tests.
    package static let plain = DHTRules(
        requiresSecureIDs: false, limitsPerSubnet: false, startsReadOnly: false,
        sourceRate: 50, sourceBurst: 200, replyRate: 64_000, replyBurst: 192_000,
        limitsAmplification: false, observerQuorum: 2, branches: 1, expectsSybils: false,
        verificationRate: 10)

    /// Whether the node cannot have chosen its ID freely, or the rules do not require that.
    func hasValidID(_ contact: NodeContact) -> Bool {
        !requiresSecureIDs || contact.id.isSecured(by: contact.address.ip)
    }

    /// Whether two addresses count as one source.
    func areSameSource(_ first: SocketAddress, _ second: SocketAddress) -> Bool {
        limitsPerSubnet
            ? first.ip.sourceSubnet == second.ip.sourceSubnet : first == second
    }
}
