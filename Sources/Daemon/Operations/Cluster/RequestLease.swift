import Consensus
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// Asks for a lease on behalf of a piece of work, or gives it back. Whoever wants a lease asks again
/// within seconds, or it is given up.
package struct RequestLease: NodeOperation {
    package static let route: Route = "POST /v1/leases/NAME"

    /// 1 to 64 bytes without spaces.
    let name: String
    private let work: Work

    package struct Work: Codable, Hashable, Sendable {
        /// A random number that no other piece of work uses, 16 hexadecimal digits.
        var session: String
        /// The work has ended; absent means no.
        var isOver: Bool?
    }

    package init(_ name: String, session: String, isOver: Bool? = nil) {
        self.name = name
        work = Work(session: session, isOver: isOver)
    }

    package init(_ arguments: Arguments) throws(ControlFailure) {
        name = arguments.path[0]
        work = try arguments.decodeBody(as: Work.self)
    }

    package var arguments: Arguments {
        get throws { Arguments(path: [name], body: try encodeJSON(work)) }
    }

    package func perform(on node: RunningNode) async throws(ControlFailure) -> LeaseModel {
        guard LeaseRecord.isName(name), let session = UInt64(work.session, radix: 16) else {
            throw ControlFailure(
                .invalid,
                "a lease name must be 1 to 64 bytes without spaces, and the session must "
                    + "be hexadecimal", fix: "choose another name")
        }
        return LeaseModel(
            await node.runtime.lease(name, session: session, isOver: work.isOver ?? false))
    }
}

/// How a piece of work stands.
package struct LeaseModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        case held
        case waiting
        /// It cannot be decided, or it was held and is lost.
        case unavailable
    }

    /// What the work waits for, or why it does not. Later nodes may know more causes.
    package struct Cause: RawRepresentable, Codable, Hashable, Sendable {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let lost = Cause(rawValue: "lost")
        package static let deciding = Cause(rawValue: "deciding")
    }

    package var state: State
    /// The fencing number: larger than that of every earlier holder.
    package var number: UInt64?
    /// The holder's node id, when another one has it.
    package var holder: String?
    /// How long the work may go on, counted from before the question.
    package var validMs: Double?
    package var reason: String
    /// Absent in answers of the first release.
    package var cause: Cause?
    /// Who decides, by node id; absent before there is a cluster.
    package var voters: [String]?
    /// How many of them answered the last question.
    package var answering: Int?
    /// How many of them must agree.
    package var quorum: Int?
    /// How long earlier holders may still keep this one out, at most.
    package var waitMs: Double?

    init(_ report: LeaseReport) {
        let status = report.status
        state = State(status.phase)
        number = status.phase == .held ? status.number : nil
        holder = status.holder.map { "\($0)" }
        validMs = report.validity?.inMilliseconds
        reason = report.text
        cause = Cause(status.cause)
        waitMs = report.wait?.inMilliseconds
        if !status.voters.isEmpty {
            voters = status.voters.map { "\($0)" }
            answering = status.answering
            quorum = status.quorum
        }
    }
}

extension LeaseModel {
    /// Whether the work had the lease and has it no more. Nodes of the first release name no cause, and
    /// always gave this reason.
    package var isLost: Bool { cause == .lost || cause == nil && reason == "the lease is lost" }
}

extension LeaseModel.State {
    fileprivate init(_ phase: LeaseStatus.Phase) {
        self =
            switch phase {
            case .held: .held
            case .waiting: .waiting
            case .unavailable: .unavailable
            }
    }
}

extension LeaseModel.Cause {
    fileprivate init(_ cause: LeaseStatus.Cause) {
        self =
            switch cause {
            case .held: .init(rawValue: "held")
            case .lost: .lost
            case .released: .init(rawValue: "released")
            case .noCluster: .init(rawValue: "no-cluster")
            case .tooManySessions: .init(rawValue: "too-many-sessions")
            case .holder: .init(rawValue: "holder")
            case .fewVoters: .init(rawValue: "few-voters")
            case .barred: .init(rawValue: "barred")
            case .deciding: .deciding
            }
    }
}

/// How a piece of work stands, in durations from now on instead of moments of this machine's clock.
struct LeaseReport: Sendable {
    var status: LeaseStatus
    /// For a person.
    var text: String
    /// How long the work may go on; `nil` while it does not hold the lease.
    var validity: Duration?
    /// How long earlier holders may still keep it out, at most; `nil` when none does.
    var wait: Duration?
}

extension NodeRuntime {
    /// A piece of work wants a lease, or has ended.
    func lease(_ name: String, session: UInt64, isOver: Bool) -> LeaseReport {
        let status = perform { state, now, actions in
            state.lease(name, session: session, isOver: isOver, at: now, into: &actions)
        }
        let end = SystemClock.boot()
        var report = LeaseReport(status: status, text: read { $0.text(of: status, at: end) })
        report.validity = status.deadline.map { $0 - end }
        if case .barred(let until) = status.cause { report.wait = max(until - end, .zero) }
        return report
    }
}
