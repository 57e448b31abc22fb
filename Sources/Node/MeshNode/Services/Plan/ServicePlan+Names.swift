import MeshBase
import NetAddress

extension ServicePlan {
    /// An Ingress or an HTTPRoute that has hosts in the zone.
    struct HostSource {
        let object: ObjectReference
        let hosts: [String]
        /// The addresses that its controller reports.
        let locations: Set<String>
        /// The ports by which to recognize its controller's Service, most likely first.
        var ports: [UInt16] = [443, 80]
    }

    private static let machineLimit: Int = 8
    /// An Event's message holds 1,024 bytes.
    private static let reportedNameLimit: Int = 3

    mutating func publish(_ entries: [Entry], machines: [String: Set<NodeID>]) {
        for entry in entries {
            let object = entry.object
            let others = entry.hasOtherStatus ? Self.addresses(among: object.locations) : []
            var service: MeshService
            var remark = ""
            if let address = entry.address {
                // A deleted companion is about to be created again.
                let holder = entry.holdingObject ?? object
                service = MeshService(.balanced, object.reference(), at: [address])
                service.machines = (machines[holder.key] ?? []).sorted().prefix(Self.machineLimit)
                    .map(\.bytes.prefix64)
                service.otherAddresses = Array(others.prefix(Self.machineLimit))
                if entry.hasOtherStatus { service.exposure.insert(.otherBalancer) }
                if object.spec?.loadBalancerSourceRanges?.isEmpty == false {
                    service.exposure.insert(.restrictedSources)
                }
                if holder.key != object.key {
                    remark = ", through its companion Service \(holder.metadata.name)"
                }
            } else if !others.isEmpty {
                service = MeshService(.external, object.reference(), at: others)
            } else {
                continue
            }
            service.ports = (object.spec?.ports ?? []).filter { $0.protocol != "SCTP" }.map {
                MeshService.Port(
                    name: $0.name ?? "", isUDP: $0.protocol == "UDP", number: $0.port,
                    nodePort: $0.nodePort ?? 0)
            }
            if service.ports.contains(where: { $0.number == 53 }),
                others.contains(where: environment.reserved.contains)
            {
                outcomes.append(
                    ServiceOutcome(
                        object.reference(), .dnsPortTaken,
                        "ServiceLB has taken port 53 of the machines for it, so pods and guests "
                            + "cannot reach the mesh's DNS server",
                        fix: "create it again with `loadBalancerClass: \(Self.loadBalancerClass)`"))
            }
            let names = (object.metadata.annotations?[Self.nameAnnotation] ?? "").lowercased()
                .split { $0 == "," || $0.isWhitespace }.map { aliasInZone($0) ?? String($0) }
            add(service, of: object.reference(), aliases: names, remark: remark)
        }
    }

    /// Oldest first, and Ingresses before HTTPRoutes.
    func hostSources(in objects: Objects) -> [HostSource] {
        let gateways = Dictionary(objects.gateways.map { ($0.key, $0) }) { first, _ in first }
        let ingresses = objects.ingresses.oldestFirst.map { ingress in
            HostSource(
                object: ingress.reference(.ingress),
                hosts: (ingress.spec?.rules ?? []).compactMap { $0.host.flatMap(aliasInZone) },
                locations: ingress.locations)
        }
        return (ingresses + objects.routes.oldestFirst.map { source(of: $0, gateways) }).filter {
            !$0.hosts.isEmpty
        }
    }

    /// A route uses the first Gateway that has accepted it, and without hostnames its listeners' ones.
    private func source(of route: ServiceObject, _ gateways: [String: ServiceObject]) -> HostSource
    {
        var hostnames = route.spec?.hostnames ?? []
        var (locations, ports) = (Set<String>(), [UInt16]())
        for parent in route.status?.parents ?? []
        where parent.conditions?.contains(where: { $0.type == "Accepted" && $0.status == "True" })
            == true
        {
            let reference = parent.parentRef
            let key = "\(reference.namespace ?? route.metadata.namespace)/\(reference.name)"
            guard let gateway = gateways[key], !gateway.locations.isEmpty else { continue }
            let listeners = (gateway.spec?.listeners ?? []).filter {
                $0.name == reference.sectionName ?? $0.name
            }
            if hostnames.isEmpty { hostnames = listeners.compactMap(\.hostname) }
            locations = gateway.locations
            ports = listeners.map(\.port)
            break
        }
        var source = HostSource(
            object: route.reference(.httpRoute), hosts: hostnames.compactMap(aliasInZone),
            locations: locations)
        source.ports = ports + source.ports
        return source
    }

    /// Resolves the hosts to the mesh address of the controller's Service, which has failover and
    /// policy. ServiceLB gives all Services the same addresses, so the port must match too.
    mutating func publish(_ source: HostSource, through entries: [Entry]) {
        let candidates = entries.filter {
            $0.address != nil && !$0.object.locations.isDisjoint(with: source.locations)
        }
        let controller = source.ports.lazy.compactMap { port in
            candidates.first { $0.object.spec?.ports?.contains { $0.port == port } == true }
        }.first
        let addresses = controller?.address.map { [$0] } ?? Self.addresses(among: source.locations)
        guard !addresses.isEmpty else {
            let cause =
                source.object.kind == .ingress
                ? "its status has no IP address" : "no Gateway with an IP address has accepted it"
            outcomes.append(
                ServiceOutcome(
                    source.object, .waiting, "its hosts do not resolve, because \(cause)",
                    fix:
                        "check its class or parentRefs, and that its controller publishes the "
                        + "address of a LoadBalancer Service; if that "
                        + "Service stays pending, give it `loadBalancerClass: \(Self.loadBalancerClass)`"
                ))
            return
        }
        var service = MeshService(.ingress, source.object, at: addresses)
        service.isRoute = source.object.kind == .httpRoute
        add(service, of: source.object, aliases: source.hosts)
    }

    /// Publishes the item with the aliases that it can have, and reports the others.
    private mutating func add(
        _ item: MeshService, of object: ObjectReference, aliases: [String], remark: String = ""
    ) {
        var (service, names, refused) = (item, [item.dnsName].compactMap { $0 }, [String]())
        for alias in aliases {
            if let owner = aliasOwners[alias], owner.prefixes == item.prefixes {
                // Several Ingresses may each serve some paths of one host.
                if owner.object != object { names.append(alias) }
            } else if let cause = obstacle(to: alias, besides: service.aliases) {
                refused.append("\(alias.quotedForReport) \(cause)")
            } else {
                aliasOwners[alias] = (object, item.prefixes)
                service.aliases.append(alias)
                names.append(alias)
            }
        }
        if !refused.isEmpty {
            outcomes.append(
                ServiceOutcome(
                    object, .nameRefused, "it does not get every name: \(Self.list(refused))",
                    fix: "choose other names in \(environment.zone)"))
        }
        guard !names.isEmpty else { return }
        services.append(service)
        let hosts = Self.list(names.map { "\($0).\(environment.zone)" })
        publications.append(
            ServiceOutcome(
                object, .published,
                "the mesh resolves \(hosts) to \(Self.list(item.addresses.map(\.description)))\(remark)"
            ))
    }

    private func obstacle(to alias: String, besides granted: [String]) -> String? {
        if !MeshService.isValidAlias(alias) { return "is not a valid name outside svc" }
        if environment.reservedNames.contains(alias) { return "belongs to a server or the API" }
        if let owner = aliasOwners[alias] { return "belongs to the \(owner.object.label)" }
        return granted.count < MeshService.listLimit
            ? nil : "exceeds the limit of \(MeshService.listLimit) names"
    }

    /// Returns a full name relative to the zone, or `nil` if it is outside the zone.
    private func aliasInZone(_ name: some StringProtocol) -> String? {
        let name = "." + name.dropLast(name.hasSuffix(".") ? 1 : 0)
        let suffix = "." + environment.zone.lowercased()
        return name.hasSuffix(suffix) ? String(name.dropLast(suffix.count).dropFirst()) : nil
    }

    private static func addresses(among locations: Set<String>) -> [IPAddress] {
        Array(locations.compactMap { IPAddress($0) }.sorted().prefix(16))
    }

    private static func list(_ items: [String]) -> String {
        let rest = items.count - reportedNameLimit
        return items.prefix(reportedNameLimit).joined(separator: ", ")
            + (rest > 0 ? " and \(rest) more" : "")
    }
}

extension MeshService {
    fileprivate init(_ kind: Kind, _ object: ObjectReference, at addresses: [IPAddress]) {
        self.init(kind: kind, namespace: object.namespace, name: object.name)
        prefixes = addresses.map { IPPrefix(host: $0) }
    }
}

extension String {
    /// The start of an annotation's text, for one line of a report.
    var quotedForReport: String { String(unicodeScalars.prefix(80)).doubleQuoted }
}
