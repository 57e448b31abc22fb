import MeshBase
import NetAddress

/// Advertises one service on the link (RFC 6762): probes, announces, responds to queries and sends
/// goodbyes.
///
/// The instance name and hostname are random, so they reveal nothing about the machine and rarely
/// collide. A conflict generates new ones.
package struct MulticastResponder {
    package private(set) var instance: DNSName
    package private(set) var host: DNSName
    let configuration: LocalDiscoveryConfiguration
    private(set) var interfaces: [DiscoveryInterface] = []
    private var phase: Phase = .silent
    /// Probing found no conflict, and the names were announced.
    private var ownsNames = false
    private var responses: [PendingResponse] = []
    private var lastMulticast: [Link: BootInstant] = [:]
    private var conflicts = 0
    /// The number of other members on the links.
    private var memberCount = 0

    private var isCrowded: Bool { memberCount > MulticastDNS.crowdSize }

    private enum Phase {
        case silent
        /// `sent` probes have been sent, and the next is due at `next`.
        case probing(sent: Int, next: BootInstant)
        case announcing(sent: Int, next: BootInstant)
        case established
    }

    /// One family on one interface.
    private struct Link: Hashable {
        let interface: UInt32
        let family: IPFamily
    }

    /// A delayed multicast response. There is at most one per link.
    private struct PendingResponse {
        let link: Link
        var records: RecordKinds
        var due: BootInstant
        /// The querier that set the TC bit to indicate more known answers.
        var querier: SocketAddress?
    }

    package init(configuration: LocalDiscoveryConfiguration, random: inout SeededGenerator) {
        self.configuration = configuration
        (instance, host) = randomNames(configuration.serviceType, random: &random)
    }

    package var deadline: BootInstant? {
        var result = responses.lazy.map(\.due).min()
        switch phase {
        case .probing(_, let next), .announcing(_, let next): result = earlier(result, next)
        case .silent, .established: break
        }
        return result
    }

    /// Updates the interfaces, and probes again if any has a new address (RFC 6762 section 8).
    /// Queries for names that it already owns are still answered meanwhile.
    mutating func setInterfaces(
        _ interfaces: [DiscoveryInterface], hasNewAddresses: Bool, at now: BootInstant,
        random: inout SeededGenerator
    ) {
        self.interfaces = interfaces.sorted { $0.index < $1.index }
        responses.removeAll { response in
            !interfaces.contains { $0.index == response.link.interface }
        }
        lastMulticast = lastMulticast.filter { link, _ in
            interfaces.contains { $0.index == link.interface }
        }
        if interfaces.isEmpty {
            phase = .silent
        } else if hasNewAddresses {
            let delay = random.duration(in: .zero...MulticastDNS.probeInterval)
            phase = .probing(sent: 0, next: now + delay)
        }
    }

    /// Updates the number of other members. On a crowded link, one announcement replaces the
    /// remaining probes and announcements: the random names do not collide.
    mutating func setMemberCount(_ count: Int) {
        memberCount = count
        guard isCrowded, case .probing(_, let next) = phase else { return }
        phase = .announcing(sent: 0, next: next)
    }

    // MARK: Receiving

    /// Handles a query received on `interface`, and sends or schedules the response.
    mutating func receive(
        query message: DNSMessage, from source: SocketAddress, interface: DiscoveryInterface,
        _ context: inout LocalDiscoveryContext
    ) {
        let now = context.now
        if losesTieBreak(message) {
            return rename(after: .seconds(1), at: now, random: &context.random)
        }
        guard ownsNames else { return }
        let link = Link(interface: interface.index, family: IPFamily(source.ip))
        if message.questions.isEmpty {
            return forget(known(message.answers, on: interface), on: link, askedBy: source)
        }
        let wanted = wantedRecords(message.questions)
        let records = wanted.kinds.subtracting(known(message.answers, on: interface))
        guard !records.isEmpty else { return }
        if source.port != MulticastDNS.port {
            let response = legacyResponse(to: message, records, on: interface)
            context.act(.send(response, to: .unicast(source, interface: interface.index)))
            return
        }
        if isCrowded, records.contains(.pointer),
            Int.random(in: 0..<memberCount, using: &context.random) >= MulticastDNS.crowdResponders
        {
            return
        }
        let earliest = lastMulticast[link].map { $0 + MulticastDNS.multicastInterval }
        let isRecent = earliest.map { now < $0 } ?? false
        // A unicast response may be delivered to another process that shares the port, so prefer
        // multicast whenever the rate limit allows (RFC 6762 sections 5.4 and 15.1).
        if wanted.prefersUnicast, isRecent || isCrowded {
            let bytes = response(with: records, on: interface).encoded()
            context.act(.send(bytes, to: .unicast(source, interface: interface.index)))
            return
        }
        let hasMore = message.flags.contains(.truncated)
        let delay =
            hasMore
            ? context.random.duration(in: MulticastDNS.moreKnownAnswersDelay)
            : context.random.duration(in: MulticastDNS.sharedDelay)
        let due = max(now + delay, earliest ?? now)
        schedule(records, on: link, due: due, querier: hasMore ? source : nil)
    }

    /// Checks a response for records that conflict with our names (RFC 6762 section 9).
    mutating func receive(
        response message: DNSMessage, at now: BootInstant, random: inout SeededGenerator
    ) {
        if case .silent = phase { return }
        let records = message.answers + message.additionals
        guard records.contains(where: isConflict) else { return }
        rename(after: .zero, at: now, random: &random)
    }

    private func isConflict(_ record: ResourceRecord) -> Bool {
        guard record.ttl > 0, record.recordClass.unmarked == .internet else { return false }
        switch record.data {
        case .srv: return record.name == instance && record.data != serviceData
        case .txt: return record.name == instance && record.data != textData
        case .address(let ip): return record.name == host && !isOwn(ip)
        case .ns, .cname, .ptr, .soa, .mx, .opaque: return false
        }
    }

    private func isOwn(_ ip: IPAddress) -> Bool {
        interfaces.contains { $0.addresses.contains(ip) }
    }

    /// Resolves simultaneous probes for one name: the lexicographically later records win (RFC 6762
    /// section 8.2). Our own probe, received on a second interface, is not a conflict.
    private func losesTieBreak(_ message: DNSMessage) -> Bool {
        guard case .probing = phase else { return false }
        let theirs = message.authorities.filter { $0.name == instance }.map(comparisonKey)
        if !theirs.isEmpty {
            let ours = [serviceRecord, textRecord].map(comparisonKey).sorted(by: precedesKey)
            if ours.lexicographicallyPrecedes(theirs.sorted(by: precedesKey), by: precedesKey) {
                return true
            }
        }
        return message.authorities.contains { $0.name == host && isConflict($0) }
    }

    private mutating func rename(
        after delay: Duration, at now: BootInstant, random: inout SeededGenerator
    ) {
        conflicts += 1
        ownsNames = false
        (instance, host) = randomNames(configuration.serviceType, random: &random)
        responses = []
        let wait =
            conflicts >= MulticastDNS.conflictLimit ? MulticastDNS.conflictDelay : delay
        phase = .probing(sent: 0, next: now + wait)
    }

    /// Returns the requested records, and whether every matching question asks for a unicast
    /// response.
    private func wantedRecords(
        _ questions: [DNSQuestion]
    ) -> (kinds: RecordKinds, prefersUnicast: Bool) {
        var kinds: RecordKinds = []
        var prefersUnicast = true
        for question in questions {
            let matched = matchingRecords(question)
            guard !matched.isEmpty else { continue }
            kinds.formUnion(matched)
            prefersUnicast = prefersUnicast && question.recordClass.isMarked
        }
        return (kinds, prefersUnicast)
    }

    private func matchingRecords(_ question: DNSQuestion) -> RecordKinds {
        let asked = question.recordClass.unmarked
        guard asked == .internet || asked == .any else { return [] }
        let isAny = question.type == .any
        if question.name == configuration.serviceType {
            return isAny || question.type == .ptr ? .pointer : []
        }
        if question.name == instance {
            if isAny { return [.service, .text] }
            return question.type == .srv ? .service : question.type == .txt ? .text : []
        }
        if question.name == host {
            return isAny || question.type == .a || question.type == .aaaa ? .addresses : []
        }
        if question.name == MulticastDNS.serviceTypes {
            return isAny || question.type == .ptr ? .serviceType : []
        }
        return []
    }

    /// Returns our records that appear in `answers` with at least half their TTL left (RFC 6762
    /// section 7.1).
    private func known(
        _ answers: [ResourceRecord], on interface: DiscoveryInterface
    ) -> RecordKinds {
        guard !answers.isEmpty else { return [] }
        var kinds: RecordKinds = []
        for kind in RecordKinds.each {
            let ours = records(kind, on: interface)
            let isKnown = ours.allSatisfy { own in
                answers.contains {
                    $0.name == own.name && $0.data == own.data && $0.ttl >= own.ttl / 2
                }
            }
            if isKnown, !ours.isEmpty { kinds.formUnion(kind) }
        }
        return kinds
    }

    private mutating func forget(
        _ kinds: RecordKinds, on link: Link, askedBy source: SocketAddress
    ) {
        for index in responses.indices
        where responses[index].link == link && responses[index].querier == source {
            responses[index].records.subtract(kinds)
        }
        responses.removeAll { $0.records.isEmpty }
    }

    private mutating func schedule(
        _ records: RecordKinds, on link: Link, due: BootInstant, querier: SocketAddress?
    ) {
        if let index = responses.firstIndex(where: { $0.link == link }) {
            responses[index].records.formUnion(records)
            responses[index].due = min(responses[index].due, due)
            responses[index].querier = nil
        } else {
            responses.append(
                PendingResponse(link: link, records: records, due: due, querier: querier))
        }
    }

    // MARK: Time

    mutating func timeout(_ context: inout LocalDiscoveryContext) {
        let now = context.now
        switch phase {
        case .probing(let sent, let next) where next <= now:
            if sent < MulticastDNS.probeCount {
                multicast(&context) { probe(on: $0) }
                phase = .probing(sent: sent + 1, next: now + MulticastDNS.probeInterval)
            } else {
                announce(sent: 0, &context)
            }
        case .announcing(let sent, let next) where next <= now:
            announce(sent: sent, &context)
        case .silent, .probing, .announcing, .established: break
        }
        for response in responses where response.due <= now {
            guard let interface = interfaces.first(where: { $0.index == response.link.interface })
            else { continue }
            let bytes = self.response(with: response.records, on: interface).encoded()
            lastMulticast[response.link] = now
            context.act(
                .send(
                    bytes,
                    to: .multicast(
                        interface: response.link.interface, family: response.link.family)))
        }
        responses.removeAll { $0.due <= now }
    }

    private mutating func announce(sent: Int, _ context: inout LocalDiscoveryContext) {
        multicast(&context) { response(with: .everything, on: $0) }
        for interface in interfaces {
            for family in interface.families {
                lastMulticast[Link(interface: interface.index, family: family)] = context.now
            }
        }
        ownsNames = true
        let isLast = isCrowded || sent + 1 == MulticastDNS.announcementCount
        phase =
            isLast
            ? .established
            : .announcing(sent: sent + 1, next: context.now + MulticastDNS.announcementInterval)
    }

    /// Sends goodbye packets for the service (RFC 6762 section 10.1).
    mutating func shutDown(_ context: inout LocalDiscoveryContext) {
        if ownsNames {
            multicast(&context) { interface in
                var goodbye = response(with: .everything, on: interface)
                for index in goodbye.answers.indices { goodbye.answers[index].ttl = 0 }
                return goodbye
            }
        }
        ownsNames = false
        phase = .silent
        responses = []
    }

    private func multicast(
        _ context: inout LocalDiscoveryContext, _ build: (DiscoveryInterface) -> DNSMessage
    ) {
        for interface in interfaces {
            let bytes = build(interface).encoded()
            // A message has the addresses of both families.
            for family in interface.families.prefix(isCrowded ? 1 : 2) {
                context.act(
                    .send(bytes, to: .multicast(interface: interface.index, family: family)))
            }
        }
    }
}
