import ProcessSupport

extension Visit {
    /// Runs a command as it would run on a member, with the terminal.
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
}
