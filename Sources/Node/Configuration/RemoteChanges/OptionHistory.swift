import MeshBase
import MeshNode

/// What a node remembers about its options besides their values: which machine set them, and with
/// which values it last found the mesh after a start.
package struct OptionHistory: Codable, Hashable, Sendable {
    package struct Author: Codable, Hashable, Sendable {
        package let id: String
        package let hostname: String
        /// Stored, so that it holds from the first packet after a start.
        package fileprivate(set) var isRevoked: Bool = false

        package init(_ id: NodeID, hostname: String) {
            (self.id, self.hostname) = ("\(id)", hostname)
        }

        package var label: String { "\(hostname) (\(id.prefix(8)))" }
    }

    /// A change counts only while the option has these values. That keeps the history right after a
    /// crash, a reverted change, an edited file or a run of an earlier release.
    private struct Change: Codable, Hashable {
        let option: String
        let values: [String]
        /// Oldest first. A list has several if it was edited with `--add` or `--remove`.
        var authors: [Author]
    }

    private struct Baseline: Codable, Hashable {
        var values: [String] = []
        /// Whether the policy has set the option, so that a return to the default is its doing too.
        var followsPolicy: Bool = false
    }

    private var changes: [Change] = []
    private var baselines: [String: Baseline] = [:]
    /// What the node reached before the changes that no start has proven yet.
    package private(set) var expectedReach: MeshReach = .lan
    package var unconfirmedReload: UnconfirmedReload?

    /// The options that decide whether machines find each other. None of them admits a host to the
    /// mesh, or redirects the machine's traffic, so falling back is safe.
    package static let connectivityOptions: [NodeOption] = [
        .peer, .dhtBootstrap, .mdns, .relay, .metered, .birthdayPunching, .transport,
    ]

    package init() {}

    // MARK: - Authors

    /// The machine whose `set`, `unset` or `reload` gave the option its value. Of several, a revoked
    /// one takes precedence.
    package func author(of option: NodeOption, in options: ResolvedOptions) -> Author? {
        let authors = change(of: option, in: options)?.authors
        return authors?.first(where: \.isRevoked) ?? authors?.last
    }

    package var authors: Set<NodeID> {
        Set(changes.flatMap(\.authors).compactMap { Bytes32(hex: $0.id).map { NodeID($0) } })
    }

    private func change(of option: NodeOption, in options: ResolvedOptions) -> Change? {
        changes.last { $0.option == option.rawValue && $0.values == options[option] }
    }

    /// - Parameters:
    ///   - request: `nil` for a reload.
    ///   - author: `nil` for a local change.
    ///   - confirmed: the options to which an unconfirmed change reverts.
    package mutating func record(
        _ request: OptionChange?, by author: Author?, from confirmed: ResolvedOptions,
        to new: ResolvedOptions
    ) {
        for option in request?.options ?? confirmed.differences(from: new)
        where option.authority >= .remoteCommand {
            let (name, former) = (option.rawValue, change(of: option, in: confirmed))
            let isEdit = request?.add?[name] != nil || request?.remove?[name] != nil
            var authors = isEdit ? former?.authors ?? [] : []
            // An edit starts from the trusted networks in effect, which lack those of a revoked author.
            authors.removeAll { $0.id == author?.id || $0.isRevoked && option == .trustedNetwork }
            changes.removeAll { $0.option == name }
            if let author {
                authors.append(author)
                if let former { changes.append(former) }
            }
            if !authors.isEmpty {
                changes.append(Change(option: name, values: new[option], authors: authors))
            }
        }
    }

    package mutating func setRevoked(_ revoked: Set<NodeID>) {
        let ids = Set(revoked.map(\.description))
        for index in changes.indices {
            for (position, author) in changes[index].authors.enumerated() {
                changes[index].authors[position].isRevoked = ids.contains(author.id)
            }
        }
    }

    // MARK: - Fallback

    /// Raises ``expectedReach`` to `reach`, as far as the fallback could restore it.
    package mutating func expect(_ reach: MeshReach, with options: ResolvedOptions) {
        let restored = fallback(for: options)
        let restoresListener = restored[.relay] != nil || restored[.metered] != nil
        let limit: MeshReach = restored.isEmpty ? .lan : restoresListener ? .tcpPeers : .otherSites
        expectedReach = min(max(expectedReach, reach), limit)
    }

    /// Accepts the values that were chosen on the machine itself, where an error can be corrected.
    ///
    /// - Parameter isProven: whether to accept all values, because the node has started with them
    ///   and found the mesh.
    package mutating func acceptValues(of options: ResolvedOptions, isProven: Bool = false) {
        for option in Self.connectivityOptions {
            var baseline = baselines[option.rawValue] ?? Baseline()
            let source = options.settings[option]?.source
            baseline.followsPolicy =
                source == .policy || source == nil && baseline.followsPolicy && !isProven
            if isProven || !baseline.followsPolicy && author(of: option, in: options) == nil {
                baseline.values = options[option]
            }
            baselines[option.rawValue] = baseline == Baseline() ? nil : baseline
        }
    }

    /// The values that restore every way to the mesh that unproven changes have removed.
    package func fallback(for options: ResolvedOptions) -> [NodeOption: [String]] {
        var result: [NodeOption: [String]] = [:]
        for option in Self.connectivityOptions {
            let (proven, current) = (baselines[option.rawValue]?.values ?? [], options[option])
            guard proven != current else { continue }
            if option == .dhtBootstrap, proven.isEmpty, !current.isEmpty {
                // Any list replaces the well-known nodes.
                result[option] = []
            } else if option.isList {
                let removed = proven.filter { !current.contains($0) }
                if !removed.isEmpty { result[option] = current + removed }
            } else if DaemonOptions(option, proven).pathCount
                > DaemonOptions(option, current).pathCount
            {
                result[option] = proven
            }
        }
        return result
    }
}

extension DaemonOptions {
    /// How many of the optional ways to connect are on.
    fileprivate var pathCount: Int {
        [
            settings.usesLocalDiscovery, settings.relayBudget != .off,
            settings.portGuessing != .off, settings.portGuessing == .on,
            settings.transport == .auto, settings.transport != .tls,
        ].count { $0 }
    }
}
