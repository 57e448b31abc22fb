import Administration
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport
import RecoveryPlanning

/// Joins a saved mesh and, if the admin key is present, gives this machine its grants.
package struct FirstVisit {
    private let mesh: SavedMesh
    private let keyFile: String?
    private let keys: [AdminKey]
    private let prompt: Prompt

    private static let access: [String] = ["write", "kubectl"]

    package init(to mesh: SavedMesh, keyFile: String?, prompt: Prompt) throws {
        self.mesh = mesh
        self.keyFile = keyFile
        self.prompt = prompt
        keys =
            try keyFile.map { [try AdminKeyFile.read($0)] }
            ?? AdminKeyStore.current.keys(of: mesh.token().meshID).map(\.key)
    }

    /// - Returns: the result, or the next step, for the operator.
    package func run(timeout: Duration?) async throws -> String {
        try await Visit.run(mesh, timeout: timeout, ifRejected: keys.isEmpty ? nil : admit, grant)
    }

    /// A replacement laptop has the key, but no member on which to create an invitation.
    private func admit(_ client: APIClient) async throws {
        guard let id = Bytes32(hex: try await client.trust().node) else { return }
        try prompt.approve(
            ["  this machine: pending -> member"], risks: [],
            question: "The token does not admit this machine. Admit it with the admin key?")
        let admissions = keys.compactMap {
            RecoveryPlan.admission(
                of: NodeID(id), signedWith: $0.signingKey, meshID: $0.meshID, at: SystemClock.wall()
            )
        }
        _ = try await client.ask(PresentAdmissions(admissions))
    }

    private func grant(_ visit: Visit) async throws -> String {
        let id = visit.trust.node
        let own = try await visit.client.access().machines.first { $0.id == id }
        if let granted = own?.granted, !granted.isEmpty {
            return "this machine has \(granted.joined(separator: " and ")) access"
        }
        guard !keys.isEmpty else {
            return "unless the policy grants this machine access, an admin must run `edgevpn-swift "
                + "access grant \(id) \(Self.access.joined(separator: " "))` on a member, or with "
                + "--mesh on another laptop"
        }
        var prompt = prompt
        prompt.defaultQuestion = "Grant this machine access to \(mesh.name)?"
        let session = try await AdminSession.open(visit.client, keyFile: keyFile, prompt: prompt)
        let outcome = try await session.grant(Self.access, to: id, replaces: false)
        try await visit.confirmDelivery()
        return outcome.text
    }
}
