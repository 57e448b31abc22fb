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
extension DeploymentRun {
    /// Opens a connection from every machine to each subnet and Service that it routes to a peer.
    func openConnections() {
        connections = []
        for client in model.present.map(\.index) {
            let machine = simulation.machines[client]
            simulation.refreshDataPlane(of: machine)
            for route in machine.dataPlane.anycastRoutes
            where route.ports != nil || route.prefix.contains(Deployment.subnetHost) {
                guard let key = machine.dataPlane.nextHop(of: route.prefix),
                    let server = simulation.machines.first(where: { $0.staticKey == key })?.id
                else { continue }
                connections.append(
                    OpenConnection(
                        client: client, prefix: route.prefix, server: server, serverKey: key))
            }
        }
    }

    /// No client moves a connection, unless its machine has failed or the mesh has declared it dead.
    func checkConnections() throws(DeploymentFailure) {
        connections.removeAll(where: isExcused)
        for connection in connections where simulation.machines[connection.client].isUp {
            let machine = simulation.machines[connection.client]
            simulation.refreshDataPlane(of: machine)
            guard let key = machine.dataPlane.nextHop(of: connection.prefix),
                key != connection.serverKey
            else { continue }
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

extension SimulatedDataPlane {
    fileprivate func nextHop(of prefix: IPPrefix) -> StaticPublicKey? {
        peers.last { $0.prefixes.contains(prefix) }?.key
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
