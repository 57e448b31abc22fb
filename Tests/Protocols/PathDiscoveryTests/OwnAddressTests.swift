import MeshBase
import NetAddress
import PathDiscovery
import Testing

/// Returns how a node classifies its NAT after one peer has seen it at each address.
private func natBehavior(seenAt addresses: [SocketAddress]) -> NATBehavior {
    var random = SeededGenerator(seed: 1)
    let now = BootInstant(nanoseconds: 1_000_000_000)
    var finder = PathFinder(configuration: testConfiguration(1))
    for (number, outside) in zip(UInt8(2)..., addresses) {
        let socketAddress = SocketAddress(ip: .v4(0x0A63_0000 + UInt32(number)), port: 7777)
        var observer = PathFinder(configuration: testConfiguration(number))
        finder.addCandidate(socketAddress, source: .configured, at: now)
        var hellos: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &hellos) { finder.timeout(&$0) }
        var answers: [PathAction] = []
        for case .send(let hello, socketAddress) in hellos {
            withCoreContext(at: now, random: &random, into: &answers) {
                observer.receive(hello, from: outside, &$0)
            }
        }
        var unused: [PathAction] = []
        for case .send(let welcome, outside) in answers {
            withCoreContext(at: now, random: &random, into: &unused) {
                finder.receive(welcome, from: socketAddress, &$0)
            }
        }
    }
    return finder.natBehavior
}

/// For example, in an office or ISP network.
@Test("A NAT between two private networks is recognized")
func privateNAT() {
    let outside = SocketAddress(ip: .v4(0x0A63_0065), port: 40_000)
    #expect(natBehavior(seenAt: [outside, outside]) == .endpointIndependent)
}

@Test("A change of the external address does not make a NAT look symmetric")
func changedExternalAddress() {
    let old = SocketAddress(ip: .v4(0x0A63_0065), port: 40_000)
    let new = SocketAddress(ip: .v4(0x0A63_0066), port: 50_000)
    #expect(natBehavior(seenAt: [old, new]) == .unknown)
    #expect(natBehavior(seenAt: [old, new, new]) == .endpointIndependent)
    #expect(natBehavior(seenAt: [old, new, SocketAddress(ip: new.ip, port: 30_000)]) == .symmetric)
}
