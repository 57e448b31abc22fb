import LinuxIO

/// Distinguishes another program's changes to our tables from our own reloads.
///
/// A reload proves nothing, because the desired tables can change and change back within one pass,
/// as when a CNI plugin sets up its bridge.
package struct TableWatch {
    /// The tables that were last observed in the kernel, unless we have changed any since.
    private var confirmed: [NFTable] = []

    package init() {}

    /// Returns whether tables that were in place have changed without our doing.
    package mutating func observe(_ host: HostState, desired: DesiredState) -> Bool {
        guard !desired.isConfined(on: host) else {
            confirmed = desired.tables
            return false
        }
        return !confirmed.allSatisfy { $0.outline == host.tables[$0.name] }
    }

    /// Call after loading or deleting a table.
    package mutating func recordOwnChange() { confirmed = [] }
}
