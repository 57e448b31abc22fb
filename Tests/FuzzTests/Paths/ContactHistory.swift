import FuzzInput
import MeshBase
import NetAddress
import PathDiscovery

/// Fuzzes path discovery with a malicious member's messages and replayed datagrams, interleaved
/// with time steps and restarts. Every datagram is authentic.
///
/// The honest peer must stay reachable, no third party may be flooded, and all state must expire.
package func fuzzContacts(_ input: [UInt8]) {
    var history = ContactHistory.start
    for step in Step.all(in: input, shorterThan: 64) {
        history.play(step.kind, step.number, step.bytes)
    }
    history.finish()
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_contacts")
package func fuzzOneContact(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzContacts(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private struct ContactHistory {
    /// Created once and only ever copied.
    static let start = ContactHistory()

    private var network = ContactNetwork()
    /// Hellos from more identities than a node keeps.
    private let hellos = (UInt8(10)..<80).map(ContactNetwork.hello)
    /// The floods that have already run. They are slow, and repeating one finds nothing new.
    private var floods: Set<UInt8> = []

    mutating func play(_ step: UInt8, _ number: UInt8, _ text: [UInt8]) {
        let member = ContactNetwork.members[Int(number) % ContactNetwork.members.count]
        switch step % 16 {
        case 0, 1: network.sendAsAttacker([0x80 + number % 8] + text)
        case 2: network.sendAsAttacker(PathMessage.openRelay(to: member.node).encode())
        case 3:
            let channel = text.prefix(4).reduce(0) { $0 << 8 | UInt32($1) }
            network.sendAsAttacker(
                PathMessage.relayOpened(to: member.node, channel: channel).encode())
        case 4: network.moveAttacker(to: number, seeingNodeAt: text.first ?? 0)
        case 5, 6: replay(number)
        case 7: network.restartPeer()
        case 8: network.restartNode()
        case 9: network.pass(.milliseconds(Int(number) * 50))
        case 10:
            network.node.keepAlive(
                member.node, candidates: [ContactNetwork.address(200)], at: network.now)
        case 11: network.isAttackerUnreachable.toggle()
        case 12 where number < 3: if floods.insert(number).inserted { flood(number) }
        default: precondition(network.receivesFromPeer(), "the honest peer is not heard")
        }
    }

    private mutating func replay(_ number: UInt8) {
        let recording = network.recordings[Int(number) % network.recordings.count]
        let victim = ContactNetwork.address(99)
        network.receive(recording, from: victim)
        for case .send(_, victim) in network.receive(recording, from: victim) {
            preconditionFailure("a recording is answered twice")
        }
    }

    private mutating func flood(_ kind: UInt8) {
        switch kind {
        case 0:
            for (index, hello) in hellos.enumerated() {
                network.receive(hello.datagram, from: ContactNetwork.address(300 + index))
            }
            let kept = hellos.count { network.node.report(of: $0.node, at: network.now) != nil }
            precondition(kept <= 64, "\(kept) identities are kept that are no members")
        case 1:
            var copy = network
            for number in 1_000..<1_520 {
                copy.node.addCandidate(
                    ContactNetwork.address(number), source: .member, at: copy.now)
            }
            let named = ContactNetwork.address(98)
            copy.node.addCandidate(named, source: .configured, at: copy.now)
            copy.pass(.milliseconds(1))
            precondition(copy.sent[named] != nil, "a configured endpoint gets no hello")
        default:
            for round in 0..<150 {
                let request = PathMessage.PunchRequest(
                    isAnswer: false, hasOpened: true, portStep: 1,
                    candidates: (0..<16).map { ContactNetwork.address(2_000 + round * 16 + $0) })
                network.sendAsAttacker(PathMessage.punchRequest(request).encode())
                network.pass(.milliseconds(100))
            }
            let probes = (2_000..<4_400).compactMap { network.sent[ContactNetwork.address($0)] }
            precondition(probes.reduce(0, +) <= 2_400, "a member has others flooded")
        }
    }

    mutating func finish() {
        precondition(network.receivesFromPeer(), "the honest peer is not heard")
        var forgetful = network
        forgetful.forgetMembers()
        precondition(forgetful.sockets.isEmpty, "a socket outlives its member")
        precondition(network.channels(afterSilenceOf: .seconds(600)) == 0, "a channel never ends")
    }
}
