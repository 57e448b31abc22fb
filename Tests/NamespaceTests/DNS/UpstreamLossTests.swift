// One namespace with only loopback:
//
//     the test -> 127.0.0.1:5300  the mesh's DNS server -> 127.0.0.2, .3, .4: dnsmasq, port 5300

import DNS
import DNSService
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Prerequisites
import Runtime
import Testing

@Suite("DNS server resilience", .needsLab)
struct UpstreamLossTests {
    @Test("Queries survive two of three upstreams dying, and stale answers cover the third")
    func queriesSurviveUpstreamLoss() throws {
        let observed = try inNewNamespace { () throws -> ScenarioResult in
            var upstreams: [RunningProgram] = []
            let locations = (2...4).map { SocketAddress(ip: .v4(0x7F00_0000 + $0), port: 5300) }
            for socketAddress in locations {
                upstreams.append(
                    try startProgram([
                        "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                        "--no-resolv", "--no-hosts", "--port=5300", "--bind-interfaces",
                        "--listen-address=\(socketAddress.ip)", "--address=/#/192.0.2.7",
                        "--local-ttl=1",
                    ]))
            }
            defer { for upstream in upstreams { upstream.terminate() } }
            for socketAddress in locations { try awaitAnswer(socketAddress) }
            let own = SocketAddress(ip: .v4(0x7F00_0001), port: 5300)
            let server = try DNSServer(
                DNSServerConfiguration(fixedAddresses: [own], upstreams: locations),
                table: NameTable(zone: DNSName("mesh.internal") ?? .root)
            ) { print($0) }
            defer { server.stop() }

            var observed = ScenarioResult()
            for number in 0..<60 {
                // Kill the upstreams one after the other during the run.
                if number == 10 { upstreams[0].terminate() }
                if number == 30 { upstreams[1].terminate() }
                let first = try ask("n\(number).example", at: own, timeout: 2_500)
                if first?.answers.isEmpty ?? true {
                    observed.retried += 1
                    let second = try ask("n\(number).example", at: own, timeout: 20_000)
                    if second?.answers.isEmpty ?? true { observed.lost += 1 }
                }
            }
            upstreams[2].terminate()
            upstreams = []
            // Let the cached records expire.
            usleep(1_500_000)
            observed.stale = try ask("n59.example", at: own, timeout: 10_000)
            observed.unknown = try ask("never.example", at: own, timeout: 15_000)
            return observed
        }
        #expect(observed.lost == 0)
        #expect(observed.retried <= 2)
        #expect(observed.stale?.answers.map(\.ttl) == [30])
        #expect(observed.stale?.edns?.extendedError == EDNS.staleAnswer)
        #expect(observed.unknown?.code == .serverFailure)
    }

    /// Sends corrupted queries and oversized garbage over both transports.
    @Test("The DNS server still responds and has not grown after a flood of malformed input")
    func dnsServerSurvivesMalformedFlood() throws {
        let (isAlive, growth, slow) = try inNewNamespace { () throws -> (Bool, Int, Bool) in
            let own = SocketAddress(ip: .v4(0x7F00_0001), port: 5300)
            let zone = DNSName("mesh.internal") ?? .root
            let server = try DNSServer(
                DNSServerConfiguration(fixedAddresses: [own]),
                table: NameTable(
                    zone: zone, nameServer: "a", serial: 1, prefixes: [],
                    hosts: [HostEntry(name: "a", addresses: [.v4(0x0A01_0001)])])
            ) { print($0) }
            defer { server.stop() }
            var random = SeededGenerator(seed: Bytes32.zero)
            var query = DNSMessage(id: 1, flags: .recursionDesired)
            query.questions = [DNSQuestion(DNSName("a.mesh.internal") ?? .root, .a)]
            query.edns = EDNS()
            let good = query.encoded()
            let socket = try DatagramSocket(boundTo: SocketAddress(ip: .v4(0), port: 0))
            try socket.connect(to: own)
            func flood(_ count: Int) throws {
                for number in 0..<count {
                    var bytes = good
                    for _ in 0..<(1 + number % 4) {
                        bytes[Int(random.next() % UInt64(bytes.count))] ^= UInt8(
                            truncatingIfNeeded: random.next())
                    }
                    if number % 7 == 0 { bytes.removeLast(Int(random.next() % 20)) }
                    socket.send(bytes, to: nil)
                    while case .datagram = socket.receive() {}
                    // Occasionally send a near-maximum message over TCP.
                    if number % 20_000 == 0 {
                        let huge = (0..<65_000).map { _ in UInt8(truncatingIfNeeded: random.next())
                        }
                        _ = try DNSExchange.tcp(huge, to: own, timeout: 3_000)
                    }
                }
            }
            try flood(20_000)
            let before = residentKiB()
            try flood(60_000)
            let growth = residentKiB() - before
            // A client that trickles bytes is disconnected.
            let lazy = try StreamSocket(connectingTo: own)
            var isClosed = false
            for _ in 0..<300 where !isClosed {
                _ = lazy.send([0])
                var entry = pollfd(fd: lazy.descriptor, events: Int16(POLLIN), revents: 0)
                poll(&entry, 1, 100)
                var input: [UInt8] = []
                isClosed =
                    switch lazy.receive(into: &input, limit: 16) {
                    case .ended, .failed: true
                    case .moved, .wouldBlock: false
                    }
            }
            let alive = try ask("a.mesh.internal", at: own, timeout: 20_000)
            return (alive?.answers.count == 1, growth, isClosed)
        }
        #expect(isAlive)
        // Other tests share this process, but leaking 1 KB per message would still show.
        #expect(growth < 49_152, "resident memory grew by \(growth) KiB")
        #expect(slow, "a connection without a whole query in ten seconds is closed")
    }
}

private struct ScenarioResult: Sendable {
    var retried = 0
    var lost = 0
    var stale: DNSMessage?
    var unknown: DNSMessage?
}

private func ask(_ name: String, at socketAddress: SocketAddress, timeout: Int32) throws
    -> DNSMessage?
{
    var query = DNSMessage(id: 9, flags: .recursionDesired)
    query.questions = [DNSQuestion(DNSName(name) ?? .root, .a)]
    query.edns = EDNS()
    let reply = try DNSExchange.udp(query.encoded(), to: socketAddress, timeout: timeout)
    return try reply.map { try DNSMessage(decoding: $0) }
}

private func awaitAnswer(_ socketAddress: SocketAddress) throws {
    for _ in 0..<600 {
        if try ask("ready.example", at: socketAddress, timeout: 100)?.answers.count == 1 { return }
        usleep(50_000)
    }
    throw SystemCallError("ask \(socketAddress)", code: ETIMEDOUT)
}

private func residentKiB() -> Int {
    let fields = (SystemFile.text("/proc/self/statm") ?? "").split(separator: " ")
    return fields.count > 1 ? (Int(fields[1]) ?? 0) * 4 : 0
}
