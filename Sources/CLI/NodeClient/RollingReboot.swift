import HTTPAPI
import Operations
import ProcessSupport

/// `cluster reboot`. The command queues the reboots and then only watches, so an interruption stops
/// nothing.
package struct RollingReboot {
    private let client: APIClient
    private let ifRequired: Bool
    /// The machines to reboot, with the local one last, because its reboot ends the command.
    private var machines: [FleetModel.Machine] = []
    /// What the operator confirms.
    package private(set) var plan: [String] = []

    /// Changes nothing, so that a machine which rejects the request stops all of it.
    ///
    /// - Parameter target: the value of `--on`; `nil` for this machine.
    package init(_ target: String?, ifRequired: Bool, through client: APIClient) async throws {
        self.client = client
        self.ifRequired = ifRequired
        for machine in try await Self.select(target, through: client) {
            let answer = try await ask(
                RebootMachine(ifRequired: ifRequired, dryRun: true), on: machine)
            if answer.applies { machines.append(machine) }
            plan.append(
                "\(machine.hostname): "
                    + (answer.applies ? "drains its pods, if any, and reboots" : "needs no reboot"))
            plan += answer.effects
        }
    }

    package var isEmpty: Bool { machines.isEmpty }

    /// Returns once the other machines are back in service, and this one has begun to shut down.
    package func run(_ printer: ProgressPrinter) async throws -> ProgressModel {
        var progress = RebootProgress(machines)
        var unqueued = machines[...]
        return try await printer.printUntilDone(fix: RebootProgress.fix) {
            let cluster: ClusterModel
            do throws(APIClientError) {
                cluster = try await client.ask(ShowCluster()).cluster
            } catch {
                guard let last = progress.observeShutdown(at: .now) else { throw error }
                return last
            }
            let state = progress.observe(
                cluster.changes ?? [], inside: cluster.machineIDs, at: .now)
            // A machine gets a later ticket only than those that it has seen.
            while let machine = unqueued.first, !machine.local || progress.hasSeenQueued {
                _ = try await ask(RebootMachine(ifRequired: ifRequired), on: machine)
                progress.noteQueued(machine, at: .now)
                unqueued.removeFirst()
            }
            return state
        }
    }

    /// Drops the reboots that have not begun. A machine that is offline keeps its request.
    ///
    /// - Returns: one line for each machine that had one, or that did not respond.
    package static func cancel(_ target: String?, isDryRun: Bool, through client: APIClient)
        async throws -> [String]
    {
        var lines: [String] = []
        let pending = try await client.ask(ShowCluster()).cluster.changes?.map(\.id) ?? []
        for machine in try await select(target, through: client) where pending.contains(machine.id)
        {
            do throws(APIClientError) {
                let request = RebootMachine(dryRun: isDryRun, cancel: true)
                guard try await client.on(machine.id).ask(request).applies else { continue }
                lines.append(
                    "\(machine.hostname): the reboot \(isDryRun ? "would be" : "is") canceled")
            } catch {
                guard case .answered(let problem) = error, problem.kind == .unavailable else {
                    throw error
                }
                lines.append("\(machine.hostname): \(problem.message)")
            }
        }
        return lines
    }

    /// A group such as `all` selects only the cluster's machines, and no laptop.
    private static func select(_ target: String?, through client: APIClient) async throws
        -> [FleetModel.Machine]
    {
        let status = try await client.ask(ShowStatus())
        let selected = try await client.ask(SelectMachines(target: target ?? status.node.id))
        let inside = status.cluster.machineIDs
        let machines = selected.machines.filter { selected.single || inside.contains($0.id) }
        guard !machines.isEmpty else {
            throw CommandFailure.refused(
                "none of these machines is a server or an agent",
                fix: "run `edgevpn-swift cluster status` to list the cluster's members")
        }
        return machines.filter { !$0.local } + machines.filter(\.local)
    }

    private func ask(_ request: RebootMachine, on machine: FleetModel.Machine) async throws
        -> RebootMachine.Answer
    {
        try await (machine.local ? client : client.on(machine.id)).ask(request)
    }
}

extension ClusterModel {
    fileprivate var machineIDs: [String] { (members ?? []) + (agents ?? []) }
}
