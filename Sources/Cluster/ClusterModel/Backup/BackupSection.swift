import Cryptography
import MeshBase

/// An encrypted part of a backup file. The sections follow the header in this order.
///
///     size   field
///     24     the header of a secretstream, whose key derives from the file key and the section
///     each   length (4) and a message of the stream: a name (1 + n) and up to 64 KiB of that
///            entry; the last message has neither
///
/// There are two because two processes write them: only the root helper can read the datastore.
package enum BackupSection: UInt8, CaseIterable, Sendable {
    case mesh = 1
    case datastore = 2

    fileprivate static let chunkSize: Int = 1 << 16

    fileprivate func key(_ fileKey: SecretBytes) -> SecretBytes {
        deriveKey(from: fileKey, label: "backup section", context: [rawValue])
    }
}

/// The names of the entries that every backup has. Each datastore adds its own.
package enum BackupEntry {
    /// A ``BackupManifest``.
    package static let manifest: String = "manifest"
    /// The same bytes as `admin export` writes.
    package static let adminLog: String = "admin-log"
    /// The ledger's entries about members, guests and revocations. 0.4.0 did not write it.
    package static let ledger: String = "ledger"
    /// The rotated discovery secret, if there is one.
    package static let discoverySecret: String = "discovery-secret"
    package static let snapshot: String = "snapshot.db"
    /// The version of Kubernetes.
    package static let version: String = "version"

    /// Whether a name is safe as the name of a file.
    static func isValid(_ name: String) -> Bool {
        (1...64).contains(name.utf8.count) && !name.hasPrefix(".")
            && name.utf8.allSatisfy { "abcdefghijklmnopqrstuvwxyz0123456789-.".utf8.contains($0) }
    }
}

/// Encrypts one section. Each call returns the next bytes of the file.
package final class BackupSectionWriter {
    private var stream: SecretStream
    private var pending: [UInt8]

    package init(_ section: BackupSection, fileKey: SecretBytes) {
        let stream = SecretStream(writingWith: section.key(fileKey))
        pending = stream.header
        self.stream = stream
    }

    /// Consecutive calls with one name continue the same entry.
    package func append(_ bytes: [UInt8], to name: String) -> [UInt8] {
        precondition(BackupEntry.isValid(name), "entry names are constants")
        for start in stride(from: 0, to: max(bytes.count, 1), by: BackupSection.chunkSize) {
            let chunk = bytes[start..<min(start + BackupSection.chunkSize, bytes.count)]
            seal([UInt8(name.utf8.count)] + name.utf8 + chunk, isLast: false)
        }
        return exchange(&pending, with: [])
    }

    package func finish() -> [UInt8] {
        seal([], isLast: true)
        return exchange(&pending, with: [])
    }

    private func seal(_ message: [UInt8], isLast: Bool) {
        var length = ByteWriter(capacity: 4)
        length.write(UInt32(message.count + SecretStream.overhead))
        pending += length.bytes
        pending += stream.seal(message, isLast: isLast)
    }
}

/// Decrypts what follows a backup's header, with one chunk in memory at a time.
package final class BackupReader {
    private let fileKey: SecretBytes
    private let read: (Int) -> [UInt8]
    private var sections: ArraySlice<BackupSection> = BackupSection.allCases[...]
    private var stream: SecretStream?

    /// - Parameter read: returns that many bytes of the file, or fewer at its end.
    package init(fileKey: SecretBytes, read: @escaping (Int) -> [UInt8]) {
        (self.fileKey, self.read) = (fileKey, read)
    }

    /// Returns the next chunk of an entry, or `nil` once the whole file has been verified.
    package func next() throws(BackupError) -> (
        section: BackupSection, name: String, bytes: [UInt8]
    )? {
        while let section = sections.first {
            if stream == nil {
                stream = SecretStream(
                    readingWith: section.key(fileKey), header: try take(SecretStream.headerCount))
            }
            let length = try take(4).reduce(0) { $0 << 8 | Int($1) }
            guard length <= BackupSection.chunkSize + 256 + SecretStream.overhead else {
                throw .altered
            }
            let sealed = try take(length)
            guard let (message, isLast) = stream?.open(sealed) else { throw .altered }
            if isLast {
                stream = nil
                sections.removeFirst()
                continue
            }
            let end = 1 + Int(message.first ?? 0)
            let name = String(decoding: message.prefix(end).dropFirst(), as: UTF8.self)
            guard BackupEntry.isValid(name) else { throw .altered }
            return (section, name, Array(message.dropFirst(end)))
        }
        guard read(1).isEmpty else { throw .altered }
        return nil
    }

    private func take(_ count: Int) throws(BackupError) -> [UInt8] {
        let bytes = read(count)
        guard bytes.count == count else { throw .truncated }
        return bytes
    }
}
