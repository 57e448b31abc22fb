// Every pair of NAT types. Each node initially knows only a public member:
//
//     anna --- site of some kind ---+
//                                   +--- core --- rosa, public
//     bert --- site of some kind ---+
//
// The long tier tries each pair once. To try all pairs 20 times:
//
//     .scripts/matrix all 20

import Prerequisites
import Foundation
import Testing

extension MeshTests {
    @Suite("NAT traversal matrix")
    struct MatrixTests {
        static let kinds: [SiteKind] = [
            .open, .firewall, .fullCone, .addressRestricted, .portRestricted, .symmetricRandom,
            .symmetricSequential, .doubleNAT, .noUDP,
        ]

        struct Pair: Hashable, Sendable, CustomTestStringConvertible {
            var first: SiteKind
            var second: SiteKind
            var testDescription: String { "\(first.rawValue) and \(second.rawValue)" }

            private static let filters: Set<SiteKind> = [.firewall, .portRestricted, .doubleNAT]
            private static let moves: Set<SiteKind> = [.symmetricRandom, .symmetricSequential]

            /// Whether hole punching can work. A symmetric NAT uses a new port per destination, so
            /// the other side must not need to know that port.
            var canHolePunch: Bool {
                guard first != .noUDP, second != .noUDP else { return false }
                if Pair.moves.contains(first) {
                    return !Pair.filters.contains(second) && !Pair.moves.contains(second)
                }
                return !(Pair.moves.contains(second) && Pair.filters.contains(first))
            }

            /// Whether the port is predictable because the NAT allocates sequentially.
            var canPredictPort: Bool {
                let both = [first, second]
                return both.contains(.symmetricSequential)
                    && both.contains { Pair.filters.contains($0) }
            }
        }

        /// The most common pairs, and the hardest ones that can still be direct.
        static let named = [
            Pair(first: .portRestricted, second: .portRestricted),
            Pair(first: .open, second: .symmetricRandom),
            Pair(first: .fullCone, second: .symmetricRandom),
            Pair(first: .firewall, second: .doubleNAT),
            Pair(first: .addressRestricted, second: .symmetricSequential),
            Pair(first: .portRestricted, second: .symmetricSequential),
        ]

        static var pairs: [Pair] {
            guard ProcessInfo.processInfo.environment["MATRIX"] != "named" else { return named }
            let all = kinds.enumerated().flatMap { index, first in
                kinds[index...].map { Pair(first: first, second: $0) }
            }
            // Select this process's shard of the pairs.
            let (part, parts) = (
                setting("MATRIX_PART", default: 0), setting("MATRIX_PARTS", default: 1)
            )
            return all.indices.filter { $0 % parts == part }.map { all[$0] }
        }

        private struct Outcome {
            var path: String
            var talks: Duration
            var direct: Duration?
        }

        @Test("Every pair of NAT types connects, directly where possible", arguments: pairs)
        func everyNATPairConnects(_ pair: Pair) async throws {
            let tries = setting("MATRIX_TRIES", default: 1)
            var outcomes: [Outcome] = []
            for _ in 0..<tries { outcomes.append(try await meet(pair)) }
            let directs = outcomes.compactMap(\.direct)
            print(
                "matrix: \(pair.first.rawValue) | \(pair.second.rawValue) | "
                    + "\(outcomes.map(\.path).max() ?? "-") | \(directs.count)/\(tries) | "
                    + "\(typical(outcomes.map(\.talks))) | \(typical(directs))")
            if pair.canHolePunch { #expect(directs.count * 100 >= tries * 95) }
            // A pair that cannot be direct must report its fallback path.
            if !pair.canHolePunch, !pair.canPredictPort {
                #expect(outcomes.allSatisfy { ["relay", "tcp", "tls"].contains($0.path) })
            }
        }

        private func meet(_ pair: Pair) async throws -> Outcome {
            var outcome = Outcome(path: "none", talks: .zero, direct: nil)
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(pair.first, pair.second)
                let begin = ContinuousClock.now
                try await trio.anna.reaches(trio.bert)
                try await trio.bert.reaches(trio.anna)
                outcome.talks = ContinuousClock.now - begin
                if pair.canHolePunch || pair.canPredictPort {
                    do {
                        try await trio.anna.waitForDirectPath(to: "bert")
                        try await trio.bert.waitForDirectPath(to: "anna")
                        outcome.direct = ContinuousClock.now - begin
                    } catch is LabFailure {
                        // A miss only counts toward the success rate.
                    }
                }
                let peer = try await trio.anna.peer("bert")
                outcome.path = peer.via ?? peer.path ?? "none"
            }
            return outcome
        }

        /// Formats the median, with the maximum in parentheses.
        private func typical(_ durations: [Duration]) -> String {
            let ordered = durations.sorted()
            guard let longest = ordered.last else { return "-" }
            func text(_ duration: Duration) -> String {
                "\((duration / .milliseconds(100)).rounded() / 10)"
            }
            return "\(text(ordered[ordered.count / 2])) s (\(text(longest)) s)"
        }
    }
}
