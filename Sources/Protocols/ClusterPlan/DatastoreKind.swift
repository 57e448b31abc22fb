import MeshBase

/// A datastore that a mesh can found, as far as the options, the node and its planner have to know it.
/// Its driver in ClusterHost defines the value, and runs it.
package struct DatastoreKind: Hashable, Sendable {
    /// In founding logs.
    package let name: String
    /// What `--cluster` says.
    package var choice: String
    /// Whether the absolute path of an operator's program stands behind the choice: `exec:/PATH`.
    package var takesPath = false
    /// That program.
    package var path: String?
    /// The options of `up` that are about this datastore and not about every one.
    package var options: Set<String> = []
    package var isKubernetes = false
    /// Whether its driver has been tested only against a stand-in.
    package var isExperimental = false
    /// Whether `cluster restore` can go back to a snapshot of it.
    package var isRestorable = false
    /// How many characters a machine's name may have in it, suffix included.
    package var nameLimit = EtcdPlan.nameLimit
    /// Where the others have to reach a server and an agent by TCP, as its manual lists them.
    package var serverPorts: [UInt16] = []
    package var agentPorts: [UInt16] = []

    package init(_ name: String, choice: String? = nil) {
        self.name = name
        self.choice = choice ?? name
    }

    package static let none = DatastoreKind("none")
}

extension DatastoreKind {
    /// What follows the choice wherever it is offered.
    package var remark: String { isExperimental ? " (experimental)" : "" }

    /// This datastore, with its program, if it is what `--cluster` says.
    package func chosen(by text: String) -> DatastoreKind? {
        guard takesPath else { return text == choice ? self : nil }
        guard text.hasPrefix("\(choice):/") else { return nil }
        var kind = self
        kind.path = String(text.dropFirst(choice.count + 1))
        return kind
    }

    /// What a machine is called in the datastore: `host-1a2b3c`, the host name cut where this kind wants
    /// it shorter.
    package func name(ofMachine hostname: String, node: NodeID) -> String {
        let name = EtcdPlan.memberName(hostname: hostname, node: node)
        let excess = name.utf8.count - nameLimit
        return excess > 0 ? String(name.dropLast(7 + excess)) + name.suffix(7) : name
    }

    /// Where a machine of the datastore has to be reached by the others.
    ///
    /// - Parameter usesVXLAN: whether flannel's packets between pods arrive here.
    package func ports(of role: DatastoreRole, usesVXLAN: Bool = false) -> [ServicePort] {
        let ports = role == .server ? serverPorts : agentPorts
        return ports.map { .tcp($0) } + (isKubernetes && usesVXLAN ? [.udp(8472)] : [])
    }
}

extension ClusterCoordinator {
    func datastoreName(of peer: ClusterPeer) -> String {
        configuration.kind.name(ofMachine: peer.hostname, node: peer.id)
    }
}
