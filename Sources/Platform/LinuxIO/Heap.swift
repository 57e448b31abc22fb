import CLinux

/// Tunes this process's memory allocator.
package enum Heap {
    /// Makes the allocator return large blocks to the kernel when they are freed.
    ///
    /// By default, glibc raises both thresholds to the largest block so far and keeps twice that
    /// much free in each arena, where ``trim()`` cannot release it (mallopt(3)).
    package static func releaseLargeBlocks() {
        mallopt(M_MMAP_THRESHOLD, 512 << 10)
        mallopt(M_TRIM_THRESHOLD, 1 << 20)
    }

    /// Returns free pages to the kernel, including those between allocated blocks (malloc_trim(3)).
    package static func trim() {
        malloc_trim(0)
    }
}
