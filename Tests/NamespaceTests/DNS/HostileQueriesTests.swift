// One machine with only loopback, and a full node that serves DNS at 127.0.0.1:5300.

import DNS
import Foundation
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Testing

extension MeshTests {
    @Suite("Malicious DNS queries")
    struct HostileQueriesTests {
        /// Sends each message over UDP and TCP. The process must survive.
        @Test("Each malformed DNS message gets the correct error code or no response")
        func malformedMessagesGetErrorOrNoResponse() async throws {
            try await withNameServer { node in
                for message in hostileMessages() {
                    let codes = try await node.inside { server in
                        try [false, true].map { isStream -> UInt16? in
                            let bytes = message.bytes
                            let timeout: Int32 = message.code == nil ? 400 : 20_000
                            let reply =
                                isStream
                                ? try DNSExchange.tcp(bytes, to: server, timeout: timeout)
                                : try DNSExchange.udp(bytes, to: server, timeout: timeout)
                            return try reply.map { try responseCode($0, to: bytes) }
                        }
                    }
                    #expect(codes[0] == message.code, "\(message.name) by UDP")
                    #expect(codes[1] == message.code, "\(message.name) by TCP")
                }
                #expect(try await node.answers())
                let counters = try await node.machine.ask(["dns", "counters", "--json"]).output
                #expect(!counters.contains("\"rejected\" : 0"), "\(counters)")
            }
        }

        /// Sends one valid and one invalid message of the maximum TCP size.
        @Test("Maximum-size DNS messages over TCP get responses")
        func servesMaximumSizeTCPMessages() async throws {
            try await withNameServer { node in
                let codes = try await node.inside { server in
                    var query = goodQuery()
                    let room = 65_535 - query.encoded().count - 4
                    query.edns?.padding = room
                    let largest = query.encoded()
                    guard largest.count == 65_535 else { return [UInt16]() }
                    let broken =
                        Array(goodQuery().encoded().prefix(12)) + largest.dropFirst(12).map { ~$0 }
                    var codes: [UInt16] = []
                    for _ in 0..<50 {
                        for bytes in [largest, broken] {
                            let reply = try DNSExchange.tcp(bytes, to: server)
                            codes.append(try reply.map { try responseCode($0, to: bytes) } ?? 999)
                        }
                    }
                    return codes
                }
                #expect(codes == (0..<50).flatMap { _ in [UInt16(0), 1] })
                #expect(try await node.answers())
            }
        }

        /// Sixty clients trickle bytes. Other clients are served promptly, and the slow ones are
        /// eventually disconnected.
        @Test("Slow TCP clients do not block other clients")
        func slowClientsDoNotBlockOthers() async throws {
            try await withNameServer { node in
                let (answered, ended) = try await node.inside { server -> (Int, Int) in
                    var slow = try (0..<60).map { _ in try StreamSocket(connectingTo: server) }
                    let query = goodQuery().encoded()
                    var answered = 0
                    var ended = 0
                    for _ in 0..<200 where !slow.isEmpty {
                        slow.removeAll { socket in
                            _ = socket.send([0])
                            var input: [UInt8] = []
                            switch socket.receive(into: &input, limit: 16) {
                            case .ended, .failed:
                                ended += 1
                                return true
                            case .moved, .wouldBlock: return false
                            }
                        }
                        if try DNSExchange.udp(query, to: server) != nil,
                            try DNSExchange.tcp(query, to: server) != nil
                        {
                            answered += 1
                        }
                        usleep(100_000)
                    }
                    return (answered, ended)
                }
                // An idle machine completes about 100 rounds, and a blocked server at most one.
                #expect(answered > 10)
                #expect(ended == 60)
            }
        }

        /// The client half-closes and then resets the connection while the upstream is
        /// unresponsive.
        @Test("A reset connection is closed without waiting for the upstream")
        func resetConnectionClosesImmediately() async throws {
            try await withNameServer(["--dns-upstream", "127.0.0.2:5300"]) { node in
                let isClosed = try await node.inside { server in
                    let upstream = try DatagramSocket(
                        boundTo: SocketAddress(ip: .v4(0x7F00_0002), port: 5300))
                    defer { withExtendedLifetime(upstream) {} }
                    var query = goodQuery()
                    query.questions = [DNSQuestion(DNSName("kernel.org") ?? .root, .a)]
                    let bytes = query.encoded()
                    let before = try node.openFiles()
                    let client = try StreamSocket(connectingTo: server)
                    defer { withExtendedLifetime(client) {} }
                    let accepted = try node.openFiles().subtracting(before)
                    guard !accepted.isEmpty else { throw LabFailure("no connection was accepted") }
                    _ = client.send(([0, UInt8(bytes.count)] + bytes)[...])
                    client.shutdownWrite()
                    // Let the server read the EOF before the reset arrives.
                    _ = try node.openFiles()
                    // Connecting to AF_UNSPEC resets at once. Closing would not, while a child that
                    // another test is starting holds a copy of the descriptor.
                    var unspecified = sockaddr()
                    _ = connect(client.descriptor, &unspecified, 16)
                    return try !node.openFiles().isSuperset(of: accepted)
                }
                #expect(isClosed)
            }
        }

        @Test("Memory stays bounded after 100,000 corrupted queries")
        func memoryStaysFlat() async throws {
            try await withNameServer { node in
                try await node.flood(40_000, seed: 1)
                let before = node.residentKiB
                try await node.flood(100_000, seed: 2)
                let growth = node.residentKiB - before
                print("measured: 100,000 damaged queries let the process grow by \(growth) KiB")
                // The cache may grow to 8 MB. Leaking 1 KB per message would be 100 MB.
                #expect(growth < 16_384)
                #expect(try await node.answers())
            }
        }
    }
}

// MARK: - Messages

private struct HostileMessage: Sendable {
    var name: String
    /// `nil` if no response is expected.
    var code: UInt16?
    var bytes: [UInt8]
}

private func goodQuery() -> DNSMessage {
    var query = DNSMessage(id: 0x1234, flags: .recursionDesired)
    query.questions = [DNSQuestion(DNSName("alpha.lab.internal") ?? .root, .a)]
    query.edns = EDNS()
    return query
}

private func hostileMessages() -> [HostileMessage] {
    let good = goodQuery().encoded()
    var plain = goodQuery()
    plain.edns = nil
    let bare = plain.encoded()
    let options = Array(good[bare.count...])
    func changed(_ bytes: [UInt8], _ locations: [Int: UInt8]) -> [UInt8] {
        var bytes = bytes
        for (offset, value) in locations { bytes[offset] = value }
        return bytes
    }
    func asking(_ name: [UInt8]) -> [UInt8] { Array(bare.prefix(12)) + name + [0, 1, 0, 1] }
    func opcode(_ value: UInt8) -> [UInt8] { changed(good, [2: value << 3 | 1]) }
    let long = [UInt8](repeating: 63, count: 1) + [UInt8](repeating: 97, count: 63)
    let formatError: UInt16 = 1
    var messages = [
        HostileMessage(name: "a good query", code: 0, bytes: good),
        HostileMessage(name: "a name that points to itself", code: 1, bytes: asking([0xC0, 12])),
        HostileMessage(
            name: "two names that point to each other", code: formatError,
            bytes: asking([1, 97, 0xC0, 17, 0, 1, 0xC0, 12])),
        HostileMessage(
            name: "a pointer ahead", code: formatError, bytes: asking([0xC0, 14, 1, 97, 0])),
        HostileMessage(name: "a pointer into the header", code: 1, bytes: asking([0xC0, 0])),
        HostileMessage(name: "a pointer cut in two", code: 1, bytes: Array(bare[..<12]) + [0xC0]),
        HostileMessage(name: "a label of an unknown type", code: 1, bytes: asking([0x41, 97, 0])),
        HostileMessage(
            name: "a name of 320 bytes", code: formatError,
            bytes: asking((0..<5).flatMap { _ in long } + [0])),
        HostileMessage(
            name: "a label that ends behind the end", code: 1, bytes: Array(good[..<20])),
        HostileMessage(name: "a question cut off", code: 1, bytes: Array(bare.dropLast())),
        HostileMessage(name: "an OPT record cut off", code: 1, bytes: Array(good.dropLast())),
        HostileMessage(name: "bytes behind the end", code: 1, bytes: good + [0]),
        HostileMessage(name: "no question", code: 1, bytes: changed(good, [5: 0])),
        HostileMessage(
            name: "a header alone", code: 1, bytes: changed(Array(bare[..<12]), [5: 0])),
        HostileMessage(
            name: "two questions", code: 1,
            bytes: changed(Array(bare[..<12]), [5: 2]) + bare[12...] + bare[12...]),
        HostileMessage(name: "65,535 questions", code: 1, bytes: changed(good, [4: 255, 5: 255])),
        HostileMessage(name: "an answer in a query", code: 1, bytes: changed(good, [7: 1])),
        HostileMessage(
            name: "65,535 additional records", code: 1, bytes: changed(good, [10: 255, 11: 255])),
        HostileMessage(
            name: "two OPT records", code: 1, bytes: changed(good, [11: 2]) + options),
        HostileMessage(
            name: "an OPT record with a name", code: 1,
            bytes: changed(bare, [11: 1]) + [1, 97] + options),
        HostileMessage(
            name: "EDNS of a version to come", code: 16,
            bytes: changed(good, [bare.count + 6: 1])),
        HostileMessage(
            name: "an option longer than its record", code: 1,
            bytes: changed(good, [good.count - 1: 4]) + [0, 10, 0, 8]),
        HostileMessage(name: "another class", code: 5, bytes: changed(bare, [bare.count - 1: 3])),
        HostileMessage(
            name: "a zone transfer", code: 5,
            bytes: changed(bare, [bare.count - 3: 252])),
        HostileMessage(name: "a response", code: nil, bytes: changed(good, [2: 0x81])),
        HostileMessage(name: "half a header", code: nil, bytes: Array(good[..<11])),
        HostileMessage(name: "one byte", code: nil, bytes: [0]),
    ]
    for code in 1...15 {
        messages.append(
            HostileMessage(name: "opcode \(code)", code: 4, bytes: opcode(UInt8(code))))
    }
    return messages
}

/// Returns the extended response code. Throws if `reply` is not a response to `query`.
private func responseCode(_ reply: [UInt8], to query: [UInt8]) throws -> UInt16 {
    let message = try DNSMessage(decoding: reply)
    guard message.isResponse, Array(reply[..<2]) == Array(query[..<2]) else {
        throw LabFailure("no response to the query: \(reply)")
    }
    return message.code.rawValue
}

// MARK: - The node

/// A full node without an interface, and access to its namespace.
private struct NameServerNode: Sendable {
    let machine: MeshMachine
    let process: LabProcess

    static let socketAddress = SocketAddress(ip: .v4(0x7F00_0001), port: 5300)

    func inside<Value: Sendable>(
        _ body: @escaping @Sendable (SocketAddress) throws -> Value
    ) async throws -> Value {
        try await machine.host.inside { try body(NameServerNode.socketAddress) }
    }

    /// Returns whether the process is still running and resolves a valid query.
    func answers() async throws -> Bool {
        guard process.exitCode == nil else { return false }
        return try await inside { server in
            let query = goodQuery().encoded()
            // Right after a flood, the socket buffer may still be full.
            for _ in 0..<20 {
                if let reply = try DNSExchange.udp(query, to: server, timeout: 1_000) {
                    return try responseCode(reply, to: query) == 0
                }
            }
            return false
        }
    }

    /// Returns the process's open files once the DNS thread has handled all earlier input. Call it
    /// from a thread in the node's namespace.
    func openFiles() throws -> Set<String> {
        for _ in 0..<3 { _ = try DNSExchange.udp(goodQuery().encoded(), to: Self.socketAddress) }
        let directory = "/proc/\(process.identifier)/fd"
        let names = try FileManager.default.contentsOfDirectory(atPath: directory)
        return Set(names.compactMap { SystemFile.linkTarget("\(directory)/\($0)") })
    }

    /// Sends corrupted queries and drains the responses.
    func flood(_ count: Int, seed: UInt8) async throws {
        try await inside { server in
            var random = SeededGenerator(
                seed: Bytes32(Array(repeating: seed, count: 32)) ?? .zero)
            let good = goodQuery().encoded()
            let socket = try DatagramSocket(boundTo: SocketAddress(ip: .v4(0), port: 0))
            try socket.connect(to: server)
            for number in 0..<count {
                var bytes = good
                for _ in 0...number % 4 {
                    bytes[Int(random.next() % UInt64(bytes.count))] ^= UInt8(
                        truncatingIfNeeded: random.next())
                }
                if number % 7 == 0 { bytes.removeLast(Int(random.next() % 20)) }
                socket.send(bytes, to: nil)
                while case .datagram = socket.receive() {}
            }
        }
    }

    var residentKiB: Int {
        // `ip netns exec` becomes the node's process.
        let text = SystemFile.text("/proc/\(process.identifier)/statm") ?? ""
        let fields = text.split(separator: " ")
        return fields.count > 1 ? (Int(fields[1]) ?? 0) * 4 : 0
    }
}

private func withNameServer(
    _ options: [String] = [], _ body: (NameServerNode) async throws -> Void
) async throws {
    try await withMesh { mesh in
        let machine = try await mesh.machine("alpha")
        let process = try await machine.up(
            [
                "--interface", "none", "--no-mdns", "--role", "none", "--dns", "127.0.0.1:5300",
            ] + options)
        try await body(NameServerNode(machine: machine, process: process))
    }
}
