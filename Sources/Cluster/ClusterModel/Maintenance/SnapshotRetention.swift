/// The retention policy for the node's scheduled snapshots. K3s prunes its own.
package enum SnapshotRetention {
    package struct File: Hashable, Sendable {
        package var name: String
        /// Bytes.
        package var size: UInt64
        /// See ``SnapshotRetention/nextNumber(after:at:)``.
        package var number: UInt64

        package init(name: String, size: UInt64, number: UInt64) {
            self.name = name
            self.size = size
            self.number = number
        }
    }

    /// The same as K3s: two and a half days of snapshots.
    package static let countLimit = 5
    /// etcd's default database quota is 2 GB, and most databases are a hundredth of that.
    package static let sizeLimit: UInt64 = 1 << 30
    /// In seconds, the same as K3s.
    package static let interval: UInt64 = 12 * 3_600

    /// Numbers a new snapshot with its time, unless a wrong clock would sort it before an earlier one.
    package static func nextNumber(after last: UInt64?, at now: UInt64) -> UInt64 {
        max(now, last.map { min($0, .max - 1) + 1 } ?? 0)
    }

    /// Returns the names of the files to delete. The newest is always kept.
    package static func surplus(_ files: [File]) -> [String] {
        var kept: UInt64 = 0
        var names: [String] = []
        for (index, file) in files.sorted(by: { ($0.number, $0.name) > ($1.number, $1.name) })
            .enumerated()
        {
            let (sum, overflows) = kept.addingReportingOverflow(file.size)
            if index == 0 || index < countLimit && !overflows && sum <= sizeLimit {
                kept = overflows ? .max : sum
            } else {
                names.append(file.name)
            }
        }
        return names
    }

    /// A clock that was set back must not stop snapshots.
    package static func isDue(newest: UInt64?, at now: UInt64) -> Bool {
        guard let newest else { return true }
        return now < newest || now - newest >= interval
    }
}
