import Operations
import ProcessSupport

/// The tables of peers in `peers` and `status`. Online peers come first, sorted by name.
package struct PeerListing {
    private typealias Cell = TextLayout.Cell

    private let layout: TextLayout
    private let showsAll: Bool
    private let isVerbose: Bool

    /// Enough to show which servers failed. Machines that left accumulate without limit.
    private static let offlineLimit = 3
    /// With the rows above the table, `status` fits a screen of about 30 lines.
    private static let summaryLimit = 15

    /// - Parameter showsAll: whether to list every offline peer.
    /// - Parameter isVerbose: whether to add the details of each path and session.
    package init(_ layout: TextLayout, showsAll: Bool = false, isVerbose: Bool = false) {
        self.layout = layout
        self.showsAll = showsAll
        self.isVerbose = isVerbose
    }

    /// The output of `peers`.
    package func text(_ peers: [PeerModel]) -> String {
        if peers.isEmpty { return "no peers yet" }
        let shown = select(peers)
        let rows = shown.map { peer in
            let lastSeen = peer.lastSeenSeconds.map { "seen \(timeSpan($0)) ago" }
            let last = peer.isOnline ? peer.roundTripText : lastSeen
            return [Cell(shortID(peer.id))] + cells(peer) + [Cell(last ?? "-")]
        }
        let table = layout.table(
            ["ID", "HOSTNAME", "IPV4", "STATE", "PATH", "RTT"], rows, flexible: 1)
        let body = zip(table.dropFirst(), shown).flatMap { lines, peer in
            lines + details(peer).flatMap { layout.paragraph(Cell($0), indent: 4) }
        }
        return ((shown.isEmpty ? [] : table[0]) + body + omitted(peers, shown))
            .joined(separator: "\n")
    }

    /// The lines that `status` shows.
    func summary(_ peers: [PeerModel]) -> [String] {
        var shown = select(peers)
        if !showsAll {
            // Peers that are not alive are the last to be omitted.
            let ranked = shown.filter { $0.state != .alive } + shown.filter { $0.state == .alive }
            let kept = Set(ranked.prefix(Self.summaryLimit).map(\.id))
            shown.removeAll { !kept.contains($0.id) }
        }
        let rows = shown.map { peer in
            let lastSeen = peer.lastSeenSeconds.map { $0 < 3 ? "now" : "\(timeSpan($0)) ago" }
            return cells(peer) + [Cell(peer.roundTripText ?? "-"), Cell(lastSeen ?? "-")]
        }
        let header = ["HOSTNAME", "IPV4", "STATE", "PATH", "RTT", "LAST SEEN"]
        let table = shown.isEmpty ? [] : layout.table(header, rows, flexible: 0)
        return table.flatMap { $0 } + omitted(peers, shown)
    }

    /// Counts peers by state, as in `2 alive, 1 dead`.
    static func counts(_ peers: [PeerModel]) -> String {
        let states = [PeerModel.State.alive, .suspect, .dead, .left, .known].map { state in
            (count: peers.count { $0.state == state && !$0.isAway }, name: state.rawValue)
        }
        return (states + [(peers.count(where: \.isAway), "away")]).filter { $0.count > 0 }
            .map { "\($0.count) \($0.name)" }.joined(separator: ", ")
    }

    /// Of many offline peers, selects only those that failed most recently.
    private func select(_ peers: [PeerModel]) -> [PeerModel] {
        let online = peers.filter(\.isOnline).sorted { $0.displayName < $1.displayName }
        let offline = peers.filter { !$0.isOnline }.sorted {
            ($0.lastSeenSeconds ?? .infinity, $0.displayName)
                < ($1.lastSeenSeconds ?? .infinity, $1.displayName)
        }
        if showsAll || offline.count <= Self.offlineLimit { return online + offline }
        return online + offline.filter { $0.state == .dead }.prefix(Self.offlineLimit)
    }

    private func omitted(_ peers: [PeerModel], _ shown: [PeerModel]) -> [String] {
        let listed = Set(shown.map(\.id))
        let rest = peers.filter { !listed.contains($0.id) }
        guard !rest.isEmpty else { return [] }
        return layout.paragraph(
            Cell("not listed: \(Self.counts(rest)); run `edgevpn-swift peers --all`", .faint))
    }

    private func cells(_ peer: PeerModel) -> [Cell] {
        let tone: TextLayout.Tone =
            switch peer.state {
            case .alive: .good
            case .suspect: .warning
            case .dead: .bad
            case .left, .known: .faint
            }
        let state = peer.isAway ? Cell("away", .faint) : Cell(peer.state.rawValue, tone)
        return [Cell(peer.displayName), Cell(peer.ipv4 ?? "-"), state, path(peer)]
    }

    private func path(_ peer: PeerModel) -> Cell {
        guard peer.isOnline else { return Cell("-") }
        if peer.tunnelFailed == true { return Cell("failed", .warning) }
        if peer.pathState == .probing { return Cell("probing", .warning) }
        guard let path = peer.path, peer.pathState != .idle else { return Cell("idle") }
        return Cell(peer.via ?? path.rawValue, path == .direct && peer.via == nil ? nil : .warning)
    }

    /// Returns one line for the path and one for the session.
    private func details(_ peer: PeerModel) -> [String] {
        guard isVerbose else { return [] }
        let location = peer.endpoint ?? peer.relay.map { "via \($0)" }
        let path: [String?] = [
            location.map { peer.pathState == .idle ? "last used \($0)" : $0 }
                .map { $0 + (peer.pathReason.map { " (\($0))" } ?? "") },
            peer.lossRatio.map { "\(rounded($0 * 100, 0))% probe loss" },
        ]
        let handshake = peer.lastHandshakeSeconds.map { "handshake \(timeSpan($0)) ago" }
        let session: [String?] = [
            peer.isOnline && peer.suite != nil ? handshake : "no session",
            peer.rxBytes.map { "received \(byteCount($0))" },
            peer.txBytes.map { "sent \(byteCount($0))" },
            peer.exit.map { "exit node for \($0.joined(separator: "+"))" },
        ]
        return [peer.isOnline ? path : [], session]
            .map { $0.compactMap { $0 }.joined(separator: ", ") }.filter { !$0.isEmpty }
    }
}
