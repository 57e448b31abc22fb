import Foundation
import Testing

/// Cold start timings, computed from the nodes' bootstrap logs. All namespaces share the boot
/// clock.
struct BootstrapTimes {
    /// Seconds until the last node had the founder's certificate.
    private(set) var decided: Double
    /// Seconds until the last datastore was running in the cluster.
    private(set) var complete: Double
    /// The part of that time during which any datastore was starting, joining or admitting a
    /// member.
    private(set) var datastore: Double

    /// - Parameter begin: boot time in nanoseconds when the first node was started.
    init(_ nodes: [ClusterNode], since begin: UInt64) throws {
        var decisions: [UInt64] = []
        var work: [ClosedRange<UInt64>] = []
        for node in nodes {
            let log = NodeTimes(node.text(of: node.bootstrapLog))
            decisions.append(try #require(log.decided, "\(node.name) holds no proof"))
            work += log.work
        }
        let end = try #require(work.map(\.upperBound).max())
        func seconds(_ nanoseconds: UInt64) -> Double { Double(nanoseconds) / 1e9 }
        decided = seconds((decisions.max() ?? begin) - begin)
        complete = seconds(end - begin)
        datastore = seconds(BootstrapTimes.length(of: work))
    }

    /// Returns the length of the union of `ranges`.
    private static func length(of ranges: [ClosedRange<UInt64>]) -> UInt64 {
        var (length, covered) = (UInt64(0), UInt64(0))
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            let start = max(range.lowerBound, covered)
            guard range.upperBound > start else { continue }
            length += range.upperBound - start
            covered = range.upperBound
        }
        return length
    }

    func tell() {
        let rest = String(format: "%.1f", complete - datastore)
        print(
            String(
                format: "cold start: decided after %.1f s; all healthy after %.1f s, ", decided,
                complete)
                + "\(rest) s beyond the datastore's own " + String(format: "%.1f s", datastore))
    }

    static func bootTime() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }
}

/// One node's timings. See docs/development/protocols/founding-log.md for the format.
private struct NodeTimes {
    private(set) var decided: UInt64?
    private(set) var work: [ClosedRange<UInt64>] = []

    private static let orders = ["found", "admit", "start-joined", "start-agent"]
    private static let answers = [
        "founded", "admitted", "running", "founding-failed", "postponed", "start-failed",
    ]

    init(_ log: String) {
        var (now, begun) = (UInt64(0), UInt64?.none)
        for line in log.split(separator: "\n") {
            let words = line.split(separator: " ", maxSplits: 5)
            if words.count > 2, let time = UInt64(words[0]) { now = time }
            if line.hasPrefix("> decided "), decided == nil { decided = now }
            if words.count > 2, words[0] == ">", words[1] == "host",
                Self.orders.contains(String(words[2]))
            {
                begun = begun ?? now
            } else if words.count > 4, words[3] == "report",
                Self.answers.contains(String(words[4])), let start = begun
            {
                work.append(start...now)
                begun = nil
            }
        }
    }
}
