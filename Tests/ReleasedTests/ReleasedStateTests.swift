import Bootstrap
import Cryptography
import Foundation
import Ledger
import MeshBase
import MeshNode
import NetAddress
import Runtime
import Storage
import Testing
import WireGuard

/// The state of a stopped machine that bootstrapped etcd with release 5bc42f9. Released/state.txt
/// has one line per file: the name, the size, and each nonzero range as an offset and base64. The
/// keys are used nowhere else.
@Suite("State compatibility with release 5bc42f9")
struct ReleasedStateTests {
    private static let machine =
        "a4f6e6529bf69cf639593cf4064f3ffe8817b483342e00cae8aec8f42913d8ab"
    private static let neighbour =
        "950707359e3b2216bdce805c0a6167be8613f69e6c11e686a31c110d7aad89ab"

    /// Writes the files to a temporary directory and calls `body` with it.
    private func withState(_ body: (URL) throws -> Void) throws {
        let url = FileManager.default.temporaryDirectory
            .appendingPathComponent("released-state-\(UUID().uuidString.prefix(8))")
        defer { try? FileManager.default.removeItem(at: url) }
        try FileManager.default.createDirectory(
            at: url.appendingPathComponent("cluster"), withIntermediateDirectories: true,
            attributes: [.posixPermissions: 0o700])
        for line in try ReleasedFiles.text("state.txt").split(separator: "\n") {
            let words = line.split(separator: " ")
            var content = Data(count: try #require(Int(words[1])))
            for word in words.dropFirst(2) {
                let parts = word.split(separator: ":")
                let offset = try #require(Int(parts[0]))
                let bytes = try #require(Data(base64Encoded: String(parts[1])))
                content.replaceSubrange(offset..<offset + bytes.count, with: bytes)
            }
            let path = url.appendingPathComponent(String(words[0])).path
            #expect(
                FileManager.default.createFile(
                    atPath: path, contents: content, attributes: [.posixPermissions: 0o600]))
        }
        try body(url)
    }

    /// Creates a node from the release's state.
    private func makeNode(_ url: URL, at now: Now) throws
        -> (node: Node, first: [NodeAction], restored: RestoredState)
    {
        let token = try NetworkToken(parsing: try ReleasedFiles.text("token.txt"))
        let store = try NodeStore(StateDirectory(StateLocation(path: url.path)))
        #expect(store.notes.isEmpty && !store.hasLostVotes && !store.enablesDNSIntegrationByDefault)
        let identity = try store.identity()
        let certificate = try store.certificate(
            for: identity, wantsVoter: true, token: token, restored: store.restored)
        #expect(certificate.roles.contains(.voter) && certificate.serial == 1)
        var configuration = NodeParameters(
            token: token, identity: identity, certificate: certificate, hostname: "n1",
            listenPort: try NodeStore.savedPort(in: store.directory) ?? 0)
        configuration.hasClusterData = store.hasClusterData
        configuration.clusterKind = .etcd
        var actions: [NodeAction] = []
        let node = Node(
            configuration: configuration, restored: store.restored,
            seed: Bytes32(word0: 1, word1: 2, word2: 3, word3: 4), at: now, into: &actions)
        return (node, actions, store.restored)
    }

    private static let now = Now(
        boot: BootInstant(nanoseconds: 5_000_000_000), wall: WallTime(seconds: 0))

    @Test("A node restores the release's identity, address, members, cluster and lease voters")
    func state() throws {
        try withState { url in
            let (node, first, restored) = try makeNode(url, at: Self.now)
            #expect(node.configuration.identity.node.description == Self.machine)
            #expect(node.configuration.listenPort == 52_231)
            #expect(node.ipv4?.description == "10.1.132.194")
            let hostnames: [String] = node.members.values.map { $0.record?.hostname ?? "" }
            #expect(hostnames.sorted() == ["n2", "n3"])
            #expect(
                node.members.keys.allSatisfy { node.machines.facts(of: $0).release == .unnumbered })
            let bootstrapping = node.cluster.bootstrapping.view
            #expect(
                bootstrapping.phase == .ready && bootstrapping.alarm == nil
                    && bootstrapping.generation == 1)
            #expect(bootstrapping.votersSeen.count == 3)
            #expect(node.status(at: Self.now.boot).leaseVoters.map(\.description) == [Self.machine])
            // A downgrade must work, so the records that the release reads must not change.
            for case .persist(let record) in first {
                switch record {
                // The release ignores the file of first contacts.
                case .ledgerEntry, .firstContacts: break
                case .bootstrapping(let bytes): #expect(bytes == restored.bootstrapping)
                default: Issue.record("it writes \(record)")
                }
            }
        }
    }

    @Test("A node responds to the release's hello, member message and handshake")
    func datagrams() throws {
        let lines = try ReleasedFiles.text("datagrams.txt").split(separator: "\n").map { line in
            let space = line.lastIndex(of: " ") ?? line.startIndex
            return (
                name: line[..<space], bytes: [UInt8](hex: line[line.index(after: space)...]) ?? []
            )
        }
        let source = SocketAddress(ip: .v4(0x0A63_0002), port: 45_000)
        try withState { url in
            var (node, _, _) = try makeNode(url, at: Self.now)
            func answers(to name: String) -> [[UInt8]] {
                var actions: [NodeAction] = []
                for line in lines where line.name == name {
                    node.receive(.datagram(line.bytes, from: source), at: Self.now, into: &actions)
                }
                return actions.compactMap { action in
                    if case .send(let bytes, _) = action { bytes } else { nil }
                }
            }
            #expect(answers(to: "hello").contains { $0.starts(with: [0xEB, 0x56, 1, 2]) })
            #expect(answers(to: "member message").contains { $0.starts(with: [0xEB, 0x56, 1, 3]) })
            if PacketSuites.available.contains(.aes256GCM) {
                #expect(answers(to: "handshake").contains { $0.first == 6 && $0.count == 92 })
            }
            #expect(!node.drops.keys.contains { $0.contains("malformed") }, "\(node.drops)")
        }
    }
}
