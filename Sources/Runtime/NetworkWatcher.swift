import LinuxIO
import NetAddress

/// Notices when links, addresses or routes of the machine change.
final class NetworkWatcher {
    private let events: NetlinkEvents

    init() throws(NetlinkError) {
        events = try NetlinkEvents()
    }

    var descriptor: Int32 { events.descriptor }

    /// What changed since the last call.
    func drain() -> NetworkChanges { events.drain() }

    /// The networks as they are now; `nil` when the kernel does not answer.
    ///
    /// - Parameter overlay: the name of the mesh's device.
    func look(overlay: String?, podNetworks: [IPPrefix]) -> NetworkView? {
        guard let netlink = try? Netlink() else { return nil }
        return try? NetworkView(netlink, overlay: overlay, podNetworks: podNetworks)
    }
}
