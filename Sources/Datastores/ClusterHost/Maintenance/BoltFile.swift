import FoundationEssentials

/// Reads the file of an etcd that is stopped, or a snapshot. The layout is bbolt's
/// (internal/common/page.go). A damaged file yields fewer entries.
struct BoltFile {
    /// The positions of a key and its value in the file.
    struct Entry {
        let key: Range<Int>
        let value: Range<Int>
    }

    private let file: Data
    private static let headerSize: Int = 16
    private static let elementSize: Int = 16
    /// With a hundred keys in a branch page, no database needs more.
    private static let depthLimit: Int = 8

    init?(path: String) {
        guard let data = try? Data(contentsOf: URL(filePath: path), options: .alwaysMapped) else {
            return nil
        }
        file = data
    }

    subscript(range: Range<Int>) -> Data { file[range.clamped(to: file.indices)] }

    /// Visits a bucket's entries in the order of their keys.
    func forEachEntry(inBucket name: String, _ visit: (Entry) -> Void) {
        // Of the two meta pages, the one with the later transaction is in force.
        func transaction(ofPage start: Int) -> UInt64 { number(at: start + 64) }
        let meta = transaction(ofPage: 0) > transaction(ofPage: pageSize) ? 0 : pageSize
        var seen: Set<Int> = []
        var bucket: Int?
        walk(page(at: meta + 32), &seen) {
            if self[$0.key].elementsEqual(name.utf8) { bucket = $0.value.lowerBound }
        }
        guard let bucket else { return }
        // A small bucket has no page of its own, and follows its header.
        walk(page(at: bucket) == 0 ? bucket + 16 : page(at: bucket), &seen, visit: visit)
    }

    /// Little-endian; 0 beyond the end of the file.
    func number<Value: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Value {
        guard offset <= file.count - Value.bitWidth / 8 else { return 0 }
        return file.withUnsafeBytes {
            Value(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: Value.self))
        }
    }

    private var pageSize: Int { Int(min(number(at: Self.headerSize + 8) as UInt32, 1 << 20)) }

    private func page(at offset: Int) -> Int { Int(number(at: offset) as UInt32) * pageSize }

    private func walk(_ start: Int, _ seen: inout Set<Int>, depth: Int = 0, visit: (Entry) -> Void)
    {
        guard depth < Self.depthLimit, seen.insert(start).inserted else { return }
        let isBranch = number(at: start + 8) as UInt16 == 1
        for index in 0..<Int(number(at: start + 10) as UInt16) {
            let element = start + Self.headerSize + index * Self.elementSize
            if isBranch {
                walk(page(at: element + 8), &seen, depth: depth + 1, visit: visit)
                continue
            }
            let key = element + Int(number(at: element + 4) as UInt32)
            let value = key + Int(number(at: element + 8) as UInt32)
            visit(
                Entry(
                    key: key..<value, value: value..<value + Int(number(at: element + 12) as UInt32)
                ))
        }
    }
}
