import ClusterModel
import DNS
import DNSService
import DataPlane
import Ledger
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Storage

/// Handles the requests of the API and of the daemon's services.
extension NodeRuntime {
    /// Runs a request against the node and executes the resulting actions, even if the request
    /// throws: the node may have cast a vote that must be persisted.
    ///
    /// Changes are durable once ``savePending()`` has returned without an error.
    package func perform<Answer: Sendable, Refusal: Error>(
        _ request: @Sendable (inout Node) throws(Refusal) -> Answer
    ) throws(Refusal) -> Answer {
        let now = SystemClock.now()
        var actions: [NodeAction] = []
        defer {
            carryOut(actions)
            publish()
            ledgerWatches.endDue(at: SystemClock.boot())
        }
        return try node.perform(at: now, into: &actions, request)
    }

    /// Reads a value from the node.
    package func read<Value: Sendable>(_ body: @Sendable (Node) -> Value) -> Value {
        node.peek { body($0) }
    }

    /// Passes the result of a host command to the node.
    package func report(_ report: HostReport) {
        step(.host(report))
        if let network, network.pods.networks != podNetworks { refreshNetwork(isNew: false) }
        publish()
    }

    /// Notifies peers that the node is leaving, and stops the loop after the messages have had time
    /// to be sent.
    package func leave() {
        guard stopAt == nil else { return }
        step(.command(.leave))
        publish()
        stopAt = SystemClock.boot() + .milliseconds(200)
    }

    /// Waits until the node has given up its identity to a clone. The node is inert from then on.
    ///
    /// - Returns: `false` if the task was cancelled first.
    /// - Throws: if the state directory cannot be marked as a copy.
    package nonisolated func waitForConcession() async throws(NodeServiceError) -> Bool {
        try await concession.wait()
    }

    // MARK: - Peers

    /// Probes a peer through its tunnel.
    ///
    /// - Returns: the round-trip time, or `nil` on timeout.
    package func ping(_ target: NodeID, timeout: Duration) async -> Duration? {
        await withCheckedContinuation { continuation in
            let identifier = replies.addPing(until: SystemClock.boot() + timeout) {
                continuation.resume(returning: $0)
            }
            step(.command(.ping(id: identifier, target)))
            publish()
        }
    }

    /// Sends a request to a member, and waits for its response.
    package func call(_ target: NodeID, _ request: [UInt8]) async throws(CallFailure) -> [UInt8] {
        guard isRunning else { throw .offline }
        let id = try perform { node throws(CallFailure) in
            try node.calls.begin(request, to: node.members[target], &node.context)
        }
        let result: PendingReplies.CallResult = await withCheckedContinuation { continuation in
            replies.addCall(id) { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Waits up to `timeout` for a session to get its lease, and returns whether it has. Returns
    /// `false` immediately if there are too many waiters.
    package func waitForLease(_ name: String, session: UInt64, timeout: Duration) async -> Bool {
        guard isRunning, leaseWatches.hasRoom else { return false }
        return await withCheckedContinuation { continuation in
            leaseWatches.add(name, session: session, until: SystemClock.boot() + timeout) {
                continuation.resume(returning: $0)
            }
        }
    }

    // MARK: - The ledger and the disk

    package func ledgerEntries(bucket: String?) -> [LedgerEntry] {
        let now = SystemClock.boot()
        return node.ledgerEntries(bucket: bucket).filter { node.members.isValid($0, at: now) }
    }

    /// Waits up to `timeout` for the ledger's revision to differ from `revision`, and returns the
    /// current revision. Returns immediately if there are too many waiters.
    package func ledgerRevision(after revision: UInt64?, timeout: Duration) async -> UInt64 {
        guard isRunning, ledgerWatches.admits(after: revision) else {
            return ledgerWatches.revision
        }
        return await withCheckedContinuation { continuation in
            ledgerWatches.add(until: SystemClock.boot() + timeout) {
                continuation.resume(returning: $0)
            }
        }
    }

    /// Retries the writes that have failed, without waiting for the disk.
    package func retryFailedWrites() {
        guard state.problem != nil else { return }
        retryWrites()
        publish()
    }

    /// Retries the writes that have failed, and waits for all others.
    ///
    /// - Returns: the error if the ledger or the admin log is still unsaved. User writes are then
    ///   not durable.
    package func savePending() async -> StorageError? {
        state.checkPresence()
        retryFailedWrites()
        return await waitForWriter().userProblem
    }

    package var statePath: String { state.directory.path }

    package var backups: BackupStore { BackupStore(in: state.directory) }

    /// What the node has been told about its lease register.
    package var areLeasesWritable: Bool { state.areLeasesWritable }

    // MARK: - Status

    /// Returns the node's status, with what only the runtime observes.
    package func status() -> NodeStatus {
        var status = node.status(at: SystemClock.boot())
        status.problems += state.diskProblems + missingParts.problems
        status.problems += unresolvedHosts.warnings(
            configuredPeers: options.peers.map(\.description))
        status.problems += state.quarantineProblems
        dataPlane.addDrops(to: &status)
        return status
    }

    /// Returns the status including the cluster findings, which requires examining every machine.
    package func statusWithFindings() -> NodeStatus {
        state.checkPresence()
        state.logStatus()
        var status = status()
        if state.isDeleted {
            // Other findings would be consequences, whose remedies need the state directory.
            status.diagnostics = state.diskProblems
        } else {
            let hasTraffic = options.interfaceName != nil || options.proxy.isWanted
            node.findings.add(to: &status, hasTraffic: hasTraffic)
        }
        return status
    }

    /// The keys of the packet threads' counters in ``NodeStatus/drops``, which omits zeros.
    package static let packetDropKeys: [String] = PacketDropReason.allCases.map { "packet \($0)" }

    /// The mesh's name in the token, which is not unique.
    package var meshName: String { node.configuration.token.name }

    /// A note, because a container's overlay survives a reboot.
    package var volatileStateFindings: [Diagnostic] {
        guard !state.directory.isDurable, !node.configuration.isEphemeral else { return [] }
        return [
            Diagnostic(
                .stateVolatile,
                "\(statePath) is on tmpfs, ramfs or overlayfs, so this machine can lose its "
                    + "identity and its addresses at a reboot")
        ]
    }

    package nonisolated var httpProxyFailure: String? { socketBridge.proxyRoutes.failure }

    /// Why port 443 is not open although `relay-tls` is on.
    package nonisolated var tlsListenerFailure: String? {
        socketBridge.listenerFailures.last(where: \.isTLS)?.description
    }

    package var dnsCounters: ResolverCounters? { names.counters }

    package var dnsUpstreamAddresses: [SocketAddress] { names.upstreams }

    package var dnsRefusals: [SocketAddress: UpstreamRefusals] { names.refusals }

    /// The DNS servers that the host would use without the node.
    package var hostDNS: (servers: [SocketAddress], usesTCP: Bool) {
        let file = UpstreamFile.current
        return (file.servers, file.usesTCP)
    }

    /// Returns, for each record, why its address may be unreachable.
    package func doubts(about records: [NameRecord]) -> [AddressWarning?] {
        records.map { record in
            guard case .address(let address) = record.record.data else { return nil }
            return node.warning(about: address)
        }
    }

    /// Returns this machine's mesh IPv4 address and an unused one, or `nil` until it has an
    /// address.
    package func probeAddresses() -> (own: IPAddress, unused: IPAddress)? {
        let status = status()
        let plan = node.ipv4Range
        guard let own = status.ipv4, case .v4(let network) = plan.address else { return nil }
        let taken = Set(status.peers.compactMap(\.ipv4) + [own])
        let last = network | (UInt32.max >> UInt32(plan.length))
        // The last address is the broadcast address, and the one before it may be a service
        // address.
        let unused = (2..<8).lazy.map { IPAddress.v4(last &- $0) }.first { !taken.contains($0) }
        return unused.map { (own, $0) }
    }
}
