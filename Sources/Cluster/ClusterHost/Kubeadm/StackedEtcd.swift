import ClusterPlan
import FoundationEssentials
import NetAddress

/// Manages the members of the etcd that kubeadm runs as a static pod.
///
/// A kubeadm machine has no `etcdctl`, so kubectl posts to etcd's JSON gateway. That also works
/// while the Kubernetes API is down.
package struct StackedEtcd {
    /// Holds the request bodies.
    let directory: String
    /// Stops a running command when readable.
    let interrupt: Int32

    /// Lists the members. The read needs a quorum.
    func members(at server: IPAddress) throws(HostFailure) -> [DatastoreMember] {
        let response = try post("list", ["linearizable": true], to: server)
        guard let members = Self.members(inResponse: response) else {
            throw HostFailure("etcd at \(server) returned no member list")
        }
        return members
    }

    func remove(_ id: UInt64, at server: IPAddress) throws(HostFailure) {
        _ = try post("remove", ["ID": "\(id)"], to: server)
    }

    /// Makes a learner a voter. Fails until the learner has caught up.
    func promote(_ id: UInt64, at server: IPAddress) throws(HostFailure) {
        _ = try post("promote", ["ID": "\(id)"], to: server)
    }

    private func post(_ action: String, _ body: JSONValue, to server: IPAddress)
        throws(HostFailure) -> String
    {
        let file = "\(directory)/etcd-\(action).json"
        try updateFile(file, Array(body.text.utf8))
        let certificates = KubeadmFiles.etcdCertificates
        let kubectl = K3sControl(
            program: "kubectl", kubeconfig: "/dev/null", interrupt: interrupt,
            leadingArguments: [
                "--server=\(EtcdPlan.clientURL(server))",
                "--certificate-authority=\(certificates)/ca.crt",
                "--client-certificate=\(certificates)/healthcheck-client.crt",
                "--client-key=\(certificates)/healthcheck-client.key",
            ])
        let result = kubectl.run(
            ["create", "--raw=/v3/cluster/member/\(action)", "-f", file], limit: 10_000)
        guard result.succeeded else {
            throw HostFailure("etcd member \(action) failed: \(result.problem)")
        }
        return result.output
    }

    /// Parses a `MemberListResponse`. The gateway omits empty fields and writes IDs as strings.
    package static func members(inResponse text: String) -> [DatastoreMember]? {
        guard let response = try? JSONDecoder().decode(Response.self, from: Data(text.utf8)),
            (1...EtcdPlan.memberLimit).contains(response.members.count)
        else { return nil }
        let members = response.members.compactMap { member in
            UInt64(member.id).map { id in
                DatastoreMember(
                    id: id, name: String((member.name ?? "").prefix(EtcdPlan.nameLimit)),
                    ipv4: member.peerURLs?.first.flatMap { EtcdPlan.address(inURL: $0) },
                    isStarted: member.name != nil, isLearner: member.isLearner ?? false)
            }
        }
        return members.count == response.members.count ? members : nil
    }

    private struct Response: Decodable {
        var members: [Member]
    }

    private struct Member: Decodable {
        var id: String
        var name: String?
        var peerURLs: [String]?
        var isLearner: Bool?

        enum CodingKeys: String, CodingKey {
            case id = "ID"
            case name, peerURLs, isLearner
        }
    }

    /// Combines Kubernetes' Nodes with etcd's members. A Node is a server if it has a
    /// member. A member without a Node, as during a join, is listed as a server that is not ready.
    package static func combine(_ nodes: [K3sNode], with members: [DatastoreMember]) -> [K3sNode] {
        var unmatched = members
        let combined = nodes.map { node in
            var node = node
            let index = unmatched.firstIndex { isMember($0, of: node) }
            let member = index.map { unmatched.remove(at: $0) }
            node.isServer = member != nil
            node.isVoter = member.map { !$0.isLearner } ?? false
            return node
        }
        return combined
            + unmatched.map { member in
                K3sNode(
                    id: member.id,
                    name: member.isStarted ? member.name : String(member.id, radix: 16),
                    ipv4: member.ipv4, isServer: true, isVoter: !member.isLearner, isReady: false)
            }
    }

    /// kubeadm gives a member its Node's name. A member has no name until its first start.
    static func isMember(_ member: DatastoreMember, of node: K3sNode) -> Bool {
        member.isStarted ? member.name == node.name : member.ipv4 != nil && member.ipv4 == node.ipv4
    }
}
