import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// The output of commands for several machines.
package enum FleetText {
    /// Returns one table with a column for the machine, followed by the machines without a response.
    package static func table<Value>(
        _ results: [FleetResult<Value>], _ header: [String], rows: (Value) -> [[String]]
    ) -> String {
        let cells = results.flatMap { machine in
            (machine.result.map(rows) ?? []).map { [machine.hostname] + $0 }
        }
        let lines = cells.isEmpty ? [] : [ProcessSupport.table(["MACHINE"] + header, cells)]
        return (lines + failures(results)).joined(separator: "\n")
    }

    /// Lists the machines with the same error on one line.
    package static func failures<Value>(_ results: [FleetResult<Value>]) -> [String] {
        grouped(results) { $0.error.map { [$0] } ?? [] }.map {
            "\($0.machines): \($0.item.error); \($0.item.fix)".printable
        }
    }

    package static func status(_ results: [FleetResult<StatusModel>]) -> String {
        table(results, ["IPV4", "VERSION", "SITE", "PEERS", "ROLE", "CLUSTER", "WARNINGS"]) {
            status in
            let peers = status.peers.filter { $0.visitor == nil }
            return [
                [
                    status.node.ipv4 ?? "-", status.node.version, status.node.site ?? "-",
                    "\(peers.count(where: \.isOnline))/\(peers.count)",
                    status.cluster.role ?? "-", status.cluster.derivedHealth.rawValue,
                    "\(status.node.warnings?.count ?? 0)",
                ]
            ]
        }
    }

    package static func peers(_ results: [FleetResult<[PeerModel]>], showsAll: Bool) -> String {
        table(results, ["PEER", "STATE", "PATH", "RTT"]) { peers in
            peers.filter { showsAll || $0.pathState != .idle && $0.state != .left }.sorted {
                $0.displayName < $1.displayName
            }.map {
                [
                    $0.displayName, $0.state.rawValue,
                    $0.relay.map { "via \($0)" } ?? $0.via ?? $0.path?.rawValue ?? "-",
                    $0.roundTripText ?? "-",
                ]
            }
        }
    }

    /// Shows each change and each problem once, with the machines that have it.
    package static func plan(_ results: [FleetResult<ConfigPlanModel>]) -> [String] {
        let changes = grouped(results) { $0.result?.changes ?? [] }.map { "\($0): \($1.text)" }
        let problems = grouped(results) { $0.result?.problems ?? [] }.map {
            "\($1.requiresForce ? "needs --force" : "warning"): \($0): \($1.text); \($1.fix)"
        }
        return (changes + problems).map(\.printable)
    }

    /// Omits the passed checks, and shows each other finding once.
    ///
    /// - Parameter isVerbose: also prints the notes that ask for no action.
    package static func doctor(
        _ results: [FleetResult<[Diagnostic]>], isVerbose: Bool, _ layout: TextLayout
    ) -> String {
        typealias Cell = TextLayout.Cell
        let healthy = results.count { $0.result.map(Verdict.init) == .healthy }
        let shown = grouped(results) { machine in
            machine.result?.filter { isVerbose ? $0.level != .good : $0.needsAttention } ?? []
        }
        let rows = DoctorText.rows(shown.map { ("\($0.machines): ", $0.item) })
        let missing = failures(results).map { (Cell("FAILED", .bad), Cell($0)) }
        return
            (["healthy machines: \(healthy) of \(results.count)"] + layout.labeled(missing + rows))
            .joined(separator: "\n")
    }

    /// One line for each thing that keeps a machine from being healthy, without its fix.
    package static func problems(_ results: [FleetResult<[Diagnostic]>]) -> [String] {
        let findings = grouped(results) { $0.result?.filter { $0.level > .note }.map(\.text) ?? [] }
        let errors = grouped(results) { $0.error.map { [$0.error] } ?? [] }
        return (errors + findings).map { "\($0.machines): \($0.item)" }
    }

    private static func grouped<Value, Item: Hashable>(
        _ results: [FleetResult<Value>], by items: (FleetResult<Value>) -> [Item]
    ) -> [(machines: String, item: Item)] {
        var (order, machines): ([Item], [Item: [String]]) = ([], [:])
        for result in results {
            for item in items(result) {
                if machines[item] == nil { order.append(item) }
                machines[item, default: []].append(result.hostname)
            }
        }
        return order.map { item in
            let names = machines[item] ?? []
            return (
                names.count == results.count && names.count > 3
                    ? "all" : names.joined(separator: ", "), item
            )
        }
    }
}
