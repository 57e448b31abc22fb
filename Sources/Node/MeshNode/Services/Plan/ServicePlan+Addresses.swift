import Cryptography
import Ledger
import MeshBase
import NetAddress

extension ServicePlan {
    private typealias Tenants = [IPAddress: [ServiceObject]]

    private static let candidateLimit: UInt32 = 64

    /// Lets each Service keep its address, then grants requests, and then selects free addresses.
    mutating func assignAddresses(to entries: inout [Entry]) {
        var tenants: Tenants = [:]
        // ServiceLB clears the status of every LoadBalancer Service whose endpoints change, whatever
        // its class (`updateStatus` in K3s' pkg/cloudprovider/servicelb.go). The address stays.
        for isInStatus in [true, false] {
            for (index, entry) in entries.enumerated() where entry.address == nil {
                if case .none = entry.holder { continue }
                let former =
                    isInStatus
                    ? entry.holdingObject?.meshAddress : environment.published[entry.object.key]
                guard let former, obstacle(to: former, for: entry.object, tenants) == nil else {
                    continue
                }
                entries[index].address = former
                tenants[former, default: []].append(entry.object)
            }
        }
        let served = entries.filter { $0.holdingObject != nil }
        let granted = served.map { grantRequest(of: $0, &tenants) }
        // A Service with a new, empty status may belong to another load balancer, unless the mesh
        // is the only one that serves this cluster.
        let unclassed = entries.filter { $0.object.spec?.loadBalancerClass == nil }
        let isAlone =
            unclassed.contains { $0.object.meshAddress != nil }
            && unclassed.allSatisfy { $0.holdingObject?.key == $0.object.key }
        for (entry, granted) in zip(served, granted) {
            guard let holder = entry.holdingObject else { continue }
            guard let address = granted ?? entry.address ?? freeAddress(for: entry.object, &tenants)
            else {
                reportLimit(for: entry.object.reference(), "the mesh's address range is full")
                continue
            }
            guard address != holder.meshAddress else { continue }
            changes.append(
                Change(
                    subject: entry.object.reference(),
                    action: .assign(
                        name: holder.metadata.name, version: holder.metadata.resourceVersion ?? "",
                        address: address, hostname: holder.marker + environment.zone),
                    isTentative: !holder.hasMeshClass && holder.ingress.isEmpty && !isAlone))
        }
    }

    /// Lists a companion's address under `externalIPs` too, so that kube-proxy keeps forwarding it
    /// while ServiceLB has cleared the status. Source ranges would not apply to that entry.
    mutating func updateExternalIP(of entry: Entry) {
        guard case .companion(let companion?) = entry.holder else { return }
        let isRestricted = entry.object.spec?.loadBalancerSourceRanges?.isEmpty == false
        let address = entry.object.hasCloudFinalizer && !isRestricted ? entry.address : nil
        guard companion.spec?.externalIPs ?? [] != address.map({ ["\($0)"] }) ?? [] else { return }
        changes.append(
            Change(
                subject: entry.object.reference(),
                action: .setExternalIP(name: companion.metadata.name, address: address)))
    }

    /// Returns the address that the Service requests, if it does not have it yet and can get it.
    private mutating func grantRequest(of entry: Entry, _ tenants: inout Tenants) -> IPAddress? {
        let object = entry.object
        guard let text = object.requestedAddress else { return nil }
        let address = IPAddress(text)
        guard address == nil || address != entry.address else { return nil }
        let cause = obstacle(to: address, for: object, tenants)
        if let address, cause == nil {
            tenants[address, default: []].append(object)
            return address
        }
        // `loadBalancerIP` may be meant for the other load balancer.
        if case .companion = entry.holder,
            object.metadata.annotations?[Self.addressAnnotation] == nil,
            address.map(environment.range.contains) != true
        {
            return nil
        }
        outcomes.append(
            ServiceOutcome(
                object.reference(), .addressRefused,
                "it gets another address than \(text.quotedForReport), \(cause ?? "")",
                fix: "request a free address in \(environment.range), or none"))
        return nil
    }

    /// Returns why the Service cannot have the address, as a relative clause.
    private func obstacle(to address: IPAddress?, for object: ServiceObject, _ tenants: Tenants)
        -> String?
    {
        guard let address, environment.range.hasHost(address) else {
            return "which is not a host address in the mesh's range"
        }
        guard !environment.reserved.contains(address) else {
            return "which belongs to a machine, a guest or the Kubernetes API"
        }
        for other in tenants[address] ?? [] {
            let isRequested = [object, other].contains {
                $0.requestedAddress.flatMap { IPAddress($0) } == address
            }
            guard let cause = isRequested ? object.conflict(with: other) : "" else { continue }
            return "which belongs to the Service \(other.key)\(cause)"
        }
        return nil
    }

    /// A Service that is created again usually gets its previous address.
    private func freeAddress(for object: ServiceObject, _ tenants: inout Tenants) -> IPAddress? {
        let key = NodeID(sha256(Array("service \(object.key)".utf8)))
        for index in 0..<Self.candidateLimit {
            let address = AddressCandidates.candidate(
                nodeKey: key, index: index, plan: environment.range)
            guard tenants[address] == nil, !environment.reserved.contains(address) else { continue }
            tenants[address] = [object]
            return address
        }
        return nil
    }
}

extension ServiceObject {
    fileprivate var requestedAddress: String? {
        [metadata.annotations?[ServicePlan.addressAnnotation], spec?.loadBalancerIP]
            .compactMap { $0 }.first { !$0.isEmpty }
    }

    /// Returns why the two Services cannot share an address.
    fileprivate func conflict(with other: ServiceObject) -> String? {
        func ports(_ object: ServiceObject) -> Set<String> {
            Set((object.spec?.ports ?? []).map { "\($0.protocol ?? "TCP") port \($0.port)" })
        }
        guard metadata.namespace == other.metadata.namespace else { return " in another namespace" }
        if let port = ports(self).intersection(ports(other)).min() {
            return " with the same \(port)"
        }
        // A client sends all packets for an address to one machine.
        let isLocal = [self, other].contains { $0.spec?.externalTrafficPolicy == "Local" }
        return isLocal && spec?.selector != other.spec?.selector
            ? " with other pods, and one of the two has `externalTrafficPolicy: Local`" : nil
    }
}

extension IPPrefix {
    /// Whether `address` is in this IPv4 prefix, and is neither its first nor its last address.
    fileprivate func hasHost(_ address: IPAddress) -> Bool {
        guard contains(address), case .v4(let number) = address else { return false }
        let mask = UInt32.max >> length
        return number & mask != 0 && number & mask != mask
    }
}
