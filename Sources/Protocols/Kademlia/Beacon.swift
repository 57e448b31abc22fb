import Cryptography
import MeshBase

/// A DHT value whose existence shows every holder of the token that the mesh has a cluster.
///
/// It contains no address, so members keep renewing it after the token is closed. Its target does not
/// change with the hour, so a machine with a wrong clock finds it too.
package struct Beacon: Sendable {
    package enum Role: Hashable, Sendable {
        case reader, writer
    }

    /// Whether a lookup has returned the value.
    package private(set) var isFound: Bool = false
    private var role: Role?
    private let secret: SecretBytes
    private var operation: DHTOperation?
    private var nextLookup: BootInstant = .zero
    private var pause: Duration = Beacon.pauses.lowerBound
    /// `nil` while another machine renews the value for this site.
    private var renewal: Duration? = Beacon.shortestRenewal

    private static let slot: RendezvousSlot = RendezvousSlot(
        epoch: 0, index: RendezvousSlot.beaconIndex)
    /// The delay doubles after each lookup that finds nothing, and each write that fails.
    private static let pauses: ClosedRange<Duration> = .seconds(4)...(.seconds(300))
    /// DHT nodes keep a value for two hours (BEP 44), so even twice this interval is enough.
    private static let shortestRenewal: Duration = .seconds(40 * 60)

    init(secret: SecretBytes) {
        self.secret = secret
    }

    mutating func setRole(_ role: Role?, at now: BootInstant) {
        guard role != self.role else { return }
        self.role = role
        restart(at: now)
    }

    mutating func setEffort(_ effort: DHTEffort) {
        renewal = effort.scanPeriod.map {
            Self.shortestRenewal * ($0 > DHTEffort.usualScanPeriod ? 2 : 1)
        }
    }

    /// Starts a lookup at once. The result of a running one is ignored.
    mutating func restart(at now: BootInstant) {
        operation = nil
        nextLookup = now
        pause = Self.pauses.lowerBound
    }

    /// `nil` while the DHT is unreachable. The node's other searches notice when it returns.
    func deadline(on node: DHTNode) -> BootInstant? {
        guard operation == nil, node.isOnline else { return nil }
        return switch role {
        case .reader: isFound ? nil : nextLookup
        case .writer: renewal == nil ? nil : nextLookup
        case nil: nil
        }
    }

    mutating func timeout(on node: inout DHTNode, _ context: inout DHTContext) {
        guard let due = deadline(on: node), due <= context.now.boot else { return }
        let keys = RendezvousKeys(Self.slot, secret: secret)
        operation = node.watch(
            keys.signer.publicKey, salt: keys.salt, newerThan: nil, at: nil, &context)
        if operation == nil { retryLater(at: context.now.boot) }
    }

    /// Returns `false` if `result` belongs to another operation.
    mutating func handle(_ result: DHTAction, on node: inout DHTNode, _ context: inout DHTContext)
        -> Bool
    {
        guard let operation, result.operation == operation else { return false }
        switch result {
        case .earlyResult:
            isFound = true
        case .lookupFinished(_, let lookup):
            isFound = isFound || lookup.item != nil
            let isWriting =
                role == .writer
                && node.put(
                    .mutable(successor(of: lookup.item, random: &context.random)), after: operation,
                    &context)
            if !isWriting { retryLater(at: context.now.boot) }
        case .stored(_, let written) where written.stored + written.conflicts > 0:
            restart(at: context.now.boot + (renewal ?? Self.shortestRenewal))
        default:
            retryLater(at: context.now.boot)
        }
        return true
    }

    private mutating func retryLater(at now: BootInstant) {
        operation = nil
        nextLookup = now + pause
        pause = min(pause * 2, Self.pauses.upperBound)
    }

    /// The value looks like an empty rendezvous slot.
    private func successor(of item: MutableItem?, random: inout SeededGenerator) -> MutableItem {
        if let item, item.sequence == .max { return item }
        let keys = RendezvousKeys(Self.slot, secret: secret)
        return MutableItem(
            signing: RendezvousContent.seal([], slot: Self.slot, keys: keys, random: &random),
            with: keys.signer, salt: keys.salt, sequence: max(item?.sequence ?? 0, 0) + 1)
    }
}
