import MeshBase
import NetAddress
import PathDiscovery
import Testing

/// For example, in an office or ISP network.
@Test("A NAT between two private networks is recognized")
func privateNAT() {
    var random = SeededGenerator(seed: 1)
    let now = BootInstant(nanoseconds: 1_000_000_000)
    var finder = PathFinder(configuration: testConfiguration(1))
    let outside = SocketAddress(ip: .v4(0x0A63_0065), port: 40_000)
    for number in [2, 3] as [UInt8] {
        let socketAddress = SocketAddress(ip: .v4(0x0A63_0000 + UInt32(number)), port: 7777)
        var observer = PathFinder(configuration: testConfiguration(number))
        finder.addCandidate(socketAddress, source: .configured, at: now)
        var hellos: [PathAction] = []
        finder.timeout(at: now, random: &random, into: &hellos)
        var answers: [PathAction] = []
        for case .send(let hello, socketAddress) in hellos {
            observer.receive(hello, from: outside, at: now, random: &random, into: &answers)
        }
        var unused: [PathAction] = []
        for case .send(let welcome, outside) in answers {
            finder.receive(welcome, from: socketAddress, at: now, random: &random, into: &unused)
        }
    }
    #expect(finder.natBehavior == .endpointIndependent)
}
