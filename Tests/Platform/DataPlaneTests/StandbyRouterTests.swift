import DataPlane
import LinuxIO
import NetAddress
import Testing
import WireGuard

@Suite("Subnets with several routers")
struct StandbyRouterTests {
    /// The subnet is addresses 8 to 15. Address 12 has its own route, and 16 to 23 are another
    /// subnet.
    @Test(
        "A standby router may send only from its own subnet",
        arguments: [false, true], [9, 12, 17, 30] as [UInt8])
    func sources(isIPv6: Bool, source: UInt8) throws {
        let (router, host) = (try Endpoint(), try Endpoint())
        let now = SystemClock.boot()
        let (routerSide, hostSide) = sessionPair(at: now)
        let network = prefixes("10.0.0.8/29", "fd00::8/125")
        let others = prefixes("10.0.0.12/32", "fd00::c/128", "10.0.0.16/29", "fd00::10/125")
        host.plane.publish(
            ForwardingSnapshot(peers: [
                ForwardingPeer(key: Tunnel.keyA, prefixes: network + others),
                ForwardingPeer(
                    key: Tunnel.keyB, endpoint: router.address, standbyPrefixes: network,
                    sending: hostSide, receiving: [hostSide]),
            ]))
        var sender = router.plane.makeWorker()
        var receiver = host.plane.makeWorker()
        let packet = PacketTemplate(isIPv6: isIPv6, isTCP: false, source: source).packet([1])
        let sealed = try #require(routerSide.seal(packet, at: now))
        #expect(router.plane.send(datagram: sealed, to: host.address))
        var received: [UInt8]?
        run(&sender, &receiver) {
            received = host.take()?.packet
            return received != nil || host.plane.drops(.wrongSource) == 1
        }
        #expect(received == (source == 9 ? packet : nil))
    }
}
