import DNS
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import WireGuard

/// Pings from one machine to one destination, at every tick.
struct MonitoredFlow: CustomStringConvertible {
    let id: UInt32
    let source: Deployment.Machine
    let target: DeploymentModel.Target
    /// Since when the flow has had to work; `nil` while an event excuses it.
    var sparedSince: BootInstant?

    var description: String { "n\(source.index) to \(target)" }
}

/// Sends the traffic of a deployment, and checks the invariants about packets, paths and DNS.
final class TrafficChecker: DeploymentPart {
    unowned let run: DeploymentRun
    var flows: [MonitoredFlow] = []
    var connections: [OpenConnection] = []
    var nextFlow: UInt32 = 0
    var guestAddress: IPAddress?

    init(run: DeploymentRun) { self.run = run }

    /// The longest interruption of a flow that a fault spares, and the longest wait for a first reply.
    /// Drifting clocks expire a session at different times, which WireGuard notices after 15 s.
    private func outageSeconds(of flow: MonitoredFlow) -> Int {
        guard deployment.options.contains(.publicDHT) else {
            return deployment.options.contains(.wrongClocks) ? 25 : 10
        }
        if case .machine(let index) = flow.target, !deployment.options.contains(.noMulticast),
            deployment.machine(index)?.site == flow.source.site
        {
            return 10
        }
        return meetingSeconds
    }

    /// The deadline for two machines to meet through the DHT.
    var meetingSeconds: Int { model.deployment.machines.contains { $0.has(.metered) } ? 180 : 60 }
    private static let settlingSeconds = 20
    private static let calmSeconds = 60
    /// A node finds a much faster relay that has returned by a renewal (20 s) and a probe (27 s).
    private static let returnSeconds = 50
    /// Every ping needs a handshake, so larger deployments are sampled.
    private static let pingedPairs = 30

    func startFlows() throws(DeploymentFailure) {
        for machine in model.deployment.machines {
            let targets = model.gateways(of: machine) + (machine.pings.map { [.machine($0)] } ?? [])
            flows += targets.map { newFlow(from: machine, to: $0) }
        }
        try run.technician.converge()
        restartMonitoring()
    }

    private func newFlow(from source: Deployment.Machine, to target: DeploymentModel.Target)
        -> MonitoredFlow
    {
        nextFlow += 1
        return MonitoredFlow(id: nextFlow, source: source, target: target)
    }

    func restartMonitoring() {
        for index in flows.indices where flows[index].sparedSince == nil {
            flows[index].sparedSince = simulation.now
        }
        updateSparedFlows()
    }

    func updateSparedFlows() {
        for (index, flow) in flows.enumerated() where !model.reaches(flow.source, flow.target) {
            flows[index].sparedSince = nil
        }
    }

    /// Excuses the flows that involve a machine, until the deployment has converged.
    func excuseFlows(of index: Int) {
        let victims = model.victims
        model.victims.insert(index)
        updateSparedFlows()
        model.victims = victims
    }

    func ping(_ flow: MonitoredFlow) {
        let machine = simulation.machines[flow.source.index]
        guard let source = machine.withNode({ $0.ipv4 }), let destination = address(of: flow.target)
        else { return }
        simulation.send(
            EchoPacket(flow: flow.id, source: source, destination: destination), from: machine)
    }

    func address(of target: DeploymentModel.Target) -> IPAddress? {
        switch target {
        case .machine(let index): simulation.machines[index].withNode { $0.ipv4 }
        case .subnet: Deployment.subnetHost
        case .branch: Deployment.branchHost
        case .internet: Deployment.internetHost
        case .guest: guestAddress
        }
    }

    /// A flow that should work and has had no recent reply.
    var flowProblem: DeploymentFailure? {
        flows.first {
            simulation.now - simulation.echoReplies[$0.id, default: .zero] > DeploymentRun.tick * 3
                && model.reaches($0.source, $0.target)
        }.map { DeploymentFailure(.reachability, "\($0) gets no reply") }
    }

    func checkOutages() throws(DeploymentFailure) {
        for flow in flows {
            guard let since = flow.sparedSince else { continue }
            let outage = simulation.now - max(since, simulation.echoReplies[flow.id] ?? since)
            let limit = outageSeconds(of: flow)
            guard outage > .seconds(limit) else { continue }
            throw DeploymentFailure(
                .outage, "\(flow) has had no reply for \(limit) s at \(simulation.now)"
            )
        }
    }

    /// Without a fault, no flow moves to a relay, or from one relay to another.
    func checkCalm() throws(DeploymentFailure) {
        let slowestClock = 1 - simulation.options.faults.clockDrift
        let returnEnd = simulation.now + .seconds(Self.returnSeconds) / slowestClock
        let hadFaults = deployment.hasBootFaults || !deployment.events.isEmpty
        let relayed = relayedMembers
        try run.advance(seconds: Self.settlingSeconds)
        simulation.tell("the network is calm")
        var former = flows.map(relayChannel)
        var end = simulation.now + .seconds(Self.calmSeconds)
        while simulation.now < end {
            try run.advance(seconds: 1)
            let current = flows.map(relayChannel)
            for index in flows.indices where current[index] != former[index] && current[index] != 0
            {
                // A direct path that loses packets may lose enough in a row to fail over.
                if former[index] == 0, deployment.sites.contains(where: { $0.loss > 0 }) {
                    continue
                }
                let isReturn = hadFaults && simulation.now < returnEnd
                if former[index] != 0, isReturn || hasPunched(toRelayOf: flows[index], relayed) {
                    end = simulation.now + .seconds(Self.calmSeconds)
                    continue
                }
                throw DeploymentFailure(
                    .stability, "\(flows[index]) changes its path at \(simulation.now)")
            }
            former = current
        }
        if let problem = run.health.doctorProblem { throw problem }
    }

    private func nextHop(of flow: MonitoredFlow) -> ForwardingPeer? {
        guard flow.sparedSince != nil, let address = address(of: flow.target) else { return nil }
        return simulation.machines[flow.source.index].dataPlane.peer(for: address)
    }

    private func relayChannel(of flow: MonitoredFlow) -> UInt32 { nextHop(of: flow)?.channel ?? 0 }

    /// For each node, the members that it reaches through a relay.
    private var relayedMembers: [NodeID: [NodeID]] {
        var result: [NodeID: [NodeID]] = [:]
        for machine in model.present {
            result[id(of: machine.index)] = simulation.machines[machine.index].withNode { node in
                node.members.filter { $1.endpoint?.isRelayed == true }.map(\.key)
            }
        }
        return result
    }

    /// Whether an end of the flow had no direct path to the flow's present relay. Hole punching can
    /// succeed minutes late, which makes that member available as a relay.
    private func hasPunched(toRelayOf flow: MonitoredFlow, _ relayed: [NodeID: [NodeID]]) -> Bool {
        guard let hop = nextHop(of: flow),
            let peer = simulation.node(of: flow.source.index)?.members.first(where: {
                $1.certificate.staticKey == hop.key
            })
        else { return false }
        return [id(of: flow.source.index), peer.key].flatMap { relayed[$0] ?? [] }.contains {
            SocketAddress(relay: $0, channel: hop.channel) == hop.address
        }
    }

    /// Exactly the pairs that the policy allows exchange packets and resolve each other.
    func checkReachability() throws(DeploymentFailure) {
        try run.commands.replaceGuestWithoutIPv4()
        simulation.tell("idle pairs start to ping")
        var pairs: [MonitoredFlow] = []
        for source in model.deployment.machines where simulation.machines[source.index].isUp {
            var targets = model.gateways(of: source)
            targets += deployment.machines.filter { $0.index != source.index }.map {
                .machine($0.index)
            }
            if let host = model.guestHost, host != source.index { targets.append(.guest) }
            // Revoked machines may still reach each other.
            if model.absent.contains(source.index) {
                targets = model.present.map { .machine($0.index) }
            }
            pairs += targets.map { newFlow(from: source, to: $0) }
        }
        for source in model.present { try checkDNS(on: source) }
        let allowed = pairs.filter { model.reaches($0.source, $0.target) }
        let denied = pairs.filter { !model.reaches($0.source, $0.target) }
        flows = denied + allowed.shuffled(using: &simulation.random).prefix(Self.pingedPairs)
        restartMonitoring()
        repeat {
            try run.advance(seconds: 2)
            flows.removeAll { simulation.echoReplies[$0.id] != nil }
        } while flows.contains { $0.sparedSince != nil }
        for flow in denied where simulation.echoReplies[flow.id] != nil {
            // A member may have taken over the address of a revoked machine.
            if case .machine(let target) = flow.target, model.absent.contains(target),
                simulation.echoResponders[flow.id]?.contains(target) == false
            {
                continue
            }
            throw DeploymentFailure(.reachability, "\(flow) gets a reply, but is not allowed")
        }
    }

    private func checkDNS(on source: Deployment.Machine) throws(DeploymentFailure) {
        guard let node = simulation.node(of: source.index) else { return }
        let table = node.names.filtered(by: node.packetFilter(), at: node.ipv6)
        for target in simulation.machines where target.isUp && target.index != source.index {
            let hostname = target.settings.hostname
            let answer = DNSName(hostname)?.appending(table.zone).flatMap {
                table.answer(DNSQuestion($0, .a))
            }
            let found = answer?.answers.map(\.data) ?? []
            var expected: [RecordData] = []
            let isClient =
                model.deployment.machine(target.index).map {
                    model.reaches($0, .machine(source.index))
                }
                == true
            if isClient || model.reaches(source, .machine(target.index)),
                let address = address(of: .machine(target.index))
            {
                expected = [.address(address)]
            }
            guard found != expected else { continue }
            // After a disk loss, the earlier identity of a revoked machine still holds the name.
            if model.absent.contains(target.index),
                simulation.status(of: source.index)?.names.contains(where: {
                    $1 == hostname && $0 != id(of: target.index)
                }) == true
            {
                continue
            }
            throw DeploymentFailure(
                .dns, "n\(source.index) resolves \(hostname) to \(found), not \(expected)")
        }
    }
}
