import MeshBase
import NetAddress

/// Picks random untried ports of a NAT, 300 per second.
struct PortGuesses {
    private let limit: Int
    private var tried: Set<UInt16> = []

    static let roundInterval: Duration = .milliseconds(20)
    private static let roundSize: Int = 6
    private static let ports: ClosedRange<UInt16> = 1_024...65_535

    /// - Parameter limit: the number of guesses; far below the number of ports.
    init(limit: Int) {
        self.limit = limit
    }

    var hasBegun: Bool { !tried.isEmpty }
    var isExhausted: Bool { tried.count >= limit }

    /// Returns the addresses to try now; empty once the limit is reached.
    mutating func nextRound(at ip: IPAddress, random: inout SeededGenerator) -> [SocketAddress] {
        var round: [SocketAddress] = []
        while round.count < Self.roundSize, !isExhausted {
            let port = UInt16.random(in: Self.ports, using: &random)
            if tried.insert(port).inserted { round.append(SocketAddress(ip: ip, port: port)) }
        }
        return round
    }
}
