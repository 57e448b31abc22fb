/// Decompresses a DEFLATE stream (RFC 1951) in constant memory.
struct Inflater {
    /// A canonical Huffman code (section 3.2.2).
    private struct Code {
        /// The number of symbols with each code length, from 1 to 15.
        let counts: [Int]
        /// Ordered by their codes.
        let symbols: [Int]

        init(lengths: some Collection<Int>) {
            let groups = (1...15).map { length in
                lengths.enumerated().filter { $0.element == length }.map(\.offset)
            }
            counts = groups.map(\.count)
            symbols = Array(groups.joined())
        }
    }

    /// How far back a match can reach.
    private static let window: Int = 1 << 15
    /// How much output is collected before it is written.
    private static let batch: Int = 1 << 20
    private static let endOfBlock: Int = 256
    private static let damaged: HostFailure = HostFailure("its compressed data is damaged")

    private let read: () throws(HostFailure) -> [UInt8]
    private let write: ([UInt8]) throws(HostFailure) -> Void
    private var input: [UInt8] = []
    private var position: Int = 0
    private var pendingBits: Int = 0
    private var pendingCount: Int = 0
    private var output: [UInt8] = []

    /// - Parameter read: returns the next bytes, and none at the end of the file.
    init(
        read: @escaping () throws(HostFailure) -> [UInt8],
        write: @escaping ([UInt8]) throws(HostFailure) -> Void
    ) {
        self.read = read
        self.write = write
    }

    mutating func run() throws(HostFailure) {
        var isLast = false
        while !isLast {
            isLast = try bits(1) == 1
            switch try bits(2) {
            case 0: try copyStoredBlock()
            case 1: try decodeBlock(Self.fixedCodes)
            case 2: try decodeBlock(try readCodes())
            default: throw Self.damaged
            }
        }
        try write(output)
    }

    private mutating func copyStoredBlock() throws(HostFailure) {
        (pendingBits, pendingCount) = (0, 0)
        let count = try bits(16)
        guard try bits(16) == count ^ 0xFFFF else { throw Self.damaged }
        for _ in 0..<count { output.append(UInt8(truncatingIfNeeded: try bits(8))) }
        try writeFullBatch()
    }

    /// Section 3.2.6.
    private static let fixedCodes: (literals: Code, distances: Code) = (
        Code(lengths: (0..<288).map { $0 < 144 || $0 >= 280 ? 8 : $0 < 256 ? 9 : 7 }),
        Code(lengths: repeatElement(5, count: 30))
    )

    /// Section 3.2.7.
    private mutating func readCodes() throws(HostFailure) -> (literals: Code, distances: Code) {
        let literalCount = try bits(5) + 257
        let total = try bits(5) + 1 + literalCount
        let order = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]
        var ofLengths = order.map { _ in 0 }
        for symbol in order.prefix(try bits(4) + 4) { ofLengths[symbol] = try bits(3) }
        let code = Code(lengths: ofLengths)
        var lengths: [Int] = []
        while lengths.count < total {
            switch try symbol(of: code) {
            case 16:
                guard let last = lengths.last else { throw Self.damaged }
                lengths += repeatElement(last, count: try bits(2) + 3)
            case 17: lengths += repeatElement(0, count: try bits(3) + 3)
            case 18: lengths += repeatElement(0, count: try bits(7) + 11)
            case let length: lengths.append(length)
            }
        }
        guard lengths.count == total else { throw Self.damaged }
        return (Code(lengths: lengths[..<literalCount]), Code(lengths: lengths[literalCount...]))
    }

    private mutating func decodeBlock(_ codes: (literals: Code, distances: Code))
        throws(HostFailure)
    {
        while true {
            let next = try symbol(of: codes.literals)
            if next == Self.endOfBlock { return }
            if next < Self.endOfBlock {
                output.append(UInt8(truncatingIfNeeded: next))
            } else {
                guard next <= 285 else { throw Self.damaged }
                let length = next == 285 ? 258 : try value(of: next - 257, groupSize: 4) + 3
                let distance = try value(of: try symbol(of: codes.distances), groupSize: 2) + 1
                guard distance <= min(output.count, Self.window) else { throw Self.damaged }
                for _ in 0..<length { output.append(output[output.count - distance]) }
            }
            try writeFullBatch()
        }
    }

    /// Computes the tables of section 3.2.5: after the first two groups of symbols, each group has one
    /// more extra bit.
    private mutating func value(of symbol: Int, groupSize: Int) throws(HostFailure) -> Int {
        guard symbol >= groupSize else { return symbol }
        let extra = symbol / groupSize - 1
        return try (groupSize + symbol % groupSize) << extra + bits(extra)
    }

    private mutating func symbol(of code: Code) throws(HostFailure) -> Int {
        // The bits read so far, less the codes that are shorter.
        var offset = 0
        var first = 0
        for count in code.counts {
            offset = try offset << 1 | bits(1)
            if offset < count { return code.symbols[first + offset] }
            offset -= count
            first += count
        }
        throw Self.damaged
    }

    private mutating func bits(_ count: Int) throws(HostFailure) -> Int {
        while pendingCount < count {
            if position == input.count { (input, position) = (try read(), 0) }
            guard position < input.count else { throw HostFailure("it is truncated") }
            pendingBits |= Int(input[position]) << pendingCount
            position += 1
            pendingCount += 8
        }
        let result = pendingBits & (1 << count - 1)
        pendingBits >>= count
        pendingCount -= count
        return result
    }

    private mutating func writeFullBatch() throws(HostFailure) {
        guard output.count >= Self.batch else { return }
        try write(Array(output.dropLast(Self.window)))
        output = Array(output.suffix(Self.window))
    }
}
