/// A keyed hash of a flow. The key is secret, so that a peer cannot compute a flow that collides
/// with a recorded one.
struct FlowHash: BitwiseCopyable {
    typealias End = (address: UInt128, port: UInt16)

    private let keys: (UInt64, UInt64, UInt64, UInt64)

    init() {
        let key = { UInt64.random(in: 0...UInt64.max) }
        keys = (key(), key(), key(), key())
    }

    @inline(__always)
    func hash(_ first: End, _ second: End, transport: UInt8, isIPv6: Bool) -> UInt64 {
        let ports = UInt64(first.port) << 16 | UInt64(second.port)
        let kind: UInt64 = UInt64(transport) << 40 | (isIPv6 ? 1 << 32 : 0)
        let one = mix(first.address.high ^ keys.0, first.address.low ^ keys.1)
        let other = mix(second.address.high ^ keys.2, second.address.low ^ keys.3)
        return mix(mix(one ^ ports ^ kind, other ^ keys.0), keys.2 | 1)
    }

    @inline(__always)
    private func mix(_ first: UInt64, _ second: UInt64) -> UInt64 {
        let (high, low) = first.multipliedFullWidth(by: second)
        return high ^ low
    }
}

extension UInt128 {
    @inline(__always)
    fileprivate var high: UInt64 { UInt64(truncatingIfNeeded: self >> 64) }
    @inline(__always)
    fileprivate var low: UInt64 { UInt64(truncatingIfNeeded: self) }
}
