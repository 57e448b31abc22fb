import Administration
import HTTPAPI
import MeshNode
import Operations
import ProcessSupport

/// Plans, confirms and signs the actions that the web page proposes.
package struct AdminTerminal {
    private let client: APIClient
    private let keyFile: String?
    private let tokenFile: String?

    /// - Throws: if there is no admin key.
    package init(_ client: APIClient, keyFile: String?, tokenFile: String?) async throws {
        _ = try await AdminSession.open(client, keyFile: keyFile)
        (self.client, self.keyFile, self.tokenFile) = (client, keyFile, tokenFile)
    }

    /// - Parameter describe: returns the message for an error.
    package func run(describe: (any Error) -> String) async throws {
        while true {
            try await Task.sleep(for: .milliseconds(500))
            guard var action = try await client.ask(ReportAdminAction(progress: nil)).first else {
                continue
            }
            do {
                try await confirmAndSign(&action)
            } catch {
                action.state = .failed
                action.lines = describe(error).printableLines
            }
            printError(action.lines.joined(separator: "\n"))
            try await report(action)
        }
    }

    private func confirmAndSign(_ action: inout AdminActionModel) async throws {
        var shown: [String] = []
        var planning = Prompt(isAssumed: false, show: { shown += $0.printableLines }, read: { nil })
        planning.isDryRun = true
        let plan = try await perform(action, planning).outcome
        action.lines = shown + plan.effects
        try await report(action)

        let subject =
            action.kind == .policy
            ? "apply a policy" : "\(action.kind.rawValue) \(action.argument.prefix(200))"
        printError("\nThe web page asks to \(subject.printable)")
        var prompt = Prompt(isAssumed: false)
        prompt.defaultQuestion = "Sign it?"
        let (outcome, invitation) = try await perform(action, prompt)
        (action.state, action.lines, action.invitation) = (
            .done, outcome.text.printableLines, invitation
        )
    }

    private func perform(_ action: AdminActionModel, _ prompt: Prompt) async throws -> (
        outcome: AdminOutcome, invitation: String?
    ) {
        let session = try await AdminSession.open(client, keyFile: keyFile, prompt: prompt)
        switch action.kind {
        case .invite:
            let (invitation, outcome) = try await session.invite(
                from: PairingOffer.readToken(tokenFile), uses: 1,
                lifetime: AdminSession.lifetime("1h"), sponsors: [],
                groups: action.argument.isEmpty ? [] : [action.argument])
            return (outcome, invitation?.token)
        case .admit: return (try await session.admit([action.argument], groups: []), nil)
        case .revoke:
            return (
                try await session.revoke(
                    [action.argument], keep: nil, closesInvitations: false, wait: .seconds(30)), nil
            )
        case .policy:
            return (try await session.applyPolicy(path: "policy", text: action.argument), nil)
        }
    }

    /// The terminal shows the whole of a plan that exceeds the size of a request.
    private func report(_ action: AdminActionModel) async throws {
        var progress = action
        (progress.argument, progress.lines) = (
            "", action.lines.prefix(100).map { String($0.prefix(300)) }
        )
        _ = try await client.ask(ReportAdminAction(progress: progress))
    }
}
