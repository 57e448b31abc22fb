import Kademlia
import Testing

/// Datagrams of the public DHT, as the test suites of these projects recorded them:
///
/// - github.com/ikatson/rqbit, crates/dht/resources/test_requests
/// - github.com/anacrolix/dht, krpc/msg_test.go
/// - github.com/zpooky/btdht, test/krpcTest.cpp and test/krpc2Test.cpp
@Suite("KRPC messages of other implementations")
struct CapturedMessageTests {
    struct Capture: CustomTestStringConvertible {
        let testDescription: String
        let content: String
        let datagram: String

        init(_ source: String, _ content: String, _ datagram: String) {
            testDescription = source
            self.content = content
            self.datagram = datagram
        }
    }

    @Test("A captured message is decoded completely", arguments: captures)
    func decodesCapturedMessage(_ capture: Capture) throws {
        #expect(try KRPCMessage(decoding: try hex(capture.datagram)).summary == capture.content)
    }

    static let captures: [Capture] = [
        Capture(
            "rqbit: find_node_request", "find_node",
            """
            64313a6164323a696432303abd7b477cfbcd10f30b705da20201e7101d8df155363a74617267657432303abd
            7b477cfbcd10f30b705da20201e7101d8df15565313a71393a66696e645f6e6f6465313a74323a0005313a79
            313a7165
            """),
        Capture(
            "rqbit: get_peers_request_0", "get_peers",
            """
            64313a6164323a696432303abd7b477cfbcd10f30b705da20201e7101d8df155393a696e666f5f6861736832
            303acab507494d02ebb1178b38f2e9d7be299c86b86265313a71393a6765745f7065657273313a74323a0006
            313a79313a7165
            """),
        Capture(
            "rqbit: find_node_response_1", "8 nodes, 0 peers",
            """
            64313a7264323a696432303a3c00727348b3b8ed70baa1e1411b3869d8481321353a6e6f6465733230383a67
            a312defb7d429086bfdcd5a209684ee13f59615cbe360bc8d567a312defb7d429086bfdcd5a209684ee13f59
            615cbe360bc8d567a312defb7d429086bfdcd5a209684ee13f59615cbe360bc8d567a312defb7d429086bfdc
            d5a209684ee13f59615cbe360bc8d567a312defb7d429086bfdcd5a209684ee13f59615cbe360bc8d567a312
            defb7d429086bfdcd5a209684ee13f59615cbe360bc8d567a312defb7d429086bfdcd5a209684ee13f59615c
            be360bc8d567a312defb7d429086bfdcd5a209684ee13f59615cbe360bc8d565313a74323a0005313a76343a
            4a420000313a79313a7265
            """),
        Capture(
            "rqbit: find_node_response_2, with 16 nodes", "16 nodes, 0 peers",
            """
            64323a6970363a081ab440e935313a7264323a696432303a32f54e697351ff4aec29cdbaabf2fbe3467cc267
            353a6e6f6465733431363a54133f7f6d77567ff210fe88d49839107d1a955956aaa625e9ee438e4a0af6b324
            d9672886052c856b26b25835a689afbbdf5436b643eb20605e1d18f848b32cd275a117afb52d3a474d18541a
            e18dd20d3fbd936983af4ea87135d785d0661de2f4c4bf7925c59269105c05caa68658851c018d8890f73604
            e334afdfb8e556fd7ca8f3e0211bd2af91c4af4eee69415a273c0bd1c2b02e8b9ba827139b6c6ebc6dcb6ee5
            3aac3c5147530a432e1b62c9116e1316e9364d7fd2f10f2499f47e862d847937e39a51aed74bb6e8f1c491d5
            20868f1893aaa007d1af19b5328f1b4840759e5743aa59a6bf090c76b846145c6895303b7a49be387fd609a9
            212eb6541b1ae1fd2ddcf776b4688dd359c8157120809ac8b6651e5e6e8d58b4a80fa124e1f4ed536d61e4ee
            25d5a702fc8ab70cdf45852708c999215cc406c4caa862bcd0a6b88e58128d2b280ac74631b3591ae1fa4484
            a5560c31de4fc046b97b4c6ac31dc324ab2ef20952049bfcecdbc8cf79e4cfd378a89779c605559b79b8ae25
            ba326249e5629f7b9cc0ad33143832e1bca63da63cdb8a940117f0adc2c41965313a74323a0002313a79313a
            7265
            """),
        Capture(
            "anacrolix: response to a ping", "0 nodes, 0 peers",
            """
            64323a6970363a7ca8b408f57c313a7264323a696432303aebff36697351ff4aec29cdbaabf2fbe3467cc267
            65313a74313a03313a79313a7265
            """),
        Capture(
            "btdht: libtorrent, with ip inside r", "8 nodes, 0 peers",
            """
            64313a7264323a696432303a61c58ef52d9f57f311e954e50a2eea97b2a30ca4323a6970343a51e8520d353a
            6e6f6465733230383a61c5187c2acd7c756d4fbdb034afe3e3cb0992745518b8b4c8d560a2c9fc1e7377d338
            91183965283e4be6c2578d512315413b3d6439c5d2658e07471916c9b0b8a8a0dea7d525c5d93dc3641ae965
            454ca4595f382702aecefda2b40afe1659532658e649482fab6f69798cf4949c79f57a72a5a9f2892130b193
            98484f0cdaeded6e2b5711c5af78cd9b0dbd1ed99cf6ec184828de5b7957bdd7476a83b658a95c566924010f
            2ec0591ac0027cec6d3ed2c83dd75b6b966a083538b4722a5bf404641af694a5a5354a5beaf801272465313a
            74343a6569cbef313a76343a4c54000f313a79313a7265
            """),
        Capture(
            "btdht: libtorrent, with a port", "0 nodes, 0 peers",
            """
            64323a6970363a51e8520d2710313a7264323a696432303a676dcdf37a35fcb3a3478beca810cb10b1179f4e
            313a706931303030306565313a74343a656a10d3313a76343a4c540100313a79313a7265
            """),
        Capture(
            "btdht: uTorrent, with peers", "8 nodes, 3 peers",
            """
            64323a6970363a51e8520d2710313a7264323a696432303a4e662787fbdcf32bf76bf5581949d19a0e79543a
            353a6e6f6465733230383a4e649f171fa2e4e23b77f3a38751158619feacba6d7b9b1fc8d54e64c3a97d5f0f
            b0a8c529a1c1533413d3f98ba8433d455a1ae94e642b9577d9ade16c785bfe50a8543aca66288c4f6ec8531a
            e94e645449f1f1bbe9ebb3a6db3c870c3e99245e52ad31ff63906a4e65a7ee0fa2f40ff553fdde0dc1d2475d
            6b42eb4d7983aee5a64e65cc9d2ce22d471dfd5e0d305792eed602abc2b0e2ab96bf694e651186274b7818f2
            a47a27c376761a75fc4cff4fb32c4c564f4e65565256018d2faa89acef502180e2693d3a0447e7b5fe4b3935
            3a746f6b656e32303ad5e8807cea547f587597acdc445c400c436a0102363a76616c7565736c363a02644027
            50df363a4c686aba2c32363acbbe95455edb6565313a74343a6272b534313a76343a5554ad46313a79313a72
            65
            """),
        Capture(
            "btdht: an error of libTorrent", "error 203",
            """
            64313a656c693230336531383a496e76616c696420606964272076616c756565313a74343a65756de7313a76
            343a6c740d40313a79313a6565
            """),
    ]
}

extension KRPCMessage {
    var summary: String {
        switch body {
        case .query(let query):
            switch query.method {
            case .ping: "ping"
            case .findNode: "find_node"
            case .getPeers: "get_peers"
            case .announcePeer, .get, .put, .unknown: "another query"
            }
        case .response(let response):
            "\(response.nodes.count) nodes, \(response.peers.count) peers"
        case .failure(let failure): "error \(failure.code)"
        }
    }
}
