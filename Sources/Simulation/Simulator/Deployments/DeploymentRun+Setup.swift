import AdminLog
import Bootstrap
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import NetAddress

extension Deployment {
    static let subnetHost = IPAddress.v4(0x0AC8_0005)
    static let subnet = IPPrefix(subnetHost, length: 24) ?? IPPrefix(host: subnetHost)
    static let branchHost: IPAddress = .v4(0x0AC9_0005)
    static let branch: IPPrefix = IPPrefix(branchHost, length: 24) ?? IPPrefix(host: branchHost)
    static let internetHost = IPAddress.v4(0x2D63_0001)

    var simulationOptions: SimulationOptions {
        var result = SimulationOptions(seed: seed, machines: (machines.last?.index ?? 0) + 1)
        result.usesStreams = true
        result.usesLocalDiscovery = !options.contains(.noMulticast)
        result.startSpread = .seconds(options.contains(.staggeredStart) ? 20 : 1)
        result.faults = faults
        result.usesPublicDHT = options.contains(.publicDHT)
        // Some runs cross the hour at which the DHT's slots change.
        if result.usesPublicDHT { result.wallClockOffset = Int64(seed % 60) * 60 }
        return result
    }

    private var faults: FaultPlan {
        var random = SeededGenerator(seed: seed)
        var faults = FaultPlan()
        faults.writeInterval = .seconds(10)
        for option in Option.allCases {
            // Drawn for every option, so that removing one does not change the others.
            let severity = Int.random(in: 1...4, using: &random)
            guard options.contains(option) else { continue }
            switch option {
            case .heavyLoss: faults.loss = 0.1 * Double(severity)
            case .reordering:
                faults.duplication = 0.07 * Double(severity)
                faults.delay = .milliseconds(1)...(.milliseconds(100 * severity))
            case .partitions:
                faults.partitionInterval = .seconds(60 / severity)
                faults.beginsSplit = severity.isMultiple(of: 2)
            case .crashes:
                faults.crashInterval = .seconds(80 / severity)
                faults.orderlyStop = 0.2
            case .diskLoss:
                faults.crashInterval = faults.crashInterval ?? .seconds(60)
                faults.diskLoss = 0.3
                faults.diskLossLimit = 1
            case .addressChanges: faults.moveInterval = .seconds(80 / severity)
            case .datastoreErrors: faults.hostFailure = 0.05 * Double(severity)
            case .noBackup, .publicDHT: break
            case .wrongClocks:
                (faults.wallClockError, faults.clockDrift) = (
                    100 * 365 * 86_400, 0.05 * Double(severity)
                )
            case .noMulticast, .dht, .birthdayPunching, .smallAddressRange, .staggeredStart,
                .sameSubnets, .openRouters:
                break
            }
        }
        return faults
    }

    func makeToken(_ policy: BootstrapPolicy?, in simulation: Simulation) -> (
        token: NetworkToken, adminKey: SigningKey
    ) {
        var random = SeededGenerator(seed: seed)
        var request = SimulationOptions(seed: seed, machines: machines.count, policy: policy)
        if options.contains(.smallAddressRange) {
            request.ipv4Range = IPPrefix(.v4(0x0A01_0000), length: 28)
        }
        let voters = voters.map { simulation.machines[$0.index].disk.identity.node }
        var made = SimulationToken(
            options: request, founder: token == .founder ? voters[0] : nil, random: &random)
        for voter in voters where token == .namedVoters { made.name(voter: voter) }
        guard token.isDerived else { return (made.token, made.rootKey) }
        let file = Array(EdgevpnToken.newFile(random: &random).utf8).base64
        guard var derived = try? EdgevpnToken.token(from: file, request: request.tokenRequest)
        else {
            preconditionFailure("a generated edgevpn token is valid")
        }
        derived.hasLocalPolicy = true
        return (derived, derived.derivedOwnerKey ?? made.rootKey)
    }
}

/// Builds the sites, and configures the machines as their operator would.
extension DeploymentRun {
    func setUp() throws(DeploymentFailure) {
        for machine in simulation.machines { (machine.isExcluded, machine.site) = (true, -1) }
        simulation.hosts.requireDatastoreQuorum()
        for site in deployment.usedSites { build(site) }
        for machine in deployment.machines { configure(machine) }
        simulation.start(simulation.machines[deployment.firstMachine])
        if let access = deployment.access { try commands.apply(access) }

        let invited = deployment.machines.filter { $0.has(.invited) }
        guard !invited.isEmpty else { return }

        // A machine that leaves later must not take the machines that it sponsored with it.
        let sponsor = deployment.events.filter(\.kind.removesFromMesh).compactMap {
            deployment.machine($0.machine)
        }
        .first { $0.traits.isDisjoint(with: [.invited, .late]) }
        try invite(
            invited.map(\.index), sponsor: sponsor?.index ?? deployment.firstMachine, spareUses: 1)
    }

    /// No node can miss a policy, a revocation or a cluster of which every trace was lost.
    func repeatLostSetup() throws(DeploymentFailure) {
        if simulation.included.allSatisfy({
            !$0.settings.runsDatastore
                && $0.withNode { $0.cluster.bootstrapping.readyCAHash } == nil
        }) {
            for machine in model.clusterMachines {
                try technician.restart(machine.index) { $0.settings.clusterKind = .etcd }
            }
        }
        if let access = model.deployment.access,
            simulation.included.allSatisfy(\.disk.adminLog.isEmpty)
        {
            try advance(seconds: 1)
            try commands.apply(access)
        }
        let lost = model.revoked.filter { node in
            simulation.included.allSatisfy { $0.withNode { $0.isRevoked(node) } == false }
        }
        guard !lost.isEmpty else { return }
        model.exposed.subtract(lost)
        let secret = commands.newSecret()
        try commands.administer { try $0.withdraw(lost, secret: secret) }
    }

    func invite(_ machines: [Int], sponsor: Int, spareUses: Int = 0) throws(DeploymentFailure) {
        let issuer = SigningKey(seed: commands.newSecret())
        try commands.administer {
            try $0.invite(
                issuer: issuer.publicKey, uses: machines.count + spareUses, lifetime: nil,
                sponsors: [id(of: sponsor)])
        }
        for index in machines {
            simulation.machines[index].token = token.invitation(
                issuerKey: issuer, owner: token.root)
        }
    }

    private func build(_ number: Int) {
        let site = deployment.sites[number]
        // This models Linux, which always filters by address and port.
        let acceptsInput =
            deployment.options.contains(.openRouters) && site.nat != .fullCone
            && site.nat != .addressRestricted
        let outside = 0x2D20_0000 + UInt32(number) << 16
        let inside =
            0xAC10_0000 + UInt32(deployment.options.contains(.sameSubnets) ? 0 : number) << 16
        let network = site.nat == nil || site.nat == .firewall ? outside : inside
        let gateway = SimulatedGateway(
            site.nat, address: .v4(outside + 1), acceptsInput: acceptsInput,
            isCarrier: site.features.contains(.carrierNAT))
        if site.features.contains(.portBlock) {
            gateway.routers[gateway.routers.count - 1].portBlock = 4_096..<6_144
        }
        simulation.network.uplinks[number] = SimulatedUplink(
            delay: .milliseconds(site.latency), loss: Double(site.loss) / 1_000)
        for (position, planned) in deployment.machines.filter({ $0.site == number }).enumerated() {
            let machine = simulation.machines[planned.index]
            let ip = IPAddress.v4(network + 10 + UInt32(position))
            machine.site = number
            machine.address.ip = ip
            // The default port is random, so the machines of a site do not compete for one.
            if deployment.options.contains(.publicDHT) {
                machine.address.port += UInt16(planned.index)
            }
            machine.network = IPPrefix(ip, length: 16) ?? machine.network
            machine.gateway =
                site.nat == .firewall
                ? SimulatedGateway(.firewall, address: ip, acceptsInput: false) : gateway
            machine.hasStaticAddress = planned.has(.hub) || site.nat == .firewall
            machine.settings.mapsPorts = site.features.contains(.portMapping)
            if site.features.contains(.ipv6) {
                machine.addIPv6Address(
                    .v6(0x2A01_0020_0000_0000 + UInt64(number), UInt64(10 + position)))
            }
            if site.blocksUDP { simulation.network.withoutUDP.insert(planned.index) }
        }
    }

    private func configure(_ planned: Deployment.Machine) {
        let machine = simulation.machines[planned.index]
        machine.isExcluded = planned.has(.late)
        machine.canOpenSockets = true
        machine.token = planned.has(.growthToken) ? token.grown() : token
        if planned.has(.otherPolicy) {
            let policy = BootstrapPolicy(voterLimit: deployment.policy?.voterLimit == 2 ? 3 : 2)
            machine.token = deployment.makeToken(policy, in: simulation).token
        }
        machine.peers = deployment.machines.filter { $0.has(.hub) && $0 != planned }.map {
            simulation.machines[$0.index].address
        }
        machine.settings.clusterKind = deployment.isInCluster(planned) ? .etcd : .none
        machine.settings.clusterRole = planned.role == .none ? .auto : planned.role
        machine.settings.dhtMode =
            deployment.options.contains(.publicDHT)
            ? .public : deployment.options.contains(.dht) ? .private : .off
        if deployment.options.contains(.birthdayPunching) { machine.settings.portGuessing = .on }
        machine.settings.isMetered = planned.has(.metered)
        machine.settings.isEphemeral = planned.has(.ephemeral)
        machine.settings.offersExit = planned.has(.exitNode)
        if planned.has(.noRelay) { machine.settings.relay = .off }
        if planned.has(.subnetRouter) { machine.settings.offeredNetworks = [Deployment.subnet] }
        if planned.has(.branchRouter) { machine.settings.offeredNetworks.append(Deployment.branch) }
        if planned.has(.acceptsRoutes) || planned.has(.branchRouter) {
            machine.settings.acceptedNetworks = [Deployment.subnet, Deployment.branch]
        }
        if planned.has(.usesExit) {
            machine.settings.exitNode = deployment.exitNode.map { "n\($0.index)" } ?? "mistyped"
        }
    }
}
