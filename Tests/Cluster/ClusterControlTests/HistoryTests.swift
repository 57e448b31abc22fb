import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import Testing

private func node(_ number: UInt64) -> NodeID {
    NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0))
}

/// Node 2 is a server. Node 1 has restored the cluster without it, from the log up to index 40.
@Suite("A server that a restore has excluded") struct HistoryTests {
    private let cluster = ClusterIdentity(generation: 1, caHash: .zero)
    private let restored = RestoreMark(number: 1, restorer: node(1))
    private var request: ClusterRestoreRequest
    private var inspection = RestoreInspection()
    private var view: MaintenanceView = Self.view(at: .zero)
    private var coordinator = RestoreCoordinator()

    init() {
        request = ClusterRestoreRequest(
            cluster: cluster, number: 1, phase: .restored, members: [node(3), node(2)], proof: .zero
        )
        request.origin = ClusterRestoreRequest.Origin(
            parent: LocalHistory(mark: .original), excluded: [node(2)])
        request.origin?.branchIndex = 40
        inspection.cluster = cluster
        inspection.history = LocalHistory(mark: .original)
        inspection.authentic = [node(1)]
        view.histories = [node(1): restored]
        coordinator.update(
            HistoryWatch.Situation(cluster: cluster, isReady: true, hasRivals: false))
    }

    private static func view(at now: BootInstant) -> MaintenanceView {
        let configuration = ClusterConfiguration(
            kind: .etcd, role: .server, node: node(2), staticPublicKey: StaticPublicKey(.zero),
            serverLimit: 3, hostname: "n2", zone: "mesh.internal")
        return MaintenanceView(
            node: node(2), cluster: ClusterCoordinator(configuration: configuration).view, at: now)
    }

    /// Returns the tasks that stop the datastore, start it or give up its data.
    ///
    /// - Parameter logs: the last index at each reading of the log.
    private mutating func run(logs: [UInt64?]) -> [String] {
        view.entries[RestoreKey.order] = [node(1): request.encoded]
        var (logs, effects): ([UInt64?], [String]) = (logs, [])
        while true {
            var actions: [MaintenanceAction] = []
            coordinator.advance(view, into: &actions)
            guard case .run(let task)? = actions.last else { return effects }
            var result = MaintenanceResult.done
            switch task {
            case .inspect: result = .inspected(inspection)
            case .readLog:
                result = .log(logs.removeFirst().map { LogPosition(committed: 1, last: $0) })
            case .save(let checkpoint): inspection.checkpoint = checkpoint
            case .hold: effects.append("hold")
            case .discard: effects.append("discard")
            case .resume: effects.append("resume")
            default: Issue.record("unexpected task \(task)")
            }
            coordinator.finishTask(result, into: &actions)
        }
    }

    @Test("It joins the restored cluster if that has its whole log")
    mutating func isContained() {
        #expect(run(logs: [40, 40]) == ["hold", "discard"])
        #expect(coordinator.watch.history == nil)
    }

    @Test("It keeps running if its log is ahead or unreadable", arguments: [41, nil] as [UInt64?])
    mutating func isAhead(last: UInt64?) {
        #expect(run(logs: [last]) == ["resume"])
        #expect(coordinator.watch.isKept)
    }

    @Test("It resumes if a write arrives before it has stopped")
    mutating func writeWhileStopping() {
        #expect(run(logs: [40, 41]) == ["hold", "resume"])
    }

    @Test(
        "It keeps its data after the restore of a snapshot, of another history or by 0.5.0",
        arguments: 0..<3)
    mutating func cannotCompare(variant: Int) {
        switch variant {
        case 0: request.origin?.branchIndex = 0
        case 1: inspection.history?.mark = RestoreMark(number: 1, restorer: node(3))
        default: request.origin = nil
        }
        #expect(run(logs: [0]) == ["resume"])
        #expect(coordinator.watch.isKept)
    }

    @Test(
        "It does not stop for a restore that has excluded it, or that is of another history",
        arguments: [false, true])
    mutating func doesNotStop(isExcluded: Bool) {
        request.phase = .stop
        if !isExcluded {
            request.origin = .init(
                parent: LocalHistory(mark: RestoreMark(number: 1, restorer: node(3))), excluded: [])
        }
        #expect(run(logs: []).isEmpty)
    }

    @Test("A hold for an attempt whose cancellation it missed does not cost it its later writes")
    mutating func heldForEarlierAttempt() {
        inspection.checkpoint = RestoreCheckpoint(number: 1, restorer: node(1), stage: .held)
        (request.number, request.phase) = (2, .stop)
        #expect(run(logs: []).isEmpty && inspection.checkpoint?.number == 1)

        request.phase = .restored
        view = Self.view(at: .zero + .seconds(30))
        view.histories = [node(1): RestoreMark(number: 2, restorer: node(1))]
        coordinator.entryChanged(key: RestoreKey.order)
        #expect(run(logs: [41]) == ["resume"])
        #expect(inspection.checkpoint?.stage == .resumed)
    }

    @Test("It follows the owner's choice of either history", arguments: [false, true])
    mutating func choice(keepsOwn: Bool) {
        let discarded = keepsOwn ? restored : .original
        view.isDiscarded = { $0.mark == discarded }
        if keepsOwn { view.histories = [:] }
        #expect(run(logs: [keepsOwn ? 40 : 41]) == (keepsOwn ? ["resume"] : ["resume", "discard"]))
    }

    /// A server that loses power just after its join has not stored its history yet.
    @Test("Without a stored history, it reports an assumed one, and follows a choice that lists it")
    mutating func unknownHistory() throws {
        inspection.history = nil
        #expect(run(logs: [41]) == ["resume"] && coordinator.watch.history == nil)
        view = Self.view(at: .zero + .seconds(30))
        view.histories = [node(1): restored]
        #expect(run(logs: []).isEmpty && coordinator.watch.isKept)
        let reported = try #require(coordinator.watch.history)
        #expect(reported.isAssumed)

        view = Self.view(at: .zero + .seconds(45))
        view.histories = [node(1): restored]
        view.isDiscarded = { $0 == reported }
        #expect(run(logs: []) == ["discard"])
    }

    @Test("A learner reports no history, however long it copies the data")
    mutating func learner() {
        (inspection.cluster, inspection.history) = (nil, nil)
        for seconds in [0, 30, 600] {
            view = Self.view(at: .zero + .seconds(seconds))
            view.histories = [node(1): restored]
            #expect(run(logs: [nil]).isEmpty)
            #expect(coordinator.watch.history == nil && !coordinator.watch.isKept)
        }
    }

    @Test("The origin of a restore round-trips, and the next number follows the stored history")
    mutating func origin() throws {
        #expect(try ClusterRestoreRequest(decoding: request.encoded + [7]) == request)
        inspection.history?.mark = RestoreMark(number: 9, restorer: node(3))
        #expect(inspection.lastNumber(among: [:]) == 9)
    }
}
