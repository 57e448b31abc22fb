import Cryptography
import Glibc
import LinuxIO
import MeshBase

/// An etcd snapshot: a bbolt database followed by its SHA-256, as `snapshot save` writes it.
struct SnapshotFile {
    let path: String

    private static let chunk = 256 << 10
    private static let checksum = 32
    /// bbolt's smallest sector size. A snapshot with a checksum is whole sectors plus 32 bytes.
    private static let sector = 512
    /// The magic number and version 2 in a meta page of bbolt, in little-endian order.
    private static let metaPage: [UInt8] = [0xED, 0xDA, 0x0C, 0xED, 2, 0, 0, 0]

    /// Verifies the checksum and searches the database for text that identifies a cluster.
    ///
    /// - Returns: whether the database contains any of `signatures`.
    /// - Throws: if the file is not a complete snapshot.
    func verify(searchingFor signatures: [[UInt8]]) throws(HostFailure) -> Bool {
        let (descriptor, size) = try openWhole()
        defer { close(descriptor) }
        let found = try read(descriptor, size: size, signatures: signatures)
        guard found.isWhole else {
            throw HostFailure("\(path) is damaged: its checksum does not match")
        }
        return found.hasSignature
    }

    /// The checksum at the end of the file, which is not verified.
    func storedChecksum() throws(HostFailure) -> [UInt8] {
        let (descriptor, size) = try openWhole()
        defer { close(descriptor) }
        lseek(descriptor, size - Self.checksum, SEEK_SET)
        return try next(descriptor, Self.checksum)
    }

    private func openWhole() throws(HostFailure) -> (descriptor: Int32, size: Int) {
        guard path.hasPrefix("/") else { throw HostFailure("\(path) is not an absolute path") }
        // Opening a FIFO would block.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        var entry = stat()
        let isRegular = fstat(descriptor, &entry) == 0 && entry.st_mode & S_IFMT == S_IFREG
        let size = Int(entry.st_size)
        guard isRegular, size % Self.sector == Self.checksum else {
            close(descriptor)
            throw HostFailure(
                isRegular
                    ? "\(path) is not a complete snapshot (if it is compressed and not a ZIP file, unpack it first)"
                    : "\(path) is not a regular file")
        }
        return (descriptor, size)
    }

    /// - Throws: unless the file is a complete snapshot of a bbolt database.
    func verifyFormat() throws(HostFailure) {
        guard try verify(searchingFor: [Self.metaPage]) else {
            throw HostFailure("\(path) is not an etcd database")
        }
    }

    /// - Throws: unless the file is a complete snapshot of the cluster with this CA file.
    func verify(kubernetesCA authority: [UInt8]) throws(HostFailure) {
        guard try verify(searchingFor: Self.signatures(of: authority)) else {
            throw HostFailure(
                "\(path) is a snapshot of another cluster: it lacks this cluster's CA")
        }
    }

    /// Returns the last full line of each certificate in a CA file, which is unique because it is
    /// part of the signature. After a renewal, the file also holds the earlier certificates.
    ///
    /// Kubernetes stores that file in the ConfigMap `kube-root-ca.crt` of every namespace, as plain text
    /// or as JSON, so these lines appear in every snapshot of the cluster.
    private static func signatures(of authority: [UInt8]) -> [[UInt8]] {
        var found: [[UInt8]] = []
        var last: ArraySlice<UInt8> = []
        for line in authority.split(separator: UInt8(ascii: "\n")) {
            if !line.starts(with: "-----".utf8) {
                if line.count >= last.count { last = line }
            } else if !last.isEmpty {
                found.append(Array(last))
                last = []
            }
        }
        return found
    }

    private func read(
        _ descriptor: Int32, size: Int, signatures: [[UInt8]]
    ) throws(HostFailure) -> (isWhole: Bool, hasSignature: Bool) {
        var hash = IncrementalSHA256()
        var hasSignature = false
        // Keep the end of the previous chunk, to find a signature that spans two chunks.
        var kept: [UInt8] = []
        let overlap = signatures.map(\.count).max() ?? 0
        var left = size - SnapshotFile.checksum
        while left > 0 {
            let bytes = try next(descriptor, min(left, SnapshotFile.chunk))
            hash.update(bytes[...])
            left -= bytes.count
            if hasSignature { continue }
            kept += bytes
            hasSignature = signatures.contains { !offsets(of: $0, in: kept).isEmpty }
            kept.removeFirst(max(0, kept.count - overlap))
        }
        let checksum = try next(descriptor, SnapshotFile.checksum)
        return (hash.digest().bytes == checksum, hasSignature)
    }

    private func next(_ descriptor: Int32, _ count: Int) throws(HostFailure) -> [UInt8] {
        var bytes = makeReadBuffer(count: count)
        var filled = 0
        while filled < count {
            let result = bytes.withUnsafeMutableBytes { buffer in
                Glibc.read(descriptor, buffer.baseAddress.map { $0 + filled }, count - filled)
            }
            if result < 0, errno == EINTR { continue }
            guard result > 0 else {
                let problem = result < 0 ? errnoText(errno) : "the file was truncated"
                throw HostFailure("read \(path): \(problem)")
            }
            filled += result
        }
        return bytes
    }
}

/// Returns every position at which `text` occurs in `bytes`.
func offsets(of text: [UInt8], in bytes: [UInt8]) -> [Int] {
    bytes.withUnsafeBytes { hay in
        text.withUnsafeBytes { needle in
            guard let start = hay.baseAddress, let word = needle.baseAddress,
                let first = needle.first
            else { return [] }
            var (offsets, offset) = ([Int](), 0)
            while offset + needle.count <= hay.count,
                let found = memchr(
                    start + offset, Int32(first), hay.count - needle.count + 1 - offset)
            {
                offset = UnsafeRawPointer(found) - start
                if memcmp(found, word, needle.count) == 0 { offsets.append(offset) }
                offset += 1
            }
            return offsets
        }
    }
}
