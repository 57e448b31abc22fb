import AdminLog
import Cryptography
import FuzzInput
import MeshBase

/// Fuzzes the admin log. The first byte selects the target. A violated invariant traps.
package func fuzzAdminLog(_ input: [UInt8]) {
    guard let choice = input.first else { return }
    let bytes = Array(input.dropFirst())
    switch choice % 4 {
    case 0: fuzzDecoders(bytes)
    case 1: fuzzSignedEntries(bytes)
    case 2: fuzzExchange(bytes)
    default: fuzzTokens(bytes)
    }
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_admin")
package func fuzzOneAdminLog(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzAdminLog(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

/// Checks that every decoder accepts only one encoding of a value, raw or as an edit of a valid one.
private func fuzzDecoders(_ bytes: [UInt8]) {
    let steps = Step.all(in: bytes, shorterThan: 32)
    let samples = Fixture.entries.map(\.bytes) + [AdminEntry.encode(batch: Fixture.entries)]
    for input in [bytes] + steps.map({ $0.edit($0.choice(of: samples)) }) {
        if let entry = try? AdminEntry(decoding: input), entry.signer == Fixture.root.publicKey {
            let again = Fixture.sign(entry.body, date: entry.date)
            precondition(again?.bytes.dropLast(64) == input.dropLast(64))
        }
        if let batch = try? AdminEntry.decode(batch: input) {
            precondition(AdminEntry.encode(batch: batch) == input)
        }
        if let message = try? AdminLogMessage(decoding: input) {
            precondition(message.encode() == input && input.count <= 1_200)
        }
    }
    for step in steps {
        let log = try? AdminLogInstance(
            Fixture.configuration, restoring: step.edit(Fixture.source.file), secret: nil)
        precondition(log?.exportedEntries.allSatisfy(Fixture.entries.contains) != false)
    }
}

/// Signs edited entries with the owner's or an admin's key. The stored state must equal a fresh
/// evaluation, and must survive a restart.
private func fuzzSignedEntries(_ bytes: [UInt8]) {
    var site = Site()
    for step in Step.all(in: bytes, shorterThan: 16) {
        guard
            let edited = try? AdminEntry(
                decoding: step.edit(step.choice(of: Fixture.entries).bytes)),
            let entry = Fixture.sign(edited.body, byAdmin: step.kind % 2 == 1)
        else { continue }
        _ = site.step { _ = $0.merge([entry], at: .zero, into: &$1) }
        let state = site.log.state
        precondition(AdminState(entries: site.log.exportedEntries, owner: state.owner) == state)
    }
    let restored = try? AdminLogInstance(Fixture.configuration, restoring: site.file, secret: nil)
    precondition(restored?.state == site.log.state)
}

/// Drops, repeats and edits the frames of an exchange with a node that is not a member. It must
/// store only authentic entries and never receive the secret, and both nodes must fall silent.
private func fuzzExchange(_ bytes: [UInt8]) {
    var sites = [Fixture.source, Site()]
    var steps = Step.all(in: bytes, shorterThan: 16)[...]
    var now = BootInstant.zero
    var frames: [(to: Int, body: [UInt8])] = []
    let peer = NodeID(.zero)
    func run(_ index: Int, _ body: (inout AdminLogInstance, inout [AdminLogAction]) -> Void) {
        frames += sites[index].step(body).map { (1 - index, $0) }
    }
    for index in sites.indices { run(index) { $0.connect(peer, at: now, into: &$1) } }
    for _ in 0..<5_000 {
        guard !frames.isEmpty else {
            guard let deadline = earlier(sites[0].log.deadline, sites[1].log.deadline) else {
                precondition(sites[1].log.exportedEntries.allSatisfy(Fixture.entries.contains))
                precondition(sites[1].log.discoverySecret == nil)
                return
            }
            now = deadline
            for index in sites.indices { run(index) { $0.timeout(at: now, into: &$1) } }
            continue
        }
        let (index, original) = frames.removeFirst()
        let step = steps.popFirst()
        if step?.kind == 1 { continue }
        if step?.kind == 2 { frames.append((index, original)) }
        let body = step?.edit(original) ?? original
        run(index) { $0.receive(body, from: peer, isMember: false, at: now, into: &$1) }
    }
    preconditionFailure("the exchange does not end")
}

private struct Site {
    var log = AdminLogInstance(Fixture.configuration)
    var file: [UInt8] = []

    /// Returns the frames to send.
    mutating func step(_ body: (inout AdminLogInstance, inout [AdminLogAction]) -> Void)
        -> [[UInt8]]
    {
        var actions: [AdminLogAction] = []
        body(&log, &actions)
        var frames: [[UInt8]] = []
        for action in actions {
            switch action {
            case .append(let bytes): file += bytes
            case .rewrite(let bytes): file = bytes
            case .send(let frame, _): frames.append(frame)
            case .saveSecret, .changed, .alarm, .synchronized: break
            }
        }
        precondition(frames.allSatisfy { $0.count <= 1_200 })
        return frames
    }
}

/// A log with entries of every kind, the same for every input.
private enum Fixture {
    static let secret = SecretBytes(sha256([0]))
    static let root = SigningKey(seed: SecretBytes(sha256([1])))
    static let admin = SigningKey(seed: SecretBytes(sha256([2])))
    static let configuration = AdminLogConfiguration(
        meshID: [UInt8](repeating: 3, count: 16), root: root.publicKey)

    static func sign(
        _ body: AdminBody, byAdmin: Bool = false, date: WallTime = WallTime(seconds: 0)
    ) -> AdminEntry? {
        try? AdminEntry(body, key: byAdmin ? admin : root, meshID: configuration.meshID, date: date)
    }

    static let entries: [AdminEntry] = {
        let (node, other) = (NodeID(sha256([4])), NodeID(sha256([5])))
        let invite = AdminBody.invite(
            InvitationTerms(
                issuer: node, validity: 0...9, groups: ["a", "b"],
                sponsors: [root.publicKey: 2, admin.publicKey: 2]))
        let use = InvitationUse(invitation: sign(invite)?.hash ?? .zero, number: 1, node: other)
        let transfer = OwnerTransfer(previous: node, entries: [.zero], objects: [.zero])
        let bodies: [AdminBody] = [
            .appoint(admin.publicKey), invite, .join(use), .admit([node, other]),
            .revoke([node], closing: [.token: [other], .invitation(issuer: other): []]),
            .dismiss(admin.publicKey, keeping: [.zero]), .transfer(transfer),
            .policy(version: 1, content: [UInt8](repeating: 6, count: 1_500)),
            .forget(node, through: 1), .unknown(kind: 99, content: [7]),
        ]
        let signed = bodies.compactMap { sign($0) }
        let rotation = SecretRotation(
            version: 1, secretHash: SecretRotation.hash(of: secret),
            digest: AdminState(entries: signed, owner: root.publicKey).revocationDigest)
        return signed + [sign(.rotate(rotation))].compactMap { $0 }
    }()

    static let source: Site = {
        var site = Site()
        for entry in entries {
            _ = site.step {
                _ = $0.submit(AdminCommand(entries: [entry], secret: secret), at: .zero, into: &$1)
            }
        }
        precondition(site.log.discoverySecret != nil)
        return site
    }()
}
