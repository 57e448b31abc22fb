import Cryptography
import MeshBase
import MeshNode
import NetAddress
import WireGuard

/// An idle connection to a Service or a subnet. It breaks if its packets go to another machine.
struct OpenConnection {
    let client: Int
    let prefix: IPPrefix
    let server: NodeID
    let serverKey: StaticPublicKey
}

/// The invariant about open connections.
extension TrafficChecker {
    /// Opens a connection from every machine to the subnet and the Service, if it routes them.
    func openConnections(service: IPAddress?) {
        connections = []
        for client in model.present.map(\.index) {
            let machine = simulation.machines[client]
            simulation.refreshDataPlane(of: machine)
            for address in [Deployment.subnetHost, service].compactMap({ $0 }) {
                guard let peer = machine.dataPlane.peer(for: address),
                    let prefix = peer.prefixes.first(where: { $0.contains(address) }),
                    let server = simulation.machines.first(where: { $0.staticKey == peer.key })?.id
                else { continue }
                connections.append(
                    OpenConnection(
                        client: client, prefix: prefix, server: server, serverKey: peer.key))
            }
        }
    }

    /// No client moves a connection, unless its machine has failed or the mesh has declared it dead.
    func checkConnections() throws(DeploymentFailure) {
        connections.removeAll(where: isExcused)
        for connection in connections where simulation.machines[connection.client].isUp {
            let machine = simulation.machines[connection.client]
            simulation.refreshDataPlane(of: machine)
            let nextHop = machine.dataPlane.peers.last { $0.prefixes.contains(connection.prefix) }
            guard let nextHop, nextHop.key != connection.serverKey else { continue }
            let route = machine.dataPlane.anycastRoutes.first { $0.prefix == connection.prefix }
            if let route, route.keepers.contains(connection.serverKey) || !route.movesFlows {
                continue
            }
            throw DeploymentFailure(
                .connections,
                "n\(connection.client) breaks a connection to \(connection.prefix) "
                    + "at \(simulation.now)")
        }
    }

    private func isExcused(_ connection: OpenConnection) -> Bool {
        guard let server = index(of: connection.server), !model.victims.contains(server) else {
            return true
        }
        // A client that has restarted may not reach the machine in time to learn of it.
        let isLost = simulation.machines[connection.client].withNode { node in
            guard let member = node.members[connection.server] else { return true }
            return member.state == .dead || member.state == .left
        }
        return isLost == true
    }
}

extension DeploymentEvent.Kind {
    /// Whether the event leaves every identity, route and policy as it is.
    var sparesConnections: Bool {
        [
            .powerCut, .sitePowerCut, .restart, .slowCPU, .isolation, .cut, .oneWayCut, .natForgets,
            .secondUplink,
        ].contains(self)
    }
}
