import DataPlane
import Glibc
import LinuxIO
import NetAddress
import Testing

@Suite("Flood detection")
struct FloodGateTests {
    let window = FloodDetector.window

    /// Simulates one window for each element of `counts`: the kernel samples the flood, and the
    /// limiter rejects all but ten datagrams. Returns the shift after each window.
    func play(_ gate: inout FloodDetector, _ counts: [Int], from start: UInt64) -> [Int] {
        var now = start
        return counts.map { count in
            for index in 0..<count >> gate.shift {
                gate.count(isRefused: index >= 10, at: now)
            }
            now += window
            if now >= gate.dueAt { _ = gate.closeWindow(at: now, greatest: 12) }
            return gate.shift
        }
    }

    @Test("The sampling rate tracks the flood's size, and resets when the flood ends")
    func samplingRateTracksFlood() {
        var gate = FloodDetector()
        #expect(play(&gate, [5000, 5000, 5000], from: 0) == [6, 6, 6])
        #expect(play(&gate, [40_000, 40_000], from: 10 * window) == [9, 9])
        let opening = play(&gate, [Int](repeating: 0, count: 10), from: 20 * window)
        #expect(opening == [8, 7, 6, 5, 4, 3, 2, 1, 0, 0])
        #expect(gate.dueAt == .max)
    }

    @Test("Sampling stays off for light traffic and for a few rejections")
    func lightTrafficIsNotSampled() {
        var gate = FloodDetector()
        #expect(play(&gate, [10, 59, 30, 0], from: 0) == [0, 0, 0, 0])
        #expect(gate.dueAt == .max)
    }

    @Test("The sampling shift is capped at the kernel filter's maximum")
    func samplingShiftIsCapped() {
        var gate = FloodDetector()
        #expect(play(&gate, [10_000_000], from: 0) == [12])
    }
}

extension PlaneTests {
    /// An unknown source sends hundreds of thousands of handshakes per second, and a known peer
    /// sends one.
    @Test("A peer's handshake passes during a flood, and the filter is removed afterward")
    func peerInFlood() throws {
        let tunnel = try Tunnel()
        var b = tunnel.b.plane.makeWorker()
        let bogus: [UInt8] = [1, 0, 0, 0] + [UInt8](repeating: 7, count: 144)
        let stranger = try DatagramSocket(boundTo: SocketAddress(ip: .v4(0x7F00_0002), port: 0))
        let limit = SystemClock.bootNanoseconds() + 20_000_000_000
        while b.gate.shift < 6, SystemClock.bootNanoseconds() < limit {
            for _ in 0..<64 { stranger.send(bogus, to: tunnel.b.address) }
            _ = b.round()
        }
        try #require(b.gate.shift >= 6)
        // Drain the socket buffer, which would otherwise drop the peer's datagrams too.
        while b.round() {}
        _ = tunnel.b.events()

        // An unknown source would get at most one datagram in 64 through.
        let honest: [UInt8] = [1, 0, 0, 0] + [UInt8](repeating: 9, count: 144)
        /// Runs the worker until the peer's datagram arrives, which the kernel may delay.
        func receivesPeerHandshake() -> Bool {
            while SystemClock.bootNanoseconds() < limit {
                while b.round() {}
                let isThere = tunnel.b.events().contains {
                    guard case .datagram(honest, _) = $0 else { return false }
                    return true
                }
                if isThere { return true }
                usleep(1000)
            }
            return false
        }
        for _ in 0..<5 {
            for _ in 0..<64 { stranger.send(bogus, to: tunnel.b.address) }
            tunnel.a.plane.send(datagram: honest, to: tunnel.b.address)
            try #require(receivesPeerHandshake())
        }

        // The flood has ended, so the worker removes the filter.
        while b.gate.shift > 0, SystemClock.bootNanoseconds() < limit {
            usleep(20_000)
            _ = b.round()
        }
        #expect(b.gate.shift == 0)
        stranger.send(honest, to: tunnel.b.address)
        #expect(receivesPeerHandshake())
    }
}
