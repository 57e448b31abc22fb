import MeshNode
import NetAddress
import Runtime
import Testing

/// The file that flannel writes for the plugin that assigns pod addresses.
@Suite("flannel's subnet file")
struct PodNetworkFileTests {
    @Test(
        "Pod subnets are parsed, and invalid lines are ignored",
        arguments: [
            ("", []),
            (
                "FLANNEL_NETWORK=10.42.0.0/16\nFLANNEL_SUBNET=10.42.3.1/24\nFLANNEL_MTU=1420\n"
                    + "FLANNEL_IPMASQ=true\n", ["10.42.3.0/24"]
            ),
            (
                "FLANNEL_SUBNET=10.42.3.1/24\nFLANNEL_IPV6_SUBNET=fd42:0:0:3::1/64\n",
                ["10.42.3.0/24", "fd42:0:0:3::/64"]
            ),
            // Truncated and invalid files.
            ("FLANNEL_NETWORK=10.42.0.0/16\nFLANNEL_SUB", []),
            ("FLANNEL_SUBNET=10.42.3.1/33\nFLANNEL_SUBNET=0.0.0.0/0\nFLANNEL_SUBNET=\n=\n", []),
        ] as [(String, [String])])
    func networks(text: String, expected: [String]) {
        #expect(
            LocalPods.networks(inSubnetFile: text).map(\.description) == expected)
    }
}
