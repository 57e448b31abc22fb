import HTTPAPI
import Ledger
import MeshBase
import MeshNode

/// Writes this node's entry under a bucket and a key; it is durable when the answer comes.
package struct PutEntry: NodeOperation {
    package static let route: Route = "PUT /v1/ledger/BUCKET/KEY"

    let bucket: String
    let key: String
    let value: [UInt8]

    /// Text, or bytes in standard base64.
    private struct Body: Codable {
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
                .invalid, "the body carries no value",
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
                .unavailable, "the entry was overtaken by its withdrawal", fix: "write it again")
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

/// Users write into users' buckets.
func checkUsersMayWrite(into bucket: String) throws(ControlFailure) {
    switch BucketPolicy.of(bucket).writer {
    case .user: return
    case .node:
        throw ControlFailure(
            .refused, "the bucket \(bucket) is the node's own",
            fix: "choose another bucket; `ledger get \(bucket)` shows what nodes wrote")
    case .root:
        throw ControlFailure(
            .refused, "only the mesh's root key writes into the bucket \(bucket)",
            fix: "use `edgevpn-swift withdraw --admin-key FILE`")
    }
}

extension ControlFailure {
    /// Why an entry was not written or withdrawn.
    init(_ problem: LedgerProblem) {
        self =
            switch problem {
            case .bucket:
                ControlFailure(
                    .invalid, "a bucket's name has 1 to 32 bytes and no control characters",
                    fix: "choose another name")
            case .key:
                ControlFailure(
                    .invalid, "a key has 1 to 128 bytes and no control characters",
                    fix: "choose another key")
            case .value:
                ControlFailure(.invalid, "a value has at most 4,096 bytes", fix: "write less")
            case .policy:
                ControlFailure(
                    .invalid, "the value is larger than its bucket allows",
                    fix: "docs/development/protocols/ledger.md has the sizes; write less")
            case .ownerFull:
                ControlFailure(
                    .unavailable, "this node has 64 entries or 64 KiB already",
                    fix: "withdraw some")
            case .ledgerFull:
                ControlFailure(.unavailable, "the ledger is full", fix: "withdraw entries")
            case .certificate, .versionsExhausted:
                ControlFailure(.unavailable, "this node cannot write any more", fix: "see its log")
            }
    }
}
