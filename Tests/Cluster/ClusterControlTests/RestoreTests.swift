import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import Testing

private func node(_ number: UInt64) -> NodeID {
    NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0))
}

private let cluster = ClusterIdentity(
    generation: 1, caHash: Bytes32(word0: 9, word1: 0, word2: 0, word3: 0))

@Suite("Restore requests") struct RestoreOrderTests {
    private func order(_ number: UInt32, _ phase: ClusterRestoreRequest.Phase)
        -> ClusterRestoreRequest
    {
        ClusterRestoreRequest(
            cluster: cluster, number: number, phase: phase, members: [node(2), node(3)],
            proof: .zero)
    }

    @Test(
        "A restore does not wait for a listed server that has no data yet, or has left",
        arguments: [ClusterView.Phase.joining, .none])
    func serverWithoutData(phase: ClusterView.Phase) {
        let configuration = ClusterConfiguration(
            kind: .etcd, role: .server, node: node(2), staticPublicKey: StaticPublicKey(.zero),
            serverLimit: 3, hostname: "n2", zone: "mesh.internal")
        var joining = ClusterCoordinator(configuration: configuration).view
        joining.phase = phase
        var view = MaintenanceView(node: node(2), cluster: joining, at: .zero)
        view.entries[RestoreKey.order] = [node(1): order(5, .stop).encoded]

        var coordinator = RestoreCoordinator()
        var actions: [MaintenanceAction] = []
        // The coordinator inspects the machine at its start, and again for the request.
        for _ in 0..<2 {
            coordinator.advance(view, into: &actions)
            coordinator.finishTask(.inspected(RestoreInspection()), into: &actions)
        }
        coordinator.advance(view, into: &actions)
        let stopped = ClusterRestoreResponse(restorer: node(1), number: 5, state: .stopped)
        #expect(actions.last == .publish(key: RestoreKey.answer, value: stopped.encoded))
    }

    @Test("--without accepts the hostname of a server that the mesh no longer knows")
    func excludesRevokedServerByHostname() throws {
        let mesh = SimulatedMesh.threeServers(of: 3)
        var datastore = mesh.view(0)
        let own = try #require(datastore.members.first { $0.name.hasPrefix("n0-") }?.node)
        for index in datastore.members.indices where datastore.members[index].node != own {
            datastore.members[index].node = nil
        }
        let view = MaintenanceView(node: own, cluster: datastore, at: .zero)
        #expect(try reply(without: ["n1", "n2"], view) == .reply(nil))
        #expect(try reply(without: ["n1"], view) != .reply(nil))
    }

    @Test(
        "--without accepts the hostname of an offline server to which the mesh has added a suffix")
    func excludesRenamedServerByHostname() throws {
        let datastore = SimulatedMesh.threeServers(of: 3).view(0)
        let nodes = try (0..<3).map { index in
            try #require(datastore.members.first { $0.name.hasPrefix("n\(index)-") }?.node)
        }
        var view = MaintenanceView(node: nodes[0], cluster: datastore, at: .zero)
        view.hostnames = [nodes[0]: "n0", nodes[1]: "n1-1a67", nodes[2]: "n2"]
        #expect(try reply(without: ["n1", "n2"], view) == .reply(nil))

        // A name in the mesh selects only the server that has it.
        view.hostnames[nodes[2]] = "n1"
        #expect(try reply(without: ["n1"], view) != .reply(nil))
        #expect(try reply(without: ["n1", "n1-1a67"], view) == .reply(nil))
    }

    private func reply(without names: [String], _ view: MaintenanceView) throws
        -> MaintenanceAction?
    {
        var inspection = RestoreInspection()
        inspection.cluster = cluster
        var coordinator = RestoreCoordinator()
        var actions: [MaintenanceAction] = []
        try coordinator.submit(
            RestoreCommand(snapshot: nil, without: names, allowsForeign: false), random: 0)
        for _ in 0..<20 {
            coordinator.advance(view, into: &actions)
            coordinator.finishTask(.inspected(inspection), into: &actions)
        }
        return actions.first { if case .reply = $0 { true } else { false } }
    }

    private func note(
        _ number: UInt32, _ stage: RestoreCheckpoint.Stage, of restorer: UInt64 = 1
    ) -> RestoreCheckpoint {
        RestoreCheckpoint(number: number, restorer: node(restorer), stage: stage)
    }

    /// Node 2 handles a request from node 1.
    @Test("Each restore request is executed once")
    func restoreRequestRunsOnce() {
        let cases: [(ClusterRestoreRequest, RestoreCheckpoint?, RestoreStep, String)] = [
            (order(1, .stop), nil, .hold, "the first order"),
            (order(1, .stop), note(1, .held), .hold, "heard again, after a restart"),
            (order(1, .restored), note(1, .held), .join, "held, then restored"),
            (order(1, .cancelled), note(1, .held), .resume, "held, then cancelled"),
            (order(1, .restored), nil, .compare, "away meanwhile"),
            (order(1, .restored), note(1, .joined), .ignore, "joined already"),
            (order(1, .cancelled), nil, .ignore, "cancelled without this machine"),
            (order(1, .stop), note(1, .resumed), .ignore, "a late copy of what was cancelled"),
            (order(2, .stop), note(1, .joined), .hold, "the next restore"),
            (order(1, .restored), note(2, .joined), .ignore, "older than what is here"),
            (order(2, .stop), note(1, .held), .hold, "asked again by the next attempt"),
            (order(2, .restored), note(1, .held), .compare, "left out of the next attempt"),
            (order(2, .cancelled), note(1, .held), .resume, "the restorer gave up after a crash"),
            (order(2, .cancelled), note(1, .held, of: 3), .ignore, "held by somebody else"),
            (order(1, .stop), note(1, .stopping, of: 2), .ignore, "both began at once"),
            (order(2, .stop), note(1, .stopping, of: 2), .hold, "its own came to nothing"),
            (order(2, .stop), note(1, .resetting, of: 2), .ignore, "in the middle of its reset"),
            (order(2, .restored), note(1, .resetting, of: 2), .compare, "somebody else finished"),
        ]
        for (order, note, step, label) in cases {
            let found = RestoreStep.next(
                order, of: node(1), note: note, node: node(2), cluster: cluster)
            #expect(found == step, "\(label)")
        }
    }

    @Test("A restore request is ignored by nodes that it does not apply to")
    func unaffectedNodesIgnoreRestore() {
        let stop = order(1, .stop)
        let other = ClusterIdentity(generation: 2, caHash: cluster.caHash)
        let step = { (owner: NodeID, own: NodeID, held: ClusterIdentity?) in
            RestoreStep.next(stop, of: owner, note: nil, node: own, cluster: held)
        }
        #expect(step(node(1), node(4), cluster) == .ignore, "joined after the snapshot served")
        #expect(step(node(1), node(2), other) == .ignore)
        #expect(step(node(1), node(2), nil) == .ignore, "an agent")
        #expect(step(node(2), node(2), cluster) == .ignore, "its own order")
    }

    @Test("Restore requests and responses round-trip and ignore trailing fields")
    func restoreMessagesRoundTrip() throws {
        let order = ClusterRestoreRequest(
            cluster: cluster, number: 7, phase: .restored, members: (1...32).map(node),
            proof: ClusterRestoreRequest.proof(
                cluster: cluster, number: 7, restorer: node(1), secret: [1, 2, 3]))
        #expect(order.encoded.count <= 4_096, "the ledger's limit")
        #expect(try ClusterRestoreRequest(decoding: order.encoded + [1, 2]) == order)
        let answer = ClusterRestoreResponse(restorer: node(1), number: 7, state: .stopped)
        #expect(try ClusterRestoreResponse(decoding: answer.encoded + [1]) == answer)
        for count in 0..<order.encoded.count {
            #expect(throws: DecodingFailure.self) {
                try ClusterRestoreRequest(decoding: Array(order.encoded.prefix(count)))
            }
        }
        var wild = order.encoded
        wild[74] = 255
        #expect(throws: DecodingFailure.self) { try ClusterRestoreRequest(decoding: wild) }
    }

    @Test("The proof depends on the restore number, the node and the secret")
    func restoreProofBinding() {
        let proof = { (number: UInt32, restorer: UInt64, secret: [UInt8]) in
            ClusterRestoreRequest.proof(
                cluster: cluster, number: number, restorer: node(restorer), secret: secret)
        }
        let all = Set([proof(1, 1, [1]), proof(2, 1, [1]), proof(1, 2, [1]), proof(1, 1, [2])])
        #expect(all.count == 4)
    }

    @Test("The persisted restore state round-trips")
    func restoreStateRoundTrips() {
        let note = RestoreCheckpoint(
            number: 3, restorer: node(5), stage: .resetting, snapshot: "/mnt/usb/a=b c",
            excluded: ["n2", "n3"])
        #expect(RestoreCheckpoint(note.text + "later=field\n") == note)
        for text in ["", "number=1", "number=-1\nstage=held\nrestorer=00"] {
            #expect(RestoreCheckpoint(text) == nil)
        }
    }
}

@Suite("Restore state machine") struct RestoreRunTests {
    private let begin = BootInstant(nanoseconds: 5)

    private func run(mustFinish: Bool = false) -> RestoreRun {
        RestoreRun(
            number: 4,
            machines: [
                .init(node: node(2), name: "n2", isAlive: true),
                .init(node: node(3), name: "n3", isAlive: false, isExcluded: true),
            ], mustFinish: mustFinish, at: begin)
    }

    @Test("A restore that gets no response prints the flags that exclude those servers")
    func unresponsiveServers() {
        var run = RestoreRun(
            number: 4,
            machines: [2, 3].map { .init(node: node($0), name: "n\($0)", isAlive: true) },
            mustFinish: false, at: begin)
        _ = run.advance(at: begin + .seconds(100))
        #expect("\(run.stage)".contains("pass --without n2 --without n3"))
    }

    private func answer(_ state: ClusterRestoreResponse.State, _ number: UInt32 = 4)
        -> ClusterRestoreResponse
    {
        ClusterRestoreResponse(restorer: node(1), number: number, state: state)
    }

    @Test("The reset waits until all other servers have stopped")
    func resetWaitsForServersToStop() {
        var run = run()
        #expect(run.advance(at: begin) == nil)
        run.answered(answer(.stopped, 3), by: node(2))
        #expect(run.advance(at: begin) == nil, "an answer to an earlier order")
        run.answered(answer(.stopped), by: node(9))
        run.answered(answer(.stopping), by: node(2))
        #expect(run.advance(at: begin + .seconds(100)) == nil, "it is stopping")
        run.answered(answer(.stopped), by: node(2))
        #expect(run.advance(at: begin + .seconds(101)) == .reset)
        #expect(run.advance(at: begin + .seconds(102)) == nil)
        #expect(run.resetEnded(problem: nil) == .publishRestored)
        run.serves()
        #expect(run.stage == .done)
        #expect(run.lines.contains { $0.hasPrefix("to do: n3") })
    }

    @Test("An unresponsive server cancels the restore")
    func unresponsiveServerCancelsRestore() {
        var run = run()
        #expect(run.advance(at: begin + .seconds(21)) == .cancel)
        guard case .failed(let reason) = run.stage else { return #expect(Bool(false)) }
        #expect(reason.contains("n2") && !reason.contains("n3"))
    }

    @Test("A server whose K3s does not stop cancels the restore")
    func failedStopCancelsRestore() {
        var run = run()
        run.answered(answer(.stopping), by: node(2))
        #expect(run.advance(at: begin + .seconds(151)) == .cancel)
    }

    @Test("A failed reset cancels the restore")
    func failedResetCancelsRestore() {
        var run = run()
        run.answered(answer(.stopped), by: node(2))
        #expect(run.advance(at: begin) == .reset)
        #expect(run.resetEnded(problem: "no space left") == .cancel)
        #expect(run.stage == .failed("no space left"))
        #expect(run.resetEnded(problem: nil) == nil)
    }

    @Test("A restore resumed after a crash waits for the other servers without a timeout")
    func resumedRestoreWaitsForServers() {
        var run = run(mustFinish: true)
        #expect(run.advance(at: begin + .seconds(1_000)) == nil)
        #expect(run.lines.last?.contains("n2") == true)
        run.answered(answer(.stopped), by: node(2))
        #expect(run.advance(at: begin + .seconds(1_001)) == .reset)
    }

    @Test("Unreachable servers are listed unless they are excluded")
    func listsUnreachableServers() {
        let machines: [RestoreRun.Machine] = [
            .init(node: node(1), name: "n1", isAlive: true),
            .init(node: node(2), name: "n2", isAlive: false),
            .init(node: nil, name: "n3", isAlive: true),
            .init(node: nil, name: "n4", isAlive: false, isExcluded: true),
        ]
        #expect(RestoreRun.unreachable(machines) == ["n2", "n3"])
    }
}
