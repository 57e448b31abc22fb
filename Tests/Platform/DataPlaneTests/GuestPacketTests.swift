import Cryptography
import DataPlane
import LinuxIO
import NetAddress
import Testing
import WireGuard

/// A guest at 10.0.0.1 and a member at 10.0.0.2, each with a session to the guest's host.
@Suite("Forwarding of guest packets", .serialized)
struct GuestPacketTests {
    private struct GuestTopology {
        let guest: Endpoint
        let host: Endpoint
        let member: Endpoint

        /// - Parameters:
        ///   - isGuest: Whether the host treats the first peer as a guest.
        ///   - isExit: Whether the second peer has another address and is the host's exit node.
        ///   - destinations: The prefixes that the guest may send to.
        init(
            isGuest: Bool, isExit: Bool = false,
            destinations: [IPPrefix] = prefixes("10.0.0.0/8", "fd00::/16")
        ) throws {
            (guest, host, member) = (try Endpoint(), try Endpoint(), try Endpoint())
            let now = SystemClock.boot()
            let (guestSide, hostSide) = sessionPair(at: now)
            let (hostOther, memberSide) = sessionPair(at: now, base: 0x2000)
            let everything = prefixes("10.0.0.0/8", "fd00::/16")
            for (end, session) in [(guest, guestSide), (member, memberSide)] {
                end.plane.publish(
                    ForwardingSnapshot(peers: [
                        ForwardingPeer(
                            key: Tunnel.keyA, endpoint: host.address, prefixes: everything,
                            sending: session, receiving: [session])
                    ]))
            }
            host.plane.publish(
                ForwardingSnapshot(peers: [
                    ForwardingPeer(
                        key: Tunnel.keyA, endpoint: guest.address,
                        prefixes: prefixes("10.0.0.1/32", "fd00::1/128"), sending: hostSide,
                        receiving: [hostSide], isGuest: isGuest, guestDestinations: destinations),
                    ForwardingPeer(
                        key: Tunnel.keyB, endpoint: member.address,
                        prefixes: isExit
                            ? prefixes("10.9.0.1/32") : prefixes("10.0.0.2/32", "fd00::2/128"),
                        exitPrefixes: isExit ? prefixes("0.0.0.0/0", "::/0") : [],
                        sending: hostOther, receiving: [hostOther]),
                ]))
        }
    }

    @Test(
        "A guest's packets are forwarded to the member without passing the host's kernel",
        arguments: [false, true])
    func guestPacketsBypassKernel(isIPv6: Bool) throws {
        let passage = try GuestTopology(isGuest: true)
        var guest = passage.guest.plane.makeWorker()
        var host = passage.host.plane.makeWorker()
        var member = passage.member.plane.makeWorker()
        for count in [0, 7, 1_200] {
            let packet = PacketTemplate(isIPv6: isIPv6, isTCP: false).packet(pattern(count))
            passage.guest.submit(packet)
            let former = passage.host.plane.traffic(with: Tunnel.keyB).sentPackets
            run(&guest, &host) {
                passage.host.plane.traffic(with: Tunnel.keyB).sentPackets > former
            }
            var received: [UInt8]?
            run(&host, &member) {
                received = passage.member.take()?.packet
                return received != nil
            }
            #expect(received == packet)
        }
        #expect(passage.host.take() == nil)
    }

    @Test(
        "Packets are not forwarded between a guest and its host's exit node",
        arguments: [false, true])
    func exitNode(isIPv6: Bool) throws {
        let passage = try GuestTopology(isGuest: true, isExit: true)
        var guest = passage.guest.plane.makeWorker()
        var host = passage.host.plane.makeWorker()
        var member = passage.member.plane.makeWorker()
        let packet = PacketTemplate(isIPv6: isIPv6, isTCP: false).packet(pattern(9))
        passage.guest.submit(packet)
        var received: [UInt8]?
        run(&guest, &host) {
            received = passage.host.take()?.packet
            return received != nil
        }
        #expect(received == packet)
        #expect(passage.host.plane.traffic(with: Tunnel.keyB).sentPackets == 0)

        // A packet from the Internet to the guest.
        let answer = PacketTemplate(isIPv6: isIPv6, isTCP: false, source: 7, destination: 1)
        passage.member.submit(answer.packet(pattern(9)))
        run(&member, &host) { passage.host.plane.drops(.wrongSource) == 1 }
        #expect(passage.host.plane.traffic(with: Tunnel.keyA).sentPackets == 0)
    }

    @Test("A packet between two members goes to the kernel instead of being forwarded")
    func memberPacketsGoToKernel() throws {
        let passage = try GuestTopology(isGuest: false, destinations: [])
        var first = passage.guest.plane.makeWorker()
        var host = passage.host.plane.makeWorker()
        let packet = PacketTemplate(isIPv6: false, isTCP: false).packet(pattern(9))
        passage.guest.submit(packet)
        var received: [UInt8]?
        run(&first, &host) {
            received = passage.host.take()?.packet
            return received != nil
        }
        #expect(received == packet)
        #expect(passage.host.plane.traffic(with: Tunnel.keyB).sentPackets == 0)
    }

    /// Address 2 is the other member, and address 9 is routed through the host's kernel.
    @Test(
        "A guest's packet to a forbidden destination is dropped", arguments: [false, true],
        [UInt8(2), 9])
    func forbiddenDestination(isIPv6: Bool, destination: UInt8) throws {
        let passage = try GuestTopology(
            isGuest: true, destinations: prefixes("10.0.0.8/32", "fd00::8/128"))
        var guest = passage.guest.plane.makeWorker()
        var host = passage.host.plane.makeWorker()
        let packets = [destination, 8].map {
            PacketTemplate(isIPv6: isIPv6, isTCP: false, destination: $0).packet(pattern(9))
        }
        for packet in packets { passage.guest.submit(packet) }
        var received: [UInt8]?
        run(&guest, &host) {
            received = passage.host.take()?.packet
            return received != nil
        }
        #expect(received == packets[1])
        #expect(passage.host.plane.drops(.forbiddenDestination) == 1)
        #expect(passage.host.plane.traffic(with: Tunnel.keyB).sentPackets == 0)
    }

    @Test("A guest's packet with a spoofed source address is dropped")
    func dropsSpoofedGuestSource() throws {
        let passage = try GuestTopology(isGuest: true)
        var guest = passage.guest.plane.makeWorker()
        var host = passage.host.plane.makeWorker()
        var packet = PacketTemplate(isIPv6: false, isTCP: false).packet(pattern(9))
        packet[15] = 3
        passage.guest.submit(packet)
        run(&guest, &host) { passage.host.plane.drops(.wrongSource) == 1 }
        #expect(passage.host.plane.traffic(with: Tunnel.keyB).sentPackets == 0)
    }
}
