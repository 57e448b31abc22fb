import HTTPAPI
import Ledger
import MeshBase
import MeshNode

/// Writes this node's entry for a bucket and key, and persists it before responding.
package struct PutEntry: NodeOperation {
    package static let route: Route = "PUT /v1/ledger/BUCKET/KEY"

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

    package init(_ arguments: Arguments) throws(ControlFailure) {
        let body = try arguments.decodeBody(as: Body.self)
        let value: [UInt8]? =
            switch (body.value, body.valueBase64) {
            case (let text?, nil): Array(text.utf8)
            case (nil, let text?): decodeBase64(text)
            default: nil
            }
        guard let value else {
            throw ControlFailure(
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

    package func perform(on node: RunningNode) async throws(ControlFailure) -> LedgerEntryModel {
        try checkUsersMayWrite(into: bucket)
        let (bucket, key, value) = (bucket, key, value)
        try await node.write { state, now, actions throws(LedgerProblem) in
            try state.put(bucket: bucket, key: key, value: value, at: now, into: &actions)
        } refusing: {
            ControlFailure($0)
        }
        guard let entry = await node.ownEntry(bucket, key) else {
            throw ControlFailure(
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
func checkUsersMayWrite(into bucket: String) throws(ControlFailure) {
    switch BucketPolicy.of(bucket).writer {
    case .user: return
    case .node:
        throw ControlFailure(
            .refused, "the bucket \(bucket) is reserved for the node",
            fix: "choose another bucket; you can read this one with `edgevpn-swift ledger "
                + "get \(bucket)`")
    case .root:
        throw ControlFailure(
            .refused, "writing to the bucket \(bucket) requires the admin key",
            fix: "use `edgevpn-swift revoke --admin-key FILE`")
    }
}

extension ControlFailure {
    /// Creates the API error for a failure to write or delete an entry.
    init(_ problem: LedgerProblem) {
        self =
            switch problem {
            case .bucket:
                ControlFailure(
                    .invalid, "a bucket name must be 1 to 32 bytes without control characters",
                    fix: "choose another name")
            case .key:
                ControlFailure(
                    .invalid, "a key must be 1 to 128 bytes without control characters",
                    fix: "choose another key")
            case .value:
                ControlFailure(
                    .invalid, "a value must be at most 4,096 bytes", fix: "use a smaller value")
            case .policy:
                ControlFailure(
                    .invalid, "the value is larger than its bucket allows",
                    fix: "use a smaller value: egress and healthcheck allow 256 bytes; routes, "
                        + "users, services and files allow 1,024")
            case .ownerFull:
                ControlFailure(
                    .unavailable, "this node has reached its limit of 64 entries or 64 KiB",
                    fix: "delete some of its entries")
            case .ledgerFull:
                ControlFailure(.unavailable, "the ledger is full", fix: "delete some entries")
            case .certificate, .versionsExhausted:
                ControlFailure(
                    .unavailable, "this node can no longer write to the ledger",
                    fix: "check the node's log")
            }
    }
}
