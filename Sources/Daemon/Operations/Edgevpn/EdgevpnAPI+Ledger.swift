import JSONCoding
import DNS
import HTTPAPI
import Ledger
import MeshBase
import MeshNode
import Runtime

/// edgevpn's ledger has one value per key, which is a string that contains JSON. This ledger has one
/// value per key and owner. Every node shows that of the owner with the lowest ID, and rejects a
/// write to a key that it would not own afterward.
extension EdgevpnAPI {
    package struct ShowLedger: NodeOperation {
        package static let route: Route = "GET /api/ledger"
        package static let returnsData: Bool = true

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [String: [String: String]] {
            await node.edgevpnBuckets(only: nil)
        }
    }

    package struct ShowBucket: NodeOperation {
        package static let route: Route = "GET /api/ledger/BUCKET"
        package static let returnsData: Bool = true

        private let bucket: String

        package init(_ arguments: Arguments) { bucket = arguments.path[0] }

        package func perform(on node: RunningNode) async -> [String: String]? {
            await node.edgevpnBuckets(only: bucket)[bucket]
        }
    }

    package struct ShowValue: NodeOperation {
        package static let route: Route = "GET /api/ledger/BUCKET/KEY"
        package static let returnsData: Bool = true

        private let path: [String]

        package init(_ arguments: Arguments) { path = arguments.path }

        package func perform(on node: RunningNode) async -> String {
            await node.edgevpnBuckets(only: path[0])[path[0]]?[path[1]] ?? ""
        }
    }

    package struct PutValue: NodeOperation {
        package static let route: Route = "PUT /api/ledger/BUCKET/KEY/VALUE"

        private let path: [String]

        package init(_ arguments: Arguments) { path = arguments.path }

        package func perform(on node: RunningNode) async throws(APIError) -> Announcement {
            guard path[0] != "dns" else {
                throw APIError(
                    .refused, "the bucket dns holds DNS records", fix: "send POST /api/dns instead")
            }
            return try await node.putSoleValue(Array(path[2].utf8), bucket: path[0], key: path[1])
        }
    }

    /// Deletes this node's entries for a key, or for all keys of a bucket.
    package struct DeleteValues: NodeOperation {
        package static let route: Route = "DELETE /api/ledger/BUCKET[/KEY]"

        private let path: [String]

        package init(_ arguments: Arguments) { path = arguments.path }

        package func perform(on node: RunningNode) async throws(APIError) -> Announcement {
            let bucket = path[0]
            try requireUserWritable(into: bucket)
            let id = await node.runtime.status().id
            let entries = await node.runtime.ledgerEntries(bucket: bucket).filter { entry in
                guard let key = path.dropFirst().first else { return true }
                guard bucket == "dns" else { return entry.key == key }
                return [key, relativePattern(key, zone: node.zone)]
                    .contains(regex(ofKey: entry.key))
            }
            let own = Set(entries.filter { $0.owner == id }.map(\.key))
            if let foreign = entries.first(where: { !own.contains($0.key) }) {
                throw await node.ownershipError(foreign)
            }
            for key in own.sorted() {
                _ = try await DeleteEntry(bucket: bucket, key: key).perform(on: node)
            }
            return Announcement()
        }
    }
}

extension RunningNode {
    /// Returns the buckets that are not empty, without the node's binary records.
    fileprivate func edgevpnBuckets(only bucket: String?) async -> [String: [String: String]] {
        var result: [String: [String: String]] = [:]
        func add(_ value: some Encodable, _ bucket: String, _ key: String) {
            guard result[bucket]?[key] == nil, let json = try? encodeJSON(value) else { return }
            result[bucket, default: [:]][key] = String(decoding: json, as: UTF8.self)
        }
        // Sorted by owner.
        for entry in await runtime.entries(at: bucket.map { [$0] } ?? [])
        where entry.bucket != "dns" && BucketPolicy.of(entry.bucket).writer == .user {
            add(entry.value ?? entry.valueBase64, entry.bucket, entry.key)
        }
        if bucket == nil || bucket == "machines" {
            for machine in await edgevpnMachines() where !machine.address.isEmpty {
                add(machine, "machines", machine.address)
            }
        }
        if bucket == nil || bucket == "dns" {
            for (regex, records) in await edgevpnNames(typeName: { "\($0.rawValue)" }) {
                add(records, "dns", regex)
            }
        }
        return result
    }

    /// Writes a value, unless the key belongs to another node that has a different value.
    func putSoleValue(
        _ value: [UInt8], bucket: String, key: String
    ) async throws(APIError) -> EdgevpnAPI.Announcement {
        try requireUserWritable(into: bucket)
        let shown = await runtime.ledgerEntries(bucket: bucket).first { $0.key == key }
        if let shown, await shown.owner != runtime.status().id {
            guard shown.value == value else { throw await ownershipError(shown) }
        } else {
            _ = try await PutEntry(bucket: bucket, key: key, value: value).perform(on: self)
        }
        return EdgevpnAPI.Announcement()
    }

    fileprivate func ownershipError(_ entry: LedgerEntry) async -> APIError {
        let owner = await runtime.status().names[entry.owner] ?? entry.owner.short
        return APIError(
            .refused, "\(entry.bucket)/\(entry.key) belongs to \(owner)",
            fix: "change or delete it on \(owner), or use a separate key for each node")
    }
}
