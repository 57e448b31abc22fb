import MeshBase
import NetAddress

/// Where this node can be reached: at the addresses of its networks, where others see it, and where a
/// gateway listens for it.
struct OwnAddresses {
    /// What another member sees of this node.
    private struct Observation {
        let observer: NodeID
        /// Where the observer is: NATs map by that.
        let place: SocketAddress
        let address: SocketAddress
    }

    /// Of this machine's own networks.
    var local: [SocketAddress] = []
    /// What comes there, a gateway sends to this machine.
    var mapped: SocketAddress?
    /// The newest last.
    private var observations: [Observation] = []

    /// As many observers as tell the kinds of NAT apart, with some to spare.
    private static let observationLimit = 16

    /// Records what a member sees.
    ///
    /// - Returns: whether nobody saw this node there before.
    mutating func record(
        _ address: SocketAddress, seenBy observer: NodeID, at place: SocketAddress
    ) -> Bool {
        // On the own network nobody can tell. An office's or a provider's network may be private as well,
        // with a router between it and this machine.
        guard !place.isVirtual, address.isUsableCandidate,
            !place.ip.isPrivate || !local.contains(address)
        else { return false }
        let isNew = !observations.contains { $0.address == address }
        observations.removeAll { $0.observer == observer && $0.place.ip == place.ip }
        observations.append(Observation(observer: observer, place: place, address: address))
        if observations.count > Self.observationLimit { observations.removeFirst() }
        return isNew
    }

    /// Forgets what others see: it is of the past.
    mutating func forgetObserved() { observations = [] }

    /// Where others see this node, the newest first.
    var observed: [SocketAddress] {
        var result: [SocketAddress] = []
        for seen in observations.reversed() where !result.contains(seen.address) {
            result.append(seen.address)
        }
        return result
    }

    /// Where others saw this node last by IPv4.
    var observedIPv4: IPAddress? { observations.last { $0.address.ip.isIPv4 }?.address.ip }

    /// The same on the Internet.
    var publicIPv4: SocketAddress? {
        observations.last { $0.address.ip.isIPv4 && !$0.address.ip.isPrivate }?.address
    }

    /// Addresses for a punch request, likeliest first.
    var candidates: [SocketAddress] {
        var result: [SocketAddress] = []
        for address in [mapped].compactMap({ $0 }) + observed + local
        where address.isUsableCandidate && !result.contains(address) {
            result.append(address)
        }
        return result
    }

    /// Whether an address is of a network that this machine is part of, as far as addresses tell:
    /// link-local, or of the same IPv4 /24 or IPv6 /64.
    func isOnLink(_ address: SocketAddress) -> Bool {
        if address.ip.isLinkLocal { return true }
        return local.contains { local in
            switch (local.ip, address.ip) {
            case (.v4(let own), .v4(let other)): own >> 8 == other >> 8
            case (.v6(let own, _), .v6(let other, _)): own == other
            default: false
            }
        }
    }

    func fingerprint(into hash: inout Fingerprint) {
        for seen in observations { hash.mix(seen.address.description) }
    }
}

/// How a NAT maps, in the terms of RFC 4787.
package enum NATBehaviour: String, Hashable, Sendable {
    case unknown
    case none
    case endpointIndependent = "endpoint-independent"
    case symmetric
    case sequential = "symmetric, sequential ports"
}

extension OwnAddresses {
    /// How the NAT in front of this machine behaves, from what others see.
    var natBehaviour: NATBehaviour {
        let seen = farthestObservations
        guard let newest = seen.last else { return .unknown }
        if local.contains(newest.address) { return .none }
        guard Set(seen.map(\.place.ip)).count >= 2 else { return .unknown }
        if Set(seen.map(\.address)).count == 1 { return .endpointIndependent }
        return portStep == 0 ? .symmetric : .sequential
    }

    /// By how much the NAT counts ports up from flow to flow: the difference of the newest two ports on
    /// one address, if it is small. 0 if the NAT is not known to count.
    var portStep: Int8 {
        let seen = farthestObservations.suffix(2)
        guard let first = seen.first?.address, let second = seen.last?.address,
            first.ip == second.ip
        else { return 0 }
        let step = Int(second.port) - Int(first.port)
        return (1...16).contains(abs(step)) ? Int8(step) : 0
    }

    /// By IPv4. Observers on the Internet look through every router between it and this machine; others
    /// count where there are none.
    private var farthestObservations: [Observation] {
        let all = observations.filter { $0.address.ip.isIPv4 }
        let outside = all.filter { !$0.place.ip.isPrivate }
        return outside.isEmpty ? all : outside
    }
}
