import Bootstrap
import ClusterModel
import HTTPAPI
import MeshBase
import MeshNode

/// The duties of the cluster that are tied to machines.
package struct DutiesModel: Codable, Hashable, Sendable {
    /// This machine's value of `--cluster`.
    package var datastore: String
    /// The highest generation of the bootstrap, its rivals and the leases. A new one must be higher.
    package var generation: UInt32
    /// The certified CA hash; absent until the cluster is ready.
    package var caHash: String?
    /// The certified facts that a new cluster keeps, in standard base64.
    package var factsBase64: String
    /// The hash of the `ready` value, while new machines need a voter to verify it.
    package var unendorsedHash: String?
    /// The node IDs of the bootstrap's voters that are still members.
    package var voters: [String]
    /// Whether a majority of the lease voters is online.
    package var hasLeaseQuorum: Bool
    /// Whether most lease names or changes of lease voters are used up.
    package var areLeasesNearlyFull: Bool
    /// Whether the online machines could elect a founder after a reset.
    package var hasPossibleFounder: Bool
    /// Why this machine cannot be appointed as the founder.
    package var founderProblem: String?
    /// The node IDs of the online machines that have the cluster's data.
    package var onlineServers: [String]
    /// The node IDs of the online machines that could be servers.
    package var possibleServers: [String]

    /// This node's history, and then the others that await the operator's choice.
    package var clusters: [KnownClusterModel]
    /// Whether the online servers have a quorum.
    package var hasQuorum: Bool
    /// Whether only a supersession can choose between them.
    package var needsSupersession: Bool
    /// The supersession that is in force, in standard base64.
    package var supersessionBase64: String?
    /// Whether this machine is a server whose datastore works.
    package var isServing: Bool

    package init(_ report: AppointmentReport) {
        datastore = report.datastore
        generation = report.generation
        caHash = report.cluster.caHash?.description
        factsBase64 = report.facts.encoded.base64
        unendorsedHash = report.unendorsedHash?.description
        voters = report.voters.map(\.description)
        hasLeaseQuorum = report.hasLeaseQuorum
        areLeasesNearlyFull = report.areLeasesNearlyFull
        hasPossibleFounder = report.hasPossibleFounder
        founderProblem = report.founderProblem
        onlineServers = report.onlineServers.map(\.description)
        possibleServers = report.possibleServers.map(\.description)
        clusters = ([report.cluster] + report.rivals).map(KnownClusterModel.init)
        hasQuorum = report.hasQuorum
        isServing = report.isServing
        needsSupersession = report.needsSupersession
        supersessionBase64 = report.supersession?.encoded.base64
    }

    /// - Parameter status: the same node's, which has the bootstrap policy.
    /// - Returns: `nil` if ``clusters`` is empty.
    package func report(with status: ClusterStatusModel) -> AppointmentReport? {
        let known = clusters.map(\.value)
        guard let own = known.first else { return nil }
        var report = AppointmentReport(datastore: datastore, cluster: own)
        report.rivals = Array(known.dropFirst())
        report.hasQuorum = hasQuorum
        report.isServing = isServing
        report.needsSupersession = needsSupersession
        let order = try? BootstrapOrder(
            decoding: supersessionBase64.flatMap([UInt8].init(base64:)) ?? [])
        if case .supersession(let statement) = order { report.supersession = statement }
        report.policyHash = status.policyHash.flatMap { Bytes32(hex: $0) }
        report.generation = generation
        report.facts = BootstrapFacts(certified: [UInt8](base64: factsBase64) ?? [])
        report.unendorsedHash = unendorsedHash.flatMap { Bytes32(hex: $0) }
        report.voters = voters.compactMap(parseID)
        report.hasLeaseQuorum = hasLeaseQuorum
        report.areLeasesNearlyFull = areLeasesNearlyFull
        report.hasPossibleFounder = hasPossibleFounder
        report.founderProblem = founderProblem
        report.onlineServers = onlineServers.compactMap(parseID)
        report.possibleServers = possibleServers.compactMap(parseID)
        return report
    }
}

/// A history of a cluster, or an order for one.
package struct KnownClusterModel: Codable, Hashable, Sendable {
    package var generation: UInt32
    /// Absent until a founder is elected.
    package var founder: String?
    /// Whether the generation and the founder identify it. After a reset, the generation alone does.
    package var isNamedByFounder: Bool
    /// Absent unless the node has seen the cluster's certificate.
    package var caHash: String?
    /// The node ID of one of its servers.
    package var server: String?

    /// The ID that `cluster keep` accepts.
    package var history: String
    /// The number of the in-place restore that began this history; absent if the bootstrap did.
    package var restoreNumber: UInt32?
    /// The node ID of the server on which that restore ran.
    package var restorer: String?
    /// In hexadecimal digits: the start that tells it from another history of the same restore, its latest
    /// starts, and by node ID the last one of each server. 0.6.0 omits them.
    package var branch: String?
    package var starts: [String]?
    package var lastStarts: [String: String]?
    /// The node IDs of the machines that have its data.
    package var servers: [String]
    package var onlineServers: [String]
    /// Whether an online server reports a quorum.
    package var hasQuorum: Bool
    /// etcd's revision. Servers report it only while there are several histories.
    package var revision: UInt64?
    package var secondsSinceLastWrite: UInt64?

    fileprivate init(_ cluster: KnownCluster) {
        generation = cluster.id.generation
        founder = cluster.founder?.description
        isNamedByFounder = cluster.id.founder != nil
        caHash = cluster.caHash?.description
        server = cluster.server?.description
        history = cluster.name
        if cluster.mark != .original {
            restoreNumber = cluster.mark.number
            restorer = cluster.mark.restorer.description
        }
        branch = cluster.branch.map { String($0, radix: 16) }
        starts = cluster.starts.map { String($0, radix: 16) }
        lastStarts = Dictionary(
            uniqueKeysWithValues: cluster.lastStarts.map { ("\($0)", String($1, radix: 16)) })
        servers = cluster.servers.map(\.description)
        onlineServers = cluster.onlineServers.map(\.description)
        hasQuorum = cluster.hasQuorum
        revision = cluster.revision
        secondsSinceLastWrite = cluster.secondsSinceLastWrite
    }

    fileprivate var value: KnownCluster {
        let founder = founder.flatMap(parseID)
        var cluster = KnownCluster(
            id: BootstrapID(generation: generation, founder: isNamedByFounder ? founder : nil),
            founder: founder, caHash: caHash.flatMap { Bytes32(hex: $0) })
        if let restoreNumber, let restorer = restorer.flatMap(parseID) {
            cluster.mark = RestoreMark(number: restoreNumber, restorer: restorer)
        }
        cluster.branch = branch.flatMap { UInt64($0, radix: 16) }
        cluster.starts = (starts ?? []).compactMap { UInt64($0, radix: 16) }
        for (server, start) in lastStarts ?? [:] {
            if let id = parseID(server) { cluster.lastStarts[id] = UInt64(start, radix: 16) }
        }
        cluster.servers = servers.compactMap(parseID)
        cluster.onlineServers = onlineServers.compactMap(parseID)
        cluster.hasQuorum = hasQuorum
        cluster.revision = revision
        cluster.secondsSinceLastWrite = secondsSinceLastWrite
        return cluster
    }
}

private func parseID(_ text: String) -> NodeID? { Bytes32(hex: text).map { NodeID($0) } }
