import DNS
import HTTPAPI
import MeshNode

/// Lists the records that members publish in the zone, by name, then by author.
package struct ListRecords: NodeOperation {
    package static let route: Route = "GET /v1/names/records"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [NameRecordModel] {
        await node.models(of: node.runtime.read(\.records.nameRecords))
    }
}

/// A record that a member publishes in the mesh's zone.
package struct NameRecordModel: Codable, Hashable, Sendable {
    /// Relative to the zone, `@` for the zone itself, or a pattern between slashes.
    package var name: String
    package var type: String
    /// In presentation format, names with their final dot.
    package var data: String
    /// Seconds.
    package var ttl: UInt32
    /// The node ID of the owner, which alone can change or delete the record.
    package var owner: String
    /// Whether the record is currently served.
    package var served: Bool
    /// Present if the record is not served because the name belongs to the cluster.
    package var shadowedBy: String?
    /// Why members may be unable to reach the record's address, and how to fix it.
    package var warning: String?

    init(_ record: NameRecord) {
        name = record.name
        type = "\(record.record.data.type)"
        data = record.record.data.text
        ttl = record.record.ttl
        owner = "\(record.author)"
        served = record.isServed
        shadowedBy = record.shadowedBy
    }
}

extension RunningNode {
    /// Returns the records, with warnings about their addresses.
    func models(of records: [NameRecord]) async -> [NameRecordModel] {
        let doubts = await runtime.doubts(about: records)
        return zip(records, doubts).map { record, doubt in
            var model = NameRecordModel(record)
            let shadow = record.shadowedBy.map {
                "\(record.name) belongs to \($0), so the record is not served: delete the record"
            }
            model.warning =
                shadow ?? doubt.map { "\(model.name) is \(model.data), and \($0.words)" }
            return model
        }
    }
}

extension AddressWarning {
    fileprivate var words: String {
        switch self {
        case .local:
            "that address refers to a different machine for each client: publish a "
                + "mesh address instead"
        case .notOffered:
            "no node advertises a subnet that contains it: add the subnet to the route option of "
                + "a node in that subnet, and to accept-routes on the others"
        }
    }
}

extension APIError {
    /// Creates the API error for a failure to publish or delete a record.
    init(_ problem: NameProblem, zone: String) {
        self =
            switch problem {
            case .owner(let text):
                APIError(
                    .invalid, "\(text.prefix(100)) is neither a name in \(zone) nor a pattern",
                    fix: "use a name in \(zone), @, *.NAME or /PATTERN/")
            case .record(let problem): APIError(.invalid, problem.message, fix: problem.fix)
            case .ttl:
                APIError(
                    .invalid, "the TTL must be at most 86,400 seconds", fix: "use a smaller TTL")
            case .hostName(let name):
                APIError(
                    .invalid, "\(name) is the name of another machine or of the control plane",
                    fix: "choose another name, or publish it on that machine")
            case .reserved(let name, let owner):
                APIError(
                    .invalid,
                    "\(name) belongs to \(owner), and the cluster's names take precedence",
                    fix: "choose another name, or remove the name from the cluster first")
            case .alias(let name):
                APIError(
                    .invalid,
                    "a CNAME record cannot be combined with other records for \(name)",
                    fix: "delete the existing records first, or choose another name")
            case .full:
                APIError(
                    .invalid,
                    "a node can publish at most \(PublishedName.maximumRecords) records for "
                        + "one name",
                    fix: "delete some records, or use another name")
            case .missing:
                APIError(
                    .notFound, "this node has not published a matching record",
                    fix: "run `edgevpn-swift dns list` to see each record's owner; only the owner "
                        + "can delete a record")
            case .ledger(let problem): APIError(problem)
            }
    }
}
