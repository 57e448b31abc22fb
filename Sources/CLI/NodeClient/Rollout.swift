import Configuration
import HTTPAPI
import MeshNode
import Operations
import ProcessSupport

/// Changes the options of other machines.
///
/// 1. Every machine reports its plan.
/// 2. A plain mistake on any machine stops the change on all of them.
/// 3. One machine changes first. If it fails or reverts, the others stay as they are.
/// 4. The others follow, and the local machine last, because every call passes through it.
package struct Rollout: Sendable {
    package private(set) var plans: [FleetResult<ConfigPlanModel>]
    private let fleet: Fleet
    /// `nil` for a reload.
    private let change: OptionChange?

    package init(_ change: OptionChange?, on fleet: Fleet) async {
        (self.fleet, self.change) = (fleet, change)
        plans = await fleet.map { try await Self.plan(change, through: $0) }
        guard change?.set?[NodeOption.hostname.rawValue] != nil, plans.count > 1 else { return }
        for index in plans.indices {
            plans[index].result?.problems.append(
                .init(
                    "several machines would get the same hostname",
                    fix: "select one machine with --on", requiresForce: true))
        }
    }

    private static func plan(_ change: OptionChange?, through client: APIClient) async throws
        -> ConfigPlanModel
    {
        try await client.ask(PlanConfig(change: change))
    }

    package func requireNoMistake() throws(CommandFailure) {
        guard
            let mistake = plans.flatMap({ $0.result?.problems ?? [] }).first(where: \.requiresForce)
        else { return }
        throw .refused(
            "nothing was changed, because \(mistake.text.printable)",
            fix: "correct the command, or add --force")
    }

    /// Returns a result for every machine, sorted by hostname.
    package func run() async -> [FleetResult<ConfigChangeModel>] {
        var results = plans.filter { $0.error != nil }.map {
            FleetResult<ConfigChangeModel>(id: $0.id, hostname: $0.hostname, error: $0.error)
        }
        let planned = Dictionary(plans.map { ($0.id, $0.result) }) { $1 }.compactMapValues { $0 }
        let ready = fleet.machines.filter { planned[$0.id] != nil }
        var others = ready.filter { !$0.local }
        // A machine on which nothing changes proves nothing.
        while let index = others.firstIndex(where: { planned[$0.id]?.changes.isEmpty == false })
            ?? others.indices.first
        {
            let first = others.remove(at: index)
            results += await apply(on: [first])
            guard let error = results.last?.error else { break }
            // A machine without plans reports a missing grant only now.
            guard error.kind != .refused else { continue }
            let skipped = APIError(
                .unavailable, "not changed, because the change failed on \(first.hostname)",
                fix: "correct it, or leave that machine out")
            results += (others + ready.filter(\.local)).map {
                FleetResult(id: $0.id, hostname: $0.hostname, error: ErrorModel(skipped))
            }
            return results.sorted { $0.hostname < $1.hostname }
        }
        results += await apply(on: others)
        results += await apply(on: ready.filter(\.local))
        return results.sorted { $0.hostname < $1.hostname }
    }

    private func apply(on machines: [FleetModel.Machine]) async -> [FleetResult<ConfigChangeModel>]
    {
        await fleet.only(machines).map { client in
            if let change {
                try await client.ask(ChangeConfig(change))
            } else {
                try await client.ask(ReloadConfig())
            }
        }
    }
}
