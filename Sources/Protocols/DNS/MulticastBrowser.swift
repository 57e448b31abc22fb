import MeshBase
import NetAddress

/// Browses for services of one type on the link (RFC 6763 section 4) and keeps them up to date.
///
/// It learns from responses, unsolicited announcements and probes. Using probes means that two
/// nodes that start together need not wait for each other's announcement.
package struct MulticastBrowser {
    private let serviceType: DNSName
    private var interfaces: [DiscoveryInterface] = []
    private var services: [DNSName: BrowsedService] = [:]
    private var queriesSent = 0
    private var nextQuery: BootInstant?
    /// The services that were resolved once and not rejected, with an address of each. A node has a
    /// new name after each restart, so only the latest service at an address counts.
    private var members: [DNSName: IPAddress] = [:]
    /// A lower bound on the services' deadlines.
    private var nextServiceCheck: BootInstant?

    /// The limit on cached services. No mesh that is discovered by multicast has more machines.
    package static let maximumServices = 256
    /// The limit on addresses per host. It allows for several interfaces and temporary IPv6
    /// addresses.
    static let maximumAddresses = 16
    /// The maximum total size of a TXT record's strings in bytes. RFC 6763 section 6.2 recommends
    /// at most 400.
    static let maximumTextBytes = 512
    /// Records in a probe are tentative, so they are kept only until the announcement is due.
    private static let probeLifetime: UInt32 = 10
    /// The number of queries for a service's missing records before waiting for its next
    /// announcement.
    private static let resolveAttempts = 3

    package init(serviceType: DNSName) {
        self.serviceType = serviceType
    }

    package var deadline: BootInstant? { earlier(nextQuery, nextServiceCheck) }

    var memberCount: Int { members.count }

    var isCrowded: Bool { members.count > MulticastDNS.crowdSize }

    /// The resolved services of members, sorted by instance.
    var memberServices: [LocalService] {
        members.keys.sorted().compactMap { services[$0]?.reported }
    }

    /// Makes the next query due immediately, to look for a missing peer.
    mutating func queryNow(at now: BootInstant) {
        nextQuery = nextQuery.map { min($0, now) }
    }

    /// Updates the interfaces, and restarts querying if any has a new address.
    mutating func setInterfaces(
        _ interfaces: [DiscoveryInterface], hasNewAddresses: Bool,
        _ context: inout LocalDiscoveryContext
    ) {
        self.interfaces = interfaces.sorted { $0.index < $1.index }
        if hasNewAddresses {
            queriesSent = 0
            nextQuery = context.now
        }
        if interfaces.isEmpty { nextQuery = nil }
        for instance in services.keys.sorted() {
            services[instance]?.addresses.removeAll { address in
                !interfaces.contains { $0.index == address.interface }
            }
            report(instance, &context)
        }
    }

    /// Marks `instance` as a non-member. It is no longer reported and is evicted first.
    package mutating func reject(_ instance: DNSName) {
        members[instance] = nil
        services[instance]?.isRejected = true
        services[instance]?.nextResolveAt = nil
    }

    mutating func rediscover(at addresses: [SocketAddress]) {
        services = services.filter {
            $0.value.reported?.addresses.contains(where: addresses.contains) != true
        }
        members = members.filter { services[$0.key] != nil }
    }

    // MARK: Receiving

    /// Handles a response, or a probe with its proposed records in the authority section.
    mutating func receive(
        _ message: DNSMessage, interface: UInt32, own: DNSName,
        _ context: inout LocalDiscoveryContext
    ) {
        let isProbe = !message.isResponse
        // Duplicate question suppression (RFC 6762 section 7.3): postpone this node's query.
        if isProbe, isCrowded, nextQuery != nil,
            message.questions.contains(where: { $0.name == serviceType && !$0.recordClass.isMarked }
            )
        {
            scheduleQuery(at: context.now, random: &context.random)
        }
        let records = isProbe ? message.authorities : message.answers + message.additionals
        var touched: Set<DNSName> = []
        for record in records where record.recordClass.unmarked == .internet {
            if let instance = learn(record, isProbe: isProbe, own: own, &context) {
                touched.insert(instance)
            }
        }
        touched.formUnion(
            learnAddresses(
                records, of: touched, interface: interface, isProbe: isProbe, at: context.now))
        for instance in touched.sorted() {
            report(instance, &context)
            scheduleResolve(instance, at: context.now, random: &context.random)
            nextServiceCheck = earlier(nextServiceCheck, services[instance]?.deadline)
        }
    }

    /// Stores a PTR, SRV or TXT record and returns the instance that it describes.
    private mutating func learn(
        _ record: ResourceRecord, isProbe: Bool, own: DNSName,
        _ context: inout LocalDiscoveryContext
    ) -> DNSName? {
        let now = context.now
        let ttl = isProbe ? min(record.ttl, MulticastBrowser.probeLifetime) : record.ttl
        let expiry = now + (ttl == 0 ? MulticastDNS.goodbyeDelay : .seconds(Int64(ttl)))
        if case .ptr(let instance) = record.data {
            guard record.name == serviceType, isInstance(instance), instance != own else {
                return nil
            }
            if services[instance] == nil {
                guard ttl > 0 else { return nil }
                evictIfFull(&context)
            }
            services[instance, default: BrowsedService(expiry: expiry, at: now)].expiry = expiry
            services[instance]?.pointerTTL = ttl
            return instance
        }
        let instance = record.name
        guard isInstance(instance), instance != own else { return nil }
        if let known = services[instance] {
            guard !isProbe || !known.isAnnounced else { return nil }
        } else {
            guard isProbe, ttl > 0 else { return nil }
            evictIfFull(&context)
            services[instance] = BrowsedService(expiry: expiry, at: now)
        }
        switch record.data {
        case .srv(let location):
            if ttl == 0 {
                services[instance]?.expiry = expiry
            } else {
                if services[instance]?.location?.value.target != location.target {
                    services[instance]?.addresses = []
                }
                services[instance]?.location = .init(
                    value: location, ttl: ttl, receivedAt: now)
            }
        case .txt(let texts):
            let size = texts.reduce(0) { $0 + $1.count + 1 }
            guard ttl > 0, size <= MulticastBrowser.maximumTextBytes else { return nil }
            services[instance]?.texts = .init(
                value: texts, ttl: ttl, receivedAt: now)
        case .address, .ns, .cname, .ptr, .soa, .mx, .opaque: return nil
        }
        return instance
    }

    /// Whether `name` is one label below the service type.
    private func isInstance(_ name: DNSName) -> Bool {
        name.parent == serviceType
    }

    /// Evicts a service if the table is full.
    ///
    /// Rejected services go first. Next is the one that has been unresolved the longest, because a
    /// bare name is cheap to send and a member sends all its records in one message. Otherwise the
    /// oldest goes, because any host on the link can replay a member's records.
    private mutating func evictIfFull(_ context: inout LocalDiscoveryContext) {
        guard services.count >= MulticastBrowser.maximumServices else { return }
        func rank(_ entry: BrowsedService) -> Int {
            entry.isRejected ? 0 : entry.reported == nil ? 1 : 2
        }
        let first = services.min {
            (rank($0.value), $0.value.firstSeenAt, $0.key) < (
                rank($1.value), $1.value.firstSeenAt, $1.key
            )
        }
        guard let (instance, entry) = first else { return }
        services[instance] = nil
        members[instance] = nil
        if entry.reported != nil, !entry.isRejected { context.act(.lost(instance: instance)) }
    }

    /// Stores the address records for the SRV targets of known services.
    ///
    /// - Parameter described: the services that the same message describes.
    private mutating func learnAddresses(
        _ records: [ResourceRecord], of described: Set<DNSName>, interface: UInt32, isProbe: Bool,
        at now: BootInstant
    ) -> [DNSName] {
        var byHost: [DNSName: [ResourceRecord]] = [:]
        for record in records where record.recordClass.unmarked == .internet {
            if case .address = record.data { byHost[record.name, default: []].append(record) }
        }
        guard !byHost.isEmpty else { return [] }
        var touched: [DNSName] = []
        // A member sends its addresses with its service, which avoids a scan of the table.
        let hosts = Set(described.compactMap { services[$0]?.location?.value.target })
        let concerned =
            byHost.keys.allSatisfy(hosts.contains) ? Array(described) : Array(services.keys)
        for instance in concerned {
            guard var entry = services[instance], let location = entry.location,
                !isProbe || !entry.isAnnounced, let news = byHost[location.value.target]
            else { continue }
            let limit = isProbe ? MulticastBrowser.probeLifetime : .max
            entry.note(news, interface: interface, lifetimeLimit: limit, at: now)
            services[instance] = entry
            touched.append(instance)
        }
        return touched
    }

    /// Reports a service that was resolved, has changed or is no longer resolved.
    private mutating func report(_ instance: DNSName, _ context: inout LocalDiscoveryContext) {
        guard var entry = services[instance], !entry.isRejected else { return }
        guard let service = entry.complete(instance: instance) else {
            guard entry.reported != nil else { return }
            entry.reported = nil
            services[instance] = entry
            context.act(.lost(instance: instance))
            return
        }
        guard entry.reported != service else { return }
        if entry.reported == nil { entry.nextResolveAt = nil }
        entry.reported = service
        services[instance] = entry
        let address = service.addresses.first?.ip
        if let former = members.first(where: { $0.value == address }) { members[former.key] = nil }
        members[instance] = address
        context.act(.found(service))
    }

    /// Schedules the next query for missing or expiring records.
    private mutating func scheduleResolve(
        _ instance: DNSName, at now: BootInstant, random: inout SeededGenerator
    ) {
        guard var entry = services[instance], !entry.isRejected else { return }
        if entry.reported != nil, let location = entry.location {
            // Refresh at 80 to 82% of the TTL (RFC 6762 section 5.2).
            let lifetime = Int64(location.ttl) * 10
            let jitter = Int64.random(in: 0...lifetime * 2, using: &random)
            let due = location.receivedAt + .milliseconds(lifetime * 80 + jitter)
            if due > now {
                entry.attempts = 0
                entry.nextResolveAt = due
            }
        } else if entry.attempts < MulticastBrowser.resolveAttempts, entry.nextResolveAt == nil {
            entry.nextResolveAt = now + random.duration(in: MulticastDNS.sharedDelay)
        }
        services[instance] = entry
    }

    // MARK: Time

    mutating func timeout(_ context: inout LocalDiscoveryContext) {
        let now = context.now
        if let check = nextServiceCheck, check <= now {
            let due = services.filter { $0.value.deadline <= now }.keys.sorted()
            for instance in due { expire(instance, &context) }
            for instance in due { sendResolveQuery(instance, &context) }
            nextServiceCheck = services.values.map(\.deadline).min()
            // Nothing on a crowded link is refreshed, so expiry can wait for a batch.
            if isCrowded { nextServiceCheck = nextServiceCheck?.nextMultiple(of: .seconds(10)) }
        }
        if let due = nextQuery, due <= now {
            send(browseQuery(at: now), &context)
            scheduleQuery(at: now, random: &context.random)
        }
    }

    private mutating func scheduleQuery(at now: BootInstant, random: inout SeededGenerator) {
        var interval: Duration = .seconds(1)
        for _ in 0..<min(queriesSent, 8) { interval = interval * 3 }
        interval = min(interval, MulticastDNS.maximumQueryInterval)
        // Spread out the nodes, so that the first query suppresses the others.
        if isCrowded { interval += random.duration(in: .zero...interval) }
        nextQuery = now + interval
        queriesSent += 1
    }

    private mutating func expire(_ instance: DNSName, _ context: inout LocalDiscoveryContext) {
        let now = context.now
        guard var entry = services[instance], entry.nextExpiry <= now else { return }
        if entry.expiry <= now {
            services[instance] = nil
            members[instance] = nil
            if entry.reported != nil { context.act(.lost(instance: instance)) }
            return
        }
        if let location = entry.location, location.expiry <= now { entry.location = nil }
        if let texts = entry.texts, texts.expiry <= now { entry.texts = nil }
        entry.addresses.removeAll { $0.expiry <= now }
        services[instance] = entry
        report(instance, &context)
    }

    private mutating func sendResolveQuery(
        _ instance: DNSName, _ context: inout LocalDiscoveryContext
    ) {
        guard var entry = services[instance], let due = entry.nextResolveAt, due <= context.now
        else {
            return
        }
        guard !isCrowded || members[instance] == nil else {
            services[instance]?.nextResolveAt = nil
            return
        }
        var message = DNSMessage()
        message.questions = [DNSQuestion(instance, .srv), DNSQuestion(instance, .txt)]
        if let target = entry.location?.value.target {
            message.questions += [DNSQuestion(target, .a), DNSQuestion(target, .aaaa)]
        }
        send(message, &context)
        entry.attempts += 1
        let pause: Duration = entry.reported == nil ? .seconds(1) : .seconds(10)
        entry.nextResolveAt =
            entry.attempts < MulticastBrowser.resolveAttempts
            ? context.now + pause * entry.attempts : nil
        services[instance] = entry
    }

    /// Builds the PTR query for all instances. The first query requests a unicast response (RFC
    /// 6762 section 5.4), and later ones use known-answer suppression.
    private func browseQuery(at now: BootInstant) -> DNSMessage {
        var message = DNSMessage()
        let isFirst = queriesSent == 0
        let asked = isFirst ? RecordClass.internet.marked : .internet
        message.questions = [DNSQuestion(serviceType, .ptr, recordClass: asked)]
        var size = 100
        for instance in services.keys.sorted() {
            guard let entry = services[instance], entry.reported != nil else { continue }
            let remaining = (entry.expiry - now).components.seconds
            size += instance.wire.count + 12
            guard remaining * 2 >= Int64(entry.pointerTTL), remaining > 0,
                size < MulticastDNS.messageLimit
            else { continue }
            message.answers.append(
                ResourceRecord(serviceType, .ptr(instance), ttl: UInt32(clamping: remaining)))
        }
        return message
    }

    private func send(_ message: DNSMessage, _ context: inout LocalDiscoveryContext) {
        let bytes = message.encoded()
        for interface in interfaces {
            for family in interface.families {
                context.act(
                    .send(bytes, to: .multicast(interface: interface.index, family: family)))
            }
        }
    }
}
