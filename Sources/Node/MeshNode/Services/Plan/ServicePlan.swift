import MeshBase
import NetAddress

/// Which LoadBalancer Services get a mesh address.
package enum LoadBalancerScope: String, Sendable {
    case all
    /// Those with ``ServicePlan/loadBalancerClass``.
    case meshClass = "class"
}

/// Decides what a server publishes, and what it writes to the cluster. Every server computes the same
/// plan from the same objects, so none has to lead.
///
/// 1. Select the status that holds each Service's mesh address (`ServicePlan+Holders.swift`).
/// 2. Assign the addresses (`ServicePlan+Addresses.swift`).
/// 3. Publish the Services, Ingresses and HTTPRoutes under their names (`ServicePlan+Names.swift`).
package struct ServicePlan: Sendable {
    package struct Environment: Hashable, Sendable {
        package var zone: String
        package var range: IPPrefix
        /// The addresses of machines and guests.
        package var reserved: Set<IPAddress> = []
        /// The mesh address that each Service is published at, by `NAMESPACE/NAME`.
        package var published: [String: IPAddress] = [:]
        /// The names in the zone that no object can have.
        package var reservedNames: Set<String> = []
        /// By Node name.
        package var machines: [String: NodeID] = [:]
        package var servers: [NodeID] = []
        /// The cluster type's default range.
        package var clusterIPs: IPPrefix?
        /// The names of the servers that have ``LoadBalancerScope/meshClass``. One is enough, so that
        /// servers with different options do not undo each other's changes.
        package var classOnlyServers: [String] = []

        package init(zone: String, range: IPPrefix) { (self.zone, self.range) = (zone, range) }
    }

    package struct Objects: Sendable {
        package var services: [ServiceObject] = []
        package var slices: [ServiceObject] = []
        package var ingresses: [ServiceObject] = []
        package var gateways: [ServiceObject] = []
        package var routes: [ServiceObject] = []

        package init() {}
    }

    /// A write to the Kubernetes API.
    package struct Change: Hashable, Sendable {
        package enum Action: Hashable, Sendable {
            /// Writes an address to a status. It is published once the status has it.
            case assign(name: String, version: String, address: IPAddress, hostname: String)
            /// Removes the mesh's address from a status.
            case release(name: String, version: String)
            /// Sets a companion's `externalIPs`. It works without them, so a rejection is no fault.
            case setExternalIP(name: String, address: IPAddress?)
            case apply(CompanionService)
            case deleteCompanion(name: String, version: String)
        }

        /// The Service on whose behalf the change is made, in the same namespace.
        package let subject: ObjectReference
        package let action: Action
        /// Whether another load balancer may be about to claim the Service.
        package var isTentative: Bool = false
    }

    /// Oldest first.
    package internal(set) var services: [MeshService] = []
    package internal(set) var changes: [Change] = []
    package internal(set) var outcomes: [ServiceOutcome] = []
    package private(set) var unready: [UnreadyService] = []
    /// The claims that the next plan needs.
    package internal(set) var claims: [ObjectReference: String] = [:]
    let environment: Environment
    /// The object that has each alias, and its addresses.
    var aliasOwners: [String: (object: ObjectReference, prefixes: [IPPrefix])] = [:]
    /// The outcome to report for each of ``services`` that fits into the ledger.
    var publications: [ServiceOutcome] = []

    package static let loadBalancerClass: String = "edgevpn-swift/mesh"
    package static let nameAnnotation: String = "edgevpn-swift/name"
    package static let addressAnnotation: String = "edgevpn-swift/address"
    /// Services, Ingresses and HTTPRoutes together.
    package static let limit: Int = 512

    /// - Parameter claims: the Services whose status this server has written, each with the resource
    ///   version that the write replaced.
    package init(
        _ objects: Objects, in environment: Environment, claims: [ObjectReference: String] = [:]
    ) {
        self.environment = environment
        let exposed = objects.services.filter {
            $0.spec?.type == "LoadBalancer" && $0.companionOf == nil
        }.oldestFirst
        let hosts = hostSources(in: objects)
        let hostLimit = max(0, Self.limit - exposed.count)
        for object in exposed.dropFirst(Self.limit).map({ $0.reference() })
            + hosts.dropFirst(hostLimit).map(\.object)
        {
            reportLimit(for: object, "the cluster has more than \(Self.limit) objects to publish")
        }
        var entries = selectHolders(
            for: Array(exposed.prefix(Self.limit)), among: objects.services, claims: claims)
        assignAddresses(to: &entries)
        for entry in entries { updateExternalIP(of: entry) }
        let ready = readyMachines(in: objects.slices)
        unready = UnreadyService.list(objects.services) { ready[$0] != nil }
        publish(entries, machines: ready)
        for source in hosts.prefix(hostLimit) { publish(source, through: entries) }
        let network = [clusterIPs(of: objects.services)].compactMap { $0 }
        services = network + services
        let omitted = ServiceShard.contents(of: services).omitted
        for (index, outcome) in zip(network.count..., publications) {
            if omitted.contains(index) {
                reportLimit(for: outcome.object, "the names of the published objects are too long")
            } else if services[index].kind != .external {
                // The names of another load balancer's Service are temporary, or have another outcome.
                outcomes.append(outcome)
            }
        }
    }

    mutating func reportLimit(for object: ObjectReference, _ cause: String) {
        outcomes.append(
            ServiceOutcome(
                object, .limitReached, "it is not published, because \(cause)",
                fix: "put several Services behind one Ingress, or use a wildcard host"))
    }

    /// By Service. The servers forward to endpoints that are on no machine of the mesh.
    private func readyMachines(in slices: [ServiceObject]) -> [String: Set<NodeID>] {
        var result: [String: Set<NodeID>] = [:]
        for slice in slices {
            guard let name = slice.metadata.labels?["kubernetes.io/service-name"] else { continue }
            for endpoint in slice.endpoints ?? [] where endpoint.conditions?.ready != false {
                let machine = endpoint.nodeName.flatMap { environment.machines[$0] }
                result["\(slice.metadata.namespace)/\(name)", default: []].formUnion(
                    machine.map { [$0] } ?? environment.servers)
            }
        }
        return result
    }

    /// Not every version of the API reports a custom range, so it is inferred from the addresses.
    private func clusterIPs(of all: [ServiceObject]) -> MeshService? {
        func address(_ object: ServiceObject) -> IPAddress? {
            object.spec?.clusterIP.flatMap { IPAddress($0) }
        }
        let addresses = all.compactMap(address).filter(\.isIPv4)
        guard let first = addresses.first else { return nil }
        let ranges =
            [environment.clusterIPs] + (12...24).reversed().map { IPPrefix(first, length: $0) }
        guard
            let range = ranges.compactMap({ $0 }).first(where: { range in
                addresses.allSatisfy { range.contains($0) }
            })
        else { return nil }
        var service = MeshService(kind: .clusterIPs, namespace: "kube-system", name: "kube-dns")
        service.prefixes =
            [range]
            + all.filter { $0.key == "kube-system/kube-dns" }.compactMap(address).map {
                IPPrefix(host: $0)
            }
        service.machines = environment.servers.map(\.bytes.prefix64)
        return service
    }
}
