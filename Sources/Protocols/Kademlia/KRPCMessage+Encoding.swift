import MeshBase
import NetAddress

extension KRPCMessage {
    package var encoded: [UInt8] {
        var pairs: [(String, Bencode?)] = [
            ("t", .bytes(transaction)), ("v", version.map { .bytes($0) }),
            ("ip", observed.map { .bytes($0.compact) }),
            ("ro", isReadOnly ? .integer(1) : nil),
        ]
        switch body {
        case .query(let query):
            pairs += [("y", .text("q")), ("q", .text(query.name)), ("a", query.arguments)]
        case .response(let response):
            pairs += [("y", .text("r")), ("r", response.fields)]
        case .failure(let failure):
            pairs += [
                ("y", .text("e")), ("e", .list([.integer(failure.code), .text(failure.text)])),
            ]
        }
        return Bencode.dictionary(pairs).encoded
    }
}

extension KRPCQuery {
    fileprivate var name: String {
        switch method {
        case .ping: "ping"
        case .findNode, .unknown: "find_node"
        case .getPeers: "get_peers"
        case .announcePeer: "announce_peer"
        case .get: "get"
        case .put: "put"
        }
    }

    fileprivate var arguments: Bencode {
        var pairs: [(String, Bencode?)] = [("id", .bytes(sender.bytes))]
        if let want { pairs.append(("want", .list(want.map { .text($0.wantName) }))) }
        switch method {
        case .ping: break
        case .findNode(let target), .unknown(let target):
            pairs.append(("target", .bytes(target.bytes)))
        case .getPeers(let infoHash):
            pairs.append(("info_hash", .bytes(infoHash.bytes)))
        case .announcePeer(let infoHash, let port, let isImplied, let token):
            pairs += [
                ("info_hash", .bytes(infoHash.bytes)), ("port", .integer(Int64(port))),
                ("implied_port", isImplied ? .integer(1) : nil), ("token", .bytes(token)),
            ]
        case .get(let target, let sequence):
            pairs += [("target", .bytes(target.bytes)), ("seq", sequence.map { .integer($0) })]
        case .put(let stored, let comparing, let token):
            // BEP 44 has no target here, but the mainline crate drops a put without one.
            pairs += [("token", .bytes(token)), ("target", .bytes(stored.target.bytes))]
            pairs.append(("v", try? Bencode(decoding: stored.value)))
            if case .mutable(let item) = stored {
                pairs += [
                    ("k", .bytes(item.key.bytes.bytes)), ("seq", .integer(item.sequence)),
                    ("sig", .bytes(item.signature)), ("cas", comparing.map { .integer($0) }),
                    ("salt", item.salt.isEmpty ? nil : .bytes(item.salt)),
                ]
            }
        }
        return .dictionary(pairs)
    }
}

extension KRPCResponse {
    fileprivate var fields: Bencode {
        func list(_ family: IPFamily) -> Bencode? {
            let found = nodes.filter { $0.address.family == family }
            return found.isEmpty ? nil : .bytes(found.flatMap(\.compact))
        }
        return .dictionary([
            ("id", .bytes(sender.bytes)), ("nodes", list(.ipv4)), ("nodes6", list(.ipv6)),
            ("token", token.map { .bytes($0) }),
            ("values", peers.isEmpty ? nil : .list(peers.map { .bytes($0.compact) })),
            ("v", value.flatMap { try? Bencode(decoding: $0) }),
            ("k", key.map { .bytes($0.bytes.bytes) }), ("sig", signature.map { .bytes($0) }),
            ("seq", sequence.map { .integer($0) }),
        ])
    }
}

// MARK: - Decoding

/// The reason that a datagram could not be decoded.
package enum KRPCDecodingError: Error, Hashable, Sendable {
    /// Not a KRPC message. It gets no response.
    case notKRPC
    /// An invalid query with a transaction ID. It may get an error response.
    case refused(transaction: [UInt8], KRPCFailure)
}

extension KRPCMessage {
    /// Larger datagrams are dropped. BEP 32 limits sending to 1,024 bytes but allows receiving
    /// more.
    package static let sizeLimit = 2_040
    /// Clients normally send 2 to 8 bytes; one was seen with 40.
    static let transactionLimit = 64
    /// Clients send 4 to 20 bytes. A write with the longest token still fits in one packet.
    static let tokenLimit = 256
    static let errorTextLimit = 512
    static let peerLimit = 128

    /// Accepts whatever libtorrent accepts, because that is what other clients are tested against.
    /// Only a stored value (BEP 44) must be canonical.
    package init(decoding datagram: [UInt8]) throws(KRPCDecodingError) {
        guard datagram.count <= Self.sizeLimit, let root = try? Bencode(tolerating: datagram),
            let transaction = root["t"]?.bytesValue, transaction.count <= Self.transactionLimit,
            let kind = root["y"]?.bytesValue
        else { throw .notKRPC }
        self.transaction = transaction
        version = root["v"]?.bytesValue.flatMap { $0.count <= 16 ? $0 : nil }
        observed = root["ip"]?.bytesValue.flatMap { SocketAddress(compact: $0) }
        isReadOnly = root["ro"]?.integerValue.map { $0 != 0 } ?? false
        switch kind {
        case [UInt8(ascii: "q")]:
            do throws(KRPCFailure) {
                body = .query(try KRPCQuery(root))
            } catch {
                throw .refused(transaction: transaction, error)
            }
        case [UInt8(ascii: "r")]:
            guard let response = root["r"].flatMap({ KRPCResponse($0) }) else { throw .notKRPC }
            body = .response(response)
        case [UInt8(ascii: "e")]:
            body = .failure(KRPCFailure(root["e"]))
        default:
            throw .notKRPC
        }
    }
}

extension KRPCFailure {
    /// Some clients send only a code or only a text. The query has failed in any case.
    fileprivate init(_ error: Bencode?) {
        let parts = error.map { $0.listValue ?? [$0] } ?? []
        let text = parts.compactMap(\.bytesValue).first ?? []
        self.init(
            code: parts.first?.integerValue ?? 201,
            text: text.count <= KRPCMessage.errorTextLimit
                ? String(decoding: text, as: UTF8.self) : "")
    }
}

extension KRPCQuery {
    fileprivate init(_ root: Bencode) throws(KRPCFailure) {
        guard let name = root["q"]?.bytesValue, let arguments = root["a"],
            let sender = arguments.identifier("id")
        else { throw .malformed }
        self.sender = sender
        want = arguments["want"]?.listValue?.compactMap { entry in
            IPFamily.allCases.first { entry.bytesValue == Array($0.wantName.utf8) }
        }
        let token = arguments["token"]?.bytesValue ?? []
        guard token.count <= KRPCMessage.tokenLimit else { throw .badToken }
        switch String(decoding: name, as: UTF8.self) {
        case "ping":
            method = .ping
        case "find_node":
            guard let target = arguments.identifier("target") else { throw .malformed }
            method = .findNode(target: target)
        case "get_peers":
            guard let infoHash = arguments.identifier("info_hash") else { throw .malformed }
            method = .getPeers(infoHash: infoHash)
        case "announce_peer":
            guard let infoHash = arguments.identifier("info_hash") else { throw .malformed }
            let isImplied = arguments["implied_port"]?.integerValue.map { $0 != 0 } ?? false
            let port = arguments["port"]?.integerValue.flatMap { UInt16(exactly: $0) } ?? 0
            guard isImplied || port != 0 else { throw .malformed }
            method = .announcePeer(
                infoHash: infoHash, port: port, isImplied: isImplied, token: token)
        case "get":
            guard let target = arguments.identifier("target") else { throw .malformed }
            method = .get(target: target, sequence: arguments["seq"]?.integerValue)
        case "put":
            let value = try StoredValue(arguments)
            method = .put(value, comparing: arguments["cas"]?.integerValue, token: token)
        default:
            guard let target = arguments.identifier("target") ?? arguments.identifier("info_hash")
            else { throw .unknownMethod }
            method = .unknown(target: target)
        }
    }
}

extension StoredValue {
    /// Parses the arguments of a `put` and runs the stateless checks.
    fileprivate init(_ arguments: Bencode) throws(KRPCFailure) {
        guard let value = arguments.canonicalEncoding(of: "v") else { throw .malformed }
        guard value.count <= MutableItem.valueLimit else { throw .tooBig }
        guard let keyBytes = arguments["k"]?.bytesValue else {
            self = .immutable(value)
            return
        }
        guard let key = Bytes32(keyBytes), let sequence = arguments["seq"]?.integerValue,
            sequence >= 0, let signature = arguments["sig"]?.bytesValue
        else { throw .malformed }
        let salt = arguments["salt"]?.bytesValue ?? []
        guard salt.count <= MutableItem.saltLimit else { throw .saltTooBig }
        guard signature.count == 64 else { throw .badSignature }
        self = .mutable(
            MutableItem(
                key: NodeID(key), salt: salt, sequence: sequence, value: value,
                signature: signature))
    }
}

extension KRPCResponse {
    fileprivate init?(_ fields: Bencode) {
        guard let sender = fields.identifier("id") else { return nil }
        self.init(sender: sender)
        for (key, family) in [("nodes", IPFamily.ipv4), ("nodes6", .ipv6)] {
            nodes += NodeContact.list(fields[key]?.bytesValue ?? [], family: family)
        }
        token = fields["token"]?.bytesValue.flatMap {
            $0.count <= KRPCMessage.tokenLimit ? $0 : nil
        }
        peers = Self.compactPeers(fields["values"]?.listValue ?? []).prefix(KRPCMessage.peerLimit)
            .compactMap { SocketAddress(compact: $0) }.filter(\.isUsable)
        if let encoded = fields.canonicalEncoding(of: "v"), encoded.count <= MutableItem.valueLimit
        {
            value = encoded
        }
        key = fields["k"]?.bytesValue.flatMap { Bytes32($0) }.map { NodeID($0) }
        signature = fields["sig"]?.bytesValue.flatMap { $0.count == 64 ? $0 : nil }
        sequence = fields["seq"]?.integerValue
    }

    /// The original Mainline client joins all IPv4 peers in one string. 18 bytes are an IPv6 peer.
    private static func compactPeers(_ values: [Bencode]) -> [ArraySlice<UInt8>] {
        let strings = values.compactMap(\.bytesValue)
        guard strings.count == 1, let joined = strings.first, joined.count != 18 else {
            return strings.map { $0[...] }
        }
        return stride(from: 6, through: joined.count, by: 6).map { joined[$0 - 6..<$0] }
    }
}

extension Bencode {
    fileprivate func identifier(_ key: String) -> KademliaID? {
        self[key]?.bytesValue.flatMap { KademliaID($0) }
    }
}
