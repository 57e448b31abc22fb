import FoundationEssentials

/// A copy of a Kubernetes collection, kept current by a list and the watches that follow it.
package struct WatchedList<Object: Decodable & Sendable>: Sendable {
    private struct Metadata: Decodable {
        let name: String?
        let namespace: String?
        let resourceVersion: String?
        let `continue`: String?
    }

    /// An object that does not decode counts as absent, so that it cannot block the others.
    private struct Item: Decodable {
        struct Head: Decodable { let metadata: Metadata? }

        let metadata: Metadata?
        let object: Object?

        init(from decoder: any Decoder) throws {
            metadata = try Head(from: decoder).metadata
            object = try? Object(from: decoder)
        }

        var key: String { "\(metadata?.namespace ?? "")/\(metadata?.name ?? "")" }
    }

    private struct Page: Decodable {
        let metadata: Metadata
        let items: [Item]?
    }

    private struct Event: Decodable {
        let type: String
        let object: Item
    }

    package private(set) var objects: [String: Object] = [:]
    /// Where the next watch starts; `nil` if a new list is needed.
    package private(set) var version: String?
    /// ``version`` as a number, which grows with every write to the cluster; 0 if it is unknown.
    package var revision: UInt64 { version.flatMap { UInt64($0, radix: 10) } ?? 0 }
    private var line: [UInt8] = []

    private static var objectLimit: Int { 20_000 }

    package init() {}

    /// Adds a page of the list, and returns the token for the next one.
    package mutating func read(page bytes: [UInt8]) throws(HostFailure) -> String? {
        guard let page = try? JSONDecoder().decode(Page.self, from: Data(bytes)),
            page.metadata.resourceVersion != nil
        else { throw HostFailure("the API server returned a malformed list") }
        for item in page.items ?? [] { try store(item.object, at: item.key) }
        version = page.metadata.resourceVersion
        return page.metadata.continue.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Reads a part of a watch's response, and returns whether an object has changed.
    package mutating func read(events bytes: [UInt8]) throws(HostFailure) -> Bool {
        var hasChanged = false
        for (index, part) in bytes.split(separator: 10, omittingEmptySubsequences: false)
            .enumerated()
        {
            if index > 0, !line.isEmpty { hasChanged = try readLine() || hasChanged }
            line += part
        }
        guard line.count <= HTTPSClient.responseLimit else {
            throw HostFailure("a watch event is too large")
        }
        return hasChanged
    }

    private mutating func readLine() throws(HostFailure) -> Bool {
        defer { line = [] }
        // An error, such as 410 Gone, means that events were missed.
        guard version != nil, let event = try? JSONDecoder().decode(Event.self, from: Data(line)),
            event.type != "ERROR"
        else {
            version = nil
            return false
        }
        version = event.object.metadata?.resourceVersion
        guard event.type != "BOOKMARK" else { return false }
        try store(event.type == "DELETED" ? nil : event.object.object, at: event.object.key)
        return true
    }

    private mutating func store(_ object: Object?, at key: String) throws(HostFailure) {
        objects[key] = object
        guard objects.count <= Self.objectLimit else {
            throw HostFailure("the cluster has more than \(Self.objectLimit) objects of one kind")
        }
    }
}
