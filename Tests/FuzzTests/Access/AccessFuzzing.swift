import AccessFixtures
import AccessPolicy
import FuzzInput
import MeshBase
import NetAddress

/// Fuzzes the packet parser and the policy decoder, with raw bytes and with edits of valid input.
/// The first byte selects the target. A violated invariant traps.
package func fuzzAccess(_ input: [UInt8]) {
    guard let choice = input.first else { return }
    let bytes = Array(input.dropFirst())
    let steps = Step.all(in: bytes, shorterThan: 32)
    if choice % 2 == 0 {
        for packet in [bytes] + steps.map({ $0.edit($0.choice(of: packets)) }) {
            check(packet: packet)
        }
    } else {
        for content in [bytes] + steps.prefix(4).map({ $0.edit(policy) }) {
            check(content: content)
        }
    }
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_access")
package func fuzzOneAccess(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzAccess(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private typealias Host = ExampleSite.Host

private let beta = ExampleSite.filter(on: .beta)
private let policy: [UInt8] = (try? ExampleSite.policy.encoded()) ?? []

/// Valid packets from the sensor to beta.
private let packets: [[UInt8]] = [0, 1].flatMap { family -> [[UInt8]] in
    let plain = [AccessService.tcp(8883...8883), .udp(53...53), .ping].map {
        TestPacket(Host.sensor.addresses[family], Host.beta.addresses[family], request: $0)
    }
    let extended = plain.map { packet in
        packet.with {
            $0.options = [1, 7, 3, 4]
            $0.extensions = [(0, [0, 1, 4, 0, 0, 0, 0]), (43, [0, 4, 0, 0, 0, 0, 0])]
            $0.fragment = (0, true)
        }
    }
    return (plain + extended + plain.map { $0.response.error() }).map(\.bytes)
}

private func check(packet bytes: [UInt8]) {
    let parsed = ParsedPacket(bytes, count: bytes.count)
    // The result must not depend on the memory after the packet.
    for filler: UInt8 in [0x00, 0x45, 0xFF] {
        let longer = bytes + [UInt8](repeating: filler, count: 2_100)
        precondition(ParsedPacket(longer, count: bytes.count) == parsed)
    }
    let verdict = beta.verdict(bytes, .inbound)
    guard parsed.kind != .malformed else { return precondition(verdict.isDenied) }
    precondition(Int(parsed.transportOffset) <= bytes.count)
    let flow = AccessDenial(parsed, .inbound)
    guard verdict == .udpRequest || verdict == .allow && parsed.kind == .request,
        let service = flow.service
    else { return }
    let decision = beta.evaluator.explain(
        from: beta.endpoint(at: flow.source), to: beta.endpoint(at: flow.destination), service)
    precondition(decision.isAllowed && Host.beta.addresses.contains(flow.destination))
}

private func check(content: [UInt8]) {
    let evaluator = AccessEvaluator(content: content)
    guard evaluator.failure == nil else {
        return precondition(evaluator.policy == ResolvedPolicy())
    }
    precondition((try? ResolvedPolicy(decoding: evaluator.policy.encoded())) == evaluator.policy)
    let filter = PacketFilter(evaluator, directory: ExampleSite.directory(of: .alpha))
    for flow in ExampleSite.flows where flow.to == .alpha && flow.from != .phone {
        let (source, target) = (flow.from.addresses[1], flow.to.addresses[1])
        let packet = TestPacket(source, target, request: flow.service)
        let verdict = filter.verdict(packet.bytes, .inbound)
        let decision = evaluator.explain(
            from: filter.endpoint(at: source), to: filter.endpoint(at: target), flow.service)
        precondition(decision.isAllowed == (verdict == .allow || verdict == .udpRequest))
    }
}
