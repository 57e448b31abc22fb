import Cryptography
import MeshBase

/// Repeats a message at growing intervals, and gives up after about two minutes.
struct Retransmission: Sendable {
    private(set) var deadline: BootInstant
    private var attempts = 0
    private let firstDelay: Duration

    static let usualDelay: Duration = .milliseconds(250)
    private static let longestDelay = Duration.seconds(16)
    private static let attemptLimit = 12

    init(at now: BootInstant, firstDelay: Duration = usualDelay) {
        self.firstDelay = firstDelay
        deadline = now + firstDelay
    }

    /// Schedules the next attempt. Returns `false` if none is left.
    mutating func retry(at now: BootInstant) -> Bool {
        attempts += 1
        deadline = now + min(firstDelay * (1 << (attempts * 2 / 3)), Self.longestDelay)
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
    private(set) var retransmission: Retransmission
    private(set) var requested: [Part] = []
    /// The objects still to download, the next one last.
    private var wanted: [Bytes32]
    private var downloads: [Download] = []
    private var entries: [AdminEntry] = []
    private(set) var entryBytes = 0
    /// How many chunks the next window has.
    private var window: Int = AdminLogMessage.partLimit
    /// When the current window was requested, unless it is short or was requested twice.
    private var windowStart: BootInstant?
    /// The latest chunks that were requested twice.
    private var repeated: [Part] = []
    /// How long a pause counts as a loss.
    private var lossDelay: Duration = Retransmission.usualDelay

    /// Nearly reaches a peer's rate limit at a round trip of 150 ms.
    private static let windowLimit: Int = 128
    /// At 64 kbit/s, more chunks would delay the path probes behind them until they time out.
    private static let smallestWindow: Int = 4
    /// A window grows only if it arrived within this time, which keeps the queue of a slow link short.
    private static let windowTime: Duration = .milliseconds(500)

    /// The time of two chunks at 10 kbit/s.
    private static let lossDelayLimit: Duration = .seconds(2)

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
    mutating func advance(at now: BootInstant, skipping isStored: (Bytes32) -> Bool) {
        if let elapsed = windowStart.map({ now - $0 }) {
            if elapsed < Self.windowTime { window = min(2 * window, Self.windowLimit) }
            if elapsed > Self.windowTime * 2 { window = max(window / 2, Self.smallestWindow) }
        }
        defer { windowStart = requested.count == window ? now : nil }
        downloads.removeAll { isStored($0.object) }
        for index in downloads.indices {
            while requested.count < window, let size = downloads[index].size,
                AdminLogMessage.range(ofChunk: downloads[index].next, objectSize: size) != nil
            {
                requested.append(
                    Part(object: downloads[index].object, number: downloads[index].next))
                downloads[index].next += 1
            }
        }
        while requested.count < window, let object = wanted.popLast() {
            guard !isStored(object), !downloads.contains(where: { $0.object == object }) else {
                continue
            }
            downloads.append(Download(object: object, next: 1))
            requested.append(Part(object: object, number: 0))
        }
    }

    mutating func restartTimer(at now: BootInstant) {
        retransmission = Retransmission(at: now, firstDelay: lossDelay)
    }

    /// Prepares to repeat ``requests``. Returns `false` if no attempt is left.
    mutating func retry(at now: BootInstant) -> Bool {
        // A loss need not mean that the link is slow.
        if window > AdminLogMessage.partLimit { window /= 2 }
        windowStart = nil
        repeated = (repeated + requested).suffix(Self.windowLimit)
        return retransmission.retry(at: now)
    }

    /// A chunk that arrives twice was queued and not lost. More retries would only lengthen that queue.
    mutating func receiveDuplicate(_ part: Part, at now: BootInstant) {
        guard let index = repeated.firstIndex(of: part) else { return }
        repeated.remove(at: index)
        lossDelay = min(lossDelay * 2, Self.lossDelayLimit)
        restartTimer(at: now)
    }

    /// The messages that request the outstanding chunks.
    var requests: [AdminLogMessage] {
        stride(from: 0, to: requested.count, by: AdminLogMessage.partLimit).map {
            .request(Array(requested[$0...].prefix(AdminLogMessage.partLimit)))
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
