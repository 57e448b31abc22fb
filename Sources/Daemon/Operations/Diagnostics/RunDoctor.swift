import Configuration
import HTTPAPI
import MeshNode

// A diagnosis takes three steps:
//
// 1. Collect the node's API models (`Diagnosis.init(collectingFrom:)`).
// 2. Probe the host (`HostProbes.run`).
// 3. Derive the findings, without I/O (`Diagnosis.report`).

/// Diagnoses the node and its machine. It changes nothing, and can take several seconds.
package struct RunDoctor: NodeOperation {
    package static let route: Route = "GET /v1/doctor"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> DoctorReport {
        await node.doctorRun.value {
            let status = await node.runtime.statusWithFindings()
            let options = node.runtime.options
            var details = Diagnosis.NodeDetails(
                warnings: status.problems, peers: options.peers.map(\.description),
                acceptedRoutes: options.acceptedNetworks.map(\.description),
                hasInterface: options.interfaceName != nil)
            details.reloadFailure = await node.settings?.warning
            return await Diagnosis(
                collectingFrom: node, status: await node.statusModel(status), details: details
            ).report
        }
    }

    /// Runs the same diagnosis in this process, for a node of an earlier release that lacks the
    /// route.
    package static func perform(through client: APIClient, status: StatusModel) async
        -> DoctorReport
    {
        await Diagnosis(collectingFrom: client, status: status, details: nil).report
    }
}

/// A node that operations can be run on, in this process or through its API.
private protocol OperationTarget: Sendable {
    /// `nil` if the operation fails.
    func result<Action: NodeOperation>(of operation: Action) async -> Action.Answer?
}

extension RunningNode: OperationTarget {
    fileprivate func result<Action: NodeOperation>(of operation: Action) async -> Action.Answer? {
        try? await operation.perform(on: self)
    }
}

extension APIClient: OperationTarget {
    fileprivate func result<Action: NodeOperation>(of operation: Action) async -> Action.Answer? {
        try? await ask(operation)
    }
}

extension Diagnosis {
    fileprivate init(
        collectingFrom node: some OperationTarget, status: StatusModel, details: NodeDetails?
    ) async {
        self.init(status: status, details: details)
        trust = await node.result(of: ShowTrust())
        access = await node.result(of: ShowAccess())
        names = await node.result(of: ListNames()) ?? []
        dnsUpstreams = await node.result(of: ShowDNSCounters())?.upstreams
        hasOtherEtcd = await node.result(of: ShowEtcdClient())?.hasOtherLocalEtcd ?? false
        probes = await HostProbes.run(for: self)
    }
}
