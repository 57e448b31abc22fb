import LinuxIO

/// Why the host's resolver does not use this node.
package enum IntegrationProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The node would receive all queries and have no server to forward them to.
    case noUpstreams
    case needsDevice
    /// The node could not bind port 53 on any overlay address.
    case answersNothing
    /// Integration might break something, and the operator did not request it.
    case unasked(String)
    /// A DHCP client that writes resolv.conf may still start.
    case booting
    /// The guard of another process holds the lock.
    case locked
    /// The node of another mesh has stopped, and its guard has yet to remove its settings.
    case handover
    /// resolv.conf lists the node on this interface, which resolves the same zone itself.
    case sameZone(String)
    /// The settings are in place, but the host cannot resolve the zone.
    case lookupFails
    case missing(String)
    case refused(String, String)
    case system(SystemCallError)
    case bus(SystemBus.Failure)

    /// Whether the operator should act on it.
    var isFault: Bool {
        switch self {
        case .unasked, .booting, .locked, .handover: false
        default: true
        }
    }

    /// When to try again; `nil` leaves it to the next regular pass.
    var retryDelay: Duration? {
        switch self {
        case .noUpstreams, .booting, .locked: .seconds(2)
        case .handover: .milliseconds(500)
        case .bus, .needsDevice: .seconds(5)
        case .answersNothing, .sameZone, .unasked, .lookupFails, .missing, .refused, .system: nil
        }
    }

    package var description: String {
        switch self {
        case .answersNothing: "this node does not listen on port 53 of its mesh addresses"
        case .unasked(let reason):
            "\(reason); to override this, run `edgevpn-swift set --dns-integration auto`"
        case .lookupFails:
            "the first server in resolv.conf does not resolve mesh names; to bypass it, run "
                + "`edgevpn-swift set --dns-integration file`"
        case .booting: "a DHCP client may still start in the first minute after boot"
        case .locked: "another node with this interface name is running or cleaning up"
        case .handover: "the node of another mesh is cleaning up"
        case .sameZone(let interface):
            "the mesh on \(interface) has the same zone; set `dns-zone` on one of the two nodes"
        case .noUpstreams: "resolv.conf lists no upstream DNS server yet"
        case .needsDevice: "systemd-resolved needs the node's TUN device"
        case .missing(let what): "\(what) is missing"
        case .refused(let who, let text): "\(who): \(text)"
        case .system(let error), .bus(.system(let error)): "\(error)"
        case .bus(.protocolViolation): "the message bus sent an invalid response"
        case .bus(.refused(let name, let text)): text.isEmpty ? name : text
        }
    }
}
