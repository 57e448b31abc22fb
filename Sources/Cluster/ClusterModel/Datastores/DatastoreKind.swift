import MeshBase
import NetAddress

/// Describes a supported datastore to the options, the node and the coordinator. Its driver in
/// ClusterHost defines the value and runs the datastore.
package struct DatastoreKind: Hashable, Sendable {
    /// The name in bootstrap logs.
    package let name: String
    /// The value of `--cluster`.
    package var choice: String
    /// Whether the value is followed by the absolute path of an executable: `exec:/PATH`.
    package var takesPath = false
    /// The path of that executable.
    package var path: String?
    /// The options of `up` that are specific to this datastore.
    package var options: Set<String> = []
    package var isKubernetes = false
    /// Whether a replacement gets the Node of its predecessor.
    package var inheritsNodes: Bool = false
    /// Whether the node provides the pod network.
    package var needsPodNetwork: Bool = false
    /// Whether its driver has been tested only against a mock.
    package var isExperimental = false
    /// Whether `cluster restore` supports it.
    package var isRestorable = false
    /// Whether its host can transfer the leadership to another server.
    package var movesLeader = false
    /// Whether an operator can rotate the secret that its servers share.
    package var rotatesSecret = false
    /// How long a new server may take to copy the data. `nil` if the datastore decides that.
    package var catchUpLimit: Duration?
    /// The maximum length of a machine's datastore name, including the suffix.
    package var nameLimit = EtcdPlan.nameLimit
    /// The TCP ports that servers and agents must expose, according to the datastore's manual.
    package var serverPorts: [UInt16] = []
    package var agentPorts: [UInt16] = []
    /// Further TCP ports that any machine must expose if it listens on them.
    package var optionalPorts: [UInt16] = []
    /// The TCP ports that `--cluster-ports` closes outside the mesh.
    package var privatePorts: [UInt16] = []
    /// The default range of Kubernetes' ClusterIP addresses.
    package var serviceRange: IPPrefix?

    package init(_ name: String, choice: String? = nil) {
        self.name = name
        self.choice = choice ?? name
    }

    package static let none = DatastoreKind("none")
}

extension DatastoreKind {
    /// The suffix shown after the name in lists of choices.
    package var remark: String { isExperimental ? " (experimental)" : "" }

    /// Returns this kind, with its path, if it matches the `--cluster` value `text`.
    package func chosen(by text: String) -> DatastoreKind? {
        guard takesPath else { return text == choice ? self : nil }
        guard text.hasPrefix("\(choice):/") else { return nil }
        var kind = self
        kind.path = String(text.dropFirst(choice.count + 1))
        return kind
    }

    /// Returns a machine's datastore name, such as `host-1a2b3c`. Truncates the hostname to fit
    /// `nameLimit`.
    package func name(ofMachine hostname: String, node: NodeID) -> String {
        let name = EtcdPlan.memberName(hostname: hostname, node: node)
        let excess = name.utf8.count - nameLimit
        guard excess > 0, var shortened = MemberName(name) else { return name }
        shortened.hostname = String(shortened.hostname.dropLast(excess))
        return shortened.description
    }

    /// Whether a server of this kind may listen on the port.
    package func listens(onTCP port: UInt16) -> Bool {
        serverPorts.contains(port) || optionalPorts.contains(port)
    }

    /// Returns the ports that other machines must be able to reach for `role`.
    ///
    /// - Parameter usesVXLAN: whether this machine receives flannel's VXLAN traffic.
    package func ports(of role: DatastoreRole, usesVXLAN: Bool = false) -> [ServicePort] {
        let ports = role == .server ? serverPorts : agentPorts
        return ports.map { .tcp($0) } + (isKubernetes && usesVXLAN ? [.udp(8472)] : [])
    }
}
