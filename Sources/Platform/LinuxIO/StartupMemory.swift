import Glibc

/// Releases the code pages that only startup needed.
///
/// Startup runs most of the binary and its libraries once, and the kernel maps 64 KiB around each
/// page fault. That leaves 18 MiB resident, of which a tenth is needed. Code pages are read-only,
/// so they can be dropped at any time. They fault back in from the page cache at about a
/// microsecond per block.
package enum StartupMemory {
    package static func release() {
        for (start, end) in codeMappings() {
            madvise(UnsafeMutableRawPointer(bitPattern: start), Int(end - start), MADV_DONTNEED)
        }
    }

    /// Returns the file mappings of code and constants (proc_pid_maps(5)). A read-only mapping that
    /// starts later in its file may hold relocations, which dropping it would undo.
    private static func codeMappings() -> [(UInt, UInt)] {
        guard let file = fopen("/proc/self/maps", "re") else { return [] }
        defer { fclose(file) }
        var mappings: [(UInt, UInt)] = []
        var line = [CChar](repeating: 0, count: 4500)
        while fgets(&line, Int32(line.count), file) != nil {
            let text = String(
                decoding: line.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
            let words = text.split(whereSeparator: { $0 == " " || $0 == "\n" })
            // Address range, permissions, offset, device, inode, path.
            guard words.count >= 6, words[5].hasPrefix("/"),
                words[1] == "r-xp" || words[1] == "r--p" && UInt(words[2], radix: 16) == 0
            else { continue }
            let ends = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            if ends.count == 2 { mappings.append((ends[0], ends[1])) }
        }
        return mappings
    }
}
