import CLinux

/// Keeps secrets in memory from being written to a core dump.
package enum CoreDumps {
    /// Disables core dumps for this process. Child processes are not affected.
    package static func forbid() {
        clinux_forbid_core()
    }
}
