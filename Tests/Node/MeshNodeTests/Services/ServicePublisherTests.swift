import MeshNode
import NetAddress
import Testing

@Suite("Ordering the servers' lists of Services")
struct ServicePublisherTests {
    private var shard: ServiceShard?

    /// A server that lists the objects now.
    private func server(at revision: UInt64) -> ServicePublisher {
        var publisher = ServicePublisher(before: shard.map { ["key": $0] } ?? [:])
        publisher.revision = revision
        return publisher
    }

    /// Returns the content that is published afterward.
    private mutating func publish(_ content: UInt8, by server: inout ServicePublisher) throws
        -> UInt8?
    {
        let stored = server.shard("key", content: [content], newest: shard)
        shard = try stored.map { try ServiceShard(decoding: $0.encoded) }
        return shard?.content.first
    }

    @Test("A server whose API hangs does not replace a newer list")
    mutating func hangingServer() throws {
        var (hanging, healthy) = (server(at: 10), server(at: 10))
        #expect(try publish(1, by: &hanging) == 1)
        healthy.revision = 11
        #expect(try publish(2, by: &healthy) == 2)
        #expect(try publish(1, by: &hanging) == 2)
        hanging.revision = 12
        #expect(try publish(3, by: &hanging) == 3)
    }

    @Test("After a restore, a new list replaces one with a higher revision, and stays")
    mutating func restore() throws {
        var before = server(at: 900)
        #expect(try publish(1, by: &before) == 1)
        var after = server(at: 50)
        #expect(try publish(2, by: &after) == 2)
        #expect(try publish(1, by: &before) == 2)
        var other = server(at: 51)
        #expect(try publish(3, by: &other) == 3)
        after.revision = 52
        #expect(try publish(4, by: &after) == 4)
    }

    @Test("A list of 0.3.0 is replaced, and the items stay readable behind the revision")
    mutating func olderRelease() throws {
        var service = MeshService(kind: .balanced, namespace: "n", name: "a")
        service.aliases = ["a", MeshService.wildcard]
        service.ports = [.init(name: "dns", isUDP: true, number: 53, nodePort: 30_053)]
        (service.exposure, service.otherAddresses) = (.otherBalancer, [.v4(1)])
        var publisher = server(at: 5)
        let old = try ServiceShard(decoding: [0, 0, 0, 0, 0, 0, 0, 7])
        let stored = publisher.shard("key", content: service.encoded, newest: old)
        let new = try #require(stored)
        #expect(new.encoded.starts(with: [0, 0, 0, 0, 0, 0, 0, 8]))
        #expect(MeshService.list(decoding: Array(new.encoded.dropFirst(8))) == [service])
    }
}
