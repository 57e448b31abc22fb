import AccessPolicy
import AdminLog
import Administration
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import Operations
import Prerequisites
import Simulator
import Testing

@Test(
    "The plan of a random command is exactly what then changes on the nodes",
    .needsReleaseBuild, arguments: UInt64(1)...16)
func planEqualsOutcome(seed: UInt64) throws {
    var mesh = RandomAdministration(seed: seed)
    var changes = 0
    for _ in 0..<24 {
        let node = try #require(mesh.world.node(of: 0))
        let now = mesh.world.clock(of: 0)
        guard let command = try? mesh.nextCommand(node) else { continue }
        let state = try MeshState(TrustModel(node, at: now), .init(node.adminLog, names: [:]))
        let plan = AdminPlan(from: state, to: state.applying(command.entries), at: now.wall)
        let expected = Observation(node).applying(plan)

        try #require(
            mesh.world.perform(on: 0) { $0.trust.submit(command, &$0.context) }?.rejected == [:])
        #expect(mesh.world.node(of: 0).map(Observation.init) == expected, "\(plan.lines)")
        mesh.world.run(until: mesh.world.now + .seconds(3))
        #expect(
            mesh.world.node(of: 1).map(Observation.init)
                == mesh.world.node(of: 0).map(Observation.init))
        #expect(mesh.world.node(of: 0)?.routedSubnets.count == expected.routes.count)
        changes += plan.machines.count
        mesh.startInvitedMachine()
    }
    #expect(changes > 0)
}

/// What a node enforces, read from its member table and its packet filter.
private struct Observation: Equatable {
    /// The groups of each member, and `server` if it may have that role.
    var members: [String: [String]] = [:]
    var credentials: Set<String>
    var keys: Set<String>
    var policy: UInt64?
    /// The policy's settings as `ID OPTION`, and each member's access as `CALLER TARGET`.
    var values: [String: [String]] = [:]
    /// As `ROUTER NETWORK`.
    var routes: Set<String> = []

    init(_ node: Node) {
        let (log, evaluator) = (
            node.adminLog.state,
            node.accessEvaluator ?? AccessEvaluator(ResolvedPolicy(servers: [.everyone]))
        )
        for machine in node.accessRoster.machines {
            let endpoint = evaluator.machine(machine.id, invitedGroups: machine.invitedGroups)
            members["\(machine.id)"] =
                endpoint.groups + (endpoint.matches(evaluator.policy.servers) ? ["server"] : [])
            for (option, set) in evaluator.policy.options(for: endpoint) {
                values["\(machine.id) \(option)"] = set
            }
            for target in node.accessRoster.machines where target.id != machine.id {
                let access = node.machines.machineAccess(of: machine.id, on: target.id)
                if !access.isEmpty { values["\(machine.id) \(target.id)"] = access.names }
            }
            for network in node.machines.facts(of: machine.id).offeredNetworks
            where node.machines.mayAdvertise(network, machine.id) {
                routes.insert("\(machine.id) \(network)")
            }
        }
        credentials = Set(log.openCredentials(at: WallTime(seconds: 0)).map(\.text))
        keys = Set((log.admins + [log.owner]).map(\.description))
        policy = node.accessEvaluator == nil ? nil : log.policy?.version
    }

    func applying(_ plan: AdminPlan) -> Observation {
        var next = self
        for machine in plan.machines {
            let rights = machine.after
            next.members[machine.id] =
                rights.status == .member
                ? rights.groups + rights.roles.filter { $0 == "server" } : nil
        }
        for gone in plan.machines where gone.after.status != .member {
            next.values = next.values.filter { !$0.key.contains(gone.id) }
        }
        for setting in plan.settings {
            next.values["\(setting.machine.id) \(setting.change.option)"] = setting.change.after
        }
        for grant in plan.grants {
            for target in grant.targets {
                next.values["\(grant.machine.id) \(target.id)"] =
                    grant.after.isEmpty ? nil : grant.after
            }
        }
        next.routes.formSymmetricDifference(plan.routes.map { "\($0.router.id) \($0.network)" })
        next.credentials = credentials.union(plan.credentials.added).subtracting(
            plan.credentials.removed)
        next.keys = keys.union(plan.keys.added).subtracting(plan.keys.removed)
        if let change = plan.policy { next.policy = change.after }
        return next
    }
}

/// Signs random commands. Machines 0 and 1 always stay, and those from 4 on wait for invitations.
private struct RandomAdministration {
    let world: Simulation
    private var random: SeededGenerator
    private var keys: [SigningKey]
    private var invitation: NetworkToken?
    private var waiting = [4, 5, 6]
    /// Machine 1 advertises it, and machine 0 accepts it.
    private static let subnets: [IPPrefix] = [IPPrefix("198.18.7.0/24")].compactMap { $0 }

    init(seed: UInt64) {
        var options = SimulationOptions(seed: seed, machines: 7, policy: nil)
        for index in waiting { options.startDelays[index] = .seconds(86_400) }
        world = Simulation(options: options)
        (random, keys) = (SeededGenerator(seed: ~seed), [world.rootKey])
        world.run(until: world.now + .seconds(15))
        world.changeSettings(of: 0) { $0.acceptedNetworks = Self.subnets }
        world.changeSettings(of: 1) { $0.offeredNetworks = Self.subnets }
        world.run(until: world.now + .seconds(5))
    }

    mutating func startInvitedMachine() {
        guard let token = invitation.take(), let index = waiting.popLast() else { return }
        world.start(index, with: token)
        world.run(until: world.now + .seconds(15))
    }

    /// Throws if the command does not apply to the current state.
    mutating func nextCommand(_ node: Node) throws -> AdminCommand? {
        let (log, report, token) = (node.adminLog.state, node.trustReport, node.configuration.token)
        func signer(_ key: SigningKey) -> AdminSigner {
            AdminSigner(key: key, meshID: token.meshID, state: log, now: world.clock(of: 0).wall)
        }
        // A node cannot list a machine whose certificate it has never seen.
        let seen = report.members.map(\.id) + report.pending.map(\.id) + report.revoked.map(\.id)
        let ids = (0..<7).compactMap { world.node(of: $0)?.configuration.identity.node }.filter(
            seen.contains)
        guard let owner = keys.first(where: { $0.publicKey == log.owner }),
            let latest = keys.last(where: { log.isAdmin($0.publicKey) }),
            let target = ids.dropFirst(2).randomElement(using: &random)
        else { return nil }
        let (admin, secret) = (signer(latest), SecretBytes(random.bytes32()))
        let fresh = SigningKey(seed: SecretBytes(random.bytes32()))
        let all = Dictionary(report.members.map { ($0.id, $0.credential) }) { $1 }
        let kept = all.filter { $0.key != target }
        let void = Set(log.history.map(\.hash).filter { _ in Bool.random(using: &random) })
        let group = "g\(random.next() % 3)"
        keys.append(fresh)
        switch random.next() % 14 {
        case 0:
            return try admin.revoke([target: all[target] ?? .token], keeping: kept, secret: secret)
        case 1: return try admin.withdraw([target], secret: secret)
        case 2: return try admin.close(all[target] ?? .token, keeping: kept, secret: secret)
        case 3: return try admin.admit([target], assigning: group == "g0" ? [:] : [target: [group]])
        case 4, 12:
            var policy = ResolvedPolicy(groups: [group: [target]], servers: [.group(group)])
            let selectors = [AccessSelector.everyone, .group(group), .machine(ids[1])].shuffled(
                using: &random)
            policy.networks = ["lan": PolicyNetwork(ranges: Self.subnets, via: [selectors[0]])]
            policy.grants = [PolicyGrant(from: [selectors[1]], to: [selectors[2]], access: .write)]
            policy.settings = selectors.enumerated().map {
                PolicySetting(target: $1, option: "site", values: ["s\($0)"])
            }
            return try admin.setPolicy(policy.encoded())
        case 13:
            return try admin.grant(group == "g0" ? 0 : MachineAccess.kubectl.rawValue, to: target)
        case 5: return try group == "g0" ? admin.setPolicy([]) : admin.rotate(to: secret)
        case 6, 7: return try signer(owner).appoint(fresh.publicKey)
        case 8:
            return try signer(owner).dismiss(
                latest.publicKey, omitting: void, keeping: kept, secret: secret)
        case 9:
            return try signer(fresh).takeOwnership(
                from: owner, keeping: report.ownerObjects, omitting: void, appointing: [],
                secret: secret)
        default:
            let sponsor = all[target] == nil ? ids[0] : target
            invitation = token.invitation(issuerKey: fresh, owner: log.owner)
            return try admin.invite(
                issuer: fresh.publicKey, uses: 2, lifetime: nil, groups: [group],
                sponsors: [sponsor])
        }
    }
}
