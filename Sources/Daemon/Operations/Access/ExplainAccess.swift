import AccessPolicy
import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import PolicyFile
import Runtime

/// Reports which rule allows a request, or which rule is missing.
package struct ExplainAccess: NodeOperation {
    package static let route: Route = "GET /v1/access/explain/FROM/TO/SERVICE[/PORT]"

    private let path: [String]

    package init(from: String, to: String, service: String) { path = [from, to, service] }

    package init(_ arguments: Arguments) { path = arguments.path }
    package var arguments: Arguments { Arguments(path: path) }

    package func perform(on node: RunningNode) async throws(APIError) -> AccessExplanationModel {
        let explainer = await node.runtime.read { AccessSnapshot($0) }.explainer
        do throws(ConfigError) {
            let service = try AccessService(parsing: path.dropFirst(2).joined(separator: "/"))
            guard let explainer else {
                return AccessExplanationModel(
                    allowedBecause: "no access policy is in force, so all traffic is allowed")
            }
            return AccessExplanationModel(
                explainer.explain(
                    from: try explainer.parties(
                        named: canonicalMachineName(path[0], zone: node.zone)),
                    to: try explainer.destinations(named: path[1], zone: node.zone), service))
        } catch {
            throw APIError(.invalid, error.message, fix: error.fix)
        }
    }
}

extension RunningNode {
    /// Returns why this machine may not send echo requests to a member, or `nil` if it may.
    func pingDenial(to member: NodeID) async -> AccessExplanationModel? {
        let state = await runtime.read { $0.accessEvaluator == nil ? nil : AccessSnapshot($0) }
        guard let state, let explainer = state.explainer else { return nil }
        let explanation = explainer.explain(
            from: explainer.parties(of: .machine(state.roster.directory.local.id)),
            to: explainer.parties(of: .machine(member)), .ping)
        return explanation.isAllowed ? nil : AccessExplanationModel(explanation)
    }
}
