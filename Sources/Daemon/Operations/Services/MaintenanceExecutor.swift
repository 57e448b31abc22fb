import ClusterControl
import ClusterHost
import ClusterModel
import HTTPAPI
import MeshNode
import Runtime

/// Runs the tasks of the node's restores and upgrades, and passes its replies to the API.
actor MaintenanceExecutor: Service {
    private let runtime: NodeRuntime
    nonisolated let host: DatastoreAccess
    private let restores: Bool
    private let upgrades: Bool
    /// The API's connection limit bounds the count.
    private var callers: [UInt64: AsyncStream<MaintenanceRejection?>.Continuation] = [:]

    init(runtime: NodeRuntime, host: DatastoreAccess, datastore: Datastore) {
        self.runtime = runtime
        self.host = host
        restores = datastore.restore != nil
        upgrades = datastore.k3s != nil
    }

    func run() async {
        let renews = upgrades && runtime.options.renewsCertificates
        await runtime.perform { [restores, upgrades] in
            $0.cluster.enableMaintenance(restores: restores, upgrades: upgrades, renews: renews)
        }
        for await output in runtime.maintenanceOutputs.stream {
            switch output {
            case .reply(let id, let rejection): callers[id]?.yield(rejection)
            // Not awaited: a task may take minutes, and must not delay the node's exit.
            case .run(let task, let part): Task { await execute(task, for: part) }
            }
        }
        for caller in callers.values { caller.finish() }
    }

    private func execute(_ task: MaintenanceTask, for part: MaintenancePart) async {
        let result = await host.perform(task)
        await runtime.perform { $0.finishMaintenanceTask(of: part, with: result) }
    }

    /// Returns once the command has passed its checks and started.
    func submit(_ command: MaintenanceCommand) async throws(APIError) {
        let id = UInt64.random(in: 0 ... .max)
        let (replies, caller) = AsyncStream<MaintenanceRejection?>.makeStream()
        callers[id] = caller
        defer { callers[id] = nil }
        await runtime.perform { $0.submit(command, id: id) }
        for await rejection in replies {
            guard let rejection else { return }
            throw APIError(rejection)
        }
        throw APIError(
            .unavailable, "the node is stopping", fix: "start it, then run the command again")
    }
}

extension APIError {
    init(_ rejection: MaintenanceRejection) {
        let kind: Kind =
            switch rejection.kind {
            case .invalid: .invalid
            case .notFound: .notFound
            case .refused: .refused
            case .unavailable: .unavailable
            }
        self.init(kind, rejection.text, fix: rejection.fix)
    }
}
