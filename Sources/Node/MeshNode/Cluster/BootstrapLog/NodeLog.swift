import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import Voting

/// Records every input to the bootstrap state machine and the coordinator, with its results, so
/// that the simulator can replay it.
///
///     NANOSECONDS SEED founding|cluster INPUT WORDS...     one step
///     + SIGNATURE                                          signatures made in the step, in order
///     > ACTION WORDS...                                    resulting actions
///     ! TEXT                                               why an operator command was rejected
///     = FINGERPRINT                                        the state after the step
///
/// With logging on, each step uses its own random generator and logs the seed. The seed reveals
/// only values drawn in that step, which are sent on the wire anyway. Signatures are public, and a
/// replay does not need the key. Sealed grants are replaced with zeros of the same length.
struct NodeLog: Sendable {
    let signer: RecordingSigner

    /// The lines of one step.
    func lines(
        _ input: LoggedInput, seed: UInt64, actions: [String], refusal: String?,
        state: Fingerprint, at now: Now
    ) -> String {
        var lines = ["\(now.boot.nanoseconds) \(seed) \(input.text)"]
        lines += signer.takeSignatures().map { "+ \(word($0))" }
        lines += actions.map { "> \($0)" }
        if let refusal { lines.append(NodeLogText.refusal(refusal)) }
        lines.append(NodeLogText.state(state))
        return lines.joined(separator: "\n") + "\n"
    }
}

/// Line formats shared by the bootstrap log's writer and its replay.
package enum NodeLogText {
    package static func refusal(_ text: String) -> String { "! \(quoted(text))" }

    package static func state(_ state: Fingerprint) -> String {
        "= \(String(state.value, radix: 16))"
    }

    /// Returns a human-readable form, without the fields that only a replay compares.
    package static func words(_ report: HostReport) -> String { plain(report.text) }
    package static func words(_ command: HostCommand) -> String { plain(command.logText) }

    /// Unquotes text fields and omits byte fields.
    private static func plain(_ line: String) -> String {
        line.split(separator: " " as Character).compactMap { word in
            if word.first == "x", word.count > 8 { return nil }
            guard word.first == "\"" else { return word.count > 32 ? nil : String(word) }
            var words = LogFieldReader(word)
            return try? words.text()
        }.joined(separator: " ")
    }
}

/// A signer that records its signatures until they are collected.
final class RecordingSigner: VoteSigner, @unchecked Sendable {
    private let signer: NodeKeySigner
    /// Accessed only during a step of the owning node, and steps never overlap.
    private var signatures: [[UInt8]] = []

    init(_ signer: NodeKeySigner) {
        self.signer = signer
    }

    func sign(_ bytes: [UInt8]) -> [UInt8] {
        let signature = signer.sign(bytes)
        signatures.append(signature)
        return signature
    }

    func verify(_ signature: [UInt8], _ bytes: [UInt8], by node: NodeID) -> Bool {
        signer.verify(signature, bytes, by: node)
    }

    func takeSignatures() -> [[UInt8]] {
        defer { signatures = [] }
        return signatures
    }
}

extension NodeLog {
    /// Returns the bootstrap signer and, if logging is enabled, the log that records its
    /// signatures.
    static func signer(
        _ configuration: NodeParameters
    ) -> (signer: any VoteSigner, log: NodeLog?) {
        let signer = NodeKeySigner(configuration.identity.signingKey)
        guard configuration.keepsBootstrapLog else { return (signer, nil) }
        let witness = RecordingSigner(signer)
        return (witness, NodeLog(signer: witness))
    }
}

extension Cluster {
    /// Writes the log header.
    ///
    /// - Parameter record: the bootstrap record as read from disk.
    func beginLog(
        _ configuration: NodeParameters, record: [UInt8]?, _ context: inout StepContext
    ) {
        guard log != nil else { return }
        let header = LogHeader(
            bootstrapping: BootstrapConfiguration(configuration),
            cluster: coordinator.configuration,
            start: context.now.boot, record: record, wall: context.now.wall.seconds)
        context.act(.record(header.lines.joined(separator: "\n") + "\n"))
    }

    /// Passes an input to the bootstrap state machine and logs the results.
    mutating func loggedStep(
        _ input: BootstrapInput, into results: inout [BootstrapAction],
        _ context: inout StepContext
    ) -> BootstrapCommandError? {
        let now = context.now
        let seed = log == nil ? 0 : context.random.next()
        var refusal: BootstrapCommandError?
        do throws(BootstrapCommandError) {
            if log == nil {
                try context.run(into: &results) { context throws(BootstrapCommandError) in
                    try bootstrapping.take(input, &context)
                }
            } else {
                var own = SeededGenerator(seed: seed)
                try withCoreContext(at: now.boot, random: &own, into: &results) {
                    context throws(BootstrapCommandError) in try bootstrapping.take(input, &context)
                }
            }
        } catch {
            refusal = error
        }
        if let log {
            var state = Fingerprint()
            bootstrapping.fingerprint(into: &state)
            let lines = log.lines(
                .bootstrapping(input), seed: seed, actions: results.map(\.logText),
                refusal: refusal?.description, state: state, at: now)
            context.act(.record(lines))
        }
        return refusal
    }

    /// Passes an input to the coordinator and logs the results.
    mutating func loggedStep(
        _ input: ClusterInput, into results: inout [ClusterAction],
        _ context: inout StepContext
    ) -> Result<String?, ClusterCommandError> {
        let now = context.now
        let seed = log == nil ? 0 : context.random.next()
        var outcome: Result<String?, ClusterCommandError>
        do throws(ClusterCommandError) {
            if log == nil {
                outcome = .success(
                    try context.run(into: &results) { context throws(ClusterCommandError) in
                        try coordinator.take(input, &context)
                    })
            } else {
                var own = SeededGenerator(seed: seed)
                outcome = .success(
                    try withCoreContext(at: now, random: &own, into: &results) {
                        context throws(ClusterCommandError) in try coordinator.take(input, &context)
                    })
            }
        } catch {
            outcome = .failure(error)
        }
        if let log {
            var state = Fingerprint()
            coordinator.withoutSecrets.fingerprint(into: &state)
            let logged: LoggedInput =
                if case .bootstrapping = input { .summary } else { .cluster(input.withoutSecrets) }
            var refusal: String?
            if case .failure(let problem) = outcome { refusal = problem.text }
            let lines = log.lines(
                logged, seed: seed, actions: results.map(\.logText), refusal: refusal,
                state: state, at: now)
            context.act(.record(lines))
        }
        return outcome
    }
}
