import ClusterHost
import ClusterModel
import NetAddress
import Prerequisites
import Testing

@Suite("Program driver", .needsDatastorePrograms)
struct ProgramDriverTests {
    @Test("A node with an IPv6 address is listed without an IPv4 address")
    func ipv6NodeIsListedWithoutIPv4() throws {
        let list = "1f a 10.0.0.1 server voter ready\n20 b fd07::2 agent - down\n"
        let nodes = try #require(ProgramDriver.nodes(inList: list))
        #expect(nodes.map(\.id) == [0x1F, 0x20])
        #expect(nodes.map(\.ipv4) == [IPAddress("10.0.0.1"), nil])
    }

    @Test(
        "One malformed line invalidates the node list",
        arguments: [
            "1 a 10.0.0.1 server voter", "1 a ten server voter ready",
            "-1 a 10.0.0.1 agent - ready",
            "10000000000000000 a 10.0.0.1 agent - ready", "1 a 10.0.0.1 agent - ready now",
        ])
    func malformedLineInvalidatesNodeList(line: String) {
        #expect(ProgramDriver.nodes(inList: "2 b 10.0.0.2 agent - ready\n" + line) == nil)
    }
}
