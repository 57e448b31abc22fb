import CLinux
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Synchronization
import Testing

@Suite("UDP sockets")
struct SocketTests {
    /// Receives until `expected` bytes have arrived, and returns the individual datagrams.
    func receive(_ socket: UDPSocket, bytes expected: Int) -> [(
        bytes: [UInt8], from: SocketAddress
    )] {
        let room = ReceiveBuffers()
        defer { withExtendedLifetime(room) {} }
        var received: [(bytes: [UInt8], from: SocketAddress)] = []
        var total = 0
        while total < expected {
            var entry = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
            guard poll(&entry, 1, 10_000) == 1 else { break }
            let count = socket.endpoint.receive(&room.messages, count: 8)
            for message in room.messages.prefix(max(count, 0)) {
                let all = Array(
                    UnsafeBufferPointer(start: message.bytes, count: Int(message.count)))
                total += all.count
                for start in stride(from: 0, to: all.count, by: max(Int(message.segment), 1)) {
                    let end = min(start + Int(message.segment), all.count)
                    received.append((Array(all[start..<end]), message.from.socketAddress))
                }
            }
        }
        return received
    }

    @Test(
        "One socket sends and receives over both IPv4 and IPv6",
        arguments: ["127.0.0.1", "::1"])
    func families(host: String) throws {
        let ip = try #require(IPAddress(host))
        let first = try UDPSocket(port: 0)
        let second = try UDPSocket(port: 0)
        #expect(first.send([1, 2, 3], to: SocketAddress(ip: ip, port: second.port)))
        let received = try #require(receive(second, bytes: 3).first)
        #expect(received.bytes == [1, 2, 3])
        #expect(received.from == SocketAddress(ip: ip, port: first.port))
    }

    @Test("A connected socket sends to and receives from only its peer")
    func connected() throws {
        let (first, second, third) = (
            try UDPSocket(port: 0), try UDPSocket(port: 0), try UDPSocket(port: 0)
        )
        let home = IPAddress.v4(0x7F00_0001)
        try first.connect(to: SocketAddress(ip: home, port: second.port))
        let bytes: [UInt8] = [1, 2, 3]
        let sent = bytes.withUnsafeBufferPointer { buffer in
            var message = clinux_outgoing()
            message.bytes = buffer.baseAddress
            message.count = 3
            return first.endpoint.send(&message, count: 1)
        }
        #expect(sent == 1)
        #expect(receive(second, bytes: 3).first?.bytes == bytes)
        third.send([9], to: SocketAddress(ip: home, port: first.port))
        second.send([4, 5], to: SocketAddress(ip: home, port: first.port))
        #expect(receive(first, bytes: 2).map(\.bytes) == [[4, 5]])
    }

    @Test(
        "The kernel splits a GSO message into datagrams",
        arguments: ["127.0.0.1", "::1"])
    func segments(host: String) throws {
        let ip = try #require(IPAddress(host))
        let first = try UDPSocket(port: 0)
        let second = try UDPSocket(port: 0)
        let bytes = (0..<30_500).map { UInt8(truncatingIfNeeded: $0 / 1000) }
        bytes.withUnsafeBufferPointer { buffer in
            var message = clinux_outgoing()
            message.bytes = buffer.baseAddress
            message.count = 30_500
            message.segment = 1000
            message.to = clinux_address(SocketAddress(ip: ip, port: second.port))
            #expect(first.endpoint.send(&message, count: 1) == 1)
        }
        let received = receive(second, bytes: 30_500)
        #expect(received.map(\.bytes.count) == [Int](repeating: 1000, count: 30) + [500])
        #expect(received.flatMap(\.bytes) == bytes)
    }

    @Test("Binding a used port fails and reports the port, unless the port is shared")
    func ports() throws {
        let first = try UDPSocket(port: 0)
        let failure = #expect(throws: SystemCallError.self) { try UDPSocket(port: first.port) }
        #expect(failure?.code == EADDRINUSE)
        #expect(failure?.description.contains("\(first.port)") == true)
        let shared = try UDPSocket(port: 0, sharesPort: true)
        #expect(try UDPSocket(port: shared.port, sharesPort: true).port == shared.port)
    }

    @Test("Socket addresses round-trip through the C representation")
    func addresses() throws {
        for text in ["1.2.3.4:5", "[fd00::1:2]:65535", "[fe80::1%3]:9"] {
            let address = try #require(SocketAddress(text))
            #expect(clinux_address(address).socketAddress == address)
        }
    }
}

@Suite("Threads, clocks and pollers")
struct SystemTests {
    @Test("A worker thread runs with its name truncated to 15 bytes")
    func thread() throws {
        let name = Mutex("")
        let thread = try WorkerThread(name: "a-rather-long-name") {
            var bytes = [UInt8](repeating: 0, count: 32)
            let file = open("/proc/thread-self/comm", O_RDONLY)
            let count = read(file, &bytes, bytes.count)
            close(file)
            name.withLock { $0 = String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self) }
        }
        thread.join()
        #expect(name.withLock { $0 } == "a-rather-long-n\n")
    }

    @Test("The boot clock is monotonic, and the wall clock is after 2020")
    func clocks() {
        var last = SystemClock.boot()
        for _ in 0..<1000 {
            let next = SystemClock.boot()
            #expect(next >= last)
            last = next
        }
        #expect(SystemClock.wall().seconds > 1_577_836_800)
    }

    @Test("Random bytes differ from call to call")
    func random() {
        #expect(SystemRandom.bytes(0) == [])
        #expect(SystemRandom.bytes(1000).count == 1000)
        #expect(Set((0..<100).map { _ in SystemRandom.bytes32() }).count == 100)
    }

    @Test("A poller returns the signaled tokens, or none at its deadline")
    func poller() throws {
        let poller = try Poller()
        let first = try Doorbell()
        let second = try Doorbell()
        try poller.add(first.descriptor, token: 1)
        try poller.add(second.descriptor, token: 2)
        #expect(poller.wait(until: .zero) == [])
        second.ring()
        second.ring()
        #expect(poller.wait(until: nil) == [2])
        #expect(second.answer())
        #expect(!second.answer())
        first.ring()
        second.ring()
        #expect(Set(poller.wait(until: .distantFuture)) == [1, 2])
        first.answer()
        second.answer()
        let deadline = SystemClock.boot() + .milliseconds(5)
        #expect(poller.wait(until: deadline) == [])
        #expect(SystemClock.boot() >= deadline)
    }

    @Test("An interface name longer than 15 bytes is rejected")
    func deviceName() {
        let failure = #expect(throws: SystemCallError.self) {
            try TunDevice(name: "sixteen-bytes-xx")
        }
        #expect(failure?.code == EINVAL)
    }
}
