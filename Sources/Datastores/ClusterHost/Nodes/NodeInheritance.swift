import ClusterModel
import JSONCoding
import NetAddress

/// Gives a replacement the Node of the machine that it replaces, because local volumes are tied to
/// that Node's name. The label ``DatastoreNode/nameLabel`` then has the machine's own name.
extension KubernetesClient {
    /// Selects and reserves the Node for a joiner.
    ///
    /// - Returns: `nil` if the Node gets the joiner's own name.
    func nodeName(for admission: Admission, among nodes: [DatastoreNode]) throws(HostFailure)
        -> String?
    {
        let (own, registered) = (admission.joiner.name, nodes.filter(\.isRegistered))
        let taken = Set(registered.filter { !$0.isLeaving }.map(\.objectName))
        let former = try formerNodes().filter { !taken.contains($0.name) && isSafeName($0.name) }
            .inherited(
                by: own, predecessors: admission.predecessors,
                hasUniqueHostname: admission.hasUniqueHostname)
        // A machine that returns after its replacement finds its name in use.
        let name = former?.name ?? (taken.contains(own) ? "old-" + own.suffix(59) : own)
        guard !registered.contains(where: { $0.objectName == name }) else {
            throw HostFailure("the Node \(name) is still being deleted")
        }
        if former != nil || name != own { try reserveNode(name, for: own) }
        return name == own ? nil : name
    }

    /// Makes a Node from a backup this machine's. Its kubelet does not register it again.
    package func takeOverNode(_ name: String, for member: String, at address: IPAddress)
        throws(HostFailure)
    {
        try delete(.secrets, name + ".node-password.k3s")
        try patch(
            .nodes, name,
            ["metadata": ["labels": .object([DatastoreNode.nameLabel: .string(member)])]])
        // K3s' cloud controller needs a minute, in which `kubectl exec` would wait for the lost machine.
        let addresses: [JSONValue] = [
            ["type": "InternalIP", "address": .string(address.description)],
            ["type": "Hostname", "address": .string(name)],
        ]
        try patch(
            .nodes, name, ["status": ["addresses": .array(addresses)]], subresource: "/status")
    }
}

extension HostRecord {
    /// The name of this machine's Node.
    ///
    /// - Parameter directory: `state-dir/cluster`.
    func nodeName(in directory: String) -> String {
        (try? readWord(K3sTakeover.nameFile(beside: directory))) ?? inheritedName ?? name
    }
}
