import CLinux

/// The memory of this process' allocator.
package enum Heap {
    /// Has large blocks go back to the kernel when they are freed.
    ///
    /// Left alone, glibc raises both thresholds to the largest block so far and keeps twice as much
    /// unused in each arena, where ``trim()`` does not reach it (mallopt(3)).
    package static func releaseLargeBlocks() {
        mallopt(M_MMAP_THRESHOLD, 512 << 10)
        mallopt(M_TRIM_THRESHOLD, 1 << 20)
    }

    /// Gives free pages back to the kernel, also those between blocks in use (malloc_trim(3)).
    package static func trim() {
        malloc_trim(0)
    }
}
