import Bootstrap
import ClusterModel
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
    package var bootstrapping: BootstrapConfiguration
    package var cluster: ClusterConfiguration
    package var start: BootInstant
    /// The bootstrap record that a previous run persisted.
    package var record: [UInt8]?
    /// Wall-clock seconds, for display only.
    package var wall: Int64

    package static let title = "founding-log 1"

    package var lines: [String] {
        let flags = [
            bootstrapping.isVoter, bootstrapping.isDurable, bootstrapping.mayFound,
            bootstrapping.hasLocalData,
            bootstrapping.hasLostVotes, bootstrapping.mayBecomeVoter, bootstrapping.hasLocalPolicy,
            bootstrapping.mayWitness,
            bootstrapping.mustServe, bootstrapping.holdsOrders,
        ].map { word($0) }.joined(separator: " ")
        let policy = bootstrapping.policy.map { word($0.encoded) } ?? "-"
        let root = bootstrapping.root.map { "\($0)" } ?? "-"
        return [
            LogHeader.title,
            "founding \(bootstrapping.node) \(word(bootstrapping.meshID)) \(policy) \(root) \(flags)",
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
            guard let policy = try? BootstrapPolicy(decoding: try words.bytes()) else {
                throw LogParseError()
            }
            return policy
        }
        let root = try words.optional { words throws(LogParseError) in try words.node() }
        bootstrapping = BootstrapConfiguration(
            meshID: meshID, policy: policy, node: node, isVoter: try words.flag(),
            isDurable: try words.flag(), mayFound: try words.flag(),
            hasLocalData: try words.flag(), hasLostVotes: try words.flag(), root: root)
        bootstrapping.mayBecomeVoter = try words.lastFlag()
        bootstrapping.hasLocalPolicy = try words.lastFlag()
        bootstrapping.mayWitness = try words.lastFlag()
        bootstrapping.mustServe = try words.lastFlag()
        bootstrapping.holdsOrders = try words.lastFlag()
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
        bootstrapping.isBystander = kind == .none || cluster.role == .none
        words = try next("start")
        start = try words.instant()
        record = try words.optional { words throws(LogParseError) in try words.bytes() }
        wall = try words.number()
        try words.finish()
    }
}
