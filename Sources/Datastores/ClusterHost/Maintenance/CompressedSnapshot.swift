import Glibc
import LinuxIO

/// A snapshot as K3s writes it with `etcd-snapshot-compress`: a ZIP archive of one deflated file
/// (pkg/etcd/snapshot.go). The snapshot has its own checksum, so the archive's is not read.
struct CompressedSnapshot {
    let path: String

    /// The local file header, without the name and the extra field (APPNOTE.TXT section 4.3.7).
    private static let headerSize: Int = 30
    private static let signature: [UInt8] = [0x50, 0x4B, 3, 4]
    private static let deflateMethod: Int = 8
    /// Twice the largest quota that etcd recommends.
    private static let sizeLimit: UInt64 = 16 << 30

    /// Calls `body` with the path of the plain snapshot.
    ///
    /// - Parameter copy: where a compressed one is unpacked until `body` returns.
    func withPlainFile(at copy: String, _ body: (String) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        // Opening a FIFO would block.
        let file = path.hasPrefix("/") ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1
        // The snapshot's own checks report a file that cannot be read.
        guard file >= 0 else { return try body(path) }
        defer { close(file) }
        let header = (try? read(file, at: 0, count: Self.headerSize)) ?? []
        guard header.count == Self.headerSize, header.starts(with: Self.signature) else {
            return try body(path)
        }
        defer { [copy, copy + ".new"].forEach(removeFile) }
        do throws(HostFailure) {
            try unpack(file, header: header, to: copy)
        } catch {
            throw HostFailure("cannot unpack \(path): \(error)")
        }
        do throws(HostFailure) {
            try body(copy)
        } catch {
            throw HostFailure(error.description.replacing(copy, with: path))
        }
    }

    private func unpack(_ file: Int32, header: [UInt8], to copy: String) throws(HostFailure) {
        func field(at offset: Int) -> Int { Int(header[offset]) | Int(header[offset + 1]) << 8 }
        guard field(at: 8) == Self.deflateMethod else {
            throw HostFailure("K3s did not write this archive; unpack it yourself")
        }
        var offset = Self.headerSize + field(at: 26) + field(at: 28)
        // The restore makes another copy, and a full disk would stop the datastore.
        var room = min((freeSpace(in: copy.parentPath) ?? .max) / 3, Self.sizeLimit)
        try writeFile(copy) { append throws(HostFailure) in
            try inflateStream { () throws(HostFailure) in
                let bytes = try read(file, at: offset, count: 1 << 16)
                offset += bytes.count
                return bytes
            } write: { bytes throws(HostFailure) in
                guard bytes.count <= room else {
                    throw HostFailure(
                        "\(copy.parentPath) needs three times the snapshot's size free")
                }
                room -= UInt64(bytes.count)
                try append(bytes)
            }
        }
    }

    private func read(_ file: Int32, at offset: Int, count: Int) throws(HostFailure) -> [UInt8] {
        var bytes = makeReadBuffer(count: count)
        let filled = pread(file, &bytes, count, off_t(offset))
        guard filled >= 0 else { throw HostFailure(errnoText(errno)) }
        return Array(bytes.prefix(filled))
    }
}
