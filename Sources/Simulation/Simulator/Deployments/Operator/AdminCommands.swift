import AccessPolicy
import AdminLog
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import RecoveryPlanning

/// Runs the operator's commands on the simulated nodes.
final class AdminCommands: DeploymentPart {
    unowned let run: DeploymentRun
    /// The fencing number of the last lease that the run has acquired.
    var fencingNumber: UInt64 = 0
    /// The operator's newest backup.
    var backup: RecoveryBackup?

    init(run: DeploymentRun) { self.run = run }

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

    func require(on index: Int, _ command: (inout Node) throws -> Void) throws(DeploymentFailure) {
        if let failure = execute(on: index, command) { throw failure }
    }

    /// The first machine that is a member. A reinstalled one may have to be admitted first.
    var adminMachine: Int { member(among: model.present) }

    private func member(among machines: [Deployment.Machine]) -> Int {
        let claimants = machines.map(\.index).filter {
            simulation.machines[$0].withNode { $0.ownStatus } == .member
        }
        // A pending machine does not learn that the token is closed, and takes itself for a member.
        let informed = claimants.filter {
            simulation.machines[$0].withNode { $0.adminLog.state.isTokenOpen } == false
        }
        let members = informed.isEmpty ? claimants : informed
        return members.first { simulation.machines[$0].withNode { $0.members.isEmpty } == false }
            ?? members.first ?? machines[0].index
    }

    /// Signs a command with the admin key, and submits it after a checkpoint, however little that frees.
    func administer(on member: Int? = nil, _ sign: (AdminSigner) throws -> AdminCommand)
        throws(DeploymentFailure)
    {
        let index = member ?? adminMachine
        let rejection = DeploymentFailure(.command, "n\(index) rejects an admin command")
        guard let node = simulation.node(of: index) else { throw rejection }
        let signer = AdminSigner(
            key: run.adminKey, meshID: run.token.meshID, state: node.adminLog.state,
            now: simulation.clock(of: index).wall)
        guard let command = try? sign(signer) else { throw rejection }
        let checkpoint = (try? signer.checkpoint(node.checkpointScope)).map {
            AdminCommand(entries: [$0])
        }
        for command in [checkpoint, command].compactMap(\.self) {
            let result = simulation.perform(on: index) { $0.trust.submit(command, &$0.context) }
            guard result?.rejected.isEmpty == true else { throw rejection }
        }
    }

    /// Repeats `cluster init` until the node accepts it.
    func initializeClusterIfManual() {
        guard deployment.token == .manualInit, deployment.startsUnattended,
            simulation.diskLosses == 0, simulation.datastores.clusters.isEmpty
        else {
            return
        }
        _ = execute(on: deployment.voters[0].index) { try $0.cluster.execute(.found, &$0.context) }
    }

    func apply(_ access: AccessMatrix) throws(DeploymentFailure) {
        let deployment = model.deployment
        func selectors(_ isListed: (Deployment.Machine) -> Bool) -> [AccessSelector] {
            deployment.machines.filter(isListed).map { .machine(id(of: $0.index)) }
        }
        var policy = ResolvedPolicy(
            networks: [
                "plant": PolicyNetwork(
                    ranges: [Deployment.subnet, Deployment.branch],
                    via: selectors { $0.has(.subnetRouter) || $0.has(.branchRouter) })
            ],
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
        model.listedRoles = Dictionary(deployment.machines.map { (id(of: $0.index), $0.role) }) {
            $1
        }
    }

    func addGuest(on index: Int) throws(DeploymentFailure) {
        let key = StaticPrivateKey(newSecret())
        try require(on: index) {
            run.traffic.guestAddress = try $0.addGuest("phone", key: key.publicKey).addresses
                .first(where: \.isIPv4)
        }

        simulation.connectGuest(key, to: simulation.machines[index])
        model.guestHost = index
    }

    /// Follows the advice of `guest-no-ipv4`. A new machine that knows no member can guess a guest's
    /// address, and keeps it, because any member could otherwise displace it with a guest.
    func replaceGuestWithoutIPv4() throws(DeploymentFailure) {
        guard let host = model.guestHost, let node = simulation.node(of: host),
            run.traffic.guestAddress == nil
                || model.present.map({ run.traffic.address(of: .machine($0.index)) }).contains(
                    run.traffic.guestAddress),
            node.guestStatus(at: simulation.machines[host].clock.local(simulation.now))
                .contains(where: { !$0.addresses.contains(where: \.isIPv4) })
        else { return }
        try require(on: host) { _ = try $0.removeGuest("phone") }
        try addGuest(on: host)
        if run.traffic.guestAddress == nil {
            // The previous installations of machines have filled the range.
            try require(on: host) { _ = try $0.removeGuest("phone") }
            for member in node.members.keys.sorted() where index(of: member) == nil {
                try forget(member)
            }
            try run.advance(seconds: 10)
            try addGuest(on: host)
        }
        try run.technician.converge()
    }

    /// The machine keeps running, as a stolen one would.
    func revoke(_ index: Int, closingCredential: Bool) throws(DeploymentFailure) {
        let admin = member(among: model.present.filter { $0.index != index })
        try approve(.revoke([id(of: index)]), on: admin)
        let members = simulation.node(of: admin)?.trustReport.members ?? []
        let credentials = Dictionary(members.map { ($0.id, $0.credential) }) { $1 }
        let (node, secret) = (id(of: index), newSecret())
        let exposure = simulation.node(of: admin).flatMap {
            $0.cluster.grantedRoles($0.records)[node]
        }
        .map {
            Exposure(datastore: "etcd", wasServer: $0 == .server)
        }
        if servers.contains(index), exposure?.wasServer != true {
            throw DeploymentFailure(
                .command, "n\(admin) does not know that n\(index) has the datastore's keys")
        }
        if closingCredential, exposure != nil { model.exposed.insert(node) }
        model.revoked.insert(node)
        try handOverVote(of: node, on: admin)
        try administer(on: admin) {
            try closingCredential
                ? $0.revoke(
                    credentials.filter { $0.key == node }, keeping: credentials,
                    exposures: exposure.map { [node: $0] } ?? [:], secret: secret)
                : $0.withdraw([node], secret: secret)
        }
        exclude(index)
    }

    func forget(_ node: NodeID, replacement: NodeID? = nil) throws(DeploymentFailure) {
        try approve(.forget(node), on: adminMachine)
        let version = simulation.node(of: adminMachine)?.records.ledger.version(of: node) ?? 0
        try handOverVote(of: node, on: adminMachine)
        let successor = id(of: adminMachine)
        let members = simulation.node(of: adminMachine)?.trustReport.members.map(\.id) ?? []
        try administer {
            let handover = try $0.handOverInvitations(
                to: successor, staying: Set(members).subtracting([node]))
            return AdminCommand(
                entries: try $0.forget(node, through: version).entries + handover.entries)
        }
        guard let replacement else { return }
        try administer { try $0.replace(node, credential: nil, with: replacement) }
    }

    func leaveCluster(_ index: Int) throws(DeploymentFailure) {
        let mayLeave = servers != [index] && !model.retired.contains(index)
        let failure = execute(on: index) { try $0.cluster.leave(&$0.context) }
        guard mayLeave == (failure == nil) else {
            throw failure ?? DeploymentFailure(.command, "n\(index) must not leave the cluster")
        }
        if mayLeave { model.retired.insert(index) }
    }

    func leaveAndRejoinCluster(_ index: Int) throws(DeploymentFailure) {
        try leaveCluster(index)
        try run.technician.converge(completely: true)
        guard model.retired.remove(index) != nil else { return }
        // A machine that insists on being a server may have lost its slot, which deserves a warning.
        if simulation.machines[index].settings.clusterRole == .server {
            model.mayNeedOperator = true
            run.health.watchedLogs = [:]
        }
        if let failure = execute(on: index, { try $0.rejoinCluster() }) {
            throw failure
        }
    }

    /// Switches a machine off permanently, and removes it from the datastore.
    func decommission(_ index: Int) throws(DeploymentFailure) {
        let isListed = model.clusterMachines.contains { $0.index == index }
        simulation.crash(index)
        exclude(index)
        guard isListed, !simulation.hosts.lacksQuorum, let server = servers.first else { return }
        try remove(index, on: server)
    }

    /// `cluster remove`.
    func remove(_ index: Int, on server: Int) throws(DeploymentFailure) {
        try run.wait(seconds: Self.retrySeconds) {
            execute(on: server) { _ = try $0.cluster.remove(hostname(index), &$0.context) }
        }
    }

    func hostname(_ index: Int) -> String { simulation.machines[index].settings.hostname }

    func server(selectedBy index: Int) throws(DeploymentFailure) -> Int {
        guard !servers.isEmpty else { throw DeploymentFailure(.cluster, "no machine is a server") }
        return servers[index % servers.count]
    }

    /// Runs a restore or an upgrade to its end. An upgrade restarts one machine at a time.
    func maintain(on server: Int, needsLease: Bool = false, _ start: (Int) -> Void)
        throws(DeploymentFailure)
    {
        start(server)
        try run.wait(seconds: Self.retrySeconds + 40 * deployment.machines.count) {
            guard let outcome = simulation.hosts.maintenanceOutcome(on: server), outcome != .done
            else {
                return nil
            }
            if case .rejected = outcome { start(server) }
            return DeploymentFailure(
                needsLease ? .leases : .command, "the maintenance on n\(server) is \(outcome)")
        }
    }

    /// Does nothing if the roles allow no move.
    func moveServer(_ server: Int) throws(DeploymentFailure) {
        let runner = servers[0]
        guard model.deployment.machine(server)?.role == .auto,
            let agent = run.eligibleServers.last(where: { !servers.contains($0) })
        else { return }
        try run.wait(seconds: Self.retrySeconds) {
            execute(on: runner) {
                try $0.cluster.moveServers(
                    [(hostname(server), hostname(agent))], $0.machines, &$0.context)
            }
        }
        try run.wait(seconds: Self.retrySeconds * 2) {
            let now = simulation.clock(of: runner).boot
            let state = simulation.machines[runner].withNode {
                $0.cluster.serverMove(at: now)?.state
            }
            if case .done = state, servers.contains(agent), !servers.contains(server) { return nil }
            return DeploymentFailure(
                servers.contains(server) ? .command : .leases,
                "the move from n\(server) to n\(agent) is \(state ?? .running)")
        }
    }

    func exclude(_ index: Int) {
        // One of two servers takes the quorum with it, and an exit node is never replaced automatically.
        if servers.contains(index) && servers.count < 3 || model.exits.values.contains(index) {
            model.mayNeedOperator = true
        }
        simulation.machines[index].isExcluded = true
        model.absent.insert(index)
        if leaseProblem != nil || model.deployment.machine(index)?.has(.hub) == true
            || model.present.count == 1
        {
            model.mayNeedOperator = true
        }
        run.traffic.updateSparedFlows()
    }
}
