import CLinux

/// The memory of this process' allocator.
package enum Heap {
    /// Gives free pages back to the kernel, also those between blocks in use (malloc_trim(3)).
    package static func trim() {
        malloc_trim(0)
    }
}
