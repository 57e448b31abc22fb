import CoreInputs
import Cryptography
import MeshBase
import NetAddress
import PathDiscovery
import StateComparison

/// Fuzzes path discovery and port mapping with input from a member, a non-member or a gateway. The
/// first byte selects the target. A violated invariant traps.
package func fuzzPaths(_ input: [UInt8]) {
    guard let choice = input.first else { return }
    let bytes = Array(input.dropFirst())
    switch choice % 5 {
    case 0: fuzzProbe(bytes)
    case 1: fuzzEnvelope(bytes)
    case 2: fuzzGateway(bytes)
    case 3: fuzzUPnPResponses(bytes)
    default: fuzzStream(bytes)
    }
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_paths")
package func fuzzOnePath(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzPaths(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

/// Checks that a decoded message survives a round trip.
private func fuzzProbe(_ bytes: [UInt8]) {
    guard let message = try? PathMessage(decoding: bytes) else { return }
    precondition((try? PathMessage(decoding: message.encode())) == message)
    precondition(PathMessage.isPathMessage(bytes))
    if case .punchRequest(let request) = message {
        precondition(request.candidates.count <= 16)
    }
}

/// Checks that a non-member's datagram changes no state and gets no response.
private func fuzzEnvelope(_ bytes: [UInt8]) {
    var finder = FuzzedNode.finder
    var random = SeededGenerator(seed: 5)
    var actions: [PathAction] = []
    let source = SocketAddress(ip: .v4(0xC633_6401), port: 9)
    for datagram in [bytes, [0xEB, 0x56, 1] + bytes] {
        withCoreContext(at: FuzzedNode.now, random: &random, into: &actions) {
            finder.receive(datagram, from: source, &$0)
        }
        precondition(finder.decapsulate(datagram, from: source) == nil)
    }
    precondition(StateSnapshot(finder) == StateSnapshot(FuzzedNode.finder))
    for action in actions {
        guard case .dropped = action else { preconditionFailure("a stranger caused \(action)") }
    }
}

/// Checks that framing is independent of read boundaries and yields only bytes from the input.
private func fuzzStream(_ bytes: [UInt8]) {
    for limit in [StreamFraming.unauthenticatedLimit, StreamFraming.memberLimit] {
        let whole = frames(of: [bytes], limit: limit)
        let pieces = bytes.map { [$0] }
        let parts = frames(of: pieces, limit: limit)
        precondition(whole.frames == parts.frames && whole.isBroken == parts.isBroken)
        precondition(whole.frames.allSatisfy { !$0.isEmpty && $0.count <= limit })
        let spoken = whole.frames.flatMap(streamFrame)
        precondition(bytes.starts(with: spoken))
    }
}

private func streamFrame(_ datagram: [UInt8]) -> [UInt8] {
    [UInt8(datagram.count >> 8), UInt8(datagram.count & 0xFF)] + datagram
}

private func frames(of pieces: [[UInt8]], limit: Int) -> (frames: [[UInt8]], isBroken: Bool) {
    var framing = StreamFraming(limit: limit)
    var result: [[UInt8]] = []
    for piece in pieces {
        framing.append(piece)
        reading: while true {
            switch framing.next() {
            case .datagram(let datagram): result.append(Array(datagram))
            case .incomplete: break reading
            case .broken: return (result, true)
            }
        }
    }
    return (result, false)
}

/// Checks that any gateway response yields a valid mapping or none, and causes few datagrams.
private func fuzzGateway(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 6)
    var mapper = PortMapper(internalPort: 41_641, random: &random)
    var actions: [PortMappingAction] = []
    let gateway = IPAddress.v4(0xC0A8_0101)
    var now = FuzzedNode.now
    withCoreContext(at: now, into: &actions) {
        mapper.setGateway(gateway, client: .v4(0xC0A8_0102), &$0)
    }
    // Cycle through PCP, NAT-PMP and UPnP.
    for _ in 0..<8 {
        let before = actions.count
        for port: UInt16 in [5_351, 1_900] {
            withCoreContext(at: now, random: &random, into: &actions) {
                mapper.receive(bytes, from: SocketAddress(ip: gateway, port: port), &$0)
            }
        }
        precondition(actions.count - before <= 10)
        if let mapped = mapper.mapped { precondition(mapped.port != 0) }
        guard let due = mapper.deadline else { preconditionFailure("it has given up") }
        now = max(now, due)
        withCoreContext(at: now, random: &random, into: &actions) { mapper.timeout(&$0) }
    }
}

/// Fuzzes UPnP by returning the input as the response to each HTTP request.
private func fuzzUPnPResponses(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 7)
    var mapper = PortMapper(internalPort: 41_641, random: &random)
    var actions: [PortMappingAction] = []
    let gateway = IPAddress.v4(0xC0A8_0101)
    var now = FuzzedNode.now
    withCoreContext(at: now, into: &actions) {
        mapper.setGateway(gateway, client: .v4(0xC0A8_0102), &$0)
    }
    for _ in 0..<6 {
        now = max(now, mapper.deadline ?? now)
        withCoreContext(at: now, random: &random, into: &actions) { mapper.timeout(&$0) }
    }
    let location = Array("HTTP/1.1 200 OK\r\nLOCATION: http://192.168.1.1:5000/d.xml\r\n\r\n".utf8)
    withCoreContext(at: now, random: &random, into: &actions) {
        mapper.receive(location, from: SocketAddress(ip: gateway, port: 1_900), &$0)
    }
    for _ in 0..<8 {
        var exchange: UInt32?
        for case .exchange(let number, let request, let address) in actions {
            precondition(address.ip == gateway, "somebody else is called")
            precondition(!request.contains(0))
            exchange = number
        }
        actions = []
        guard let exchange else { return }
        withCoreContext(at: now, random: &random, into: &actions) {
            mapper.exchanged(exchange, answer: bytes, &$0)
        }
    }
}

/// One member, the same for every input.
private enum FuzzedNode {
    static let now = BootInstant(nanoseconds: 1_000_000_000)

    static let finder = PathFinder(
        configuration: PathConfiguration(
            meshID: [UInt8](repeating: 9, count: 16),
            discoverySecret: SecretBytes(copying: [UInt8](repeating: 1, count: 32)),
            admissionSecret: SecretBytes(copying: [UInt8](repeating: 2, count: 32)),
            signingKey: SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 3, count: 32))),
            staticKey: StaticPrivateKey(SecretBytes(copying: [UInt8](repeating: 4, count: 32))),
            credential: [1], suites: 1, capabilities: 0, bootNonce: 5,
            verifyCredential: { _ in nil }))
}
