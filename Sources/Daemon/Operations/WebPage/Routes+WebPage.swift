import Configuration
import HTTPAPI

extension Routes {
    /// The operations that the page calls. None returns a secret, submits a signed entry or creates
    /// another login.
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
        ShowTrust.self,
    ]

    /// The part of the API that a session of the web page may call.
    init(forWebPageOn node: RunningNode) {
        self.init(Routes.webPageOperations.map { Endpoint($0, on: node) })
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
        let names = Array((change.set ?? [:]).keys) + (change.unset ?? [])
        guard change.unsetAll != true,
            names.allSatisfy({ NodeOption(rawValue: $0)?.isLive == true })
        else {
            throw APIError(
                .refused, "the web page changes only options that apply without a restart",
                fix: "run `edgevpn-swift set` on the machine")
        }
        return try await ChangeConfig(change).perform(on: node)
    }
}
