import Cryptography
import MeshBase

/// Repeats a message at growing intervals, and gives up after about two minutes.
struct Retransmission: Sendable {
    private(set) var deadline: BootInstant
    private var attempts = 0

    private static let firstDelay = Duration.milliseconds(250)
    private static let longestDelay = Duration.seconds(16)
    private static let attemptLimit = 12

    init(at now: BootInstant) {
        deadline = now + Self.firstDelay
    }

    /// Schedules the next attempt. Returns `false` if none is left.
    mutating func retry(at now: BootInstant) -> Bool {
        attempts += 1
        deadline = now + min(Self.firstDelay * (1 << (attempts * 2 / 3)), Self.longestDelay)
        return attempts <= Self.attemptLimit
    }
}

/// Downloads one peer's index, or a list of its entries, one window of chunks at a time.
struct AdminLogPull: Sendable {
    typealias Part = AdminLogMessage.Part

    private struct Download: Sendable {
        let object: Bytes32
        var size: Int?
        var chunks: [UInt16: [UInt8]] = [:]
        /// The first chunk that has not been requested.
        var next: UInt16 = 0
    }

    /// The digests of both logs when the pull began.
    let digests: DigestPair
    /// Whether the pull covers the peer's whole index rather than its recent entries.
    let isFull: Bool
    var retransmission: Retransmission
    private(set) var requested: [Part] = []
    /// The objects still to download, the next one last.
    private var wanted: [Bytes32]
    private var downloads: [Download] = []
    private var entries: [AdminEntry] = []
    private(set) var entryBytes = 0

    /// - Parameter recent: The entries to download, or `nil` for all that the index lists.
    init(_ digests: DigestPair, recent: [Bytes32]?, at now: BootInstant) {
        self.digests = digests
        isFull = recent == nil
        wanted = recent?.reversed() ?? [digests.remote]
        retransmission = Retransmission(at: now)
    }

    /// An upper bound of the bytes that the pull holds.
    var size: Int {
        downloads.reduce(entryBytes + 32 * wanted.count) {
            $0 + $1.chunks.count * AdminLogMessage.chunkSize
        }
    }

    /// Fills ``requested`` with the next window. It stays empty when the pull is complete.
    mutating func advance(skipping isStored: (Bytes32) -> Bool) {
        downloads.removeAll { isStored($0.object) }
        for index in downloads.indices {
            while requested.count < AdminLogMessage.window, let size = downloads[index].size,
                AdminLogMessage.range(ofChunk: downloads[index].next, objectSize: size) != nil
            {
                requested.append(
                    Part(object: downloads[index].object, number: downloads[index].next))
                downloads[index].next += 1
            }
        }
        while requested.count < AdminLogMessage.window, let object = wanted.popLast() {
            guard !isStored(object), !downloads.contains(where: { $0.object == object }) else {
                continue
            }
            downloads.append(Download(object: object, next: 1))
            requested.append(Part(object: object, number: 0))
        }
    }

    /// Returns `false`, and changes nothing, unless the chunk was requested and fits its object.
    mutating func receive(_ part: Part, objectSize: Int, bytes: [UInt8]) -> Bool {
        let isIndex = isFull && part.object == digests.remote
        guard let position = requested.firstIndex(of: part),
            let index = downloads.firstIndex(where: { $0.object == part.object }),
            downloads[index].size ?? objectSize == objectSize,
            isIndex || objectSize <= AdminLimits.entrySize
        else { return false }
        requested.remove(at: position)
        downloads[index].size = objectSize
        downloads[index].chunks[part.number] = bytes
        guard downloads[index].chunks.count * AdminLogMessage.chunkSize >= objectSize else {
            return true
        }
        var content: [UInt8] = []
        for (_, chunk) in downloads.remove(at: index).chunks.sorted(by: { $0.key < $1.key }) {
            content += chunk
        }
        if isIndex {
            var reader = ByteReader(content)
            var hashes: [Bytes32] = []
            while let hash = try? reader.readBytes32() { hashes.append(hash) }
            wanted = hashes.reversed().filter { $0 != digests.remote }
        } else if let entry = try? AdminEntry(decoding: content), entry.hash == part.object {
            entries.append(entry)
            entryBytes += content.count
        }
        return true
    }

    /// Gives up an object that the peer no longer has. Returns `false` unless it was requested.
    mutating func abandon(_ object: Bytes32) -> Bool {
        guard requested.contains(where: { $0.object == object }) else { return false }
        requested.removeAll { $0.object == object }
        downloads.removeAll { $0.object == object }
        return true
    }

    mutating func takeEntries() -> [AdminEntry] {
        defer { (entries, entryBytes) = ([], 0) }
        return entries
    }
}

struct DigestPair: Hashable, Sendable {
    let local: Bytes32
    let remote: Bytes32
}
