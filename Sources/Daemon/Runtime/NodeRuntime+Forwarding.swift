import AccessPolicy
import DataPlane
import LinuxIO
import Logging
import MeshBase
import MeshNode

extension NodeRuntime {
    /// Longer than a first contact on a LAN. Between distant nodes, the work fits into a round trip.
    private static let followUpDelay: Duration = .milliseconds(50)

    /// Notifies the host reconciler and the settings of a published change, or of an earlier one that
    /// is due.
    func followUp(on change: ForwardingChange?) {
        let now = SystemClock.boot()
        if change != nil, followUpDue == nil { followUpDue = now + Self.followUpDelay }
        guard let due = followUpDue, due <= now || change == .all else { return }
        followUpDue = nil
        meshChanges.continuation.yield()
        updateHost()
    }
}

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
