import CLinux

/// How many files this process may have open. The usual limit of 1,024 is for programs that call
/// select(2); a relay with many guests needs more.
package enum OpenFileLimit {
    /// 256 streams with two sockets each, the sockets of remote flows, and one for each question to a
    /// name server leave much of it.
    private static let wanted: UInt32 = 16_384

    /// For the rest of this process' life; programs that it starts get the limit that it had.
    /// Called before there are threads.
    package static func raise() {
        clinux_raise_files(wanted)
    }
}
