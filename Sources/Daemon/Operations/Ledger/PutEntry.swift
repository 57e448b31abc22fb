import JSONCoding
import HTTPAPI
import Ledger
import MeshBase
import MeshNode

/// Writes this node's entry for a bucket and key, and persists it before responding.
package struct PutEntry: NodeOperation {
    package static let route: Route = "PUT /v1/ledger/BUCKET/KEY"
    package static let returnsData: Bool = true

    let bucket: String
    let key: String
    let value: [UInt8]

    /// Text, or bytes in standard base64.
    package struct Body: Codable {
        var value: String?
        var valueBase64: String?
    }

    package init(bucket: String, key: String, value: [UInt8]) {
        self.bucket = bucket
        self.key = key
        self.value = value
    }

    package init(_ arguments: Arguments) throws(APIError) {
        let body = try arguments.decodeBody(as: Body.self)
        let value: [UInt8]? =
            switch (body.value, body.valueBase64) {
            case (let text?, nil): Array(text.utf8)
            case (nil, let text?): [UInt8](base64: text)
            default: nil
            }
        guard let value else {
            throw APIError(
                .invalid, "the request body has no valid value",
                fix: "send exactly one of value (text) and valueBase64 (standard base64)")
        }
        self.init(bucket: arguments.path[0], key: arguments.path[1], value: value)
    }

    package var arguments: Arguments {
        get throws {
            let text = String(validating: value, as: UTF8.self)
            let body = Body(value: text, valueBase64: text == nil ? value.base64 : nil)
            return Arguments(path: [bucket, key], body: try encodeJSON(body))
        }
    }

    package func perform(on node: RunningNode) async throws(APIError) -> LedgerEntryModel {
        try requireUserWritable(into: bucket)
        try await node.write { state throws(LedgerWriteError) in
            try state.records.put(bucket: bucket, key: key, value: value, &state.context)
        } refusing: {
            APIError($0)
        }
        guard let entry = await node.ownEntry(bucket, key) else {
            throw APIError(
                .unavailable, "the entry was deleted while it was being written",
                fix: "write it again")
        }
        return LedgerEntryModel(entry)
    }
}

extension RunningNode {
    func ownEntry(_ bucket: String, _ key: String) async -> LedgerEntry? {
        let id = await runtime.status().id
        return await runtime.ledgerEntries(bucket: bucket).first { $0.key == key && $0.owner == id }
    }
}

/// Throws unless users may write to `bucket`.
func requireUserWritable(into bucket: String) throws(APIError) {
    switch BucketPolicy.of(bucket).writer {
    case .user: return
    case .node:
        throw APIError(
            .refused, "the bucket \(bucket) is reserved for the node",
            fix: "choose another bucket; you can read this one with `edgevpn-swift ledger "
                + "get \(bucket)`")
    case .root:
        throw APIError(
            .refused, "writing to the bucket \(bucket) requires the admin key",
            fix: "use `edgevpn-swift revoke MACHINE`")
    }
}

extension APIError {
    /// Creates the API error for a failure to write or delete an entry.
    init(_ problem: LedgerWriteError) {
        self =
            switch problem {
            case .bucket:
                APIError(
                    .invalid, "a bucket name must be 1 to 32 bytes without control characters",
                    fix: "choose another name")
            case .key:
                APIError(
                    .invalid, "a key must be 1 to 128 bytes without control characters",
                    fix: "choose another key")
            case .value:
                APIError(
                    .invalid, "a value must be at most 4,096 bytes", fix: "use a smaller value")
            case .policy:
                APIError(
                    .invalid, "the value is larger than its bucket allows",
                    fix: "use a smaller value: egress and healthcheck allow 256 bytes; routes, "
                        + "users, services and files allow 1,024")
            case .ownerFull:
                APIError(
                    .unavailable,
                    "this machine has reached its limit of 64 entries or 64 KiB, of which users get "
                        + "\(LedgerShare.entries) entries or \(LedgerShare.bytes / 1_024) KiB if it can join a cluster",
                    fix: "delete some of its ledger entries, DNS records or guests")
            case .ledgerFull:
                APIError(.unavailable, "the ledger is full", fix: "delete some entries")
            case .certificate, .versionsExhausted:
                APIError(
                    .unavailable, "this node can no longer write to the ledger",
                    fix: "check the node's log")
            }
    }
}
