import MeshBase

/// Estimates the size of a DHT from the distances of the nodes closest to lookup targets.
///
/// With n uniformly distributed IDs, the i-th closest is expected at i / n of the key space. Each
/// lookup gives one least-squares estimate. The result is the median of recent lookups, so a Sybil
/// cluster around one target does not skew it.
struct SizeEstimate: Sendable {
    private var samples: [Double] = []

    /// Odd, and large enough to smooth out the spread of a single sample (about 28%).
    static let sampleLimit = 15
    /// With fewer samples there is no estimate.
    static let sampleMinimum = 3

    /// - Parameter distances: of the closest nodes that responded, in ascending order, as fractions
    ///   of the key space.
    mutating func add(distances: [Double]) {
        guard distances.count >= RoutingTable.bucketSize else { return }
        var (squares, products) = (0.0, 0.0)
        for (index, distance) in distances.enumerated() {
            let rank = Double(index + 1)
            squares += rank * rank
            products += rank * distance
        }
        guard products > 0 else { return }
        samples.append(squares / products)
        if samples.count > Self.sampleLimit { samples.removeFirst() }
    }

    /// The estimated number of nodes; `nil` with too few samples.
    var count: Double? {
        guard samples.count >= Self.sampleMinimum else { return nil }
        return samples.sorted()[samples.count / 2]
    }

    /// More than k IDs within this distance of a target suggest a Sybil cluster. It is half the
    /// expected span of eight IDs, which occurs by chance in one of twenty lookups.
    var sybilRadius: Double {
        guard let count else { return 0 }
        return Double(RoutingTable.bucketSize) / count / 2
    }
}
