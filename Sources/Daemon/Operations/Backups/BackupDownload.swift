import JSONCoding
import HTTPAPI
import MeshBase
import Runtime

/// Returns a part of an encrypted backup as plain bytes, and none at the end of the file.
struct ReadBackupBytes: Codable, Sendable {
    static let path: String = "/v1/cluster/backups/bytes"
    static let route: Route = Route(stringLiteral: "POST \(path)")
    /// Fits the response to a call.
    static let countLimit: Int = 2_000_000

    let id: String
    let offset: Int
    let count: Int

    static func endpoint(on node: RunningNode) -> Endpoint {
        Endpoint(route) { arguments throws(APIError) in
            let request = try arguments.decodeBody(as: ReadBackupBytes.self)
            let part = try await node.readBackup(
                request.id, at: request.offset, count: min(max(request.count, 1), countLimit))
            return response(part.bytes)
        }
    }

    static func response(_ bytes: [UInt8]) -> APIResponse {
        var response = APIResponse(status: 200, body: bytes)
        response.contentType = "application/octet-stream"
        return response
    }
}

/// Reads a backup from a node, in parts that grow as far as the link allows.
package struct BackupDownload: Sendable {
    /// Returns the body of a successful response, and throws the node's error as an `APIError`.
    package typealias Send = @Sendable (APIRequest) async throws -> [UInt8]

    private enum Method: Sendable {
        case bytes(count: Int)
        /// For a node without ``ReadBackupBytes``.
        case base64
    }

    private struct Part: Sendable {
        let offset: Int
        let bytes: [UInt8]
        let next: Method
    }

    /// Below the size for which the allocator maps fresh pages.
    private static let largestPart: Int = 480_000
    /// On a link that is fast enough for the largest parts.
    private static let concurrentReads: Int = 3

    /// A part that arrives sooner is followed by a larger one. A call may take 90 s.
    private static let partTime: Duration = .seconds(2)
    /// A node without ``ReadBackupBytes`` keeps each response to another machine for 10 s, and only
    /// 16 MiB of them.
    private static let base64Pause: Duration = .milliseconds(120)

    private let id: String
    private let isRemote: Bool
    private let send: Send

    package init(of id: String, isRemote: Bool, send: @escaping Send) {
        self.id = id
        self.isRemote = isRemote
        self.send = send
    }

    /// Passes the file from `start` on to `store`, while the next parts are on their way. The caller
    /// must verify the checksum.
    package func run(from start: Int, store: ([UInt8]) async throws -> Void) async throws {
        try await withThrowingTaskGroup(of: Part.self) { reads in
            defer { reads.cancelAll() }
            var (offset, requested): (Int, [Int]) = (start, [])
            var arrived: [Int: Part] = [:]
            var last = Part(offset: start, bytes: [], next: .bytes(count: ReadBackup.partSize))
            while true {
                // A short part leaves the later requests at the wrong offsets.
                if requested.first != offset { (requested, arrived) = ([], [:]) }
                let method = last.next
                let count =
                    if case .bytes(Self.largestPart) = method { Self.concurrentReads } else { 1 }
                while requested.count < count {
                    let position = requested.last.map { $0 + Self.largestPart } ?? offset
                    requested.append(position)
                    reads.addTask { try await read(at: position, by: method) }
                }
                if !last.bytes.isEmpty { try await store(last.bytes) }
                while arrived[offset] == nil, let part = try await reads.next() {
                    arrived[part.offset] = part
                }
                guard let part = arrived.removeValue(forKey: offset), !part.bytes.isEmpty else {
                    return
                }
                try Task.checkCancellation()
                requested.removeFirst()
                offset += part.bytes.count
                last = part
            }
        }
    }

    private func read(at offset: Int, by method: Method) async throws -> Part {
        guard case .bytes(let count) = method else { return try await base64(at: offset) }
        let body = try encodeJSON(ReadBackupBytes(id: id, offset: offset, count: count))
        let start = ContinuousClock.now
        do {
            let bytes = try await send(
                APIRequest(method: "POST", target: ReadBackupBytes.path, body: body))
            let next =
                ContinuousClock.now - start < Self.partTime
                ? min(count * 2, Self.largestPart) : max(count / 2, ReadBackup.partSize)
            return Part(offset: offset, bytes: bytes, next: .bytes(count: next))
        } catch let error as APIError where error.kind != .unavailable {
            return try await base64(at: offset)
        }
    }

    private func base64(at offset: Int) async throws -> Part {
        if isRemote { try await Task.sleep(for: Self.base64Pause) }
        let response = try await send(APIRequest(ReadBackup(id: id, offset: offset)))
        guard let answer = try? decodeJSON(ReadBackup.Answer.self, from: response),
            let bytes = [UInt8](base64: answer.dataBase64)
        else { throw APIError.malformedResponse }
        return Part(offset: offset, bytes: bytes, next: .base64)
    }
}
