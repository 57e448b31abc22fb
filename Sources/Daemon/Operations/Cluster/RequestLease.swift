import JSONCoding
import Bootstrap
import HTTPAPI
import Leases
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// Acquires, renews or releases a lease for a session. The client must repeat the request within
/// seconds, or the lease is released.
package struct RequestLease: NodeOperation {
    package static let route: Route = "POST /v1/leases/NAME"

    /// 1 to 64 bytes without spaces.
    let name: String
    private let work: Work

    package struct Work: Codable, Hashable, Sendable {
        /// A random, unique session ID of 16 hexadecimal digits.
        var session: String
        /// Whether the session has ended; defaults to false.
        var isOver: Bool?
        /// How long the node may delay its response while the session waits; at most 1000.
        var timeoutMs: UInt64?
    }

    /// Far shorter than the time after which a session expires.
    private static let timeoutLimitMs: UInt64 = 1_000

    package init(_ name: String, session: String, isOver: Bool? = nil, timeoutMs: UInt64? = nil) {
        self.name = name
        work = Work(session: session, isOver: isOver, timeoutMs: timeoutMs)
    }

    package init(_ arguments: Arguments) throws(APIError) {
        name = arguments.path[0]
        work = try arguments.decodeBody(as: Work.self)
    }

    package var arguments: Arguments {
        get throws { Arguments(path: [name], body: try encodeJSON(work)) }
    }

    package func perform(on node: RunningNode) async throws(APIError) -> LeaseModel {
        guard LeaseRecord.isName(name), let session = UInt64(work.session, radix: 16) else {
            throw APIError(
                .invalid,
                "a lease name must be 1 to 64 bytes without spaces, and the session must "
                    + "be hexadecimal", fix: "choose another name")
        }
        let lease = await node.runtime.lease(name, session: session, isOver: work.isOver ?? false)
        guard lease.state == .waiting, let timeoutMs = work.timeoutMs else { return lease }
        let isGranted = await node.runtime.waitForLease(
            name, session: session, timeout: .milliseconds(min(timeoutMs, Self.timeoutLimitMs)))
        return isGranted ? await node.runtime.lease(name, session: session, isOver: false) : lease
    }
}

/// The lease status of a session.
package struct LeaseModel: Codable, Hashable, Sendable {
    /// The reason for the state. Newer nodes may report other causes.
    package struct Cause: RawRepresentable, Codable, Hashable, Sendable {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let lost = Cause(rawValue: "lost")
        package static let deciding = Cause(rawValue: "deciding")
    }

    package var state: LeaseStatus.Phase
    /// The fencing token, which is larger than that of every earlier holder.
    package var number: UInt64?
    /// The holder's node ID, if another node holds the lease.
    package var holder: String?
    /// How long the lease remains valid, measured from before the request was sent.
    package var validMs: Double?
    package var reason: String
    /// Absent in responses from the first release.
    package var cause: Cause?
    /// The node IDs of the lease voters; absent until the cluster exists.
    package var voters: [String]?
    /// How many voters responded to the last request.
    package var answering: Int?
    /// How many voters must agree.
    package var quorum: Int?
    /// The longest time that earlier holders can still block this session.
    package var waitMs: Double?

    /// Converts the local timestamps to durations from `now`.
    init(_ status: LeaseStatus, reason: String, at now: BootInstant) {
        state = status.phase
        number = status.phase == .held ? status.number : nil
        holder = status.holder.map { "\($0)" }
        validMs = status.deadline.map { ($0 - now).inMilliseconds }
        self.reason = reason
        cause = Cause(status.cause)
        if case .barred(let until) = status.cause {
            waitMs = max(until - now, .zero).inMilliseconds
        }
        if !status.voters.isEmpty {
            voters = status.voters.map { "\($0)" }
            answering = status.answering
            quorum = status.quorum
        }
    }
}

extension LeaseModel {
    /// Whether the session held the lease and lost it.
    package var isLost: Bool { cause == .lost }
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
            case .tooManyNames: .init(rawValue: "too-many-names")
            case .holder: .init(rawValue: "holder")
            case .fewVoters: .init(rawValue: "few-voters")
            case .barred: .init(rawValue: "barred")
            case .deciding: .deciding
            }
    }
}

extension NodeRuntime {
    /// Requests a lease for a session, or ends the session.
    func lease(_ name: String, session: UInt64, isOver: Bool) -> LeaseModel {
        let wereWritable = areLeasesWritable
        let status = perform {
            $0.cluster.lease(name, session: session, isOver: isOver, &$0.context)
        }
        // The status may rest on this node's own vote, which was not written.
        if wereWritable, !areLeasesWritable { return lease(name, session: session, isOver: isOver) }
        let end = SystemClock.boot()
        return LeaseModel(status, reason: read { $0.machines.text(of: status, at: end) }, at: end)
    }
}
