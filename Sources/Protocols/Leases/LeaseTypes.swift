import MeshBase

/// The startup configuration of a ``LeaseManager``.
package struct LeaseConfiguration: Sendable {
    /// 16 bytes.
    package var meshID: [UInt8]
    package var node: NodeID
    /// False if the store has an unreadable record or does not survive a power cut.
    package var mayVote: Bool
    package var timing: LeaseTiming
    /// Only the simulator imports this SPI, so no other module can disable a rule.
    @_spi(Simulation) public var rules: LeaseRules = LeaseRules()

    package init(
        meshID: [UInt8], node: NodeID, mayVote: Bool, timing: LeaseTiming = LeaseTiming()
    ) {
        self.meshID = meshID
        self.node = node
        self.mayVote = mayVote
        self.timing = timing
    }
}

package struct LeaseTiming: Hashable, Sendable {
    /// L: how long a holder may continue after requesting holds. Voters reject other holders for
    /// 2L, which tolerates 50% clock drift.
    package var hold: Duration = .seconds(10)
    /// The hold renewal interval, which tolerates three lost requests.
    package var renewal: Duration = .milliseconds(2_500)
    package var resend: Duration = .milliseconds(500)
    /// The timeout after which a round restarts.
    package var attempt: Duration = .seconds(3)
    /// The polling interval for a lease that another session holds. Voters also report a release.
    package var queryInterval: Duration = .seconds(1)
    /// A voter that is absent for longer is replaced.
    package var absence: Duration = .seconds(300)
    /// The interval between queries to a server for voter changes.
    package var inquiry: Duration = .seconds(30)
    package var remoteInquiry: Duration = .seconds(3_600)

    package init() {}
}

/// Switches that disable individual safety rules, to check that the simulator detects each
/// omission. A node always uses the defaults; see ``LeaseConfiguration/rules``.
package struct LeaseRules: Hashable, Sendable {
    /// A voter rejects later holders while its hold lasts.
    package var honorsHolds = true
    /// A restarted voter assumes that it granted a hold just before the restart.
    package var waitsAfterStart = true
    /// A voter accepts a voter change only after all its leases are written under the current
    /// voters.
    package var settlesFirst = true
    /// A proposer adopts the most recently accepted value.
    package var adoptsNewest = true
    package var persistsVotes = true
    /// A node queries servers for voter changes that it may have missed.
    package var queriesVoterChanges = true

    package init() {}
}

/// A lease holder: one session of one node.
package struct LeaseHolder: Hashable, Sendable {
    package let node: NodeID
    package let session: UInt64

    package init(node: NodeID, session: UInt64) {
        self.node = node
        self.session = session
    }
}

/// The value of one lease's register.
package struct LeaseState: Hashable, Sendable {
    /// The fencing number, which increases with every new holder.
    package var number: UInt64
    package var holder: LeaseHolder?

    /// The largest number that the decoder accepts, and so the largest that is issued.
    package static let numberLimit: UInt64 = (1 << 62) - 1

    package init(number: UInt64, holder: LeaseHolder?) {
        self.number = number
        self.holder = holder
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(number)
        writer.write(UInt8(holder == nil ? 0 : 1))
        if let holder {
            writer.write(holder.node)
            writer.write(holder.session)
        }
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        number = try reader.readUInt64()
        guard number <= Self.numberLimit else { throw .field("fencing number") }
        switch try reader.readByte() {
        case 0: holder = nil
        case 1:
            let node = try reader.readNodeID()
            holder = LeaseHolder(node: node, session: try reader.readUInt64())
        default: throw .field("holder flag")
        }
    }
}

/// A side effect that a ``LeaseManager`` requests. The caller executes actions in order.
package enum LeaseAction: Hashable, Sendable {
    /// The whole ``LeaseRecord``; durable before any later action of the same list.
    case persist([UInt8])
    /// The whole chain of certified voters; durable before any later action of the same list.
    case persistVoters([UInt8])
    /// At most 1,200 bytes. May be lost, duplicated or reordered.
    case send(to: NodeID, [UInt8])
    case votersChanged(epoch: UInt32, [NodeID])
    case dropped(LeaseDropReason)
}

package typealias LeaseContext = CoreContext<BootInstant, LeaseAction>

/// Why a message had no effect.
package enum LeaseDropReason: Hashable, Sendable {
    case malformed
    /// No cluster is ready, or the message is for another generation.
    case noCluster
    /// The message is for another voter epoch.
    case otherEpoch
    case notAVoter
    case stale
    case forbidden
    case badVote
    /// Non-voters have reached their write rate limit.
    case rateLimited
    /// The round or fencing number jumps so far that it could exhaust the counter.
    case farAhead
}
