import Glibc
import LinuxIO
import NetAddress
import Synchronization

/// Lets the mesh's device outlive the node while others need it.
///
/// The kernel removes a device together with everything on it: the pod network of a cluster would be
/// gone with each restart of the node, and few of its owners make it again. So while devices or
/// routes of others rest on it, the device is persistent, and a child process puts it aside when the
/// node ends, however it ends. The next start takes it back. A pinned device is kept even without
/// dependents, because another process has stored its index.
///
/// Aside means: under another name, since versions that know nothing of this refuse to start where
/// theirs is taken, and without the mesh's network, to which nothing leads now. Its IPv4 address
/// stays, for programs of this machine that talk to each other there.
package final class PersistentDevice: Sendable {
    /// The argument of the child that puts the device aside: followed by the interface, and optionally
    /// by a file that pins the device while it exists.
    package static let guardArgument = "internal-device-guard"

    package let name: String
    /// The addresses that an earlier run left on the interface.
    package let inheritedAddresses: [InterfaceAddress]
    private let device: TunDevice
    private let isPinned: Bool
    private let tell: @Sendable (String) -> Void
    private let startGuard: @Sendable (String) throws(SystemCallError) -> Release
    private let state: Mutex<State>

    /// Makes a guard put the device aside, and waits for it.
    package typealias Release = @Sendable () -> Void

    private struct State {
        var isPersistent: Bool
        var end: Release?
        var hasEnded = false
    }

    /// Names and configures an open device, which an earlier run may have left under another name.
    ///
    /// - Parameter tell: one sentence for the log, about what went wrong.
    package init(
        _ device: TunDevice, name: String, mtu: Int, isPinned: Bool,
        startGuard: @escaping @Sendable (String) throws(SystemCallError) -> Release,
        tell: @escaping @Sendable (String) -> Void
    ) throws(NetlinkError) {
        let netlink = try Netlink()
        guard let link = try netlink.interfaces().first(where: { $0.name == device.name }) else {
            throw NetlinkError(missingInterface: device.name)
        }
        let wasLeft = link.alias == Self.mark(name)
        // The kernel may have filled in a number.
        self.name = wasLeft ? name : link.name
        self.device = device
        self.isPinned = isPinned
        self.tell = tell
        self.startGuard = startGuard
        inheritedAddresses = link.addresses.filter { !$0.ip.isLinkLocal }
        state = Mutex(State(isPersistent: wasLeft))
        if link.name != self.name {
            let dependents = try DeviceDependents(of: link.index, netlink)
            try Self.rename(link.index, to: name, dependents, netlink)
        }
        if !wasLeft { try netlink.setAlias(Self.mark(self.name), of: link.index) }
        try netlink.setMTU(mtu, of: link.index)
        try netlink.setQueueLength(TunDevice.queueLength, of: link.index)
    }

    /// Says whether something rests on the device now.
    package func setNeeded(_ isNeeded: Bool) {
        let isNeeded = isNeeded || isPinned
        state.withLock { state in
            // Once there is a guard, it finds out at the end.
            guard state.end == nil, !state.hasEnded, isNeeded || state.isPersistent else { return }
            do throws(SystemCallError) {
                try device.setPersistent(isNeeded)
                state.isPersistent = isNeeded
                guard isNeeded else { return }
                state.end = try startGuard(name)
            } catch {
                tell(
                    "interfaces and routes that depend on \(name) may be lost when the node stops: \(error)"
                )
            }
        }
    }

    /// Puts the device aside, if it is still needed. The packet threads have stopped.
    package func end() {
        state.withLock { state in
            guard !state.hasEnded else { return }
            state.hasEnded = true
            if let end = state.end {
                end()
            } else if state.isPersistent {
                try? Self.putAside(name, isPinned: isPinned)
            }
            state.end = nil
        }
    }

    // MARK: - Marks

    /// What is written on the device, so that nobody else's is taken for it.
    package static func mark(_ name: String) -> String { "edgevpn-swift \(name)" }

    private static func lockPath(_ name: String) -> String {
        RunDirectory.file("device.\(name)") + ".lock"
    }

    /// The device that an earlier run with this interface left, whatever it is called now.
    package static func find(_ name: String, among interfaces: [NetworkInterface])
        -> NetworkInterface?
    {
        interfaces.first { $0.kind == "tun" && $0.alias == mark(name) && !$0.hasCarrier }
    }

    /// Waits while the guard of an earlier run puts its device aside.
    package static func waitForPreviousGuard(_ name: String) {
        // Whoever still holds the lock has the device, too, and is found by that.
        try? CleanupGuard.waitForPreviousGuard(lockPath: lockPath(name))
    }

    // MARK: - Aside and back

    /// Starts the child that puts the device aside when this process exits. Requires root.
    package static func startGuard(_ name: String, pinFile: String?) throws(SystemCallError)
        -> Release
    {
        try SystemFile.makeDirectory(RunDirectory.path)
        let child = try CleanupGuard(
            ["/proc/self/exe", guardArgument, name, pinFile].compactMap { $0 },
            lockPath: lockPath(name))
        return { _ = child.release() }
    }

    /// The life of the guard: waits for the node's end and gives an exit code.
    package static func runGuard(_ words: [String]) -> Int32 {
        guard (1...2).contains(words.count) else { return 2 }
        CleanupGuard.waitForParentExit()
        let isPinned = words.dropFirst().contains { access($0, F_OK) == 0 }
        return (try? putAside(words[0], isPinned: isPinned)) == nil ? 1 : 0
    }

    /// Removes the device if it is not pinned and has no dependents.
    private static func putAside(_ name: String, isPinned: Bool) throws(NetlinkError) {
        let netlink = try Netlink()
        let all = try netlink.interfaces()
        guard let device = all.first(where: { $0.name == name && $0.alias == mark(name) }) else {
            return
        }
        let dependents = try DeviceDependents(of: device.index, netlink)
        guard isPinned || !dependents.isEmpty else { return try netlink.removeLink(device.index) }
        for route in try netlink.routes() where route.isTransient && route.uses(device.index) {
            try netlink.remove(route)
        }
        let former = device.addresses.filter { !$0.ip.isLinkLocal }
        // First what stays: with the last IPv4 address the kernel takes the routes, too.
        for address in former where address.ip.isIPv4 && address.prefixLength < 32 {
            guard let host = InterfaceAddress(address.ip, prefixLength: 32) else { continue }
            try netlink.addAddress(host, to: device.index)
        }
        for address in former { try netlink.removeAddress(address, from: device.index) }
        try rename(device.index, to: "evpn-kept\(device.index % 1_000_000)", dependents, netlink)
    }

    /// Renames the device without harm to what rests on it.
    private static func rename(
        _ index: UInt32, to name: String, _ dependents: DeviceDependents, _ netlink: Netlink
    ) throws(NetlinkError) {
        // Routes would not survive that the device goes down, and older kernels rename none that is up:
        // there it keeps the name that it has.
        guard dependents.routes.isEmpty else { return try netlink.rename(index, to: name) }
        try netlink.bringDown(index)
        try netlink.rename(index, to: name)
        try netlink.bringUp(index)
    }
}
