import AccessPolicy
import AdminLog
import DNS
import MeshBase
import MeshNode
import NetAddress

/// The invariants about Kubernetes Services and remote management.
extension DeploymentRun {
    private var members: [SimulatedMachine] {
        simulation.machines.filter { $0.isUp && !model.absent.contains($0.index) }
    }

    /// A mesh address that no machine, guest or previous installation has or is configured to have.
    var freeAddress: IPAddress? {
        let range = token.ipv4Range
        guard case .v4(let network) = range.address else { return nil }
        var taken = simulation.machines.map(\.settings.fixedIPv4) + [traffic.guestAddress]
        for node in simulation.machines.compactMap(\.node) {
            taken += node.members.values.map(\.ipv4) + [node.ipv4]
        }
        // The last two are the API address and the broadcast address.
        return (network + 1...network + 253).first {
            range.contains(.v4($0 + 2)) && !taken.contains(.v4($0))
        }.map(IPAddress.v4)
    }

    /// Publishes a Service on two machines, and waits until every member has a route to it.
    ///
    /// - Returns: its address; `nil` without a cluster or a free address.
    func publishService() throws(DeploymentFailure) -> IPAddress? {
        guard !servers.isEmpty, let address = freeAddress else { return nil }
        publishService(at: address, on: backends)
        try wait(seconds: 120) { routeProblem(to: address) }
        return address
    }

    private func publishService(at address: IPAddress, on backends: [Deployment.Machine]) {
        var service = MeshService(kind: .balanced, namespace: "default", name: "web")
        service.prefixes = [IPPrefix(host: address)]
        service.machines = backends.map { id(of: $0.index).bytes.prefix64 }
        for server in servers {
            _ = simulation.perform(on: server) { $0.publish(services: [service]) }
        }
    }

    private var backends: [Deployment.Machine] { Array(model.clusterMachines.prefix(2)) }

    /// A machine that reaches a backend must route the Service to one that is running.
    private func routeProblem(to address: IPAddress) -> DeploymentFailure? {
        let backends = backends
        let keys = backends.compactMap { simulation.machines[$0.index].staticKey }
        return model.present.first { machine in
            guard !backends.contains(machine),
                backends.contains(where: { model.canCommunicate(machine, $0) })
            else { return false }
            let peers = simulation.machines[machine.index].withNode { $0.forwarding } ?? []
            return !peers.contains {
                keys.contains($0.key) && $0.prefixes.contains(IPPrefix(host: address))
            }
        }.map { DeploymentFailure(.reachability, "n\($0.index) has no route to a Service") }
    }

    func checkFailover(of address: IPAddress) throws(DeploymentFailure) {
        try wait(seconds: 10) { routeProblem(to: address) }
        traffic.connections.removeAll { $0.prefix == IPPrefix(host: address) }
        for server in servers { _ = simulation.perform(on: server) { $0.publish(services: []) } }
    }

    /// Every member routes a Service, and resolves it if it has access.
    func checkServices() throws(DeploymentFailure) {
        guard let address = try publishService() else { return }
        try wait(seconds: 120) {
            model.present.first { machine in
                guard let node = simulation.node(of: machine.index),
                    let name = DNSName("web.default.svc.\(node.configuration.zone)")
                else { return true }
                let hasAccess = model.deployment.access == nil || deployment.isInCluster(machine)
                let records = node.names.filtered(by: node.packetFilter(), at: node.ipv6).answer(
                    DNSQuestion(name, .a))?.answers
                return records?.map(\.data) != (hasAccess ? [.address(address)] : [])
            }.map { DeploymentFailure(.dns, "n\($0.index) has the wrong records for a Service") }
        }
        // One machine is drained.
        traffic.openConnections(service: address)
        publishService(at: address, on: Array(backends.suffix(1)))
        try advance(seconds: 4)
        traffic.connections = []
    }

    /// A call between two machines that the fault spares gets a response.
    func checkCallDuringFault() throws(DeploymentFailure) {
        guard let caller = model.present.first(where: model.isWorking),
            let target = model.present.last(where: {
                $0 != caller && model.canCommunicate(caller, $0)
            })
        else { return }
        var call: UInt64 = 0
        let node = id(of: target.index)
        try commands.require(on: caller.index) {
            call = try $0.calls.begin([0], to: $0.members[node], &$0.context)
        }
        try wait(seconds: 30) {
            simulation.callResults[call] == .failure(.denied)
                ? nil
                : DeploymentFailure(
                    .command, "a call from n\(caller.index) to n\(target.index) gets no response")
        }
        simulation.callResults[call] = nil
    }

    /// A call to the last machine is denied without a grant, and is served with one.
    func checkCalls() throws(DeploymentFailure) {
        guard let first = members.first?.index, let last = members.last?.index, last != first else {
            return
        }
        let (caller, target, request) = (id(of: first), id(of: last), simulation.random.bytes(25))
        func expect(_ expected: Result<Int, CallFailure>) throws(DeploymentFailure) {
            try wait(seconds: 30) {
                let result = simulation.call(target, from: first, request).map(\.count)
                return result == expected
                    ? nil : DeploymentFailure(.command, "a call to n\(last) ends with \(result)")
            }
        }
        traffic.flows = []
        try expect(.failure(.denied))
        // A token of edgevpn has no admin key, so nothing can grant access.
        guard !deployment.token.isDerived else { return }
        try commands.administer { try $0.grant(MachineAccess.read.rawValue, to: caller) }
        try expect(.success(25_000))
    }
}
