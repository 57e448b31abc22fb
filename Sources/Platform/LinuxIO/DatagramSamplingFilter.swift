import CLinux
import Glibc

/// A BPF filter for a UDP socket during a flood (SO_ATTACH_FILTER, socket(7)).
///
/// It accepts datagrams of a wanted type or from a known source, and a random sample of the rest.
/// Dropped datagrams use no socket buffer space and wake no thread. All memory is allocated up
/// front.
package struct DatagramSamplingFilter: ~Copyable {
    /// The maximum number of known sources. Each costs the kernel one comparison.
    package static let knownCapacity = 512
    /// At least one datagram in 4,096 is accepted.
    package static let maximumShift = 12

    private let known: UnsafeMutablePointer<UInt32>
    private var knownCount = 0
    private let program: UnsafeMutablePointer<sock_filter>
    private var length = 0

    package init() {
        known = .allocate(capacity: DatagramSamplingFilter.knownCapacity)
        known.initialize(repeating: 0, count: DatagramSamplingFilter.knownCapacity)
        let capacity = DatagramSamplingFilter.knownCapacity + 64
        program = .allocate(capacity: capacity)
        program.initialize(repeating: sock_filter(), count: capacity)
    }

    deinit {
        known.deallocate()
        program.deallocate()
    }

    package mutating func removeKnownSources() {
        knownCount = 0
    }

    /// Always accepts datagrams from this address and port. Sources beyond ``knownCapacity`` are
    /// ignored. Hashes can collide, so this does not authenticate the source.
    package mutating func addKnownSource(_ source: clinux_address) {
        guard knownCount < DatagramSamplingFilter.knownCapacity else { return }
        known[knownCount] = DatagramSamplingFilter.digest(of: source)
        knownCount += 1
    }

    /// Attaches the filter, which accepts one in 2^`shift` unknown datagrams.
    ///
    /// - Parameter wanted: The first four bytes, in network order, of datagrams to always accept.
    /// - Returns: Whether the kernel accepted the filter.
    package mutating func attach(
        to socket: UDPEndpoint, shift: Int, wanted: (UInt32, UInt32)
    ) -> Bool {
        length = 0
        // Offsets start at the 8-byte UDP header.
        emit(.loadWord, 8)
        emit(.jumpIfEqual, wanted.0, ifTrue: 1)
        emit(.jumpIfEqual, wanted.1, ifFalse: 1)
        emit(.accept)
        emitDigest()
        var start = 0
        while start < knownCount {
            // A conditional jump can skip at most 255 instructions.
            let end = min(start + 250, knownCount)
            for index in start..<end {
                emit(.jumpIfEqual, known[index], ifTrue: UInt8(end - index))
            }
            emit(.jump, 1)
            emit(.accept)
            start = end
        }
        emit(.loadWord, DatagramSamplingFilter.ancillary + UInt32(SKF_AD_RANDOM))
        emit(.and, (1 << UInt32(min(max(shift, 0), DatagramSamplingFilter.maximumShift))) - 1)
        emit(.jumpIfEqual, 0, ifFalse: 1)
        emit(.accept)
        emit(.refuse)
        var whole = sock_fprog(len: UInt16(length), filter: program)
        return setsockopt(
            socket.descriptor, SOL_SOCKET, SO_ATTACH_FILTER, &whole,
            socklen_t(MemoryLayout<sock_fprog>.size)) == 0
    }

    /// Removes the filter.
    package static func detach(from socket: UDPEndpoint) {
        var unused: Int32 = 0
        setsockopt(
            socket.descriptor, SOL_SOCKET, SO_DETACH_FILTER, &unused,
            socklen_t(MemoryLayout<Int32>.size))
    }

    // MARK: - BPF program (<linux/filter.h>)

    /// Classic BPF opcodes.
    private enum Code: UInt16 {
        case loadByte = 0x30
        case loadHalf = 0x28
        case loadWord = 0x20
        case toIndex = 0x07
        case multiply = 0x24
        case and = 0x54
        case xorIndex = 0xAC
        case jump = 0x05
        case jumpIfEqual = 0x15
        case accept = 0x06
        case refuse = 0x106

        /// `accept` and `refuse` are the same return instruction, whose operand is the number of
        /// bytes to keep.
        var bits: UInt16 { rawValue & 0xFF }
    }

    /// The negative base offsets of the IP header and of the kernel's ancillary data.
    private static let network = UInt32(bitPattern: SKF_NET_OFF)
    private static let ancillary = UInt32(bitPattern: SKF_AD_OFF)

    private mutating func emit(
        _ code: Code, _ value: UInt32 = 0, ifTrue: UInt8 = 0, ifFalse: UInt8 = 0
    ) {
        let value = code == .accept ? UInt32.max : value
        program[length] = sock_filter(code: code.bits, jt: ifTrue, jf: ifFalse, k: value)
        length += 1
    }

    /// Emits code that leaves the hash of the source in the accumulator.
    private mutating func emitDigest() {
        emit(.loadByte, DatagramSamplingFilter.network)
        emit(.and, 0xF0)
        emit(.jumpIfEqual, 0x40, ifFalse: 2)
        emit(.loadWord, DatagramSamplingFilter.network + 12)
        emit(.jump, 10)
        emit(.loadWord, DatagramSamplingFilter.network + 8)
        for offset in [12, 16, 20] as [UInt32] {
            emit(.toIndex)
            emit(.loadWord, DatagramSamplingFilter.network + offset)
            emit(.xorIndex)
        }
        emit(.toIndex)
        emit(.loadHalf, 0)
        emit(.multiply, DatagramSamplingFilter.spread)
        emit(.xorIndex)
    }

    /// Hashes a source: the IPv4 address, or the XOR of the four IPv6 words, mixed with the port.
    private static func digest(of source: clinux_address) -> UInt32 {
        let (high, low) = source.halves
        let isIPv4 = high == 0 && low >> 32 == 0xFFFF
        let mixed = isIPv4 ? low & 0xFFFF_FFFF : high ^ low
        return UInt32(truncatingIfNeeded: mixed >> 32) ^ UInt32(truncatingIfNeeded: mixed)
            ^ UInt32(source.port) &* spread
    }

    private static let spread: UInt32 = 0x9E37_79B1
}
