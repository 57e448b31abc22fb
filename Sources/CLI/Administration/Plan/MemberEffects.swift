import AccessPolicy
import Configuration
import MeshBase
import MeshNode
import NetAddress
import Operations

/// What a ``MeshState`` means for its members' options, grants and routes.
struct MemberEffects {
    /// A subnet through one router, or the Internet through one exit node.
    struct Route: Hashable {
        let router: NodeID
        /// `nil` for the Internet.
        let network: IPPrefix?
    }

    /// The policy's settings for each member.
    let options: [NodeID: [String: [String]]]
    private let state: MeshState
    private let evaluator: AccessEvaluator
    private let endpoints: [NodeID: AccessEndpoint]

    init(_ state: MeshState) {
        let evaluator = state.makeEvaluator()
        let members = state.machines.filter { state.status(of: $0) == .member }
        (self.state, self.evaluator) = (state, evaluator)
        endpoints = Dictionary(
            uniqueKeysWithValues: members.map { ($0, state.endpoint(of: $0, evaluator)) })
        options = endpoints.mapValues(evaluator.policy.options)
    }

    /// What a member may do on each other member; those without access are omitted.
    func access(of caller: NodeID) -> [NodeID: MachineAccess] {
        let (policy, grant) = (evaluator.policy, state.grant(of: caller))
        guard let source = endpoints[caller],
            !grant.isEmpty || policy.grants.contains(where: { source.matches($0.from) })
        else { return [:] }
        return endpoints.mapValues { grant.union(policy.access(of: source, to: $0)) }.filter {
            $0 != caller && !$1.isEmpty
        }
    }

    /// The routes that the policy allows and that another member accepts. Exit nodes count if they are
    /// advertised, because their users are not known.
    var routesInUse: Set<Route> {
        let reported = MemberEffects(state.with(state.reportedLog)).options
        /// A member follows a new setting only if its own configuration did not override the last one.
        func predicted<Value: Equatable>(
            _ option: NodeOption, of id: NodeID, now values: [String],
            _ read: (DaemonOptions) -> Value
        ) -> Value {
            let (current, name) = (read(DaemonOptions(option, values)), option.rawValue)
            guard current == read(DaemonOptions(option, reported[id]?[name] ?? [])) else {
                return current
            }
            return read(DaemonOptions(option, options[id]?[name] ?? []))
        }
        let members = state.members.filter { endpoints[$0.key] != nil }
        let accepted = members.map { id, member in
            (
                id,
                Array(
                    predicted(.acceptRoutes, of: id, now: member.acceptedRoutes) {
                        Set($0.acceptedNetworks)
                    })
            )
        }
        var routes: Set<Route> = []
        for (id, endpoint) in endpoints {
            guard let member = members[id] else { continue }
            for network in predicted(
                .route, of: id, now: member.routes, { Set($0.offeredNetworks) })
            where (state.policy == nil || evaluator.mayAdvertise(network, endpoint))
                && accepted.contains(where: { $0 != id && $1.cover(network) })
            {
                routes.insert(Route(router: id, network: network))
            }
            if predicted(
                .offerExit, of: id, now: ["\(member.offersExit)"], { $0.offersExit }),
                endpoint.matches(evaluator.policy.exits)
            {
                routes.insert(Route(router: id, network: nil))
            }
        }
        return routes
    }
}
