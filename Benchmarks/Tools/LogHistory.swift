import AccessPolicy
import AdminLog
import Administration
import Cryptography
import LinuxIO
import MeshBase
import ProcessSupport

/// Signs what years of use add to an admin log, with one file for each day.
///
/// Each day has one edit of a policy for 50 machines, and the joins of machines that never return.
/// Invitations have 1,000 uses. Like an admin command, an edit follows a checkpoint if one is due.
struct LogHistory {
    private let admin: AdminKey
    private let usesCheckpoints: Bool
    private let sponsor: SigningKey = SigningKey(seed: SecretBytes(SystemRandom.bytes32()))
    private let machines: [NodeID] = (0..<50).map { _ in NodeID(SystemRandom.bytes32()) }
    /// Without checkpoints, it holds no joins, which makes years of them fast to sign.
    private var log: AdminLogInstance
    private var now: WallTime = SystemClock.wall()
    private var today: [AdminEntry] = []
    private var invitation: (hash: Bytes32, used: UInt16) = (.zero, uses)

    private static let uses: UInt16 = 1_000

    init(keyFile: String, usesCheckpoints: Bool) throws {
        admin = try AdminKeyFile.read(keyFile)
        self.usesCheckpoints = usesCheckpoints
        log = AdminLogInstance(AdminLogConfiguration(meshID: admin.meshID, root: admin.id))
    }

    mutating func write(days: Int, joins: Int, to directory: String) throws {
        let first = now.seconds - Int64(days) * 86_400
        // The sponsor runs no node, so the mesh treats it as a machine that is gone.
        add(try signer.forget(sponsor.publicKey, through: 0).entries)
        for day in 0..<days {
            now = WallTime(seconds: first + Int64(day) * 86_400)
            try editPolicy()
            try join(joins)
            try createFile("\(directory)/day-\(day)", contents: AdminEntry.encode(batch: today))
            today = []
        }
    }

    private var signer: AdminSigner {
        AdminSigner(key: admin.signingKey, meshID: admin.meshID, state: log.state, now: now)
    }

    private mutating func add(_ entries: [AdminEntry]) {
        today += entries
        var actions: [AdminLogAction] = []
        _ = log.merge(entries.filter(isKept), at: .zero, into: &actions)
    }

    private func isKept(_ entry: AdminEntry) -> Bool { usesCheckpoints || entry.signer == admin.id }

    private mutating func editPolicy() throws {
        let scope = CheckpointScope(members: [:], confirmed: [])
        if usesCheckpoints,
            let checkpoint = try signer.checkpoint(
                scope, minimumSavings: AdminLimits.checkpointSavings)
        {
            add([checkpoint])
        }
        var policy = ResolvedPolicy(rules: [
            AccessRule(from: [.everyone], to: [.everyone], allow: [.ping])
        ])
        policy.groups["machines"] = Set(machines)
        let names = machines.enumerated().map { ("machine-\($0)", $1.bytes) }
        add(try signer.setPolicy(policy.encoded(), names: Dictionary(names) { $1 }).entries)
    }

    private mutating func join(_ count: Int) throws {
        var joins: [AdminEntry] = []
        for _ in 0..<count {
            if invitation.used == Self.uses {
                let entries = try signer.invite(
                    issuer: NodeID(SystemRandom.bytes32()), uses: Int(Self.uses), lifetime: nil,
                    sponsors: [sponsor.publicKey]
                ).entries
                add(entries)
                invitation = (entries[0].hash, 0)
            }
            let use = InvitationUse(
                invitation: invitation.hash, number: invitation.used,
                node: NodeID(SystemRandom.bytes32()))
            joins.append(try AdminEntry(.join(use), key: sponsor, meshID: admin.meshID, date: now))
            invitation.used += 1
        }
        add(joins)
    }
}
