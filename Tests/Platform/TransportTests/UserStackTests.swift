import Glibc
import NetAddress
import Testing
import Transport

/// A socket pair replaces the interface, and the test acts as the remote machine.
///
/// A process has only one stack, and the tests of the library need it, so these run in children.
@Suite("Userspace TCP stack")
struct UserStackTests {
    private static let own = IPAddress.v4(0x0A00_0001)
    private static let other = IPAddress.v4(0x0A00_0002)
    private static let headerCount = 10

    /// Builds a TCP segment with valid checksums and no options, by default from port 80 of
    /// `other`.
    private static func segment(
        to port: UInt16, flags: UInt8, sequence: UInt32, acknowledges: UInt32, _ data: [UInt8] = [],
        from other: IPAddress = UserStackTests.other, port source: UInt16 = 80
    ) -> [UInt8] {
        let length = UInt16(40 + data.count)
        var ip: [UInt8] = [0x45, 0] + bytes(length) + [0, 0, 0x40, 0, 64, 6, 0, 0]
        ip += other.bytes + own.bytes
        ip.replaceSubrange(10..<12, with: bytes(sum(ip)))
        var tcp = bytes(source) + bytes(port) + bytes(sequence) + bytes(acknowledges)
        tcp += [0x50, flags, 0xFF, 0xFF, 0, 0, 0, 0] + data
        let pseudo = other.bytes + own.bytes + [0, 6] + bytes(UInt16(tcp.count))
        tcp.replaceSubrange(16..<18, with: bytes(sum(pseudo + tcp)))
        return [UInt8](repeating: 0, count: headerCount) + ip + tcp
    }

    private static func bytes(_ number: some FixedWidthInteger) -> [UInt8] {
        withUnsafeBytes(of: number.bigEndian, Array.init)
    }

    /// RFC 1071.
    private static func sum(_ bytes: [UInt8]) -> UInt16 {
        var total: UInt32 = 0
        for (index, byte) in bytes.enumerated() {
            total += UInt32(byte) << (index.isMultiple(of: 2) ? 8 : 0)
        }
        while total > 0xFFFF { total = total >> 16 + total & 0xFFFF }
        return ~UInt16(total)
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        bytes.reduce(0) { $0 << 8 | UInt32($1) }
    }

    /// A stack and the remote end of its socket pair.
    private final class Link {
        let stack: UserspaceTCPStack
        private let pair: [Int32]

        init() throws {
            var pair: [Int32] = [-1, -1]
            let type = Int32(SOCK_SEQPACKET.rawValue | SOCK_NONBLOCK.rawValue)
            try #require(socketpair(AF_UNIX, type, 0, &pair) == 0)
            self.pair = pair
            stack = try UserspaceTCPStack(
                device: pair[0], headerCount: headerCount, mtu: 1420, seed: 7)
            stack.setAddresses(ipv4: own, ipv6: .v6(0xFD00 << 48, 1))
        }

        deinit { for end in pair { close(end) } }

        private func take() -> [UInt8]? {
            var room = [UInt8](repeating: 0, count: 2000)
            let count = recv(pair[1], &room, room.count, 0)
            return count > 0 ? Array(room[headerCount..<count]) : nil
        }

        func give(_ segment: [UInt8]) {
            #expect(send(pair[1], segment, segment.count, 0) == segment.count)
            _ = stack.work()
        }

        /// Returns the last packet that the stack has sent to `port`, and discards all others.
        func last(to port: UInt16) -> [UInt8]? {
            var found: [UInt8]?
            while let packet = take() {
                if number(packet[22..<24]) == port { found = packet }
            }
            return found
        }

        /// Sends a SYN, and returns the ACK that completes the handshake.
        func open(_ port: UInt16, from address: IPAddress, _ source: UInt16) throws -> [UInt8] {
            give(
                segment(
                    to: port, flags: 2, sequence: 0, acknowledges: 0, from: address, port: source))
            let response = try #require(last(to: source))
            return segment(
                to: port, flags: 0x10, sequence: 1, acknowledges: number(response[24..<28]) &+ 1,
                from: address, port: source)
        }
    }

    @Test("Closing a stream before both FINs sends a reset")
    func earlyCloseSendsReset() async {
        await #expect(processExitsWith: .success) { try UserStackTests.checkEarlyClose() }
    }

    private static func checkEarlyClose() throws {
        let link = try Link()
        #expect(link.stack.listen(on: 7000))
        link.give(try link.open(7000, from: Self.other, 1))
        try #require(link.stack.nextChanged()).end()
        #expect(try #require(link.last(to: 1))[33] & 5 == 4)
    }

    @Test("Half-open connections are bounded, and a flood evicts only its own")
    func halfOpenConnectionsAreBounded() async {
        await #expect(processExitsWith: .success) { try UserStackTests.checkHalfOpenLimits() }
    }

    private static func checkHalfOpenLimits() throws {
        let link = try Link()
        #expect(link.stack.listen(on: 7001))
        let patient = try link.open(7001, from: .v4(0x0A00_0003), 1)
        let flood = try (1001...2000).map { try link.open(7001, from: Self.other, UInt16($0)) }
        #expect(
            link.stack.takeEvictions().halfOpen == 1000 - UserspaceTCPStack.halfOpenLimitPerAddress)
        link.give(flood[0])
        #expect(link.stack.nextChanged() == nil)
        for acknowledgement in [patient, flood[999]] {
            link.give(acknowledgement)
            try #require(link.stack.nextChanged()).end()
        }

        for index in 0..<UserspaceTCPStack.halfOpenLimit {
            _ = try link.open(7001, from: .v4(0x0A01_0000 + UInt32(index)), 1)
        }
        #expect(
            link.stack.takeEvictions().halfOpen == UserspaceTCPStack.halfOpenLimitPerAddress - 1)
    }

    @Test("Closed connections whose FIN is never acknowledged are bounded")
    func closingConnectionsAreBounded() async {
        await #expect(processExitsWith: .success) { try UserStackTests.checkClosingLimit() }
    }

    private static func checkClosingLimit() throws {
        let link = try Link()
        #expect(link.stack.listen(on: 7002))
        for source in 1001...UInt16(UserspaceTCPStack.closingLimit + 1010) {
            let acknowledgement = try link.open(7002, from: Self.other, source)
            let next = Self.number(acknowledgement[(Self.headerCount + 28)...].prefix(4))
            link.give(
                Self.segment(to: 7002, flags: 0x11, sequence: 1, acknowledges: next, port: source))
            let stream = try #require(link.stack.nextChanged())
            stream.shutdownWrite()
            stream.end()
        }
        _ = link.stack.work()
        // Another test may have left one.
        #expect((10...11).contains(link.stack.takeEvictions().closing))
    }

    @Test("A stream connects, exchanges data and closes")
    func streamConnectsTransfersAndCloses() async {
        await #expect(processExitsWith: .success) { try UserStackTests.checkTransfer() }
    }

    private static func checkTransfer() throws {
        let link = try Link()
        let (stack, give) = (link.stack, link.give)

        #expect(stack.connect(to: SocketAddress(ip: Self.own, port: 80), token: 1) == nil)
        let stream = try #require(
            stack.connect(to: SocketAddress(ip: Self.other, port: 80), token: 9))
        let opening = try #require(link.last(to: 80))
        let port = UInt16(Self.number(opening[20..<22]))
        let first = Self.number(opening[24..<28])
        #expect(opening[33] == 2 && Array(opening[16..<20]) == Self.other.bytes)
        #expect(!stream.isConnected && stream.room == 0)

        give(Self.segment(to: port, flags: 0x12, sequence: 100, acknowledges: first &+ 1))
        #expect(stack.nextChanged()?.token == 9 && stream.isConnected)
        #expect(stack.nextChanged() == nil)

        let written = Array("hello".utf8).withUnsafeBufferPointer { stream.write($0) }
        #expect(written)
        let sent = try #require(link.last(to: 80))
        #expect(Array(sent[40...]) == Array("hello".utf8))
        give(
            Self.segment(
                to: port, flags: 0x18, sequence: 101, acknowledges: first &+ 6, Array("hi".utf8)))
        #expect(Array(stream.unread) == Array("hi".utf8))
        stream.consume(2)
        #expect(stream.unread.isEmpty && !stream.hasEnded)

        give(Self.segment(to: port, flags: 0x11, sequence: 103, acknowledges: first &+ 6))
        #expect(stream.hasEnded && !stream.hasFailed)
        stream.shutdownWrite()
        stream.end()
        #expect(stack.nextChanged() == nil)
    }
}
