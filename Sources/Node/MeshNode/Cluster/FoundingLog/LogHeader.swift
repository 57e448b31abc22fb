import ClusterPlan
import Consensus
import Cryptography
import MeshBase

/// The first lines of a bootstrap log, which record the node's initial state.
///
///     founding-log 1
///     founding NODE MESH POLICY ROOT VOTER DURABLE MAY-FOUND HAS-DATA AMNESIAC [MAY-BECOME-VOTER
///         [LOCAL-POLICY MAY-WITNESS MUST-SERVE [HOLDS-ORDERS]]]
///     cluster KIND ROLE STATIC-KEY SERVERS HOSTNAME ZONE
///     start NANOSECONDS RECORD WALL-SECONDS
package struct LogHeader {
    package var founding: FoundingConfiguration
    package var cluster: ClusterConfiguration
    package var start: BootInstant
    /// The bootstrap record that a previous run persisted.
    package var record: [UInt8]?
    /// Wall-clock seconds, for display only.
    package var wall: Int64

    package static let title = "founding-log 1"

    package var lines: [String] {
        let flags = [
            founding.isVoter, founding.isDurable, founding.mayFound, founding.hasLocalData,
            founding.hasLostVotes, founding.mayBecomeVoter, founding.hasLocalPolicy,
            founding.mayWitness,
            founding.mustServe, founding.holdsOrders,
        ].map { word($0) }.joined(separator: " ")
        let policy = founding.policy.map { word($0.encoded) } ?? "-"
        let root = founding.root.map { "\($0)" } ?? "-"
        return [
            LogHeader.title,
            "founding \(founding.node) \(word(founding.meshID)) \(policy) \(root) \(flags)",
            "cluster \(cluster.kind.name) \(cluster.role.rawValue) "
                + "\(word(cluster.staticPublicKey.bytes)) \(cluster.serverLimit) "
                + "\(quoted(cluster.hostname)) \(quoted(cluster.zone))",
            "start \(start.nanoseconds) \(record.map { word($0) } ?? "-") \(wall)",
        ]
    }
}

extension LogHeader {
    /// - Parameters:
    ///   - lines: the three lines after the title.
    ///   - datastores: the datastore kinds that the header may refer to.
    package init(
        _ lines: some Sequence<Substring>, datastores: [DatastoreKind]
    ) throws(LogParseError) {
        var rest = lines.makeIterator()
        func next(_ name: String) throws(LogParseError) -> LogFieldReader {
            var words = LogFieldReader(rest.next() ?? "")
            guard try words.word() == name else { throw LogParseError() }
            return words
        }
        var words = try next("founding")
        let node = try words.node()
        let meshID = try words.bytes()
        let policy = try words.optional { words throws(LogParseError) in
            guard let policy = try? GenesisPolicy(decoding: try words.bytes()) else {
                throw LogParseError()
            }
            return policy
        }
        let root = try words.optional { words throws(LogParseError) in try words.node() }
        founding = FoundingConfiguration(
            meshID: meshID, policy: policy, node: node, isVoter: try words.flag(),
            isDurable: try words.flag(), mayFound: try words.flag(),
            hasLocalData: try words.flag(), hasLostVotes: try words.flag(), root: root)
        founding.mayBecomeVoter = try words.lastFlag()
        founding.hasLocalPolicy = try words.lastFlag()
        founding.mayWitness = try words.lastFlag()
        founding.mustServe = try words.lastFlag()
        founding.holdsOrders = try words.lastFlag()
        try words.finish()
        words = try next("cluster")
        let datastore = try words.word()
        guard let kind = ([.none] + datastores).first(where: { $0.name == datastore }) else {
            throw LogParseError()
        }
        cluster = ClusterConfiguration(
            kind: kind, role: try words.code(RolePreference.self),
            node: node, staticPublicKey: StaticPublicKey(try words.bytes32()),
            serverLimit: try words.number(), hostname: try words.text(), zone: try words.text())
        try words.finish()
        founding.isBystander = kind == .none || cluster.role == .none
        words = try next("start")
        start = try words.instant()
        record = try words.optional { words throws(LogParseError) in try words.bytes() }
        wall = try words.number()
        try words.finish()
    }
}
