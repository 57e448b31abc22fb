import AccessPolicy
import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import PolicyFile
import Runtime

/// Resolves the value of `--on`: machines, groups or `all`, separated by commas.
package struct SelectMachines: NodeOperation {
    package static let route: Route = "GET /v1/fleet/TARGET"

    private let target: String

    package init(target: String) { self.target = target }
    package init(_ arguments: Arguments) { target = arguments.path.first ?? "" }
    package var arguments: Arguments { Arguments(path: [target]) }

    package func perform(on node: RunningNode) async throws(APIError) -> FleetModel {
        let directory = await node.runtime.read(MachineSelector.init)
        let names = target.lowercased().split(separator: ",", omittingEmptySubsequences: false).map
        { $0.split(separator: " ").joined(separator: " ") }
        var selected: Set<NodeID> = []
        for name in names {
            if let members = directory.groups[name] {
                selected.formUnion(members)
            } else {
                selected.insert(try directory.machine(name))
            }
        }
        guard !selected.isEmpty else {
            throw APIError(
                .notFound, "the group has no machines",
                fix: "run `edgevpn-swift access show` to list the groups")
        }
        return FleetModel(
            machines: directory.models(of: selected),
            single: names.count == 1 && directory.groups[names.joined()] == nil)
    }
}

package struct FleetModel: Codable, Hashable, Sendable {
    package struct Machine: Codable, Hashable, Sendable {
        package let id: String
        package let hostname: String
        /// Whether this is the machine that serves the request.
        package let local: Bool
    }

    /// Sorted by hostname.
    package var machines: [Machine]
    /// Whether the target was the name of one machine.
    package let single: Bool
}

/// Lists every machine in the format of Prometheus' HTTP service discovery.
package struct ListScrapeTargets: NodeOperation {
    package static let route: Route = "GET /v1/scrape-targets"

    private let host: String

    package init(_ arguments: Arguments) { host = arguments.host ?? "localhost" }

    package func perform(on node: RunningNode) async -> [ScrapeTargetModel] {
        let directory = await node.runtime.read(MachineSelector.init)
        return directory.models(of: directory.manageable).map {
            ScrapeTargetModel(
                targets: [host],
                labels: [
                    "instance": $0.hostname,
                    "__metrics_path__": "\(APIRoutes.machinePrefix)\($0.id)/metrics",
                ])
        }
    }
}

package struct ScrapeTargetModel: Codable, Hashable, Sendable {
    package let targets: [String]
    package let labels: [String: String]
}

/// The names of machines and groups. Any member can choose its hostname, so groups take precedence.
struct MachineSelector: Sendable {
    private(set) var groups: [String: Set<NodeID>]
    private(set) var manageable: Set<NodeID> = []
    private let own: NodeID
    private let known: Set<NodeID>
    private let hostnames: [NodeID: String]
    private var resolver: MachineResolver

    @Sendable init(_ node: Node) {
        own = node.configuration.identity.node
        hostnames = node.hostnames
        known = Set(node.members.keys).union([own])
        resolver = MachineResolver(minimumDigits: 4, zone: node.configuration.zone)
        groups = node.accessEvaluator?.policy.groups.mapValues { _ in [] } ?? [:]
        groups["all"] = []
        for id in [own] + node.members.keys {
            let member = node.members[id]
            let requested = member == nil ? node.configuration.hostname : member?.record?.hostname
            resolver.add(
                id,
                names: [hostnames[id], requested] + node.machines.addresses(of: id).map { "\($0)" },
                isOnline: member == nil || member?.state == .alive)
            // A visitor can leave at any time, so only its own name selects it.
            guard !node.machines.facts(of: id).isVisitor else { continue }
            for group in node.machines.endpoint(of: id).groups + ["all", "everyone"] {
                groups[group, default: []].insert(id)
            }
            if node.machines.facts(of: id).areKnown { manageable.insert(id) }
        }
    }

    func machine(_ name: String) throws(APIError) -> NodeID {
        do throws(ConfigError) {
            if let id = try resolver.machine(name), known.contains(id) {
                return id
            }
        } catch {
            throw APIError(.invalid, error.message, fix: error.fix)
        }
        throw APIError(
            .notFound, "no machine or group is named \(quoted(name))",
            fix: "run `edgevpn-swift peers --all` to list the machines")
    }

    func models(of ids: Set<NodeID>) -> [FleetModel.Machine] {
        ids.map {
            FleetModel.Machine(id: "\($0)", hostname: hostnames[$0] ?? $0.short, local: $0 == own)
        }.sorted {
            $0.hostname < $1.hostname
        }
    }
}
