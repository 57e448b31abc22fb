import MeshBase

/// The transfer of the server role from one machine to another.
package struct ServerMove: Hashable, Sendable {
    package var from: NodeID
    package var to: NodeID

    package init(from: NodeID, to: NodeID) {
        self.from = from
        self.to = to
    }
}

/// Why `cluster move` was rejected. The values are hostnames.
package enum ServerMoveError: Error, Hashable, Sendable {
    case blocked(Obstacle)
    case inProgress
    case extraServer
    case unknown(String)
    case repeated(String)
    case notServer(String)
    case notAgent(String)
    case fixedRole(String)
    case denied(String, DatastoreRole)

    package var text: String {
        switch self {
        case .blocked(let obstacle): obstacle.text
        case .inProgress: "another move is in progress"
        case .extraServer: "the cluster has an extra server from an unfinished move"
        case .unknown(let name): "no machine is named \(name)"
        case .repeated(let name): "\(name) is listed more than once"
        case .notServer(let name): "\(name) is not a server"
        case .notAgent(let name): "\(name) is not a working agent"
        case .fixedRole(let name): "the role of \(name) is fixed by its configuration"
        case .denied(let name, let role):
            "\(name) is not allowed to be \(role == .server ? "a server" : "an agent")"
        }
    }

    package var fix: String {
        switch self {
        case .blocked(let obstacle): obstacle.remedy.text
        case .inProgress: "wait for it to finish"
        case .extraServer:
            "follow the advice of `edgevpn-swift doctor` first"
        case .unknown, .notServer, .notAgent:
            "run `edgevpn-swift cluster status` to list the servers and agents"
        case .repeated: "list each machine once"
        case .fixedRole(let name): "remove the role option on \(name) and restart its node"
        case .denied(_, .agent): "add one of its groups to cluster.agents in the access policy"
        case .denied(_, .server):
            "add one of its groups to cluster.servers in the access policy; if the token lists "
                + "voters, run `edgevpn-swift token voter ID`"
        }
    }
}
