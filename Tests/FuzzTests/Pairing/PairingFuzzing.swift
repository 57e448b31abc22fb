import CoreInputs
import Cryptography
import MeshBase
import NetAddress
import Pairing
import StateComparison

/// Fuzzes pairing with input that any host on the LAN could send. The first byte selects the
/// target. A violated invariant traps.
package func fuzzPairing(_ input: [UInt8]) {
    guard let choice = input.first else { return }
    let bytes = Array(input.dropFirst())
    switch choice % 6 {
    case 0: fuzzMachine(bytes)
    case 1: fuzzMember(bytes)
    case 2: fuzzTexts(bytes)
    case 3: fuzzPackage(bytes)
    case 4: fuzzCode(bytes)
    default: fuzzWire(bytes)
    }
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_pairing")
package func fuzzOnePairing(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzPairing(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

// MARK: - Attackers without the code

/// Checks that an attacker without the code cannot store anything or get an amplified response.
private func fuzzMachine(_ bytes: [UInt8]) {
    var machine = FuzzFixture.machine
    var random = SeededGenerator(seed: 8)
    for datagram in datagrams(of: bytes, session: FuzzFixture.strangersSession) {
        let before = StateSnapshot(machine)
        var actions: [EnrolleeAction] = []
        withCoreContext(at: FuzzFixture.now, random: &random, into: &actions) {
            machine.receive(datagram, from: FuzzFixture.stranger, &$0)
        }
        precondition(
            !actions.isEmpty || StateSnapshot(machine) == before, "it was changed silently")
        for action in actions {
            switch action {
            case .send(let answer, let address):
                precondition(address == FuzzFixture.stranger && answer.count <= datagram.count)
            case .show(.wrongCode), .end(.guessesUsedUp): break
            case .show, .store, .end: preconditionFailure("a stranger caused \(action)")
            }
        }
    }
}

/// Checks that a member neither prompts for the words nor sends the token before the code is
/// proven.
private func fuzzMember(_ bytes: [UInt8]) {
    guard var member = FuzzFixture.member else { preconditionFailure("the package is too large") }
    var random = SeededGenerator(seed: 9)
    var actions: [ConfiguratorAction] = []
    withCoreContext(at: FuzzFixture.now, random: &random, into: &actions) { member.start(&$0) }
    guard case .find(let question) = actions.first else { preconditionFailure("it asks nobody") }
    for datagram in datagrams(of: bytes, session: Array(question[4..<20])) {
        actions = []
        withCoreContext(at: FuzzFixture.now, random: &random, into: &actions) {
            member.receive(datagram, from: FuzzFixture.stranger, &$0)
        }
        precondition(actions.count <= 1)
        for action in actions {
            switch action {
            case .find, .send, .end(.wrongCode): break
            case .compare, .warn, .end: preconditionFailure("a stranger caused \(action)")
            }
        }
    }
}

/// Returns the input as one datagram, then split into several by kind byte, length byte and
/// payload.
private func datagrams(of bytes: [UInt8], session: [UInt8]) -> [[UInt8]] {
    var result = [bytes]
    var rest = bytes[...]
    while let kind = rest.popFirst(), let count = rest.popFirst() {
        result.append([0xEF, 0x57, 1, kind] + session + rest.prefix(Int(count)))
        rest = rest.dropFirst(Int(count))
    }
    return result
}

// MARK: - Peers with the code

/// Checks that a decoded message survives a round trip.
private func fuzzTexts(_ bytes: [UInt8]) {
    if let request = try? PairingRequest(decoding: bytes) {
        let again = try? PairingRequest(decoding: request.encoded)
        precondition(again?.encoded == request.encoded)
    }
    if let answer = try? PairingResponse(decoding: bytes) {
        let again = try? PairingResponse(decoding: answer.encoded)
        precondition(again?.encoded == answer.encoded)
    }
}

private func fuzzPackage(_ bytes: [UInt8]) {
    guard let package = try? PairingPackage(joining: [bytes]), let parts = package.parts() else {
        return
    }
    precondition((try? PairingPackage(joining: parts)) == package)
}

private func fuzzCode(_ bytes: [UInt8]) {
    guard let code = try? PairingCode(parsing: String(decoding: bytes, as: UTF8.self)) else {
        return
    }
    precondition((try? PairingCode(parsing: code.long)) == code)
    precondition((try? PairingCode(parsing: code.short))?.digits == code.digits)
}

// MARK: - Unreliable network

/// Pairs over a network that drops, duplicates and corrupts datagrams, with a user who compares the
/// words correctly. The machine must store everything or nothing, and the member must never report
/// a false success.
private func fuzzWire(_ bytes: [UInt8]) {
    guard var member = FuzzFixture.member else { preconditionFailure("the package is too large") }
    var machine = FuzzFixture.machine
    var random = SeededGenerator(seed: 10)
    var now = FuzzFixture.now
    var fates = bytes[...]
    var toMachine: [[UInt8]] = []
    var toMember: [[UInt8]] = []
    var words: String?
    var stored: [PairingPackage] = []
    var actions: [ConfiguratorAction] = []
    withCoreContext(at: now, random: &random, into: &actions) { member.start(&$0) }

    /// Returns the datagrams that arrive when `datagram` is sent.
    func carry(_ datagram: [UInt8]) -> [[UInt8]] {
        guard let fate = fates.popFirst(), fate >= 192 else { return [datagram] }
        switch fate % 3 {
        case 0: return []
        case 1: return [datagram, datagram]
        default:
            var garbled = datagram
            garbled[Int(fates.popFirst() ?? 0) % datagram.count] ^= fates.popFirst() ?? 1
            return [garbled]
        }
    }

    // A clean pairing takes about 30 steps, and each fault adds a few.
    for _ in 0..<(500 + 4 * bytes.count) {
        for action in actions {
            switch action {
            case .find(let bytes), .send(let bytes, _): toMachine += carry(bytes)
            case .compare(let shown, _, _):
                var more: [ConfiguratorAction] = []
                withCoreContext(at: now, into: &more) { member.decide(shown == words, &$0) }
                for case .send(let bytes, _) in more { toMachine += carry(bytes) }
            case .warn: break
            case .end(let end):
                if case .delivered = end { precondition(stored == [FuzzFixture.package]) }
                return
            }
        }
        actions = []
        var answers: [EnrolleeAction] = []
        if !toMachine.isEmpty {
            withCoreContext(at: now, random: &random, into: &answers) {
                machine.receive(toMachine.removeFirst(), from: FuzzFixture.stranger, &$0)
            }
        } else if !toMember.isEmpty {
            withCoreContext(at: now, random: &random, into: &actions) {
                member.receive(toMember.removeFirst(), from: FuzzFixture.machineAddress, &$0)
            }
        } else {
            let due = [machine.deadline, member.deadline].compactMap { $0 }.min()
            now = max(now, due ?? now)
            withCoreContext(at: now, into: &answers) { machine.timeout(&$0) }
            withCoreContext(at: now, random: &random, into: &actions) { member.timeout(&$0) }
        }
        while !answers.isEmpty {
            switch answers.removeFirst() {
            case .send(let bytes, _): toMember += carry(bytes)
            case .show(.member(_, _, _, let shown)): words = shown
            case .store(let package, _):
                stored.append(package)
                precondition(stored == [FuzzFixture.package], "something else is stored")
                withCoreContext(at: now, into: &answers) { machine.stored(problem: nil, &$0) }
            case .show, .end: break
            }
        }
    }
    preconditionFailure("the member does not come to an end")
}

/// One new machine and one member, the same for every input.
private enum FuzzFixture {
    static let now = BootInstant(nanoseconds: 1_000_000_000)
    static let stranger = SocketAddress(ip: .v4(0xC0A8_3C09), port: 40_000)
    static let machineAddress = SocketAddress(ip: .v4(0xC0A8_3C01), port: 61_271)
    static let strangersSession = [UInt8](repeating: 7, count: 16)
    private static let key = SigningKey(
        seed: SecretBytes(copying: [UInt8](repeating: 3, count: 32)))

    /// The first two digits are visible to any eavesdropper.
    static let code: PairingCode = {
        var random = SeededGenerator(seed: 4)
        return PairingCode(key: key.publicKey, random: &random)
    }()

    static let machine = Enrollee(
        code: code, key: key, host: "new", validity: .seconds(600), at: now)

    static let package = PairingPackage(
        token: [UInt8](repeating: 65, count: 1_500),
        options: [.init(name: "peer", values: ["a:1", "b:2"])])

    static let member: Configurator? = {
        var short = code
        short.key = nil
        return Configurator(code: short, host: "member", mesh: "lab", package: package)
    }()
}
