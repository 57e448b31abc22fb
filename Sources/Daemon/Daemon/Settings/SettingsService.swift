import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// What a node's options depend on in the mesh.
package struct MeshObservation: Sendable {
    /// The policy's settings for this machine.
    let policy: [String: [String]]
    /// `nil` if the mesh has no other member.
    let reach: MeshReach?
    let revokedAuthors: Set<NodeID>
    /// Whether one of the configured peers is online.
    package var hasResponsivePeer: Bool = false

    package init(
        policy: [String: [String]] = [:], reach: MeshReach? = nil, revokedAuthors: Set<NodeID> = []
    ) {
        (self.policy, self.reach, self.revokedAuthors) = (policy, reach, revokedAuthors)
    }
}

/// Passes the state of the mesh to the ``SettingsController``.
struct SettingsService: Service {
    let controller: SettingsController
    let runtime: NodeRuntime

    /// Sessions change many times a second in a large mesh.
    private static let pause: Duration = .milliseconds(200)
    /// Only a node with a fallback needs a timer.
    private static let fallbackInterval: Duration = .seconds(2)

    func run() async {
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        for await _ in runtime.meshChanges.stream {
            timer?.cancel()
            let authors = await controller.authors
            let mesh = await runtime.read { node in
                var mesh = MeshObservation(
                    policy: node.machines.policyOptions,
                    reach: node.members.isEmpty ? nil : node.reach,
                    revokedAuthors: authors.filter(node.isRevoked))
                mesh.hasResponsivePeer = !node.configuredPeers(at: SystemClock.boot()).isEmpty
                return mesh
            }
            await controller.update(for: mesh, at: SystemClock.boot())
            if await controller.hasFallback {
                timer = Task { [changes = runtime.meshChanges.continuation] in
                    try await Task.sleep(for: Self.fallbackInterval)
                    changes.yield()
                }
            }
            try? await Task.sleep(for: Self.pause)
        }
    }
}
