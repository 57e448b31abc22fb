import MeshBase

/// The findings about the service, its configuration and its state.
extension FindingCode {
    /// No node listens at the API address.
    package static let nodeUnreachable = Self("node-unreachable", .node, .problem)
    /// Your user may not open the node's API socket.
    package static let nodeForbidden = Self("node-forbidden", .node, .problem)
    /// The node did not respond in time.
    package static let nodeUnresponsive = Self("node-unresponsive", .node, .problem)
    /// The node rejected the request, or its response is invalid.
    package static let nodeRequestFailed = Self("node-request-failed", .node, .problem)
    /// The installed service's configuration has an error.
    package static let configInvalid = Self("config-invalid", .node, .problem)
    /// The installed service has no token.
    package static let tokenMissing = Self(
        "token-missing", .node, .problem,
        remedy: Remedy(.manual("copy the mesh's token to that file"))
            .or(.local(.pair)))
    /// The installed service's token is unreadable or damaged, or belongs to another mesh.
    package static let tokenInvalid = Self("token-invalid", .node, .problem)
    /// The binary that the systemd service starts has been deleted.
    package static let binaryMissing = Self(
        "service-binary-missing", .node, .problem,
        remedy: Remedy(.manual("copy edgevpn-swift to that path, or reinstall its package")))
    /// The installed service exited with an error.
    package static let serviceFailed = Self("service-failed", .node, .problem)
    /// This machine was revoked.
    package static let nodeRevoked = Self(
        "node-revoked", .node, .problem, explainedBy: [.nodePending])
    /// This machine has no IPv4 address, or a local route overlaps the mesh's range.
    package static let addressRange = Self("address-range", .node, .problem, .note)
    /// `address` has changed, but a machine in the cluster keeps its address until `cluster
    /// rejoin`.
    package static let addressIgnored = Self("address-ignored", .node, .problem)
    /// Another member claims this machine's address.
    package static let duplicateAddress = Self("duplicate-address", .node, .problem)
    /// Several nodes use one hostname. The first holder keeps it, also while it is offline.
    package static let duplicateHostname = Self(
        "duplicate-hostname", .node, .problem, .starting, .note)
    /// Some DNS records are not served, because the zone is full.
    package static let dnsZoneFull = Self("dns-zone-full", .node, .problem)
    /// This node has an invitation, and has not joined yet.
    package static let notJoined = Self("not-joined", .node, .problem)
    /// This node has no peers, and a neighbor is in a different mesh.
    package static let differentMesh = Self("different-mesh", .node, .problem)
    /// A hostname in `peer` does not resolve.
    package static let peerUnresolved = Self("peer-unresolved", .node, .problem)
    /// A hostname in `advertise-endpoint` does not resolve.
    package static let endpointUnresolved = Self(
        "endpoint-unresolved", .node, .problem,
        remedy: Remedy(.set("advertise-endpoint", "HOST:PORT"), "if the hostname is wrong"))
    /// The node [cannot write](docs/reference/failures.md#failing-disks) to its state directory.
    package static let stateNotSaved = Self("state-not-saved", .node, .problem)
    /// The state directory may not survive a reboot, and the node is not ephemeral.
    package static let stateVolatile = Self(
        "state-volatile", .node, .note,
        remedy: Remedy(
            .manual(
                "stop the node, move that directory to a persistent disk, and set state-dir"
            )
        ).or(.manual("start the node with --ephemeral"), "if it needs no lasting identity"))
    /// Ledger entries are quarantined after a crash.
    package static let ledgerQuarantine = Self("ledger-quarantine", .node, .problem)
    /// This machine's ledger quota has no room for the node's own entries.
    package static let ledgerQuota = Self(
        "ledger-quota", .node, .problem,
        remedy: Remedy(
            .manual("delete some of this machine's ledger entries, DNS records or guests")))
    /// The node could not reload its configuration, and keeps the previous options.
    package static let reloadFailed = Self("reload-failed", .node, .problem)
    /// A file in `config.d` is not read, because its name does not end in `.yaml`.
    package static let configIgnored = Self("config-ignored", .node, .problem)
    /// A remote change cut this node off, so it uses
    /// [earlier values](docs/reference/remote-changes.md#fallback).
    package static let optionFallback = Self("option-fallback", .node, .problem)
    /// A machine that is now revoked set this option.
    package static let optionAuthorRevoked = Self("option-author-revoked", .node, .problem)
    /// A setting of the access policy is invalid on this machine, or the machine's own value
    /// overrides it.
    package static let policySettingIgnored = Self("policy-setting-ignored", .node, .problem, .note)
    /// The lease names, the changes of lease voters or the member table are 75% used. It is a
    /// problem from 95%.
    package static let capacityLow = Self("capacity-low", .node, .note, .problem)
    /// The datastore's programs are missing or too old, or its settings cannot be written.
    package static let datastoreUnavailable = Self("datastore-unavailable", .node, .problem)
    /// The node cannot serve the API on the address of `api`.
    package static let apiUnavailable = Self("api-unavailable", .node, .problem)
    /// The group of `api-socket-group` does not exist, so only the socket's owner can use the API.
    package static let apiGroupMissing = Self("api-group-missing", .node, .problem)
    /// The node cannot listen on the address of `proxy` or `forward`.
    package static let proxyUnavailable = Self("proxy-unavailable", .node, .problem)
    /// The DNS server cannot listen on its address.
    package static let dnsUnavailable = Self("dns-unavailable", .node, .problem)
    /// The node cannot open its multicast DNS sockets, so LAN discovery is off.
    package static let multicastUnavailable = Self(
        "mdns-unavailable", .node, .note,
        remedy: Remedy(
            .manual("stop the process that uses port 5353 (see `ss -lunp sport = :5353`)")))
    /// The file of `bootstrap-log` cannot be created.
    package static let bootstrapLogUnavailable = Self("bootstrap-log-unavailable", .node, .problem)
    /// The state directory was deleted or moved while the node was running.
    package static let stateDeleted = Self("state-deleted", .node, .problem)
    /// Any user can change the installed service's configuration, which root reads at the next
    /// start.
    package static let configWritable = Self("config-writable", .node, .problem)
    /// The node handles network input as an unprivileged user.
    package static let sandboxActive = Self("sandbox-active", .sandbox, .good)
    /// The node handles network input as root.
    package static let sandboxOff = Self("sandbox-off", .sandbox, .detail)
    /// The library and the speed of a packet cipher.
    package static let packetCipher = Self("packet-cipher", .packets, .good)
}
