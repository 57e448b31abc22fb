import MeshBase
import NetAddress

/// A NAT's mapping and filtering behavior, as defined in RFC 4787.
package enum SimulatedNAT: String, Sendable, CaseIterable {
    /// No mapping, address- and port-dependent filtering.
    case firewall
    /// Endpoint-independent mapping and filtering.
    case fullCone
    /// Endpoint-independent mapping, address-dependent filtering.
    case addressRestricted
    /// Endpoint-independent mapping, address- and port-dependent filtering.
    case portRestricted
    /// Address- and port-dependent mapping and filtering.
    case symmetric
    /// The same, with sequential port allocation.
    case symmetricSequential
    /// Two ``portRestricted`` NATs: a home router and a carrier-grade NAT.
    case doubleNAT

    var isSymmetric: Bool { self == .symmetric || self == .symmetricSequential }
}

/// The routers that one or more machines share.
final class SimulatedGateway {
    /// Innermost first.
    var routers: [NATBox] = []

    init() {}

    /// - Parameter isCarrier: `kind` describes a carrier's NAT, and a home router comes before it.
    init(_ kind: SimulatedNAT?, address: IPAddress, acceptsInput: Bool, isCarrier: Bool = false) {
        guard let kind else { return }
        if kind == .doubleNAT || isCarrier {
            routers = [
                NATBox(.portRestricted, address: .v4(0x6440_0002), acceptsInput: acceptsInput)
            ]
        }
        routers.append(NATBox(kind, address: address, acceptsInput: acceptsInput))
    }
}

/// One router.
struct NATBox {
    private struct Flow: Hashable {
        var inner: SocketAddress
        /// `nil` for an endpoint-independent mapping.
        var remote: SocketAddress?
    }

    private struct Contact {
        var lastSentAt: BootInstant
        var hasReply = false
    }

    let kind: SimulatedNAT
    private(set) var address: IPAddress
    /// Whether the router accepts unsolicited inbound packets itself, like Linux without firewall
    /// rules. Such a packet creates a conntrack entry, so a colliding outbound flow gets another
    /// port.
    let acceptsInput: Bool
    /// If set, the router maps every port into this block, as many carriers do.
    var portBlock: Range<UInt16>?
    private(set) var startedAt: BootInstant = .zero
    /// The external ports that hosts have requested. They apply in both directions.
    private var forwards: [SocketAddress: UInt16] = [:]
    private var ports: [Flow: UInt16] = [:]
    private var inners: [UInt16: SocketAddress] = [:]
    /// When each external port last sent to each remote address.
    private var contactsByPort: [UInt16: [SocketAddress: Contact]] = [:]
    /// When each flow addressed to the router itself was last active.
    private var inputFlows: [Flow: BootInstant] = [:]

    /// Linux's conntrack timeouts for replied and unreplied UDP flows.
    private static let flowTimeout = Duration.seconds(120)
    private static let unrepliedFlowTimeout = Duration.seconds(30)
    /// The next port for sequential allocation.
    private var nextPort: UInt16 = 40_000

    init(_ kind: SimulatedNAT, address: IPAddress, acceptsInput: Bool = false) {
        self.kind = kind
        self.address = address
        // A firewall has no address of its own to accept packets on.
        self.acceptsInput = acceptsInput && kind != .firewall
    }

    /// Translates an outbound datagram, and returns its external source address.
    mutating func outgoing(
        from inner: SocketAddress, to remote: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator
    ) -> SocketAddress {
        if let port = forwards[inner] { return SocketAddress(ip: address, port: port) }
        // Linux maps each flow separately, and preserves the port if it can.
        let isPerFlow = kind.isSymmetric || acceptsInput
        let flow = Flow(inner: inner, remote: isPerFlow ? remote : nil)
        let known = ports[flow].flatMap {
            inners[$0] == inner && isFresh($0, to: flow.remote, at: now) ? $0 : nil
        }
        let port = known ?? freePort(for: inner, to: remote, at: now, random: &random)
        ports[flow] = port
        inners[port] = inner
        let hasReply = known != nil && contactsByPort[port]?[remote]?.hasReply == true
        contactsByPort[port, default: [:]][remote] = Contact(lastSentAt: now, hasReply: hasReply)
        return SocketAddress(ip: address, port: port)
    }

    /// Translates an inbound datagram. Returns its internal destination, or `nil` if it is
    /// filtered.
    mutating func incoming(
        to port: UInt16, from remote: SocketAddress, at now: BootInstant
    ) -> SocketAddress? {
        if let forward = forwards.first(where: { $0.value == port }) { return forward.key }
        if let inner = inners[port], admits(remote, to: port, at: now) {
            contactsByPort[port]?[remote]?.hasReply = true
            return inner
        }
        if acceptsInput { inputFlows[inputFlow(port, remote)] = now }
        return nil
    }

    private func admits(_ remote: SocketAddress, to port: UInt16, at now: BootInstant) -> Bool {
        if isFresh(port, to: remote, at: now) { return true }
        return switch kind {
        case .fullCone: isFresh(port, to: nil, at: now)
        case .addressRestricted:
            contactsByPort[port]?.contains { $0.ip == remote.ip && isFresh($1, at: now) } == true
        case .firewall, .portRestricted, .symmetric, .symmetricSequential, .doubleNAT: false
        }
    }

    /// Returns the external port, or 0 after a removal.
    mutating func setForwarding(_ isOn: Bool, to inner: SocketAddress) -> UInt16 {
        // No flow gets a port in this range.
        let free = (65_100...UInt16.max).first { !forwards.values.contains($0) }
        forwards[inner] = isOn ? forwards[inner] ?? free : nil
        return forwards[inner] ?? 0
    }

    /// Clears all mappings and sets the external address, as after a power cut or renumbering.
    mutating func reboot(address: IPAddress, at now: BootInstant) {
        self.address = address
        startedAt = now
        forwards = [:]
        ports = [:]
        inners = [:]
        contactsByPort = [:]
        inputFlows = [:]
    }

    private func inputFlow(_ port: UInt16, _ remote: SocketAddress) -> Flow {
        Flow(inner: SocketAddress(ip: address, port: port), remote: remote)
    }

    private func isFresh(_ contact: Contact, at now: BootInstant) -> Bool {
        let flowTimeout =
            acceptsInput && !contact.hasReply ? Self.unrepliedFlowTimeout : Self.flowTimeout
        return now - contact.lastSentAt < flowTimeout
    }

    private func isFresh(_ port: UInt16, to remote: SocketAddress?, at now: BootInstant) -> Bool {
        guard let contacts = contactsByPort[port] else { return false }
        if let remote { return contacts[remote].map { isFresh($0, at: now) } ?? false }
        return contacts.values.contains { isFresh($0, at: now) }
    }

    /// Returns the internal port if it is free and the NAT preserves ports. Otherwise allocates
    /// another. If another host has the port, Linux gives the same substitute to all later flows.
    private mutating func freePort(
        for inner: SocketAddress, to remote: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator
    ) -> UInt16 {
        if kind == .firewall { return inner.port }
        let anyFlow = Flow(inner: inner, remote: nil)
        let preferred =
            portBlock.map { $0.lowerBound + inner.port % UInt16($0.count) } ?? inner.port
        let usual = acceptsInput ? ports[anyFlow] ?? preferred : preferred
        let owner = inners[usual]
        let isTaken =
            inputFlows[inputFlow(usual, remote)].map { now - $0 < Self.unrepliedFlowTimeout }
            ?? false
        if !kind.isSymmetric, owner == nil || acceptsInput && owner == inner, !isTaken {
            return usual
        }
        var port: UInt16
        repeat {
            if kind == .symmetricSequential {
                port = nextPort
                nextPort = nextPort == .max ? 1_024 : nextPort + 1
            } else {
                port = UInt16(1_024 + random.next(upperBound: 64_000 as UInt64))
            }
        } while isFresh(port, to: nil, at: now)
        contactsByPort[port] = nil
        if !kind.isSymmetric, owner ?? inner != inner { ports[anyFlow] = port }
        return port
    }
}
