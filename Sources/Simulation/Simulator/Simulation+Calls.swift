import MeshBase
import MeshNode

/// Calls between nodes. A simulated API responds with a thousand copies of the request.
extension Simulation {
    func execute(_ output: CallOutput, of machine: SimulatedMachine) {
        switch output {
        case .serve(let call):
            if !servedCalls.insert(call).inserted { report("\(machine.name) serves a call twice") }
            after(.milliseconds(500), on: machine) { $0.respond(to: call, on: machine.index) }
        case .finished(let id, let result): callResults[id] = result
        }
    }

    private func respond(to call: IncomingCall, on index: Int) {
        let response = Array(repeatElement(call.request, count: 1_000).joined())
        _ = perform(on: index) { $0.calls.respond(to: call, with: response, &$0.context) }
    }

    /// Runs until a call has ended.
    package func call(_ target: NodeID, from index: Int, _ request: [UInt8]) -> Result<
        [UInt8], CallFailure
    > {
        do {
            guard
                let id = try perform(
                    on: index, { try $0.calls.begin(request, to: $0.members[target], &$0.context) })
            else { return .failure(.offline) }
            run(until: now + .seconds(100)) { $0.callResults[id] != nil }
            return callResults.removeValue(forKey: id) ?? .failure(.forgotten)
        } catch {
            return .failure(error as? CallFailure ?? .offline)
        }
    }
}
