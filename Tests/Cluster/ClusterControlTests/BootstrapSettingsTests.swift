import ClusterModel
import Cryptography
import MeshBase
import Testing

/// The settings that all servers share are certified with READY.
@Suite("Certified K3s settings")
struct BootstrapSettingsTests {
    /// The hashes are from another implementation of SHA-256.
    @Test(
        "The settings hash matches the documented format",
        arguments: [
            ("", "040cfd6495184379089a72a93952b7ebeecb0de9fce1334a5dd76f1b7d5436ca"),
            (
                "cluster-cidr: 10.52.0.0/16\ndisable: [servicelb, traefik]\n",
                "79f771e249f2a7cfbcaa7e34fde68bbf18dfcb7412249dc03fc6cc734f9410b6"
            ),
        ])
    func settingsHashFormat(text: String, hash: String) {
        #expect("\(K3sPlan.hash(ofSettings: text))" == hash)
    }

    @Test("Certified facts use the documented encoding")
    func certifiedFactsEncoding() {
        let hash = Bytes32(word0: 1, word1: 2, word2: 3, word3: 4)
        let facts = BootstrapFacts(settings: hash)
        #expect(facts.encoded == [1, 32] + hash.bytes)
        #expect(BootstrapFacts(certified: facts.encoded) == facts)
        #expect(BootstrapFacts().encoded == [] && BootstrapFacts(certified: []) == BootstrapFacts())
        // Unknown tags and truncated facts are ignored.
        let later: [UInt8] = [0, 1, 9] + facts.encoded + [99, 2, 1, 1]
        #expect(BootstrapFacts(certified: later) == facts)
        var closed = facts
        closed.closesPorts = true
        #expect(BootstrapFacts(certified: closed.encoded) == closed)
        #expect(!BootstrapFacts(certified: [4, 0]).opensPorts, "as 0.3.0 writes it")
        #expect(!BootstrapFacts(certified: []).opensPorts, "as 0.2.0 writes it")
        #expect(BootstrapFacts(certified: [5, 0]).opensPorts, "an adoption by 0.6.0")
        #expect(
            BootstrapFacts(certified: [7, 0]).opensPorts
                && BootstrapFacts(certified: [7, 0]).encoded == [7, 0])
        #expect(BootstrapFacts(certified: Array(facts.encoded.dropLast())) == BootstrapFacts())
        #expect(BootstrapFacts(certified: [1, 2, 3, 4]) == BootstrapFacts())
    }

    /// Joiners must match the founder's facts, whichever server issues the grant.
    @Test("The certified facts reach every joiner")
    func certifiedFactsReachEveryJoiner() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        let facts = BootstrapFacts(settings: Bytes32(word0: 5, word1: 6, word2: 7, word3: 8))
        mesh.hosts[0].genesis = facts
        mesh.foundByNode0()
        #expect(mesh.readyFacts == facts)
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 3, agents: 0) })
        #expect(mesh.hosts[1].facts == facts && mesh.hosts[2].facts == facts)
    }
}
