import Operations
import ProcessSupport

/// The output of `ping`.
package enum PingText {
    package static func reply(_ reply: PingModel, _ sequence: Int, target: String) -> String {
        let name = "\(reply.hostname ?? target) (\(shortID(reply.id)))"
        guard let rtt = reply.rttMs else { return "\(name): seq=\(sequence) no answer" }
        let path = reply.path.map { " \($0.rawValue)" } ?? ""
        let way = reply.endpoint.map { " via \($0)" } ?? ""
        return "\(name): seq=\(sequence) time=\(rounded(rtt, 3)) ms\(path)\(way)"
    }

    package static func summary(_ times: [Double], sent: Int) -> String {
        let counts = "\(sent) sent, \(times.count) received"
        guard let least = times.min(), let most = times.max() else { return counts }
        let mean = times.reduce(0, +) / Double(times.count)
        let figures = [least, mean, most].map { rounded($0, 3) }.joined(separator: "/")
        return "\(counts), min/avg/max \(figures) ms"
    }
}
