import AccessPolicy
import AdminLog
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import PolicyFile
import Runtime

/// Shows the access policy, each machine's groups, and the flows that this node recently denied.
package struct ShowAccess: NodeOperation {
    package static let route: Route = "GET /v1/access"
    /// The policy's text has several lines. Every name in the response has been validated.
    package static let returnsData: Bool = true

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> AccessModel {
        let (state, log, denials) = await node.runtime.read { node in
            (AccessSnapshot(node), node.adminLog.state, node.recentDenials)
        }
        let (roster, explainer) = (state.roster, state.explainer)
        func requestedName(_ key: Bytes32) -> String? {
            roster.requestedNames[key] == roster.names[key] ? nil : roster.requestedNames[key]
        }
        var model = AccessModel(
            machines: roster.machines.map { machine in
                var model = AccessMachineModel(
                    id: "\(machine.id)", hostname: roster.names[machine.id.bytes],
                    addresses: machine.addresses.map(\.description))
                model.requestedHostname = requestedName(machine.id.bytes)
                model.workloads = machine.workloads.map(\.description)
                model.invitedGroups = machine.invitedGroups.sorted()
                model.groups =
                    state.evaluator?.machine(machine.id, invitedGroups: machine.invitedGroups)
                    .groups
                    ?? []
                let granted = MachineAccess(rawValue: log.grants[machine.id]?.access ?? 0)
                if !granted.isEmpty { model.granted = granted.names }
                model.online = !roster.offline.contains(machine.id)
                return model
            })
        model.guests = roster.directory.guests.map {
            AccessGuestModel(
                publicKey: $0.key.bytes.base64, name: roster.names[$0.key],
                requestedName: requestedName($0.key), addresses: $0.addresses.map(\.description),
                member: "\($0.server)", groups: explainer?.groups(ofGuest: $0.key) ?? [])
        }
        guard let explainer, let signed = log.policy else { return model }
        model.policy = AccessPolicyModel(
            explainer, version: signed.version, content: signed.content)
        model.denials = denials.map { AccessDenialModel($0, explainer, at: SystemClock.boot()) }
        return model
    }
}

/// A copy of what the node knows, so that queries do not occupy the control thread.
struct AccessSnapshot: Sendable {
    let evaluator: AccessEvaluator?
    let roster: AccessRoster

    init(_ node: Node) {
        (evaluator, roster) = (node.accessEvaluator, node.accessRoster)
    }

    var explainer: AccessExplainer? { evaluator.map { AccessExplainer($0, roster: roster) } }
}
