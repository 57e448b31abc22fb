import MeshBase
import NetAddress
import PathDiscovery

/// The origin of a node's keys, as far as the machine can determine.
package enum IdentityOrigin: Hashable, Sendable {
    /// Generated in this run, so no other machine has them.
    case generated
    /// Read from the disk, on the hardware that used them last.
    case stored
    /// Read from the disk, which was last used on other hardware: it was moved or copied.
    case storedOnOtherHardware
}

/// The short wait at startup in which a node with stored keys looks for a running clone (another
/// node with the same keys) before it votes or starts a datastore.
struct IdentityCheck: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        case checking
        case passed
        /// The node has given up its identity and handles no more input.
        case conceded(to: Clone)
    }

    var phase: Phase
    let origin: IdentityOrigin
    /// Where the previous run was reachable. If this disk is a copy, the original is there.
    let previousEndpoints: [SocketAddress]
    /// When the machine first had an address.
    var networkSince: BootInstant?
    /// Nothing suggests a copy: hardware and address are those of the previous run.
    var isOrdinaryStart = false
    private let startedAt: BootInstant
    private let hasClusterData: Bool
    private let isMovedFounder: Bool

    /// A clone on the LAN, or reachable through a member, responds within this time.
    private static let ordinaryWait = Duration.milliseconds(500)
    /// Ends after the quiet time, so that members can report an existing cluster first.
    private static let cautiousWait = Duration.milliseconds(1_500)
    /// Machines that are switched on together boot within this time of each other.
    private static let movedFounderWait = Duration.seconds(15)
    /// Long enough for DHCP. A machine without any network may still bootstrap a cluster.
    private static let networkWait = Duration.seconds(10)
    /// Bounds the check, and with it the inputs that wait for its end.
    private static let longestWait = Duration.seconds(30)

    init(_ configuration: NodeParameters, previous: MachineRecord?, at now: BootInstant) {
        phase = configuration.identityOrigin == .generated ? .passed : .checking
        previousEndpoints = previous?.endpoints ?? []
        startedAt = now
        origin = configuration.identityOrigin
        hasClusterData = configuration.hasClusterData
        isMovedFounder =
            configuration.identityOrigin == .storedOnOtherHardware && !configuration.hasClusterData
            && configuration.token.soleFounder == configuration.identity.node
    }

    /// When the check ends. A clone that is still contesting the identity prolongs it.
    func end(hasRival: Bool) -> BootInstant {
        let latest = startedAt + Self.longestWait
        guard !hasRival else { return latest }
        guard let networkSince else {
            return startedAt + (hasClusterData ? Self.cautiousWait : Self.networkWait)
        }
        let usual = isOrdinaryStart ? Self.ordinaryWait : Self.cautiousWait
        return min(latest, networkSince + (isMovedFounder ? Self.movedFounderWait : usual))
    }
}
