import Glibc
import LinuxIO
import NetAddress

/// The mesh interface in systemd-resolved (org.freedesktop.resolve1(5)).
package struct ResolvedLink: Sendable {
    package struct Settings: Hashable, Sendable {
        package var servers: Set<IPAddress>
        /// Appended to single-label names, and routed to this link.
        package var searchDomains: Set<String>
        /// Only routed to this link.
        package var routingDomains: Set<String>
        package var isDefaultRoute: Bool

        package init(
            servers: Set<IPAddress> = [], searchDomains: Set<String> = [],
            routingDomains: Set<String> = [], isDefaultRoute: Bool = false
        ) {
            self.servers = servers
            self.searchDomains = searchDomains
            self.routingDomains = routingDomains
            self.isDefaultRoute = isDefaultRoute
        }
    }

    let interface: String
    private static let service = "org.freedesktop.resolve1"

    func observe() -> Result<Settings, IntegrationProblem> {
        var settings = Settings()
        do throws(IntegrationProblem) {
            try withBus { bus, link throws(SystemBus.Failure) in
                var reply = BusReply(try Self.call(bus, "GetLink", "i", link))
                let path = reply.text()
                var value = try Self.property(bus, path, "DNS")
                value.forEachStruct { item in
                    _ = item.number()
                    if let ip = IPAddress(bytes: item.bytes()) { settings.servers.insert(ip) }
                }
                value = try Self.property(bus, path, "Domains")
                value.forEachStruct { item in
                    let domain = item.text()
                    if item.number() == 0 {
                        settings.searchDomains.insert(domain)
                    } else {
                        settings.routingDomains.insert(domain)
                    }
                }
                value = try Self.property(bus, path, "DefaultRoute")
                settings.isDefaultRoute = value.number() != 0
            }
            return .success(settings)
        } catch {
            return .failure(error)
        }
    }

    func set(_ settings: Settings) throws(IntegrationProblem) {
        try withBus { bus, link throws(SystemBus.Failure) in
            var (route, domains, servers) = (link, link, link)
            route.append(settings.isDefaultRoute)
            domains.appendArray(alignment: 8) { body in
                for domain in settings.searchDomains.union(settings.routingDomains).sorted() {
                    body.align(8)
                    body.append(domain)
                    body.append(settings.routingDomains.contains(domain))
                }
            }
            servers.appendArray(alignment: 8) { body in
                for server in settings.servers.sorted() {
                    body.align(8)
                    body.append(server.isIPv4 ? AF_INET : AF_INET6)
                    body.append(bytes: server.bytes)
                }
            }
            // The servers come last, so that they never receive queries for other domains.
            try Self.call(bus, "SetLinkDefaultRoute", "ib", route)
            try Self.call(bus, "SetLinkDomains", "ia(sb)", domains)
            try Self.call(bus, "SetLinkDNS", "ia(iay)", servers)
        }
    }

    func revert() throws(IntegrationProblem) {
        try withBus { bus, link throws(SystemBus.Failure) in
            try Self.call(bus, "RevertLink", "i", link)
        }
    }

    /// Calls `body` with a connection, and with a message body that holds the interface index.
    private func withBus(
        _ body: (SystemBus, BusBody) throws(SystemBus.Failure) -> Void
    ) throws(IntegrationProblem) {
        let index = if_nametoindex(interface)
        guard index != 0 else { throw .needsDevice }
        var (link, name) = (BusBody(), BusBody())
        link.append(index)
        name.append(Self.service)
        do throws(SystemBus.Failure) {
            let bus = try SystemBus()
            var owner = BusReply(
                try bus.call(
                    "org.freedesktop.DBus", "/org/freedesktop/DBus",
                    member: "GetConnectionUnixProcessID", signature: "s", body: name))
            // An interface index means nothing in another network namespace.
            let network = SystemFile.linkTarget("/proc/\(owner.number())/ns/net")
            guard network == SystemFile.linkTarget("/proc/self/ns/net") else {
                throw .refused("resolved", "systemd-resolved runs in another network namespace")
            }
            try body(bus, link)
        } catch {
            throw .bus(error)
        }
    }

    @discardableResult
    private static func call(
        _ bus: SystemBus, _ member: String, _ signature: String, _ body: BusBody
    ) throws(SystemBus.Failure) -> [UInt8] {
        try bus.call(
            service, "/org/freedesktop/resolve1", interface: "\(service).Manager", member: member,
            signature: signature, body: body)
    }

    private static func property(
        _ bus: SystemBus, _ path: String, _ name: String
    ) throws(SystemBus.Failure) -> BusReply {
        var body = BusBody()
        body.append("\(service).Link")
        body.append(name)
        return BusReply(
            variant: try bus.call(
                service, path, interface: "org.freedesktop.DBus.Properties", member: "Get",
                signature: "ss", body: body))
    }
}
