import Administration
import Operations
import ProcessSupport

/// The commands for one mesh, which use the terminal.
extension Visit {
    /// Runs a command as it would run on a member.
    ///
    /// - Parameter change: `nil` for a command that changes nothing.
    /// - Returns: its exit status.
    package func run(_ command: MeshCommandLine, change: MeshChange.Traits?) async throws -> Int32 {
        let status = try await ForegroundProgram.run(
            [VisitingNode.program] + command.arguments(adding: command.flags),
            environment: environment)
        if status == CommandExit.operatingFailure.rawValue { try requireSite() }
        guard let change, status == 0, !command.flags.contains("--dry-run") else { return status }
        try mesh.update {
            $0.approve(command.text)
            $0.setSubmitted(true, digest: command.digest)
        }
        if change.isSigned { try await confirmDelivery() }
        try mesh.update { $0.finish(command.text) }
        return status
    }

    /// Gives this machine its grants if the admin key is present.
    ///
    /// - Returns: the result, or the next step, for the operator.
    package func grantOwnAccess(_ access: [String], keyFile: String?, prompt: Prompt) async throws
        -> String
    {
        let own = try await client.access().machines.first { $0.id == trust.node }
        if let granted = own?.granted, !granted.isEmpty {
            return "this machine has \(granted.joined(separator: " and ")) access"
        }
        guard try keyFile != nil || !AdminKeyStore.current.keys(of: mesh.token().meshID).isEmpty
        else {
            return
                "unless the policy grants this machine access, an admin must run `edgevpn-swift access grant "
                + "\(trust.node) \(access.joined(separator: " ")) --mesh \(mesh.name)`"
        }
        var prompt = prompt
        prompt.defaultQuestion = "Grant this machine access to \(mesh.name)?"
        let session = try await AdminSession.open(client, keyFile: keyFile, prompt: prompt)
        let outcome = try await session.grant(access, to: trust.node, replaces: false)
        try await confirmDelivery()
        return outcome.text
    }
}
