import MeshBase

/// The findings about the admin log and the access policy.
extension FindingCode {
    /// This node is not a member.
    package static let nodePending = Self(
        "node-pending", .membership, .problem,
        text: "this node is not a member: its token or invitation is closed, expired or "
            + "used up", explainedBy: [.notJoined])
    /// Nodes tried to join with a token or invitation that admits no more machines. See `peers
    /// --pending`.
    package static let peersPending = Self(
        "peers-pending", .membership, .note, remedy: Remedy(.admitPending))
    /// A forgotten machine that was a server has tried to return, but its token or invitation is closed.
    package static let forgottenServer = Self("forgotten-server-running", .membership, .problem)
    /// Members run a release that is too old for this node.
    package static let membersOutdated = Self("members-outdated", .membership, .problem)
    /// The cluster is ready, and the token still admits machines.
    package static let tokenOpen = Self(
        "token-open", .membership, .note, text: "anyone who has the token can still join the mesh",
        remedy: Remedy(.admin(.closeToken), "if all machines have joined"))
    /// Members use the token's discovery secret, for example after two concurrent revocations.
    package static let secretNotRotated = Self(
        "secret-not-rotated", .membership, .note,
        text: "no rotated discovery secret is current, so anyone who has the token can "
            + "locate the members", remedy: Remedy(.admin(.rotate)))
    /// The owner key is on this machine. Only the command reports this, not the API.
    package static let ownerKeyOnMember = Self(
        "owner-key-on-member", .membership, .note,
        remedy: Remedy(
            .run(
                .admin(.moveOwner(keepsSome: false)),
                on: .described("this machine, with FILE on removable storage"))))
    /// A previous owner key signed a second transfer.
    package static let rivalTransfer = Self("rival-transfer", .membership, .problem)
    /// A dismissal or transfer made a revoked node a member again.
    package static let revocationVoided = Self("revocation-voided", .membership, .problem)
    /// A dismissal or transfer reopened the token or an invitation.
    package static let closingVoided = Self("closing-voided", .membership, .problem)
    /// An admin key has signed more than 1 MiB of entries.
    package static let adminQuotaExceeded = Self("admin-quota-exceeded", .membership, .problem)
    /// The admin log has reached 32 MiB.
    package static let adminLogFull = Self(
        "admin-log-full", .membership, .problem,
        text: "the admin log is full and rejects new entries",
        remedy: Remedy(.admin(.checkpoint)).or(
            .admin(.moveOwner(keepsSome: true)), "if you need only some entries"))
    /// The transfer to the key in `owner` has not arrived.
    package static let awaitingOwner = Self("awaiting-owner", .membership, .problem)
    /// A key's quota or the admin log is 75% used.
    package static let adminQuotaLow = Self("admin-quota-low", .membership, .note)
    /// The admin log has a long [history](docs/reference/admin-plans.md#history).
    package static let adminLogHistory = Self("admin-log-history", .membership, .note)
    /// A revoked machine knows datastore secrets.
    package static let secretsNotReplaced = Self("secrets-not-replaced", .membership, .note)
    /// This machine has joined before, so its new invitation has no effect.
    package static let invitationUnused = Self("invitation-unused", .membership, .note)
    /// An open invitation has no online sponsor.
    package static let sponsorsOffline = Self("sponsors-offline", .membership, .note)
    /// A neighbor follows another owner key, as after `admin new`.
    package static let ownerConflict = Self("owner-conflict", .membership, .problem)
    /// An access policy is in force.
    package static let policyActive = Self("policy-active", .access, .good)
    /// This release cannot decode the access policy, and denies all traffic.
    package static let policyUnreadable = Self(
        "policy-unreadable", .access, .problem,
        text: "this release cannot read the mesh's access policy, so it denies all traffic",
        remedy: Remedy(.manual("upgrade edgevpn-swift on this machine")).then(.restartNode())
            .or(.manual("apply the policy file again with this release")))
    /// No rule or role of the access policy applies to this machine.
    package static let policyIsolates = Self(
        "policy-isolates", .access, .problem,
        text: "no rule of the access policy applies to this machine, so all its traffic is denied")
    /// The access policy lists this machine only by the keys that it had before a reinstallation.
    package static let policyOutdated = Self(
        "policy-outdated", .access, .problem,
        text: "the access policy lists an offline machine with this hostname, but not this machine")
    /// This machine is configured as an exit node, but the access policy does not allow that.
    package static let policyDeniesExit = Self(
        "policy-denies-exit", .access, .problem,
        text: "the access policy does not allow this machine to be an exit node")
    /// This node denied a flow in the last 10 minutes. It is a problem while this machine keeps
    /// sending it.
    package static let trafficDenied = Self("traffic-denied", .access, .note, .problem)
}
