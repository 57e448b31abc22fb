import Configuration
import HTTPAPI

extension APIRoutes {
    /// The operations that the page calls. None submits a signed entry or creates another login, and
    /// the only secret is an invitation that the terminal has confirmed.
    private static let webPageOperations: [any NodeOperation.Type] = [
        AddGuest.self,
        ChangeLiveConfig.self,
        DeleteRecords.self,
        ExplainAccess.self,
        ListGuests.self,
        ListNames.self,
        ListRecords.self,
        PublishRecord.self,
        RemoveGuest.self,
        RunDoctor.self,
        ShowAccess.self,
        ShowAdminLog.self,
        ShowCluster.self,
        ShowConfig.self,
        ShowMaintenance.self,
        ShowStatus.self,
        ShowTrust.self, ProposeAdminAction.self, ShowAdminAction.self,
    ]

    /// The part of the API that a session of the web page may call.
    init(forWebPageOn node: RunningNode) {
        self.init(APIRoutes.webPageOperations.map { Endpoint($0, on: node) })
        let remote = [
            ChangeConfig.route, ListLogs.route, RunDoctor.route, ShowConfig.route, ShowStatus.route,
        ]
        forward = { machine, request in
            guard remote.contains(where: request.matches) else {
                return await APIRoutes([]).respond(to: request)
            }
            return await node.forward(to: machine, request)
        }
    }
}

/// ``ChangeConfig``, limited to live options.
private struct ChangeLiveConfig: NodeOperation {
    static let route: Route = ChangeConfig.route

    private let change: OptionChange

    init(_ arguments: Arguments) throws(APIError) {
        change = try arguments.decodeBody(as: OptionChange.self)
    }

    func perform(on node: RunningNode) async throws(APIError) -> ConfigChangeModel {
        guard change.options.allSatisfy(\.isLive)
        else {
            throw APIError(
                .refused, "the web page changes only options that apply without a restart",
                fix: "run `edgevpn-swift set` on the machine")
        }
        return try await ChangeConfig(change).perform(on: node)
    }
}
