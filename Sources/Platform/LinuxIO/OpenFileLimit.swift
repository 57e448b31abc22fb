import CLinux

/// Raises the open file limit. The default of 1,024 exists for select(2), and a relay with many
/// guests needs more.
package enum OpenFileLimit {
    /// Ample for 1,024 streams with two sockets each, the sockets of remote flows, and one socket per
    /// upstream DNS query.
    private static let wanted: UInt32 = 16_384

    /// Call it before starting threads. Child processes keep the original limit.
    package static func raise() {
        clinux_raise_files(wanted)
    }
}
