// These tests use the loopback interface in place of the mesh interface:
//
//     client -> 127.0.0.9:port -> this machine -> 127.0.0.1:target  server

import ClusterModel
import Configuration
import Foundation
import LinuxIO
import Logging
import NetAddress
import PortForwarding
import Storage
import Testing

@Suite("Forwarding exposed ports to loopback servers", .timeLimit(.minutes(1)))
struct PortExposureTests {
    private static let mesh = IPAddress.v4(0x7F00_0009)
    private static let loopback = IPAddress.v4(0x7F00_0001)

    /// Runs `body` with a port exposure in a temporary state directory.
    private func withExposure(
        _ body: (PortExposure, StateDirectory) async throws -> Void
    ) async throws {
        let path = NSTemporaryDirectory() + "ports-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let directory = try StateDirectory(StateLocation(path: path))
        let exposure = try Self.exposure(in: directory)
        defer { exposure.stop() }
        try await body(exposure, directory)
    }

    private static func exposure(in directory: StateDirectory) throws -> PortExposure {
        let exposure = try PortExposure(device: "lo", in: directory, logger: Logger(label: "test"))
        {
            Issue.record("\($0)")
        }
        exposure.listen(ipv4: mesh, ipv6: .v6(0, 1))
        return exposure
    }

    /// Returns an unused port.
    private func freePort() throws -> UInt16 {
        try StreamListener(boundTo: SocketAddress(ip: Self.mesh, port: 0)).localAddress.port
    }

    /// Retries `body` for up to ten seconds, until it returns a value.
    @discardableResult
    private func eventually<Value>(_ what: String, _ body: () throws -> Value?) async throws
        -> Value
    {
        for _ in 0..<6_000 {
            if let value = try body() { return value }
            try await Task.sleep(for: .milliseconds(5))
        }
        throw Missing(what: what)
    }

    private struct Missing: Error { let what: String }

    @Test("Data is relayed in both directions, and half-closes are forwarded")
    func relaysDataAndHalfCloses() async throws {
        try await withExposure { exposure, _ in
            let program = try StreamListener(boundTo: SocketAddress(ip: Self.loopback, port: 0))
            let port = try freePort()
            try await exposure.expose(
                ExposedPort(.tcp(port), target: program.localAddress.port))
            #expect(exposure.problems.isEmpty)
            let client = try StreamSocket(
                connectingTo: SocketAddress(ip: Self.mesh, port: port))
            let server = try await eventually("a connection") { try program.accept()?.connection }

            // More than the socket buffers hold, sent to a slow reader.
            let question = (0..<20_000_000).map { UInt8(truncatingIfNeeded: $0 / 251) }
            var sent = 0
            var received: [UInt8] = []
            try await eventually("the whole question") { () -> Bool? in
                while sent < question.count,
                    case .moved(let count) = client.send(question[sent...].prefix(1 << 20))
                {
                    sent += count
                    if sent == question.count { client.shutdownWrite() }
                }
                while true {
                    switch server.receive(into: &received, limit: 1 << 16) {
                    case .moved: continue
                    case .wouldBlock: return nil
                    case .ended: return true
                    case .failed(let code): throw Missing(what: "error \(code)")
                    }
                }
            }
            #expect(received == question)

            #expect(server.send(Array("answer".utf8)[...]) == .moved(6))
            server.shutdownWrite()
            var answer: [UInt8] = []
            try await eventually("the answer") {
                client.receive(into: &answer, limit: 100) == .ended ? true : nil
            }
            #expect(answer == Array("answer".utf8))
        }
    }

    @Test("The PROXY protocol header passes the client's address to the server")
    func proxyProtocolPassesClientAddress() async throws {
        try await withExposure { exposure, _ in
            let program = try StreamListener(boundTo: SocketAddress(ip: Self.loopback, port: 0))
            var port = ExposedPort(.tcp(try freePort()), target: program.localAddress.port)
            port.usesProxyProtocol = true
            try await exposure.expose(port)
            let client = try StreamSocket(
                connectingTo: SocketAddress(ip: Self.mesh, port: port.port.number))
            let server = try await eventually("a connection") { try program.accept()?.connection }
            var received: [UInt8] = []
            let line = try await eventually("a line") { () -> String? in
                _ = server.receive(into: &received, limit: 200)
                return received.last == 10 ? String(decoding: received, as: UTF8.self) : nil
            }
            let words = line.split(separator: " ").map(String.init)
            #expect(words.prefix(4) == ["PROXY", "TCP4", "127.0.0.1", "127.0.0.9"])
            #expect(words.last == "\(port.port.number)\r\n")
            withExtendedLifetime(client) {}
        }
    }

    @Test("A connection is reset if nothing listens on the target port")
    func closedTargetPortResetsConnection() async throws {
        try await withExposure { exposure, _ in
            let port = try freePort()
            try await exposure.expose(ExposedPort(.tcp(port), target: try freePort()))
            let client = try StreamSocket(
                connectingTo: SocketAddress(ip: Self.mesh, port: port))
            var bytes: [UInt8] = []
            try await eventually("the end") { () -> Bool? in
                if case .failed = client.receive(into: &bytes, limit: 1) { true } else { nil }
            }
        }
    }

    @Test("A reset reaches the peer even while the server's data is backed up")
    func resetIsForwarded() async throws {
        try await withExposure { exposure, _ in
            let program = try StreamListener(boundTo: SocketAddress(ip: .v6(0, 1), port: 0))
            let port = try freePort()
            try await exposure.expose(ExposedPort(.tcp(port), target: program.localAddress.port))
            let client = try StreamSocket(connectingTo: SocketAddress(ip: Self.mesh, port: port))
            var server: StreamSocket? = try await eventually("a connection") {
                try program.accept()?.connection
            }
            let block = [UInt8](repeating: 0, count: 1 << 20)
            var blocked = 0
            try await eventually("full buffers") { () -> Bool? in
                blocked = server?.send(block[...]) == .wouldBlock ? blocked + 1 : 0
                return blocked > 20 ? true : nil
            }
            server?.resetOnClose()
            server = nil
            try await eventually("a reset") { client.pendingError == ECONNRESET ? true : nil }
        }
    }

    @Test("Stopping the node resets open connections")
    func stoppingResets() async throws {
        try await withExposure { exposure, _ in
            let program = try StreamListener(boundTo: SocketAddress(ip: Self.loopback, port: 0))
            let port = try freePort()
            try await exposure.expose(ExposedPort(.tcp(port), target: program.localAddress.port))
            let client = try StreamSocket(connectingTo: SocketAddress(ip: Self.mesh, port: port))
            let server = try await eventually("a connection") { try program.accept()?.connection }
            exposure.stop()
            for socket in [client, server] {
                try await eventually("a reset") { socket.pendingError == ECONNRESET ? true : nil }
            }
        }
    }

    private static func received(_ socket: DatagramSocket) -> ReceivedDatagram? {
        guard case .datagram(let datagram) = socket.receive() else { return nil }
        return datagram
    }

    /// Returns once a server at `address` has received a client's first datagram and responded.
    private func exchangeDatagrams(
        _ client: DatagramSocket, through port: UInt16, with address: SocketAddress
    ) async throws {
        let program = try DatagramSocket(boundTo: address)
        client.send([1], to: SocketAddress(ip: Self.mesh, port: port))
        let request = try await eventually("a request at \(address)") { Self.received(program) }
        program.send([2], to: request.source)
        let response = try await eventually("a response") { Self.received(client) }
        #expect(response.bytes == [2])
    }

    @Test("Datagrams reach a server on ::1, and follow it to 127.0.0.1")
    func datagramsReachEitherLoopback() async throws {
        try await withExposure { exposure, _ in
            let port = try freePort()
            let target = try freePort()
            try await exposure.expose(ExposedPort(.udp(port), target: target))
            let client = try DatagramSocket(boundTo: SocketAddress(ip: Self.loopback, port: 0))
            for address in [.v6(0, 1), Self.loopback] {
                try await exchangeDatagrams(
                    client, through: port, with: SocketAddress(ip: address, port: target))
            }
        }
    }

    @Test("Exposed ports persist across restarts")
    func exposedPortsPersistAcrossRestarts() async throws {
        try await withExposure { exposure, directory in
            let port = ExposedPort(.tcp(try freePort()), target: 8080)
            let other = ExposedPort(.udp(try freePort()), target: 5300)
            for port in [other, port] { try await exposure.expose(port) }
            exposure.stop()
            let next = try Self.exposure(in: directory)
            defer { next.stop() }
            #expect(next.ports == [port, other])
            try await next.remove(port.port)
            #expect(next.ports == [other])
            await #expect(throws: PortExposureError.missing) { try await next.remove(port.port) }
        }
    }

    @Test("A port that is in use is bound once it is released")
    func bindsPortOnceReleased() async throws {
        try await withExposure { exposure, _ in
            var other: StreamListener? = try StreamListener(
                boundTo: SocketAddress(ip: .v4(0), port: 0))
            let port = ServicePort.tcp(try #require(other?.localAddress.port))
            try await exposure.expose(ExposedPort(port, target: 8080))
            #expect(exposure.problems[port]?.isAddressInUse == true)
            other = nil
            try await eventually("the port") { exposure.problems.isEmpty ? true : nil }
        }
    }
}
