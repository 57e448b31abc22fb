import Configuration
import LinuxIO
import MeshBase
import MeshNode

/// Why the host's resolver does not use this node.
package enum IntegrationProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The settings have not been applied and verified yet.
    case pending
    /// The node would receive all queries and have no server to forward them to.
    case noUpstreams
    case needsDevice
    /// The node could not bind port 53 on any overlay address.
    case answersNothing
    /// Integration might break something, and the operator did not request it.
    case unasked(String)
    /// The node runs in a container, and the operator did not request the integration.
    case isolated(String)
    /// ifupdown may still start a DHCP client that a mount over resolv.conf would block.
    case booting
    /// The guard of another process holds the lock.
    case locked
    /// The node of another mesh has stopped, and its guard has yet to remove its settings.
    case handover
    /// resolv.conf lists the node on this interface, which resolves the same zone itself.
    case sameZone(String)
    /// The settings are in place, but the host cannot resolve the zone.
    case lookupFails
    /// The node may not mount its resolv.conf, as in a container with the default capabilities.
    case mountDenied
    case missing(String)
    case refused(String, String)
    case system(SystemCallError)
    case bus(SystemBus.Failure)

    package var finding: Diagnostic {
        Diagnostic(.hostnameUnresolved, level, description, remedy: remedy)
    }

    /// When to try again; `nil` leaves it to the next regular pass.
    var retryDelay: Duration? {
        switch self {
        case .pending, .noUpstreams, .booting, .locked: .seconds(2)
        case .handover: .milliseconds(500)
        case .bus, .needsDevice: .seconds(5)
        case .answersNothing, .sameZone, .unasked, .isolated, .lookupFails, .missing, .refused,
            .system, .mountDenied:
            nil
        }
    }

    private var level: Diagnostic.Level {
        switch self {
        case .isolated: .detail
        case .pending, .booting, .locked, .handover: .starting
        case .noUpstreams, .needsDevice, .answersNothing, .unasked, .sameZone, .lookupFails,
            .missing, .refused, .system, .bus, .mountDenied:
            .problem
        }
    }

    private var remedy: Remedy {
        let repair: Remedy
        switch self {
        case .pending, .booting, .locked, .handover: return Remedy()
        case .isolated:
            return Remedy(.setIntegration(.auto), "if the node's own resolv.conf should change")
        case .unasked:
            repair = Remedy(.setIntegration(.auto), "if the node may override resolv.conf")
        case .noUpstreams: repair = Remedy(.manual("add a nameserver line to /etc/resolv.conf"))
        case .answersNothing: repair = Remedy(.set("dns", "on"))
        case .sameZone: repair = Remedy(.manual("set dns-zone on one of the two nodes"))
        case .lookupFails, .needsDevice, .missing, .bus: repair = Remedy(.setIntegration(.file))
        case .mountDenied:
            repair = Remedy(.setIntegration(.off), "if the container's host needs mesh names")
                .then(
                    .manual(
                        "list the address from `edgevpn-swift ip -4` as the first nameserver in "
                            + "the host's resolv.conf; this needs the host's network")
                )
                .or(.manual("pass --cap-add SYS_ADMIN"), "if the container itself needs them")
        case .refused, .system: repair = Remedy(.manual("fix that error; the node retries"))
        }
        return repair.or(.withoutMeshNames)
    }

    package var description: String {
        switch self {
        case .pending: "the node is still configuring the system resolver"
        case .answersNothing: "this node does not listen on port 53 of its mesh addresses"
        case .unasked(let reason), .isolated(let reason): reason
        case .lookupFails: "the first server in resolv.conf does not resolve mesh names"
        case .booting: "a DHCP client may still start in the first minute after boot"
        case .locked: "another node with this interface name is running or cleaning up"
        case .handover: "the node of another mesh is cleaning up"
        case .sameZone(let interface): "the mesh on \(interface) has the same zone"
        case .noUpstreams: "resolv.conf lists no upstream DNS server yet"
        case .needsDevice: "systemd-resolved needs the node's TUN device"
        case .mountDenied: "the node may not mount over resolv.conf, as in most containers"
        case .missing(let what): "\(what) is missing"
        case .refused(let who, let text): "\(who): \(text)"
        case .system(let error), .bus(.system(let error)): "\(error)"
        case .bus(.protocolViolation): "the message bus sent an invalid response"
        case .bus(.refused(let name, let text)): text.isEmpty ? name : text
        }
    }
}

extension Result<DNSIntegrationMode, IntegrationProblem> {
    var finding: Diagnostic {
        switch self {
        case .success(let method):
            Diagnostic(.hostnameResolves, "configured the system resolver (\(method.rawValue))")
        case .failure(let problem): problem.finding
        }
    }
}

extension Remedy.Action {
    package static func setIntegration(_ mode: DNSIntegrationMode) -> Remedy.Action {
        .set("dns-integration", mode.rawValue)
    }
}

extension Remedy {
    package static let withoutMeshNames: Remedy = Remedy(
        .setIntegration(.off), "if this machine does not need mesh names")
}
