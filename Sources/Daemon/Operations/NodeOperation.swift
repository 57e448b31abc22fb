import HTTPAPI
import Ledger
import MeshBase
import MeshNode
import PortForwarding
import Runtime

/// An operation of a running node. Each has a file of its own in this directory, with the arguments, the
/// route, the answer, what it does and how it fails.
///
/// `Routes+Node.swift` lists the operations that the API serves.
package protocol NodeOperation: Operation where Node == RunningNode {}

/// What operations are performed on: a node, and what works beside it.
package struct RunningNode: Sendable {
    let runtime: NodeRuntime
    /// The mesh's DNS zone, without a dot at its end.
    let zone: String
    /// Of this program.
    let version: String
    /// Who encrypts packets.
    package var ciphers: [PacketCipherModel] = []
    /// `nil` without a device.
    package var firewall: FirewallService?
    /// `nil` with a device, and where nobody asked for one.
    package var proxy: MeshProxy?
    /// `nil` where K3s is not the datastore.
    package var k3s: K3sServices?
    /// `nil` where the datastore cannot be restored.
    var restore: RestoreService?
    /// `state-dir/cluster`; `nil` where plain etcd is not the datastore.
    var etcdDirectory: String?

    package init(_ runtime: NodeRuntime, zone: String, version: String) {
        self.runtime = runtime
        self.zone = zone
        self.version = version
    }
}

extension RunningNode {
    /// Has the node change what it keeps for a person: it is on the disk when this returns. While the
    /// disk is full, nothing changes.
    func write<Answer: Sendable, Refusal: Error>(
        _ change: @Sendable (inout Node, Now, inout [NodeAction]) throws(Refusal) -> Answer,
        refusing failure: (Refusal) -> ControlFailure
    ) async throws(ControlFailure) -> Answer {
        try await requireDisk()
        let answer: Answer
        do throws(Refusal) {
            answer = try await runtime.perform(change)
        } catch {
            throw failure(error)
        }
        try await requireDisk()
        return answer
    }

    private func requireDisk() async throws(ControlFailure) {
        if let problem = await runtime.saveWaiting() {
            throw ControlFailure(
                .unavailable, "this node cannot save the change: \(problem)",
                fix: "\(problem.fix), then try again")
        }
    }
}
