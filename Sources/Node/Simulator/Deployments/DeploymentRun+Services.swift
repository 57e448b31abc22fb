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

    /// Every member routes a Service to a machine that serves it, and resolves it if it has access.
    func checkServices() throws(DeploymentFailure) {
        guard let server = servers.first,
            let environment = simulation.node(of: server)?.serviceEnvironment,
            case .v4(let network) = environment.range.address,
            let address = (1...254).map({ IPAddress.v4(network + $0) }).first(where: {
                !environment.reserved.contains($0)
            }),
            let name = DNSName("web.default.svc.\(environment.zone)")
        else { return }
        var service = MeshService(kind: .balanced, namespace: "default", name: "web")
        (service.prefixes, service.machines) = (
            [IPPrefix(host: address)], [id(of: server).bytes.prefix64]
        )
        _ = simulation.perform(on: server) { $0.publish(services: [service]) }
        let key = simulation.node(of: server)?.configuration.certificate.staticKey
        try wait(seconds: 120) {
            for machine in members where machine.index != server {
                guard let node = machine.node else { continue }
                guard
                    node.forwarding.first(where: { $0.prefixes.contains(IPPrefix(host: address)) })?
                        .key == key
                else {
                    return DeploymentFailure(
                        .reachability, "\(machine.name) has no route to a Service")
                }
                let hasAccess =
                    model.deployment.access == nil
                    || deployment.isInCluster(deployment.machines[machine.index])
                let records = node.names.filtered(by: node.packetFilter(), at: node.ipv6).answer(
                    DNSQuestion(name, .a))?.answers
                guard records?.map(\.data) == (hasAccess ? [.address(address)] : []) else {
                    return DeploymentFailure(
                        .dns, "\(machine.name) has the wrong records for a Service")
                }
            }
            return nil
        }
    }

    /// A call to the last machine is denied without a grant, and is served with one.
    func checkCalls() throws(DeploymentFailure) {
        guard let last = members.last?.index, last != 0 else { return }
        let (caller, target, request) = (id(of: 0), id(of: last), simulation.random.bytes(25))
        func expect(_ expected: Result<Int, CallFailure>) throws(DeploymentFailure) {
            try wait(seconds: 30) {
                let result = simulation.call(target, from: 0, request).map(\.count)
                return result == expected
                    ? nil : DeploymentFailure(.command, "a call to n\(last) ends with \(result)")
            }
        }
        flows = []
        try expect(.failure(.denied))
        // A token of edgevpn has no admin key, so nothing can grant access.
        guard deployment.token != .edgevpn else { return }
        try administer { try $0.grant(MachineAccess.read.rawValue, to: caller) }
        try expect(.success(25_000))
    }
}
