import DNS
import HTTPAPI
import MeshNode
import Runtime

extension EdgevpnAPI {
    package struct ListDNS: NodeOperation {
        package static let route: Route = "GET /api/dns"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [DNSEntry] {
            await node.edgevpnNames { "\($0)" }.map { DNSEntry(regex: $0.key, records: $0.value) }
                .sorted { $0.regex < $1.regex }
        }
    }

    /// Replaces this node's records for a pattern in one write.
    package struct AnnounceDNS: NodeOperation {
        package static let route: Route = "POST /api/dns"

        private let entry: DNSEntry

        /// edgevpn ignores the case of field names.
        private struct LowercaseEntry: Decodable {
            var regex: String
            var records: [String: String]
        }

        package init(_ arguments: Arguments) throws(APIError) {
            if let body = try? arguments.decodeBody(as: LowercaseEntry.self) {
                entry = DNSEntry(regex: body.regex, records: body.records)
            } else {
                entry = try arguments.decodeBody(as: DNSEntry.self)
            }
        }

        package func perform(on node: RunningNode) async throws(APIError) -> Announcement {
            let key = "/\(relativePattern(entry.regex, zone: node.zone))/"
            guard let zone = DNSName(node.zone), let owner = PublishedName.owner(key, zone: zone)
            else {
                throw APIError(
                    .invalid, "Regex is not a supported regular expression",
                    fix: "use a short pattern for a name in \(node.zone), such as web-[0-9]+")
            }
            var records: [PublishedRecord] = []
            for (name, text) in entry.records.sorted(by: { $0.key < $1.key }) {
                do throws(RecordSyntaxError) {
                    guard let type = RecordType(name) else { throw .type(name) }
                    records.append(PublishedRecord(try RecordData(type, text: text, zone: zone)))
                } catch {
                    throw APIError(.record(error), zone: node.zone)
                }
            }
            guard !records.isEmpty else {
                throw APIError(
                    .invalid, "Records is empty", fix: #"send a record, such as {"A": "10.1.0.7"}"#)
            }
            guard records.count == 1 || !records.contains(where: { $0.data.type == .cname }) else {
                throw APIError(.alias(key), zone: node.zone)
            }
            return try await node.putSoleValue(
                PublishedName(owner: owner, records: records).value, bucket: "dns", key: key)
        }
    }

    package struct DNSEntry: Codable, Hashable, Sendable {
        var regex: String
        /// The data by record type.
        var records: [String: String]

        enum CodingKeys: String, CodingKey {
            case regex = "Regex"
            case records = "Records"
        }
    }

    /// edgevpn matches patterns against fully qualified names, and this node against names relative
    /// to its zone. Removes an ending that could therefore never match.
    static func relativePattern(_ regex: String, zone: String) -> String {
        let anchor = regex.hasSuffix("$") ? "$" : ""
        var pattern = regex.dropLast(anchor.count)
        for ending in ["\\.", "\\." + zone.replacing(".", with: "\\."), "." + zone]
        where pattern.hasSuffix(ending) {
            pattern = pattern.dropLast(ending.count)
        }
        return pattern + anchor
    }

    /// Returns the regular expression for a key of the bucket `dns`.
    static func regex(ofKey key: String) -> String {
        if key.hasPrefix("/"), key.hasSuffix("/") { return String(key.dropFirst().dropLast()) }
        return key.replacing(".", with: "\\.").replacing("*", with: ".+")
    }
}

extension RunningNode {
    /// Returns the first record of each type, by regular expression.
    func edgevpnNames(typeName: (RecordType) -> String) async -> [String: [String: String]] {
        var result: [String: [String: String]] = [:]
        for record in await runtime.read(\.records.nameRecords) {
            let data = record.record.data
            result[EdgevpnAPI.regex(ofKey: record.name), default: [:]]
                .merge([typeName(data.type): data.text]) { first, _ in first }
        }
        return result
    }
}
