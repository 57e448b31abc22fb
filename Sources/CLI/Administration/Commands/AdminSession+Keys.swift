import AdminLog
import Glibc
import HTTPAPI
import MeshBase
import Operations
import ProcessSupport

extension AdminSession {
    /// Appoints a new admin key, which is written to `file`.
    package func addAdmin(file: String) async throws -> AdminOutcome {
        try requireOwner()
        let admin = AdminKey(newIn: key.meshID)
        let request = AdminRequest(
            "appointed admin \(admin.id.short) and saved its key in \(file)",
            try sign { signer, _ in try signer.appoint(admin.id) })
        var outcome = try await perform(request) { files in
            try AdminKeyFile.create(file, with: admin)
            files.append(file)
        }
        if !prompt.isDryRun { (outcome.key, outcome.keyFile) = ("\(admin.id)", file) }
        return outcome
    }

    /// Dismisses an admin and closes its invitations.
    ///
    /// - Parameter keep: the admin's entries that stay valid, `all` or `none`; `nil` to ask.
    package func dismiss(_ name: String, keep: [String]?) async throws -> AdminOutcome {
        if name.count >= 4, trust.owner.hasPrefix(name.lowercased()) {
            throw CommandFailure.usageError(
                "KEY", "this is the owner key, which cannot be dismissed",
                fix:
                    "replace it with `edgevpn-swift admin move FILE`, or with `edgevpn-swift admin new` if you have no copy"
            )
        }
        try requireOwner()
        // Entries that the node has not received yet would be voided without being shown.
        let latest = try await AdminSession(
            client, trust: try await settle(within: .seconds(5)),
            log: client.ask(ShowAdminLog(isBrief: true)),
            key: key, prompt: prompt)
        return try await latest.dismissNow(name, keep: keep)
    }

    private func dismissNow(_ name: String, keep: [String]?) async throws
        -> AdminOutcome
    {
        // The entries of a former admin stay valid after a transfer, so it can be dismissed too.
        let signers = history.filter { $0.kind != "join" }.map(\.signer)
        let id = try resolve(
            name, among: (trust.admins + signers).filter { $0 != trust.owner }, "KEY", noun: "admin"
        )
        let signed = history.filter { $0.signer == id }
        if !signed.isEmpty { prompt.show("Signed by \(shortID(id)):\n\n\(entryTable(signed))\n") }
        var void: Set<Bytes32> = []
        if let keep {
            void = try entries(signed, except: keep)
            if !void.isEmpty { try requireNoGaps(in: keep, "--keep") }
        } else if !signed.isEmpty, !prompt.isDryRun {
            guard !prompt.isAssumed else {
                throw CommandFailure.usageError(
                    "--keep", "--yes requires the list of entries that stay valid",
                    fix: "pass their hashes, all or none")
            }
            let answer = try prompt.line("Enter the entries to void, or nothing to keep all:")
            void = try entries(signed, except: []).subtracting(entries(signed, except: [answer]))
        }
        let excluded = invitedMembers(by: void)
        let (admin, kept) = (try nodeID(id, "KEY"), try trust.credentials(without: excluded))
        var request = AdminRequest(
            "dismissed admin \(shortID(id))",
            try sign { try $0.dismiss(admin, omitting: void, keeping: kept, secret: $1) })
        request.question =
            "Dismiss admin \(shortID(id)) and void \(counted(void.count, "entry", "entries"))? "
            + Prompt.caution
        request.excluded = Set(excluded.map(\.id))
        request.closesCredentials = true
        return try await perform(request)
    }

    /// The members that joined with the invitations among `entries`.
    private func invitedMembers(by entries: Set<Bytes32>) -> [TrustMemberModel] {
        let issuers = Set(entries.compactMap { state.invitations[$0]?.credential.text })
        return trust.members.filter {
            $0.id != trust.node && $0.credential.map(issuers.contains) == true
        }
    }

    /// Transfers the mesh to a new owner key in `file`. If the previous key is in the key store, a
    /// new admin key replaces it there. The previous keys are saved beside `file`, because the
    /// existing backups are encrypted to them.
    ///
    /// - Parameter keep: the entries that stay valid; `nil` for all.
    package func moveOwner(to file: String, keep: [String]?) async throws
        -> AdminOutcome
    {
        try requireOwner()
        let void = try entries(history, except: keep ?? ["all"])
        if !void.isEmpty { try requireNoGaps(in: keep ?? [], "--keep") }
        let owner = AdminKey(newIn: key.meshID)
        let admin = storedPath.map { _ in AdminKey(newIn: key.meshID) }
        let command = try sign(as: owner.signingKey) {
            try $0.takeOwnership(
                from: key.signingKey, keeping: try ownerObjects(), omitting: void,
                appointing: Set([admin?.id].compactMap { $0 }), secret: $1)
        }
        let previous = [key] + ((storedPath ?? givenPath).map(AdminKeyFile.previousKeys) ?? [])
        var adminFile: String?
        let summary = "transferred the mesh to owner \(owner.id) and saved its key in \(file)"
        var outcome = try await perform(AdminRequest(summary, command)) { files in
            try AdminKeyFile.create(file, with: owner)
            files.append(file)
            for (position, key) in previous.enumerated() {
                try AdminKeyFile.create(AdminKeyFile.previousPath(of: file, position), with: key)
                files.append(AdminKeyFile.previousPath(of: file, position))
            }
            adminFile = try admin.map(AdminKeyStore.current.save)
            files += [adminFile].compactMap { $0 }
        }
        guard !prompt.isDryRun else { return outcome }
        // The transfer is done, and `doctor` reports a missing proof.
        _ = try? await presentProof(of: owner, in: file)
        let undeleted = storedPath.flatMap { unlink($0) == 0 ? nil : $0 }
        outcome.key = "\(owner.id)"
        outcome.keyFile = file
        if let adminFile {
            outcome.notes.append("saved an admin key for daily use in \(adminFile)")
        }
        outcome.notes += [
            "saved the previous key in \(AdminKeyFile.previousPath(of: file, 0)); keep it beside \(file) for as long as you keep backups that are encrypted to it",
            "delete \(undeleted ?? "every other copy of the previous key"): that key can still capture a new machine that starts from the token",
        ]
        if !trust.admins.isEmpty {
            outcome.notes.append(
                "to replace an admin key, run `edgevpn-swift admin add FILE`")
        }
        return outcome
    }

    func ownerObjects() throws -> Set<Bytes32> {
        Set(try trust.ownerObjects.map { try nodeID($0, "object").bytes })
    }

    func requireOwner() throws(CommandFailure) {
        guard key.id == state.owner else {
            throw .refused(
                "this command requires the owner key, and key \(key.id.short) is only an admin",
                fix: "pass the owner key with --admin-key FILE")
        }
    }

    /// Returns the hashes of the `entries` that `names` does not select.
    private func entries(_ entries: [AdminEntryModel], except names: [String]) throws
        -> Set<Bytes32>
    {
        let names = listed(in: names)
        guard names != ["all"] else { return [] }
        var hashes = Set(entries.map(\.hash))
        for name in names where name != "none" {
            hashes.remove(try resolve(name, among: entries.map(\.hash), "--keep", noun: "entry"))
        }
        return Set(try hashes.map { try nodeID($0, "entry").bytes })
    }
}
