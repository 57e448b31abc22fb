import AccessPolicy
import AdminLog
import ClusterPlan
import Cryptography
import MeshBase
import MeshNode
import NetAddress

/// The operator's commands.
extension DeploymentRun {
    /// The operator repeats a rejected command for this long.
    private static let retrySeconds = 90

    func newSecret() -> SecretBytes { SecretBytes(simulation.random.bytes32()) }

    private func execute(
        on index: Int, _ command: (inout Node) throws -> Void
    ) -> DeploymentFailure? {
        do {
            try simulation.perform(on: index, command)
            return nil
        } catch {
            return DeploymentFailure(.command, "n\(index) rejects a command: \(error)")
        }
    }

    /// Signs a command with the admin key, and submits it on the first machine.
    func administer(_ sign: (AdminSigner) throws -> AdminCommand) throws(DeploymentFailure) {
        guard let state = simulation.node(of: 0)?.adminLog.state,
            let command = try? sign(
                AdminSigner(
                    key: adminKey, meshID: token.meshID, state: state,
                    now: simulation.clock(of: 0).wall)),
            simulation.perform(on: 0, { $0.trust.submit(command, &$0.context) })?.rejected.isEmpty
                == true
        else { throw DeploymentFailure(.command, "n0 rejects an admin command") }
    }

    /// Repeats `cluster init` until the node accepts it.
    func initializeClusterIfManual() {
        guard deployment.token == .manualInit, simulation.datastores.clusters.isEmpty else {
            return
        }
        _ = execute(on: deployment.voters[0].index) { try $0.cluster.execute(.found, &$0.context) }
    }

    func apply(_ access: AccessMatrix) throws(DeploymentFailure) {
        func selectors(_ isListed: (Deployment.Machine) -> Bool) -> [AccessSelector] {
            deployment.machines.filter(isListed).map { .machine(id(of: $0.index)) }
        }
        var policy = ResolvedPolicy(
            networks: ["plant": PolicyNetwork(ranges: [Deployment.subnet], via: [.everyone])],
            servers: selectors { deployment.isInCluster($0) && $0.mayServe },
            agents: selectors(deployment.isInCluster), exits: selectors { $0.has(.exitNode) })
        let groups = (0..<AccessMatrix.groups).map { "g\($0)" }
        let destinations = groups.map(AccessSelector.group) + [.network("plant"), .internet]
        for (group, name) in groups.enumerated() {
            policy.groups[name] = Set(
                deployment.machines.map(\.index).filter { $0 % groups.count == group }.map(id))
            for (column, destination) in destinations.enumerated()
            where access.allows(group: group, to: column) {
                policy.rules.append(
                    AccessRule(from: [.group(name)], to: [destination], allow: [.ping]))
            }
        }
        try administer { try $0.setPolicy(policy.encoded()) }
        model.deployment.access = access
    }

    func addGuest(on index: Int) throws(DeploymentFailure) {
        let key = StaticPrivateKey(newSecret())
        let failure = execute(on: index) {
            guestAddress = try $0.addGuest("phone", key: key.publicKey).addresses
                .first(where: \.isIPv4)
        }
        if let failure { throw failure }
        simulation.connectGuest(key, to: simulation.machines[index])
        model.guestHost = index
    }

    /// The machine keeps running, as a stolen one would.
    func revoke(_ index: Int, closingCredential: Bool) throws(DeploymentFailure) {
        let members = simulation.node(of: 0)?.trustReport.members ?? []
        let credentials = Dictionary(members.map { ($0.id, $0.credential) }) { $1 }
        let (node, secret) = (id(of: index), newSecret())
        let exposure = simulation.node(of: 0).flatMap { $0.cluster.grantedRoles($0.records)[node] }
            .map {
                Exposure(datastore: "etcd", wasServer: $0 == .server)
            }
        if servers.contains(index), exposure?.wasServer != true {
            throw DeploymentFailure(
                .command, "n0 does not know that n\(index) has the datastore's keys")
        }
        if closingCredential, exposure != nil { model.mustClosePorts = true }
        try administer {
            try closingCredential
                ? $0.revoke(
                    credentials.filter { $0.key == node }, keeping: credentials,
                    exposures: exposure.map { [node: $0] } ?? [:], secret: secret)
                : $0.withdraw([node], secret: secret)
        }
        exclude(index)
    }

    func forget(_ index: Int) throws(DeploymentFailure) {
        try decommission(index)
        let node = id(of: index)
        let version = simulation.node(of: 0)?.records.ledger.version(of: node) ?? 0
        try administer { try $0.forget(node, through: version) }
    }

    func leaveCluster(_ index: Int) throws(DeploymentFailure) {
        if let failure = execute(on: index, { try $0.cluster.leave(&$0.context) }) {
            throw failure
        }
        model.retired.insert(index)
    }

    /// Switches a machine off permanently, and removes it from the datastore.
    func decommission(_ index: Int) throws(DeploymentFailure) {
        let isListed = model.clusterMachines.contains { $0.index == index }
        simulation.crash(index)
        exclude(index)
        guard isListed, let server = servers.first else { return }
        try wait(seconds: Self.retrySeconds) {
            execute(on: server) { _ = try $0.cluster.remove("n\(index)", &$0.context) }
        }
    }

    func server(selectedBy index: Int) -> Int { servers[index % servers.count] }

    /// Runs a restore or an upgrade to its end. An upgrade restarts one machine at a time.
    func maintain(on server: Int, _ start: (Int) -> Void) throws(DeploymentFailure) {
        start(server)
        try wait(seconds: Self.retrySeconds + 40 * deployment.machines.count) {
            guard let outcome = simulation.maintenanceOutcome(on: server), outcome != .done else {
                return nil
            }
            if case .rejected = outcome { start(server) }
            return DeploymentFailure(.command, "the maintenance on n\(server) is \(outcome)")
        }
    }

    func moveServer(_ server: Int) throws(DeploymentFailure) {
        let runner = servers[0]
        guard
            let agent = model.clusterMachines.last(where: {
                $0.role == .auto && !servers.contains($0.index)
            })?.index
        else { throw DeploymentFailure(.command, "no agent can become a server") }
        try wait(seconds: Self.retrySeconds) {
            execute(on: runner) {
                try $0.cluster.moveServers([("n\(server)", "n\(agent)")], $0.machines, &$0.context)
            }
        }
        try wait(seconds: Self.retrySeconds * 2) {
            let now = simulation.clock(of: runner).boot
            let state = simulation.machines[runner].withNode {
                $0.cluster.serverMove(at: now)?.state
            }
            if case .done = state, servers.contains(agent), !servers.contains(server) { return nil }
            return DeploymentFailure(
                .command, "the move from n\(server) to n\(agent) is \(state ?? .running)")
        }
    }

    private func exclude(_ index: Int) {
        simulation.machines[index].isExcluded = true
        model.absent.insert(index)
        updateSparedFlows()
    }
}
