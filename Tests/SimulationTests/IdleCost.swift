import MeshBase
import Simulator

/// Measures the background traffic of a running simulation.
struct IdleCost: CustomStringConvertible {
    /// Bytes per second for each machine, including Ethernet, IPv4 and UDP headers.
    private(set) var rates: [Double] = []
    /// Bytes per second and machine for each message kind, without headers.
    private var kinds: [String: Double] = [:]

    static let headers = 14 + 20 + 8

    init(of world: Simulation, machines: Int, seconds: Int) {
        let traffic = world.traffic
        let said = (0..<machines).map { world.status(of: $0)?.sentBytes ?? [:] }
        world.run(until: world.now + .seconds(seconds))
        for (former, present) in zip(traffic, world.traffic) {
            let bytes = present.bytes - former.bytes
            let headers = (present.datagrams - former.datagrams) * Self.headers
            rates.append(Double(bytes + headers) / Double(seconds))
        }
        for index in 0..<machines {
            for (kind, bytes) in world.status(of: index)?.sentBytes ?? [:] {
                let more = Double(bytes - (said[index][kind] ?? 0))
                kinds[kind, default: 0] += more / Double(seconds * machines)
            }
        }
    }

    var mean: Double { rates.reduce(0, +) / Double(rates.count) }

    var description: String {
        let parts = kinds.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .filter { $0.value >= 1 }.map { "\($0.key) \(Int($0.value))" }
        return "\(Int(mean)), at most \(Int(rates.max() ?? 0)): \(parts.joined(separator: ", "))"
    }
}
