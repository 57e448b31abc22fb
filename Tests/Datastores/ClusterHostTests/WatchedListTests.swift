import ClusterHost
import Testing

@Suite("Kubernetes watches")
struct WatchedListTests {
    private struct Object: Decodable { let size: Int }

    private func event(_ type: String, _ name: String, version: Int, size: String = "1") -> [UInt8]
    {
        Array(
            #"{"type":"\#(type)","object":{"metadata":{"name":"\#(name)","resourceVersion":"\#(version)"},"size":\#(size)}}"#
                .utf8) + [10]
    }

    @Test("A list follows pages, split events and bookmarks, and starts again after an error")
    func watch() throws {
        var list = WatchedList<Object>()
        let page =
            #"{"metadata":{"resourceVersion":"1","continue":"more"},"items":[{"metadata":{"name":"a"},"size":1}]}"#
        #expect(try list.read(page: Array(page.utf8)) == "more")
        #expect(try list.read(page: Array(#"{"metadata":{"resourceVersion":"1"}}"#.utf8)) == nil)
        #expect(list.objects.count == 1)
        let events = [
            event("ADDED", "b", version: 2), event("ADDED", "malformed", version: 3, size: "[]"),
            event("MODIFIED", "b", version: 4, size: "7"), event("DELETED", "a", version: 5),
        ]
        for byte in events.joined() { _ = try list.read(events: [byte]) }
        #expect(try list.read(events: event("BOOKMARK", "", version: 9)) == false)
        #expect(list.objects.mapValues(\.size) == ["/b": 7] && list.revision == 9)
        _ = try list.read(
            events: event("ERROR", "", version: 10) + event("ADDED", "c", version: 11))
        #expect(list.version == nil && list.objects.count == 1)
    }
}
