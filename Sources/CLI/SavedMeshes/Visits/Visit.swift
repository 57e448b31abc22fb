import Administration
import ClusterHost
import Daemon
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// A running node that has learned the current state of a saved mesh.
package struct Visit: Sendable {
    package let mesh: SavedMesh
    package let client: APIClient
    /// As of the start of the visit.
    let trust: TrustModel
    /// Set if the visit began without a member, to admit the machine that leads to the others.
    private var reconnectionLimit: Duration?

    /// The time to learn whether the other machines are online, once the site is known to be.
    private static let livenessLimit: Duration = .seconds(3)
    private static let confirmationLimit: Duration = .seconds(15)
    private static let outputLimit: Int = 16 << 20

    /// Makes the members accept the node.
    package typealias Admission = (APIClient) async throws -> Void

    /// Runs `body` while a node is in the mesh.
    ///
    /// - Parameter timeout: how long to wait for the first member, and for the state of the site.
    /// - Parameter admitted: the IDs of the machines that `body` admits. If one of them responds, the
    ///   visit needs no member, because a reinstalled hub may be the only way to the site.
    package static func run<Value>(
        _ mesh: SavedMesh, timeout: Duration?, admitting admitted: [String] = [],
        ifRejected admit: Admission? = nil,
        _ body: (Visit) async throws -> Value
    ) async throws -> Value {
        var node = try VisitingNode(mesh)
        let timeout = try timeout ?? mesh.defaultTimeout()
        do {
            try await node.acquire()
            let trust = try await synchronize(
                mesh, node.client, timeout: timeout, admitting: admitted, admit)
            try mesh.update { $0.hasJoined = true }
            let visit = Visit(
                mesh: mesh, client: node.client, trust: trust,
                reconnectionLimit: trust.contact == .synchronized ? nil : timeout)
            let value = try await body(visit)
            // The command's result matters more than this record.
            try? await visit.recordContact()
            await node.release()
            return value
        } catch {
            await node.release()
            throw error
        }
    }

    /// With an outdated member list, `doctor` would skip new machines and `revoke` would exclude them.
    private static func synchronize(
        _ mesh: SavedMesh, _ client: APIClient, timeout: Duration, admitting admitted: [String],
        _ admit: Admission?
    )
        async throws -> TrustModel
    {
        let deadline = ContinuousClock.now + timeout
        var stages: Set<ContactStage?> = []
        while true {
            let trust = try await client.trust()
            if trust.contact == .synchronized { break }
            if trust.pending.contains(where: { admitted.contains($0.id) }) { return trust }
            stages.insert(trust.contact)
            guard ContinuousClock.now < deadline, trust.status != .revoked else {
                if let admit, stages.contains(.ignored), !stages.contains(.connected),
                    trust.pending.isEmpty
                {
                    try await admit(client)
                    return try await synchronize(
                        mesh, client, timeout: timeout, admitting: admitted, nil)
                }
                throw await failure(of: mesh, client, trust, stages: stages)
            }
            try await Task.sleep(for: VisitingNode.pollInterval * 2)
        }
        return try await learnLiveness(client, until: deadline)
    }

    /// The state of a metered machine arrives in its relay's table, later than the ledger. That of a
    /// machine that no member has seen never arrives, so it must not delay each visit by the timeout.
    private static func learnLiveness(_ client: APIClient, until deadline: ContinuousClock.Instant)
        async throws -> TrustModel
    {
        var end = ContinuousClock.now + livenessLimit
        while true {
            let peers = try await client.ask(ListPeers())
            let unknown = Set(peers.filter { $0.state == .known && !$0.isAway }.map(\.id))
            let trust = try await client.trust()
            let now = ContinuousClock.now
            if trust.isSiteUndecided(unknown: unknown) {
                end = max(end, min(deadline, now + livenessLimit))
            }
            if unknown.isEmpty || now >= end { return trust }
            try await Task.sleep(for: VisitingNode.pollInterval * 2)
        }
    }

    private static func failure(
        of mesh: SavedMesh, _ client: APIClient, _ trust: TrustModel, stages: Set<ContactStage?>
    ) async -> CommandFailure {
        if stages.contains(.connected), trust.status == .member {
            return mesh.unreachable("it responds too slowly, so raise --mesh-timeout")
        }
        let findings = trust.status == .pending ? try? await client.ask(RunDoctor()).findings : nil
        if let finding = findings?.first(where: { $0.has(.notJoined) }) {
            return mesh.unreachable(finding.text)
        }
        if trust.status == .member, let nonMember = trust.pending.first {
            return mesh.unreachable(
                "only a machine that is not a member responds; if `edgevpn-swift status --json` on a "
                    + "reinstalled hub shows this ID, run `edgevpn-swift admit \(nonMember.id) "
                    + "--mesh \(mesh.name)`")
        }
        guard stages.contains(.ignored) || trust.status != .member else {
            return mesh.unreachable()
        }
        // Members send no notice to a node that they reject.
        let hasJoined = trust.residents.contains { $0.hostname != nil }
        return mesh.unreachable(
            "a peer is online but does not accept this machine, "
                + (hasJoined
                    ? "which was probably revoked"
                    : "so the token is probably closed and you need an invitation"))
    }

    /// Only a packet from the site counts, because a hub notices a cut uplink late.
    private func recordContact() async throws {
        let site = Set(trust.siteMachines.map(\.id))
        let peers = try await client.ask(ListPeers()).filter { site.contains($0.id) }
        guard let age = peers.compactMap(\.lastSeenSeconds).min() else { return }
        try mesh.update {
            $0.lastReachedUnixSeconds =
                SystemClock.wall().seconds - Duration.seconds(age).components.seconds
        }
    }

    /// Fails if only a hub is online, as when the site's uplink is cut.
    func requireSite() throws(CommandFailure) {
        if !trust.reachesSite { throw onlyHubResponds }
    }

    /// Whether every resident only relays. A site's only machine can be a configured peer too, but
    /// it has an interface or serves something.
    func hasOnlyHubs() async -> Bool {
        for resident in trust.residents {
            guard resident.configuredPeer == true, resident.role == nil,
                let options = try? await client.on(resident.id).ask(ShowConfig()).options,
                options.contains(where: { $0.name == "interface" && $0.values == ["none"] }),
                let status = try? await client.on(resident.id).ask(ShowStatus()),
                status.exposed == nil, status.proxy == nil
            else { return false }
        }
        return !trust.residents.isEmpty
    }

    var onlyHubResponds: CommandFailure { mesh.unreachable("only its hub responds") }

    /// Waits until the site has this node's admin log. No machine can fetch it after the visit.
    func confirmDelivery() async throws {
        let deadline = ContinuousClock.now + Self.confirmationLimit + (reconnectionLimit ?? .zero)
        while ContinuousClock.now < deadline {
            let trust = try await client.trust()
            if trust.siteMachines.contains(where: \.confirmed) { return }
            if reconnectionLimit == nil, !trust.reachesSite,
                trust.residents.contains(where: \.confirmed)
            {
                throw mesh.unreachable("only its hub has the change so far")
            }
            try await Task.sleep(for: VisitingNode.pollInterval * 4)
        }
        throw mesh.unreachable("no machine has confirmed the change, which the next visit delivers")
    }

    /// The environment in which a command uses this visit's node.
    var environment: [String: String] {
        VisitingNode.environment.merging(["EDGEVPN_API": "\(client.address)"]) { $1 }
    }

    /// Runs this binary against the node, without a terminal.
    func capture(_ arguments: [String]) async throws -> CommandOutput {
        try await runBlocking { () throws(HostFailure) in
            do throws(SystemCallError) {
                return try ChildCommand.capture(
                    [VisitingNode.program] + arguments, environment: environment.assignments,
                    limit: Self.outputLimit, options: .diesWithThread)
            } catch { throw HostFailure("\(error)") }
        }
    }
}

extension SavedMesh {
    fileprivate func unreachable(_ cause: String? = nil) -> CommandFailure {
        let last = (try? record())?.lastReachedUnixSeconds.map { "last reached at \(date($0))" }
        let parts = ["error: unreachable", last ?? "never reached", cause].compactMap(\.self)
        return CommandFailure(code: .unreachable, description: parts.joined(separator: "; "))
    }
}
