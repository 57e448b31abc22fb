@_spi(Simulation) import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import Voting

/// Replays a real node's bootstrap log through the same state machines, and compares their actions
/// and state with the log up to the first difference.
package final class NodeLogReplay {
    /// The first line where the replay differs from the log.
    package struct Difference: Encodable, Hashable, Sendable {
        /// The line number, starting at 1.
        package var line: Int
        package var written: String
        package var replayed: String
    }

    /// A human-readable trace of what the node did.
    package private(set) var trace: [String] = []
    package private(set) var steps = 0
    package private(set) var difference: Difference?
    /// Whether the log reached its size limit, after which the node stopped logging.
    package private(set) var isFull = false
    /// The bootstrap invariant that the node violated, if any.
    package private(set) var violation: String?

    private var bootstrapping: BootstrapElection
    private var cluster: ClusterCoordinator
    private let signer = ReplayedSigner()
    private let start: BootInstant
    private var now: BootInstant
    private var step: Step?
    private var told: (bootstrapping: BootstrapView.Phase, cluster: ClusterView.Phase)
    private var hostnames: [NodeID: String] = [:]

    /// The logged lines of one step, with their line numbers.
    private struct Step {
        var line: Int
        var time: BootInstant
        var seed: UInt64
        var input: LoggedInput
        var signatures: [[UInt8]] = []
        var outcome: [(line: Int, text: Substring)] = []
    }

    /// Whether `text` is a node's bootstrap log.
    package static func recognizes(_ text: String) -> Bool {
        text.hasPrefix(LogHeader.title + "\n")
    }

    /// Replays at most `steps` steps of a log.
    ///
    /// - Parameter datastores: The datastore kinds that the log may refer to.
    /// - Throws: The number of the first invalid line.
    package init(
        _ text: String, steps limit: Int = .max, datastores: [DatastoreKind] = [.etcd]
    ) throws(BootstrapLogProblem) {
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)[...]
        // Anything after the last line break was truncated by a crash.
        lines.removeLast()
        let header: LogHeader
        do throws(LogParseError) {
            header = try LogHeader(lines.dropFirst().prefix(3), datastores: datastores)
        } catch {
            throw BootstrapLogProblem(line: 1)
        }
        var configuration = header.bootstrapping
        configuration.rules.checksInvariants = false
        bootstrapping = BootstrapElection(
            configuration: configuration, restoring: header.record, at: header.start,
            signer: signer)
        cluster = ClusterCoordinator(configuration: header.cluster)
        start = header.start
        now = header.start
        hostnames[header.cluster.node] = header.cluster.hostname
        told = (bootstrapping.phaseAndReason.phase, cluster.view.phase)
        for (index, line) in lines.enumerated().dropFirst(4) {
            guard steps < limit, difference == nil, violation == nil else { break }
            do throws(LogParseError) {
                try read(line, number: index + 1)
            } catch {
                throw BootstrapLogProblem(line: index + 1)
            }
        }
    }

    /// The node's status at the end of the replay.
    package var statusLines: [String] {
        let (phase, reason) = bootstrapping.phaseAndReason
        let view = cluster.view
        return [
            "  bootstrap: \(phase), generation \(bootstrapping.generation): \(reason)",
            "  datastore: \(view.phase)\(view.reason.isEmpty ? "" : ": \(view.reason)")",
        ]
    }

    private func read(_ line: Substring, number: Int) throws(LogParseError) {
        switch line.first {
        case nil, "#": return
        case "+":
            var words = LogFieldReader(line.dropFirst(2))
            let signature = try words.bytes()
            step?.signatures.append(signature)
        case ">", "!": step?.outcome.append((number, line))
        case "=":
            guard var step else { throw LogParseError() }
            step.outcome.append((number, line))
            self.step = nil
            play(step)
        default:
            guard step == nil else { throw LogParseError() }
            if line == "full" {
                isFull = true
                return
            }
            var words = LogFieldReader(line)
            let time = try words.instant()
            let seed: UInt64 = try words.number()
            guard time >= now else { throw LogParseError() }
            step = Step(line: number, time: time, seed: seed, input: try LoggedInput(&words))
        }
    }

    private func play(_ step: Step) {
        now = step.time
        steps += 1
        signer.load(step.signatures)
        var random = SeededGenerator(seed: step.seed)
        var outcome: [String]
        var state = Fingerprint()
        switch step.input {
        case .bootstrapping(let input):
            tell(input)
            var actions: [BootstrapAction] = []
            var refusal: BootstrapCommandError?
            do throws(BootstrapCommandError) {
                try withCoreContext(at: now, random: &random, into: &actions) {
                    context throws(BootstrapCommandError) in
                    try bootstrapping.take(input, &context)
                }
            } catch {
                refusal = error
            }
            violation = bootstrapping.brokenInvariant
            bootstrapping.fingerprint(into: &state)
            outcome = actions.map { "> \($0.logText)" }
            if let refusal { outcome.append(NodeLogText.refusal(refusal.description)) }
            for action in actions { tell(action) }
        case .summary:
            outcome = feedCluster(.bootstrapping(BootstrapSummary(bootstrapping)), &random, &state)
        case .cluster(let input):
            tell(input)
            outcome = feedCluster(input, &random, &state)
        }
        outcome.append(NodeLogText.state(state))
        compare(step, outcome)
        tracePhaseChanges()
    }

    private func feedCluster(
        _ input: ClusterInput, _ random: inout SeededGenerator, _ state: inout Fingerprint
    ) -> [String] {
        var actions: [ClusterAction] = []
        var refusal: ClusterCommandError?
        // The coordinator does not use the wall clock.
        let now = Now(boot: now, wall: WallTime(seconds: 0))
        do throws(ClusterCommandError) {
            try withCoreContext(at: now, random: &random, into: &actions) {
                context throws(ClusterCommandError) in
                try cluster.take(input, &context)
            }
        } catch {
            refusal = error
        }
        cluster.withoutSecrets.fingerprint(into: &state)
        for action in actions { tell(action) }
        return actions.map { "> \($0.logText)" }
            + (refusal.map { [NodeLogText.refusal($0.text)] } ?? [])
    }

    private func compare(_ step: Step, _ outcome: [String]) {
        for (index, written) in step.outcome.enumerated() {
            let replayed = index < outcome.count ? outcome[index] : "no further output"
            guard written.text != replayed else { continue }
            difference = Difference(
                line: written.line, written: String(written.text), replayed: replayed)
            return
        }
        if let further = outcome.dropFirst(step.outcome.count).first {
            difference = Difference(
                line: step.outcome.last?.line ?? step.line, written: "no further output",
                replayed: further)
        }
    }
}

// MARK: - Trace

extension NodeLogReplay {
    private func tell(_ text: String) {
        let milliseconds = (now - start).clampedNanoseconds / 1_000_000
        let fraction = "\(milliseconds % 1_000 + 1_000)".dropFirst()
        trace.append("\(milliseconds / 1_000).\(fraction) s: \(text)")
    }

    private func name(_ node: NodeID) -> String { hostnames[node] ?? node.short }

    private func tracePhaseChanges() {
        let (phase, reason) = bootstrapping.phaseAndReason
        if phase != told.bootstrapping {
            told.bootstrapping = phase
            tell("bootstrap is \(phase): \(reason)")
        }
        let view = cluster.view
        if view.phase != told.cluster {
            told.cluster = view.phase
            tell(
                "the local datastore is "
                    + "\(view.phase)\(view.reason.isEmpty ? "" : ": ")\(view.reason)"
            )
        }
    }

    private func tell(_ input: BootstrapInput) {
        switch input {
        case .voterSeen(let voter): tell("\(name(voter)) is a voter")
        case .reachable(let nodes):
            tell("reachable peers: " + (nodes.isEmpty ? "none" : list(nodes)))
        case .operatorInit: tell("an operator runs `cluster init`")
        case .operatorTakeover: tell("an operator runs `cluster takeover`")
        case .operatorOrder(.reset): tell("an operator runs `cluster reset`")
        case .operatorOrder: tell("an operator submits an order of the owner key")
        case .operatorFollow: tell("an operator runs `cluster rejoin`")
        case .stake(let stake): tell("the node holds an order; at stake: \(stake)")
        case .split(let isSplit):
            tell(isSplit ? "the cluster has two histories" : "the split has ended")
        case .addressable(let isAddressable):
            tell(isAddressable ? "the node has an IPv4 address" : "the node has no IPv4 address")
        case .runnable(let isRunnable):
            tell("the machine \(isRunnable ? "can" : "cannot") run the datastore")
        case .priorCluster(let state):
            tell("the search for an existing cluster: \(state.rawValue)")
        case .founders(let nodes):
            tell("the access policy allows as founder: \(nodes.map { list($0.sorted()) } ?? "any")")
        case .owner(let owner, _):
            tell(owner.map { "the owner key is \($0.short)" } ?? "the node awaits its owner")
        case .message, .certificate, .order, .objection, .datastoreReady, .datastoreFailed,
            .datastoreFenced,
            .timeout:
            break
        }
    }

    private func list(_ nodes: [NodeID]) -> String {
        nodes.map { name($0) }.joined(separator: ", ")
    }

    private func tell(_ action: BootstrapAction) {
        switch action {
        case .startDatastore(let generation, _): tell("the node may start generation \(generation)")
        case .stopDatastore(let reason): tell("the datastore must stop: \(reason)")
        case .fenceDatastore(let generation):
            tell("the data of generation \(generation) must move to a backup")
        case .decided(let certificate): tell("decided: " + words(certificate))
        case .reset(let reset): tell("a reset begins generation \(reset.generation)")
        case .becomeVoter: tell("the node becomes a voter")
        case .appointed(let order): tell("the owner makes an appointment: \(order.duty)")
        case .choice(let choice): tell("the cluster of \(name(choice.founder)) is kept")
        case .alarm(_, let text): tell("ALARM: \(text)")
        case .superseded(let statement):
            tell("generation \(statement.successor.generation) supersedes other clusters")
        case .objection(.some): tell("the node objects to an order, because its cluster is running")
        case .persist, .send, .voterUnknown, .dropped, .objection(nil): break
        }
    }

    private func words(_ certificate: DecisionCertificate) -> String {
        let statement = certificate.statement
        let generation = "generation \(statement.generation)"
        let what =
            switch statement.value {
            case .claim(let claim): "\(name(claim.owner)) may bootstrap \(generation)"
            case .outcome(.ready(let owner, _, _)): "\(generation) of \(name(owner)) is ready"
            case .outcome(.abandoned(let node)):
                "\(generation) is abandoned, proposed by \(name(node))"
            }
        return "\(what) (\(certificate.votes.count) votes)"
    }

    private func tell(_ input: ClusterInput) {
        switch input {
        case .peers(let peers):
            for peer in peers { hostnames[peer.id] = peer.hostname }
        case .report(.observed), .report(.secretSealed), .bootstrapping, .fact, .message,
            .moveLeader,
            .leaseVoters, .evidence, .timeout:
            break
        case .forgotten(let nodes):
            tell("the forgotten nodes are " + nodes.sorted().map(name).joined(separator: ", "))
        case .revoked(let nodes):
            tell("the revoked nodes are " + nodes.sorted().map(name).joined(separator: ", "))
        case .report(let report): tell("from the host: " + NodeLogText.words(report))
        case .moveServers: tell("an operator runs `cluster move`")
        case .serverTarget(let target):
            tell("the admin log sets \(target.map { "\($0.servers)" } ?? "no number of") servers")
        case .leave: tell("an operator runs `cluster leave`")
        case .request(let change, let isWanted):
            tell("the node \(isWanted ? "asks for" : "withdraws") the planned change \(change)")
        case .retry: tell("an operator runs `reload`")
        case .rejoin: tell("an operator runs `cluster rejoin`")
        case .remove(let machine): tell("an operator runs `cluster remove \(machine)`")
        }
    }

    private func tell(_ action: ClusterAction) {
        switch action {
        case .host(.probe), .host(.shareSecret), .host(.acceptSecret), .send, .publish, .dropped:
            break
        case .host(let command): tell("to the host: " + NodeLogText.words(command))
        case .bootstrapReady: tell("the datastore is running")
        case .bootstrapFailed(let reason): tell("the datastore did not start: \(reason)")
        case .alarm(let text): tell("ALARM: \(text)")
        }
    }
}

/// Returns the node's logged signatures in order, so the replay does not need its key.
private final class ReplayedSigner: VoteSigner, @unchecked Sendable {
    /// Accessed only by the replay that owns it.
    private var signatures: ArraySlice<[UInt8]> = []

    func load(_ signatures: [[UInt8]]) {
        self.signatures = signatures[...]
    }

    /// Returns an all-zero signature if the log has none left.
    func sign(_ bytes: [UInt8]) -> [UInt8] {
        signatures.popFirst() ?? Array(repeating: 0, count: 64)
    }

    func verify(_ signature: [UInt8], _ bytes: [UInt8], by node: NodeID) -> Bool {
        Signature(signature)?.isValid(for: bytes, by: node) ?? false
    }
}
