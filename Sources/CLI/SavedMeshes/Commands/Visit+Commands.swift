import ProcessSupport

extension Visit {
    /// Runs a command as it would run on a member, with the terminal.
    ///
    /// - Parameter change: `nil` for a command that changes nothing.
    package func run(_ command: MeshCommandLine, change: MeshChange.Traits?) async throws
        -> ProgramExit
    {
        guard let change, !command.flags.contains("--dry-run") else {
            return try await runInForeground(command)
        }
        let digest = command.digest
        if try mesh.record().isOutstanding(command.text),
            try hasRemoved(change.removes, digest: digest)
        {
            printError("the command has run before; waiting for the site to confirm the change")
        } else {
            let status = try await runInForeground(command)
            guard status == .status(0) else { return status }
            try mesh.update {
                $0.approve(command.text)
                $0.setSubmitted(true, digest: digest)
            }
        }
        if change.isSigned { try await confirmDelivery() }
        try mesh.update { $0.finish(command.text) }
        return .status(0)
    }

    /// Whether an earlier run of the command with this digest has revoked or forgotten the machines.
    /// Their names then no longer resolve, so the command cannot run again.
    func hasRemoved(_ machines: [String], digest: String) throws(CommandFailure) -> Bool {
        guard !machines.isEmpty, !machines.contains(where: trust.hasMember) else { return false }
        return try mesh.record().submitted.contains(digest)
    }

    private func runInForeground(_ command: MeshCommandLine) async throws -> ProgramExit {
        let status = try await ForegroundProgram.run(
            [VisitingNode.program] + command.arguments(adding: command.flags),
            environment: environment)
        if status == .status(CommandExit.operatingFailure.rawValue) { try requireSite() }
        return status
    }
}
