import MeshBase
import NetAddress

/// This node's endpoints: local addresses, addresses observed by peers, and forwarded ports.
struct LocalEndpoints {
    /// This node's address as reported by another member.
    private struct Observation {
        let observer: NodeID
        /// The observer's address, on which a NAT mapping may depend.
        let location: SocketAddress
        let address: SocketAddress
    }

    /// The addresses of this machine's interfaces.
    var local: [SocketAddress] = []
    /// The subnets of those interfaces.
    var prefixes: [IPPrefix] = []
    /// The external addresses that the operator has configured, or that the gateway has mapped.
    var advertised: [SocketAddress] = []
    /// The IPv4 endpoint that DHT nodes report. A mesh may have no member on another network to ask.
    var discovered: SocketAddress?
    /// Whether each DHT node reports another port.
    var hasRandomPorts: Bool = false
    /// Oldest first.
    private var observations: [Observation] = []

    /// Enough observers to classify the NAT, with a margin.
    private static let observationLimit = 16

    /// Records the address that a member reports for this node.
    ///
    /// - Returns: whether the address is new.
    mutating func record(
        _ address: SocketAddress, seenBy observer: NodeID, at location: SocketAddress
    ) -> Bool {
        // Ignore observers on the same LAN. A private address may still be beyond a NAT, for
        // example in an office or ISP network.
        guard !location.isVirtual, address.isUsableCandidate,
            !location.ip.isInternal || !local.contains(address)
        else { return false }
        let isNew = !observations.contains { $0.address == address }
        observations.removeAll { $0.observer == observer && $0.location.ip == location.ip }
        observations.append(Observation(observer: observer, location: location, address: address))
        if observations.count > Self.observationLimit { observations.removeFirst() }
        return isNew
    }

    /// Discards all observations as outdated.
    mutating func forgetObserved() { observations = [] }

    /// The observed addresses, newest first.
    var observed: [SocketAddress] {
        var result: [SocketAddress] = []
        for seen in observations.reversed() where !result.contains(seen.address) {
            result.append(seen.address)
        }
        return result
    }

    /// The most recently observed IPv4 address.
    var observedIPv4: IPAddress? {
        (observations.last { $0.address.ip.isIPv4 }?.address ?? discovered)?.ip
    }

    /// The most recently observed public IPv4 endpoint.
    var publicIPv4: SocketAddress? {
        observations.last { $0.address.ip.isIPv4 && !$0.address.ip.isInternal }?.address
            ?? discovered.flatMap { $0.ip.isInternal ? nil : $0 }
    }

    /// Where a port forward on the router would be. No peer observes it if the router gives outgoing
    /// flows other ports.
    private var forwarded: SocketAddress? {
        guard let ip = publicIPv4?.ip ?? observedIPv4, let port = local.first?.port else {
            return nil
        }
        return SocketAddress(ip: ip, port: port)
    }

    /// Addresses for a punch request, likeliest first.
    var candidates: [SocketAddress] {
        var result: [SocketAddress] = []
        let external = advertised + observed + [discovered].compactMap(\.self)
        for address in external + local + [forwarded].compactMap(\.self)
        where address.isUsableCandidate && !result.contains(address) {
            result.append(address)
        }
        return result
    }

    /// Whether an address appears to be on-link: it is link-local, in a local subnet, or in the same
    /// IPv4 /24 or IPv6 /64 as a local address.
    func isOnLink(_ address: SocketAddress) -> Bool {
        guard !address.isVirtual else { return false }
        if address.ip.isLinkLocal || prefixes.contains(where: { $0.contains(address.ip) }) {
            return true
        }
        return local.contains { local in
            switch (local.ip, address.ip) {
            case (.v4(let own), .v4(let other)): own >> 8 == other >> 8
            case (.v6(let own, _), .v6(let other, _)): own == other
            default: false
            }
        }
    }
}

/// The mapping behavior of a NAT (RFC 4787).
package enum NATBehavior: String, Hashable, Sendable {
    case unknown
    case none
    case endpointIndependent = "endpoint-independent"
    case symmetric
    case sequential = "symmetric, sequential ports"
}

extension LocalEndpoints {
    /// The behavior of the local NAT, inferred from the observations.
    var natBehavior: NATBehavior {
        let fallback: NATBehavior = hasRandomPorts ? .symmetric : .unknown
        guard let newest = outermostObservations.last else { return fallback }
        if local.contains(newest.address) { return .none }
        // Other addresses are from before a change of the public address, or from another uplink.
        let seen = outermostObservations.filter { $0.address.ip == newest.address.ip }
        guard Set(seen.map(\.location.ip)).count >= 2 else { return fallback }
        if Set(seen.map(\.address)).count == 1 { return .endpointIndependent }
        return portStep == 0 ? .symmetric : .sequential
    }

    /// The NAT's port increment between flows: the difference between the last two observed ports
    /// on one address, if it is small. 0 if the NAT is not known to allocate sequentially.
    var portStep: Int8 {
        let seen = outermostObservations.suffix(2)
        guard let first = seen.first?.address, let second = seen.last?.address,
            first.ip == second.ip
        else { return 0 }
        let step = Int(second.port) - Int(first.port)
        return (1...16).contains(abs(step)) ? Int8(step) : 0
    }

    /// The IPv4 observations from public observers, which see the outermost NAT. Falls back to
    /// private observers if there are none.
    private var outermostObservations: [Observation] {
        let all = observations.filter { $0.address.ip.isIPv4 }
        let outside = all.filter { !$0.location.ip.isInternal }
        return outside.isEmpty ? all : outside
    }
}
