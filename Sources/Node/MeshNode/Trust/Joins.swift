import AdminLog
import Cryptography
import MeshBase
import PathDiscovery

/// The state of joins by invitation, for this node and for the nodes that send it hellos.
package struct Joins: Sendable {
    /// When this node first handled each invited node's request while a sponsor was online.
    private var applicants: [NodeID: BootInstant] = [:]
    /// Limits the hellos of each open invitation, so that one invitation cannot block the others.
    private var hellos: [NodeID: RateLimit] = [:]
    private var forwardedHellos = RateLimit()
    /// The latest notice that a member sent to this node.
    private var latest: (notice: JoinNotice, at: BootInstant)?
    private var logged: Set<JoinNotice> = []
    let startedAt: BootInstant
    /// Signs the joins that this node sponsors.
    let key: SigningKey

    /// More machines than boot at once. An evicted one only restarts its waits.
    private static let applicantLimit = 1_024
    /// A rack of 100 machines that boot together is handled at once.
    private static let helloInterval = Duration.milliseconds(20)
    private static let helloBurst = 100
    /// Each forwarded hello costs three signature checks.
    private static let forwardedInterval = Duration.milliseconds(5)
    private static let forwardedBurst = 200
    /// Three hellos at their longest interval.
    private static let noticeLifetime = Duration.seconds(35)

    init(key: SigningKey, at now: BootInstant) {
        self.key = key

        startedAt = now
    }

    // MARK: - Other nodes

    /// - Parameter issuer: the issuer of an invitation in the log, which bounds the table.
    mutating func allowsHello(of issuer: NodeID, at now: BootInstant) -> Bool {
        if hellos[issuer] == nil { hellos = hellos.filter { !$0.value.isEmpty(at: now) } }
        return hellos[issuer, default: RateLimit()]
            .spend(at: now, interval: Self.helloInterval, burst: Self.helloBurst)
    }

    mutating func allowsForwardedHello(at now: BootInstant) -> Bool {
        forwardedHellos.spend(at: now, interval: Self.forwardedInterval, burst: Self.forwardedBurst)
    }

    /// Returns the time since the first call for `node`.
    mutating func timeWaited(by node: NodeID, at now: BootInstant) -> Duration {
        if let since = applicants[node] { return now - since }
        if applicants.count >= Self.applicantLimit,
            let oldest = applicants.min(by: { ($0.value, $0.key) < ($1.value, $1.key) })
        {
            applicants[oldest.key] = nil
        }
        applicants[node] = now
        return .zero
    }

    mutating func memberAdmitted(_ node: NodeID) { applicants[node] = nil }

    // MARK: - This node

    /// Logs each reason once, because members can report different ones.
    mutating func receive(_ notice: JoinNotice, _ context: inout StepContext) {
        latest = (notice, context.now.boot)
        guard logged.insert(notice).inserted else { return }
        context.log(notice == .forwarded ? .debug : .warning, explain(notice).message)
    }

    /// Whether a member has responded to this node's invitation.
    var hasResponse: Bool { latest != nil }

    /// Why this node has not joined yet, and the fix.
    func problem(at now: BootInstant) -> Diagnostic {
        explain(latest.flatMap { now - $0.at < Self.noticeLifetime ? $0.notice : nil })
    }

    private func explain(_ notice: JoinNotice?) -> Diagnostic {
        func problem(_ text: String, _ remedy: Remedy) -> Diagnostic {
            Diagnostic(.notJoined, text, remedy: remedy)
        }
        let replace = Remedy.Action.useToken(.newInvitation, on: .thisMachine)
        let admit = Remedy.Action.run(.admit(key.publicKey), on: .admin)
        return switch notice {
        case nil, .clusterExists?:
            problem(
                "no member has responded to this machine's invitation",
                Remedy(.manual("set `--peer HOST:PORT`"), "if members are online").or(
                    replace, "if the invitation was closed or is older than the mesh's owner key"
                ).or(admit))
        case .forwarded?:
            problem(
                "a sponsor has not accepted this machine's invitation yet",
                Remedy(.manual("check the sponsor's clock and log"), "if this persists"))
        case .noSponsor?:
            problem(
                "no sponsor of this machine's invitation is online",
                Remedy(
                    .manual("start one, by default the node on which the invitation was created")
                ).or(
                    .run(
                        .forget(Remedy.Machine(nil, name: "SPONSOR")),
                        on: .described("a member with the admin key")),
                    "if the sponsor is gone"
                ).or(replace))
        case .notYetValid?:
            problem(
                "this machine's invitation is not valid yet",
                Remedy(
                    .manual("correct the clocks of its sponsor and of the machine that created it"))
            )
        case .expired?: problem("this machine's invitation has expired", Remedy(replace).or(admit))
        case .usedUp?:
            problem(
                "this machine's invitation has no uses left, and a machine that was reset or "
                    + "reinstalled counts as new", Remedy(admit).or(replace))
        }
    }
}
