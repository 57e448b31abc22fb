import DataPlane
import Logging
import MeshNode
import NetAddress
import WireGuard

extension ForwardingSnapshot {
    /// Converts a node's peers and relay channels for the packet threads.
    init(_ peers: [ForwardingPeer], relaying: ForwardingChannels, budget: RelayBudget) {
        var channels = relaying
        channels.bytesPerSecond =
            switch budget {
            case .off: 0
            case .limited(let bytesPerSecond): bytesPerSecond
            case .unlimited: nil
            }
        self.init(peers: peers, channels: channels)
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
