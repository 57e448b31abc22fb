import DataPlane
import Logging
import MeshNode
import WireGuard

extension ForwardingSnapshot {
    /// Converts a node's peers and relay channels for the packet threads.
    init(_ peers: [ForwardingPeer], relaying: RelayingRoutes, budget: RelayBudget) {
        let limit: UInt64? =
            switch budget {
            case .off: 0
            case .limited(let bytesPerSecond): bytesPerSecond
            case .unlimited: nil
            }
        self.init(
            peers: peers,
            channels: ForwardingChannels(
                carried: relaying.carried.map {
                    .init(channel: $0.channel, first: $0.first, second: $0.second)
                },
                ended: relaying.ended.map {
                    .init(channel: $0.channel, relay: $0.relay, address: $0.address)
                }, bytesPerSecond: limit))
    }
}

extension LogLevel {
    var loggerLevel: Logger.Level {
        switch self {
        case .debug: .debug
        case .info: .info
        case .notice: .notice
        case .warning: .warning
        case .error: .error
        }
    }
}
