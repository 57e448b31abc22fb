/// A set of rules: a summary word, then one bit per rule. Bit `n` of the summary is set if word `n`
/// is not zero, so an intersection reads only the words that can match (Baboescu and Varghese,
/// "Scalable Packet Classification", 2001).
struct RuleSet: Hashable, Sendable {
    private(set) var words: [UInt64]

    /// - Parameter capacity: The number of rules, at most 4,096.
    init(capacity: Int) {
        words = Array(repeating: 0, count: 1 + (capacity + 63) / 64)
    }

    subscript(rule: Int) -> Bool {
        get { words[1 + rule / 64] & 1 << (rule % 64) != 0 }
        set {
            let (word, bit) = rule.quotientAndRemainder(dividingBy: 64)
            words[1 + word] = words[1 + word] & ~(1 << bit) | (newValue ? 1 << bit : 0)
            words[0] = words[0] & ~(1 << word) | (words[1 + word] != 0 ? 1 << word : 0)
        }
    }

    mutating func formUnion(_ other: RuleSet) {
        for index in words.indices { words[index] |= other.words[index] }
    }
}

/// Finds the rule that matches a source, a destination and a service. Packets and `explain` both
/// use it. Its owner must call ``deallocate()``.
struct RuleIndex: BitwiseCopyable {
    /// The words of a ``RuleSet``.
    typealias Row = UnsafePointer<UInt64>

    /// Maps a service key to the offset of its row.
    let services: RangeTable<UInt32>
    private let rows: UnsafePointer<UInt64>
    /// Every rule except the one for mesh DNS.
    private let connecting: Row

    /// - Parameters:
    ///   - allowed: The services of each rule.
    ///   - dnsRule: The position of the rule for mesh DNS.
    init(_ allowed: [[AccessService]], dnsRule: Int) {
        var steps: [UInt32: [(rule: Int, change: Int)]] = [0: []]
        var set = RuleSet(capacity: allowed.count)
        for (rule, services) in allowed.enumerated() {
            set[rule] = rule != dnsRule && !services.isEmpty
            for keys in services.map(\.keys) {
                steps[keys.lowerBound, default: []].append((rule, 1))
                steps[keys.upperBound + 1, default: []].append((rule, -1))
            }
        }
        var words = set.words
        set = RuleSet(capacity: allowed.count)
        // A rule's services can overlap, so count how many of them contain the key.
        var depths = Array(repeating: 0, count: allowed.count)
        var ranges: [(start: UInt32, value: Int)] = []
        for (key, changes) in steps.sorted(by: { $0.key < $1.key }) {
            for (rule, change) in changes {
                depths[rule] += change
                set[rule] = depths[rule] > 0
            }
            ranges.append((key, words.count))
            words += set.words
        }
        services = RangeTable(ranges)
        rows = .copy(of: words)
        connecting = rows
    }

    func deallocate() {
        services.deallocate()
        rows.deallocate()
    }

    /// Returns the first rule in both sets that allows the service with this key.
    @inline(__always)
    func firstRule(from: Row, to: Row, key: UInt32) -> Int? {
        Self.first(from, to, rows + services.value(at: key))
    }

    /// Whether a rule in both sets allows anything other than mesh DNS.
    @inline(__always)
    func connects(from: Row, to: Row) -> Bool {
        Self.first(from, to, connecting) != nil
    }

    @inline(__always)
    private static func first(_ from: Row, _ to: Row, _ service: Row) -> Int? {
        var candidates = from[0] & to[0] & service[0]
        while candidates != 0 {
            let word = candidates.trailingZeroBitCount
            let matches = from[word &+ 1] & to[word &+ 1] & service[word &+ 1]
            if matches != 0 { return word &* 64 &+ matches.trailingZeroBitCount }
            candidates &= candidates &- 1
        }
        return nil
    }
}

/// Maps consecutive ranges of keys to values. Its owner must call ``deallocate()``.
struct RangeTable<Key: FixedWidthInteger & BitwiseCopyable>: BitwiseCopyable {
    private let starts: UnsafePointer<Key>
    private let values: UnsafePointer<Int>
    private let count: Int

    /// - Parameter ranges: In ascending order. The first must start at 0.
    init(_ ranges: [(start: Key, value: Int)]) {
        starts = .copy(of: ranges.map(\.start))
        values = .copy(of: ranges.map(\.value))
        count = ranges.count
    }

    func deallocate() {
        starts.deallocate()
        values.deallocate()
    }

    @inline(__always)
    func value(at key: Key) -> Int {
        var low = 0
        var length = count
        while length > 1 {
            let half = length &>> 1
            low = starts[low &+ half] <= key ? low &+ half : low
            length &-= half
        }
        return values[low]
    }

    /// Returns one key from each range that overlaps `keys`.
    func samples(in keys: ClosedRange<Key>) -> [Key] {
        let all = UnsafeBufferPointer(start: starts, count: count)
        guard keys.lowerBound < keys.upperBound else { return [keys.lowerBound] }
        return [keys.lowerBound] + all.filter { $0 > keys.lowerBound && $0 <= keys.upperBound }
    }
}

extension UnsafePointer where Pointee: BitwiseCopyable {
    /// Allocates a copy that packet threads can read without reference counting.
    static func copy(of elements: [Pointee]) -> UnsafePointer {
        let memory = UnsafeMutablePointer<Pointee>.allocate(capacity: elements.count)
        memory.initialize(from: elements, count: elements.count)
        return UnsafePointer(memory)
    }
}
