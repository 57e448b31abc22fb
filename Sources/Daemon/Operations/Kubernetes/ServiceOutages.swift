import MeshBase
import MeshNode

/// Finds the Services whose pods are all down.
struct ServiceOutages {
    private struct Suspect {
        var checkAt: BootInstant
        var hasPods: Bool = false
    }

    private var suspects: [UnreadyService: Suspect] = [:]

    /// Longer than a pod takes to restart, or to end after a scaling to zero.
    private static let interval: Duration = .seconds(30)
    /// Keeps a cluster with many idle Services from delaying the others.
    private static let batchLimit: Int = 16

    /// As `NAMESPACE/NAME`, sorted.
    var down: [String] { suspects.filter(\.value.hasPods).keys.map(\.id).sorted() }

    mutating func update(_ unready: [UnreadyService], at now: BootInstant) {
        suspects = Dictionary(
            unready.map { ($0, suspects[$0] ?? Suspect(checkAt: now + Self.interval)) }
        ) { $1 }
    }

    /// The Services whose Pods must be looked up now.
    func due(at now: BootInstant) -> [UnreadyService] {
        suspects.filter { $1.checkAt <= now }.sorted { $0.value.checkAt < $1.value.checkAt }
            .prefix(Self.batchLimit).map(\.key)
    }

    /// - Parameter hasPods: `nil` if the API did not respond.
    mutating func record(_ hasPods: Bool?, for service: UnreadyService, at now: BootInstant) {
        guard let known = suspects[service] else { return }
        suspects[service] = Suspect(checkAt: now + Self.interval, hasPods: hasPods ?? known.hasPods)
    }
}
