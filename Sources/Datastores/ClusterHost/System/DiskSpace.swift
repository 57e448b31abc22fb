import Glibc

/// Returns the size of a file in bytes; `nil` when it cannot be read.
func fileSize(_ path: String) -> UInt64? {
    var entry = stat()
    return stat(path, &entry) == 0 ? UInt64(max(0, entry.st_size)) : nil
}

/// Returns the bytes available on the file system of `directory`; `nil` when that is unknown.
func freeSpace(in directory: String) -> UInt64? {
    var disk = statvfs()
    guard statvfs(directory, &disk) == 0 else { return nil }
    let (free, overflows) = UInt64(disk.f_bavail).multipliedReportingOverflow(
        by: UInt64(disk.f_frsize))
    return overflows ? .max : free
}

/// Whether less than 15% of the file system is available. The kubelet starts to evict pods there.
func isLowOnSpace(_ directory: String) -> Bool {
    var disk = statvfs()
    return statvfs(directory, &disk) == 0 && Double(disk.f_bavail) < 0.15 * Double(disk.f_blocks)
}

/// Whether the file system has no room for another segment of etcd's write-ahead log.
func isNearlyFull(_ directory: String) -> Bool {
    freeSpace(in: directory).map { $0 < 64_000_000 } ?? false
}
