import HTTPAPI

extension APIRoutes {
    /// Every operation that a node serves.
    package static let nodeOperations: [any NodeOperation.Type] = [
        AddGuest.self,
        BypassExit.self,
        ChangeConfig.self,
        CheckConfig.self,
        CloseWebPage.self,
        CommandFounding.self,
        CreateLogin.self,
        CreateReadOnlyLogin.self,
        DeleteEntry.self,
        ExplainAccess.self,
        ExposePort.self,
        ImportAdminLog.self,
        LeaveCluster.self,
        ListEntries.self,
        ListExposedPorts.self,
        ListGuests.self,
        ListLogs.self,
        ListNames.self,
        ListPeers.self,
        ListRecords.self,
        ListSnapshots.self,
        MoveServers.self,
        PingMachine.self,
        PlanConfig.self,
        PublishRecord.self,
        PutEntry.self,
        RejoinCluster.self,
        ReloadConfig.self,
        RemoveExposedPort.self,
        RemoveGuest.self,
        RemoveMachine.self,
        RequestLease.self,
        RestoreCluster.self,
        RevokeMembership.self,
        RunDoctor.self,
        SaveSnapshot.self,
        ShowAccess.self,
        ShowAdminLog.self,
        ShowCluster.self,
        ShowConfig.self,
        ShowEtcdClient.self,
        ShowGuest.self,
        ShowDNSCounters.self,
        ShowRestore.self,
        ShowServerMove.self,
        ShowStatus.self,
        ShowTrust.self,
        ShowUpgrade.self,
        ShowMaintenance.self,
        SubmitAdminEntries.self,
        UpgradeCluster.self,
        WatchEntries.self,
        DeleteRecords.self,
        GetKubectlCredential.self,
        ListScrapeTargets.self,
        ReportAdminAction.self,
        SelectMachines.self,
    ]

    /// The API of `node`: its operations and its metrics.
    package init(on node: RunningNode) {
        let operations = APIRoutes.nodeOperations + EdgevpnAPI.operations
        self.init(operations.map { Endpoint($0, on: node) } + Endpoint.metrics(of: node))
        forward = node.forward
    }
}
