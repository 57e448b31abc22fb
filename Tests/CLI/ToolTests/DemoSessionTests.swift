import Demo
import ProcessSupport
import Testing

@Suite struct DemoSessionTests {
    @Test("The demo accepts 1 to 32 nodes, and a datastore in any case", arguments: [1, 32])
    func validOptions(nodes: Int) {
        #expect(throws: Never.self) { try DemoSession(nodes: nodes, cluster: "ETCD") }
        #expect(throws: Never.self) { try DemoSession(nodes: nodes, cluster: "none") }
    }

    @Test("The demo reports all invalid options together", arguments: [0, 33])
    func invalidOptions(nodes: Int) throws {
        let failure = try #require(throws: CommandFailure.self) {
            try DemoSession(nodes: nodes, cluster: "k3s")
        }
        #expect(failure.code == .invalidUsage)
        #expect(failure.description.contains("\(nodes) is not between 1 and 32"))
        #expect(failure.description.contains("the demo does not support k3s"))
    }
}
