import HTTPAPI
import MeshBase
import Operations
import ProcessSupport

/// The machines that `--on` selects.
package struct Fleet: Sendable {
    private let client: APIClient
    private let model: FleetModel

    /// Leaves a quarter of the API's connections to other clients.
    private static let concurrency: Int = 48

    package init(_ model: FleetModel, through client: APIClient) {
        (self.model, self.client) = (model, client)
    }

    package init(_ target: String, through client: APIClient) async throws {
        self.client = client
        model = try await client.ask(SelectMachines(target: target))
    }

    /// The client for the target, if that is the name of one machine.
    package var single: APIClient? {
        model.single ? model.machines.first.map { client.on($0.id) } : nil
    }

    var machines: [FleetModel.Machine] { model.machines }

    /// The same fleet with only some of its machines.
    func only(_ machines: [FleetModel.Machine]) -> Fleet {
        var part = model
        part.machines = machines
        return Fleet(part, through: client)
    }

    /// Runs `body` for the machines concurrently. The results are sorted by hostname.
    package func map<Value: Sendable>(_ body: @escaping @Sendable (APIClient) async throws -> Value)
        async -> [FleetResult<Value>]
    {
        await withTaskGroup(of: FleetResult<Value>.self) { group in
            var results: [FleetResult<Value>] = []
            // The local machine goes first, or it would report the connections that are being opened.
            let local = model.machines.filter(\.local)
            for (index, machine) in (local + model.machines.filter { !$0.local }).enumerated() {
                if index == local.count || index - results.count >= Self.concurrency,
                    let result = await group.next()
                {
                    results.append(result)
                }
                group.addTask {
                    var result = FleetResult<Value>(id: machine.id, hostname: machine.hostname)
                    do {
                        result.result = try await body(client.on(machine.id))
                    } catch APIClientError.answered(let problem) {
                        result.error = ErrorModel(problem)
                    } catch {
                        result.error = ErrorModel(
                            APIError(
                                .unavailable, "no valid response",
                                fix: "run the command for this machine alone"))
                    }
                    return result
                }
            }
            for await result in group { results.append(result) }
            return results.sorted { $0.hostname < $1.hostname }
        }
    }
}

/// One machine's response, or why there is none.
package struct FleetResult<Value: Sendable>: Sendable {
    package let id: String
    package let hostname: String
    package var result: Value?
    package var error: ErrorModel?
}

extension FleetResult: Encodable where Value: Encodable {}
