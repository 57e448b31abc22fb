import AccessPolicy
import MeshBase
import Testing

@Test("A successor takes every place of a machine in the policy")
func successorTakesEveryPlace() {
    func node(_ number: UInt64) -> NodeID {
        NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0))
    }
    func policy(listing machine: NodeID) -> ResolvedPolicy {
        let list: [AccessSelector] = [.machine(machine), .machine(node(9))]
        var policy = ResolvedPolicy(
            groups: ["cameras": [machine, node(9)]],
            networks: ["shop": PolicyNetwork(ranges: [], via: list)],
            guests: [.zero: PolicyGuest(groups: [], via: list)],
            rules: [AccessRule(from: list, to: list, allow: [], line: 3)], servers: list,
            agents: list, exits: list)
        policy.grants = [PolicyGrant(from: list, to: list, access: .write)]
        policy.settings = [PolicySetting(target: list[0], option: "relay", values: ["off"])]
        return policy
    }
    #expect(policy(listing: node(1)).replacing(node(1), with: node(2)) == policy(listing: node(2)))
}
