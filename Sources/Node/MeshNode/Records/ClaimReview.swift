import Ledger
import Membership
import MeshBase

/// Maintains this machine's ``HostnameClaim`` and the flag of its ``HardwareProof``. Each review:
///
/// 1. marks the hardware as shared if another node is running with the same key,
/// 2. makes a new claim if this machine was forgotten,
/// 3. inherits the claim of a previous installation,
/// 4. establishes the claim if this machine holds the hostname.
struct ClaimReview: Sendable {
    /// When the next review is due. One also runs with each search for members.
    private(set) var deadline: BootInstant?
    /// Since when peers have reported a node with this machine's hardware key as alive.
    private var twinAliveSince: BootInstant?

    /// After this long among peers, a machine has learned the hostnames that were claimed before.
    private static let probation: Duration = .seconds(15)
    /// Long enough to discover a running machine, which is no previous installation.
    private static let discoveryTime: Duration = .seconds(5)
    /// Well above the time for which peers report a failed node as alive.
    private static let coexistenceTime: Duration = .seconds(120)
    private static let retryInterval: Duration = .seconds(1)

    mutating func schedule(at time: BootInstant) { deadline = earlier(deadline, time) }

    mutating func cancel() { deadline = nil }

    mutating func run(
        _ records: inout Records, _ machines: MachineDirectory, _ context: inout StepContext
    ) {
        let now = context.now.boot
        detectSharedHardware(&records, machines.members, &context)
        var claim = records.facts.hostnameClaim
        if records.ranking.isVoid(claim, of: records.node) {
            claim = records.newClaim(on: records.hostname, at: context.now.wall)
        }
        if records.hardware?.isShared == false {
            inherit(&claim, records.ranking, machines, at: now)
        }
        records.publish(claim, &context)

        guard !claim.isEstablished, let provenAt = records.address.provenAt,
            records.hostnames(among: machines.members)[records.node] == records.hostname
        else { return }
        let remaining = provenAt - now - (Records.addressProbation - Self.probation)
        guard remaining <= .zero else { return schedule(at: now + remaining) }
        claim.isEstablished = machines.members.contains {
            $1.isConnected && records.ledger.hasCaughtUp(with: $0)
        }
        records.publish(claim, &context)
    }

    private mutating func detectSharedHardware(
        _ records: inout Records, _ members: [NodeID: Member], _ context: inout StepContext
    ) {
        guard var proof = records.hardware, !proof.isShared else { return }
        let now = context.now.boot
        let twins = members.filter { $1.hardware?.publicKey == proof.publicKey }
        let isTwinAlive = twins.values.contains { $0.state == .alive }
        twinAliveSince = isTwinAlive ? twinAliveSince ?? now : nil
        if isTwinAlive { schedule(at: now + Self.retryInterval) }
        let hasCoexisted = twinAliveSince.map { now - $0 >= Self.coexistenceTime } ?? false
        // A disk that was moved to other hardware has an outdated proof until the ledgers agree.
        let isConfirmed = twins.contains {
            $1.hardware?.isShared == true || $1.isConnected && records.ledger.hasCaughtUp(with: $0)
        }
        guard hasCoexisted || isConfirmed else { return }
        context.log(
            .notice,
            "another node has this machine's hardware identifiers, so a reinstallation of "
                + "either one needs `edgevpn-swift forget`")
        proof.isShared = true
        records.publish(proof, &context)
    }

    private mutating func inherit(
        _ claim: inout HostnameClaim, _ ranking: HostnameRanking, _ machines: MachineDirectory,
        at now: BootInstant
    ) {
        let hostname = machines.settings.hostname.lowercased()
        for id in Succession(machines).predecessors(of: machines.id).sorted() {
            guard let member = machines.members[id], !member.isPresent,
                member.record?.hostname.lowercased() == hostname
            else { continue }
            let former = member.hostnameClaim
            guard ranking.rank(former, of: id) < ranking.rank(claim, of: machines.id),
                former.inheritances < .max
            else { continue }
            let mayAppear = now - member.lastPresent < Self.discoveryTime
            if member.state == .unknown, mayAppear {
                schedule(at: now + Self.retryInterval)
                continue
            }
            claim.isEstablished = former.isEstablished
            claim.since = former.since
            claim.inheritances = former.inheritances + 1
        }
    }
}

extension Records {
    fileprivate func newClaim(on name: String, at now: WallTime) -> HostnameClaim {
        HostnameClaim(
            since: UInt32(clamping: now.seconds), forgottenThrough: ranking.forgottenThrough(node),
            checksum: HostnameClaim.checksum(of: name))
    }

    fileprivate mutating func publish(_ claim: HostnameClaim, _ context: inout StepContext) {
        var changed = facts
        changed.hostnameClaim = claim
        publish(changed, &context)
    }

    /// Keeps the claim of the previous run. Call it before this run publishes its record.
    mutating func restoreHostnameClaim(at now: WallTime) {
        let stored = ledger.entry(bucket: MachineFacts.bucket, key: MachineFacts.key, owner: node)
        facts.hostnameClaim =
            if let stored, storedRecord?.hostname.lowercased() == hostname.lowercased() {
                MachineFacts(decoding: stored.value).hostnameClaim
            } else {
                newClaim(on: hostname, at: now)
            }
        facts.hostnameClaim.checksum = HostnameClaim.checksum(of: hostname)
    }

    /// Replaces the claim before a new hostname is published, which must not inherit its rank.
    mutating func renewHostnameClaim(for name: String, _ context: inout StepContext) {
        publish(newClaim(on: name, at: context.now.wall), &context)
        claimReview.schedule(at: context.now.boot)
    }

    /// Schedules a review if a member's change can affect this machine's claim.
    mutating func reconsiderClaim(after change: MemberChange, at now: BootInstant) {
        guard let member = change.after ?? change.before else { return }
        let isRival =
            member.record?.hostname.lowercased() == hostname.lowercased()
            || hardware != nil && member.hardware?.publicKey == hardware?.publicKey
        let isNewPeer = member.isConnected && change.before?.isConnected != true
        let awaitsProbation = isNewPeer && !facts.hasEstablishedHostname
        let isChanged =
            change.before?.state != change.after?.state
            || change.before?.record != change.after?.record
            || change.before?.hardware != change.after?.hardware
        guard awaitsProbation || isRival && isChanged else { return }
        // The member's other entries follow.
        claimReview.schedule(at: now + .seconds(1))
    }
}

extension Node {
    mutating func reviewClaims() {
        let machines = machines
        var review = records.claimReview
        review.cancel()
        let former = (records.facts.hostnameClaim, records.hardware)
        // A late write would cancel a `forget` entry for this machine.
        if !peering.isLeaving { review.run(&records, machines, &context) }
        records.claimReview = review
        if former != (records.facts.hostnameClaim, records.hardware) {
            stale.insert(.memberScan, .routes)
        }
    }
}
