import AdminLog
import Cryptography
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// An admin key and a node's view of the mesh. Every command in Commands/ takes three steps:
///
/// 1. Read the members and the admin log from the node, and find the key (``open(_:keyFile:)``).
/// 2. Let the operator decide, and sign the entries in this process (``submit(_:)``).
/// 3. Send only the signed entries to the node, which stores and replicates them.
package struct AdminSession {
    let client: APIClient
    let key: AdminKey
    /// The key's file, unless the operator specified it.
    let storedPath: String?
    let trust: TrustModel
    let state: AdminState
    /// The valid entries, oldest first.
    let history: [AdminEntryModel]

    /// - Parameter keyFile: `nil` to look in the key store.
    package static func open(_ client: APIClient, keyFile: String?) async throws -> AdminSession {
        let given = try keyFile.map { try AdminKeyFile.read($0) }
        let trust = try await client.trust()
        let log = try await client.ask(ShowAdminLog())
        let session: AdminSession
        if let given {
            try given.require(meshID: trust.meshID)
            session = try AdminSession(client, trust: trust, log: log, key: given)
        } else {
            let stored = try AdminKeyStore.current.find(
                meshID: trust.meshBytes, accepted: [trust.owner] + trust.admins)
            session = try AdminSession(
                client, trust: trust, log: log, key: stored.key, storedPath: stored.path)
        }
        guard session.state.isAdmin(session.key.id) else { throw CommandFailure(.notAdmin) }
        return session
    }

    // Swift 6.3 crashes in release builds if this is inlined into an async function.
    @inline(never)
    init(
        _ client: APIClient, trust: TrustModel, log: ShowAdminLog.Answer, key: AdminKey,
        storedPath: String? = nil
    )
        throws
    {
        self.client = client
        self.key = key
        self.storedPath = storedPath
        self.trust = trust
        state = AdminState(entries: try log.decoded(), owner: try nodeID(log.owner, "owner"))
        history = log.entries
    }

    /// Signs entries with `signingKey`, by default the session's, and submits them.
    ///
    /// - Parameter build: receives a fresh discovery secret.
    /// - Returns: the hashes of the entries.
    @discardableResult
    func submit(
        as signingKey: SigningKey? = nil,
        _ build: (AdminSigner, SecretBytes) throws -> AdminCommand
    ) async throws -> [String] {
        let signer = AdminSigner(
            key: signingKey ?? key.signingKey, meshID: key.meshID, state: state,
            now: SystemClock.wall())
        let command: AdminCommand
        do {
            command = try build(signer, SecretBytes(SystemRandom.bytes32()))
        } catch let problem as AdminCommandProblem {
            throw CommandFailure(problem)
        }
        _ = try await client.ask(SubmitAdminEntries(command))
        return command.entries.map { "\($0.hash)" }
    }

    /// Polls the node until every member that is online has confirmed the log and `isDone` holds,
    /// or until `limit` has passed. Returns the last response.
    func settle(
        within limit: Duration, until isDone: (TrustModel) -> Bool = { _ in true }
    ) async throws -> TrustModel {
        let end = ContinuousClock.now + limit
        while true {
            let trust = try await client.trust()
            let isConfirmed = trust.members.allSatisfy { $0.confirmed || $0.outdated || !$0.online }
            if isConfirmed && isDone(trust) || ContinuousClock.now >= end { return trust }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    /// Waits briefly for confirmations, and reports the result of a command.
    func outcome(_ summary: String, entries: [String]) async throws -> AdminOutcome {
        AdminOutcome(summary, entries: entries, trust: try await settle(within: .seconds(5)))
    }
}

extension APIClient {
    /// Returns `nil` if the node runs a release without the admin log.
    package func trustIfSupported() async throws(APIClientError) -> TrustModel? {
        do throws(APIClientError) {
            return try await ask(ShowTrust())
        } catch {
            if case .answered(let problem) = error, problem.kind == .notFound { return nil }
            throw error
        }
    }

    package func trust() async throws -> TrustModel {
        guard let trust = try await trustIfSupported() else {
            throw CommandFailure.operating(
                "the running node is an earlier release, which has no admin log",
                fix: ServiceCommands.current.restartAdvice)
        }
        return trust
    }
}

extension ShowAdminLog.Answer {
    func decoded() throws -> [AdminEntry] {
        guard let entries = try? AdminEntry.decode(batch: decodeBase64(entriesBase64) ?? []) else {
            throw APIClientError.invalidResponse("the admin log cannot be decoded")
        }
        return entries
    }
}

extension CommandFailure {
    init(_ problem: AdminCommandProblem) {
        switch problem {
        case .invalidUses, .invalidGroups, .invalidLifetime, .unknownAdmin, .unknownInvitation:
            self.init(code: .invalidUsage, description: "error: \(problem)")
        case .notAdmin, .notOwner, .keyNotFresh, .nodeRevoked, .versionExhausted, .tooLarge:
            self.init(code: .refusedForSafety, description: "refused: \(problem)")
        }
    }
}
