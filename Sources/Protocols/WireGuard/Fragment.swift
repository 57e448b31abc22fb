/// One half of a payload that exceeds the path MTU. The halves have consecutive counters.
///
///     offset  size  field
///     0       1     F0 for the first half, F1 for the second
///     1       1     0
///     2       2     length of the half
public enum Fragment {
    @inlinable public static var headerCount: Int { 4 }
    /// Distinct from IP (4, 6) and from control frames (1).
    @inlinable public static var marker: UInt8 { 0xF0 }

    /// Returns the two fragments of a payload.
    package static func split(_ payload: [UInt8]) -> [[UInt8]] {
        let middle = payload.count / 2
        return [(marker, payload[..<middle]), (marker | 1, payload[middle...])].map { kind, half in
            [
                kind, 0, UInt8(truncatingIfNeeded: half.count >> 8),
                UInt8(truncatingIfNeeded: half.count),
            ]
                + half
        }
    }
}
