import MeshBase
import NetAddress

/// Discovers and advertises nodes on the LAN with multicast DNS, using a responder and a browser on
/// one port.
///
/// The first node to discover the other contacts it, so discovery in one direction is enough.
/// Services are unauthenticated: the caller verifies the TXT strings and calls ``reject(_:)`` for
/// non-members.
package struct LocalDiscovery {
    package private(set) var responder: MulticastResponder
    package private(set) var browser: MulticastBrowser
    private var interfaces: [UInt32: DiscoveryInterface] = [:]

    /// The limit on interfaces. On machines with more, most are virtual.
    package static let maximumInterfaces = 32

    package init(configuration: LocalDiscoveryConfiguration, random: inout SeededGenerator) {
        responder = MulticastResponder(configuration: configuration, random: &random)
        browser = MulticastBrowser(serviceType: configuration.serviceType)
    }

    /// This node's service instance name. It changes after a name conflict.
    package var instance: DNSName { responder.instance }

    package var deadline: BootInstant? { earlier(responder.deadline, browser.deadline) }

    /// The number of services that were resolved and not rejected.
    package var memberCount: Int { browser.memberCount }

    /// Those of them whose records have not expired.
    package var memberServices: [LocalService] { browser.memberServices }

    /// Sets or updates the interfaces to run on. The first query is sent immediately.
    package mutating func setInterfaces(
        _ list: [DiscoveryInterface], _ context: inout LocalDiscoveryContext
    ) {
        let bounded = list.sorted { $0.index < $1.index }.prefix(LocalDiscovery.maximumInterfaces)
        let usable = bounded.filter { !$0.addresses.isEmpty }
        let news = Dictionary(
            usable.map { ($0.index, $0) }, uniquingKeysWith: { first, _ in first })
        guard news != interfaces else { return }
        // Removing a link, which is common with containers, does not restart probing or querying.
        let hasNewAddresses = news.values.contains { interface in
            let known = interfaces[interface.index]?.addresses ?? []
            return !Set(interface.addresses).isSubset(of: known)
        }
        interfaces = news
        let ordered = news.values.sorted { $0.index < $1.index }
        responder.setInterfaces(
            ordered, hasNewAddresses: hasNewAddresses, at: context.now, random: &context.random)
        browser.setInterfaces(ordered, hasNewAddresses: hasNewAddresses, &context)
        timeout(&context)
    }

    /// Handles a datagram received on port 5353.
    ///
    /// - Parameters:
    ///   - interface: The index of the receiving interface.
    ///   - toGroup: Whether it was sent to the multicast group rather than by unicast.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, interface: UInt32, toGroup: Bool,
        _ context: inout LocalDiscoveryContext
    ) {
        guard let link = interfaces[interface] else {
            return context.act(.dropped(.unknownInterface))
        }
        guard toGroup || link.isOnLink(source.ip) else { return context.act(.dropped(.offLink)) }
        guard datagram.count <= MulticastDNS.receiveLimit,
            let message = try? DNSMessage(decoding: datagram), message.flags.opcode == 0,
            message.flags.code == .noError
        else { return context.act(.dropped(.malformed)) }
        responder.setMemberCount(memberCount)
        if message.isResponse {
            // Responses from any other source port must be ignored (RFC 6762 section 6).
            guard source.port == MulticastDNS.port else {
                return context.act(.dropped(.wrongSource))
            }
            responder.receive(response: message, at: context.now, random: &context.random)
        } else {
            responder.receive(query: message, from: source, interface: link, &context)
        }
        browser.receive(message, interface: interface, own: responder.instance, &context)
    }

    package mutating func timeout(_ context: inout LocalDiscoveryContext) {
        responder.timeout(&context)
        browser.timeout(&context)
    }

    /// Sends one unscheduled query on all links (RFC 6762 section 5.1). Use sparingly.
    package mutating func queryNow(at now: BootInstant) {
        browser.queryNow(at: now)
    }

    /// Marks the service at `instance` as not belonging to a member of this mesh.
    package mutating func reject(_ instance: DNSName) {
        browser.reject(instance)
    }

    /// Reports the services at these addresses again when they next respond, even if unchanged.
    package mutating func rediscover(at addresses: [SocketAddress]) {
        browser.rediscover(at: addresses)
    }

    /// Sends goodbye packets on all links.
    package mutating func shutDown(_ context: inout LocalDiscoveryContext) {
        responder.shutDown(&context)
    }
}
