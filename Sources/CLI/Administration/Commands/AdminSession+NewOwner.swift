import AdminLog
import Configuration
import HTTPAPI
import MeshBase
import Operations
import ProcessSupport

extension AdminSession {
    /// Gives a mesh a new owner without the previous owner's key.
    ///
    /// A node accepts such a transfer only with the `owner` option, which it reads at startup. So
    /// the first call saves a key, and the call after the restart signs.
    ///
    /// - Parameter keys: may derive the present owner key from an edgevpn token. With its
    ///   signature, a machine that later joins with that token follows the transfer by itself.
    package static func newOwner(_ client: APIClient, keys: OwnerKeys, prompt: Prompt) async throws
        -> AdminOutcome
    {
        let trust = try await client.trust()
        let previous = try? keys.derived(for: trust.meshBytes).first { "\($0.id)" == trust.owner }
        let store = AdminKeyStore.current
        if let present = try? store.find(meshID: trust.meshBytes, accepted: [trust.owner]) {
            throw CommandFailure.refused(
                "the mesh's owner key is already in \(present.path)",
                fix: "to replace it, run `edgevpn-swift admin move FILE`")
        }

        let option = NodeOption.owner.rawValue
        let configured = try await client.ask(ShowConfig()).options.first { $0.name == option }
        let (key, path): (AdminKey, String)
        if let saved = try? store.find(meshID: trust.meshBytes, accepted: configured?.values ?? [])
        {
            key = saved.key
            path = saved.path
        } else {
            key = AdminKey(newIn: trust.meshBytes)
            var preview = prompt
            preview.isDryRun = true
            let planned = try await transfer(from: previous, to: key, "", client, trust, preview)
            guard !prompt.isDryRun else { return planned }
            try prompt.approve(
                planned.plan?.lines ?? [], risks: planned.risks,
                question:
                    "Replace the mesh's owner and all its admins? You must then set an option on "
                    + "every machine. \(Prompt.caution)")
            path = try store.save(key)
        }
        let step = "add `owner: \(key.id)` to the configuration file and restart the node"
        var outcome: AdminOutcome
        if trust.awaitedOwner == "\(key.id)" || prompt.isDryRun {
            outcome = try await transfer(
                from: previous, to: key, "the mesh's owner is the key in \(path); back it up",
                client, trust, prompt
            )
            if !outcome.unconfirmed.isEmpty { outcome.notes = ["on those members, \(step)"] }
            if previous == nil {
                outcome.notes.append(
                    "replace earlier invitations, and add machines with `edgevpn-swift invite` or "
                        + "`pair` from now on; one that joins with the token needs `owner: \(key.id)` too"
                )
            }
        } else {
            outcome = AdminOutcome("saved the new owner key in \(path)")
            outcome.notes = [
                "To finish:", "1. On every machine that you trust, including this one, \(step).",
                "2. Run `edgevpn-swift admin new` here again.",
            ]
        }
        outcome.key = "\(key.id)"
        outcome.keyFile = path
        return outcome
    }

    private static func transfer(
        from previous: AdminKey?, to key: AdminKey, _ summary: String, _ client: APIClient,
        _ trust: TrustModel,
        _ prompt: Prompt
    ) async throws -> AdminOutcome {
        let session = try await AdminSession(
            client, trust: trust, log: client.ask(ShowAdminLog(isBrief: true)), key: key,
            prompt: prompt)
        let command = try session.sign {
            try $0.takeOwnership(
                from: previous?.signingKey, keeping: try session.ownerObjects(), appointing: [],
                secret: $1)
        }
        var request = AdminRequest(summary, command)
        request.closesCredentials = true
        return try await session.perform(request)
    }
}
