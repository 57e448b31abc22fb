import AccessPolicy
import DataPlane
import Logging
import MeshNode

extension ForwardingSnapshot {
    /// Converts a node's relay channels, anycast routes and filter for the packet threads.
    ///
    /// - Parameter node: not modified. Passing it by value would copy it.
    init(withoutPeers node: inout Node, reusing filter: PacketFilter?) {
        var channels = node.relaying
        channels.bytesPerSecond =
            switch node.configuration.settings.relayBudget {
            case .off: 0
            case .limited(let bytesPerSecond): bytesPerSecond
            case .unlimited: nil
            }
        self.init(
            channels: channels, filter: node.packetFilter(reusing: filter),
            anycastRoutes: node.anycastRoutes)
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
