import BridgedSockets
import Configuration
import DNSService
import HostNetwork
import LinuxIO
import Logging
import MeshNode
import ProcessSupport
import Storage
import Synchronization

/// Changes the options of a running node, one change at a time.
///
/// 1. Reject what needs a restart.
/// 2. Try a new exit node or fallback by itself, and undo it if the host cannot provide it. Only
///    this can fail, and peers do not notice it.
/// 3. Derive everything else from the new options, as startup does.
extension NodeRuntime {
    /// The options that are in effect.
    package nonisolated var options: DaemonOptions { currentOptions.withLock { $0 } }

    func apply(_ requested: DaemonOptions) async throws(NodeServiceError) {
        await beginChange()
        defer { optionChanges.end() }
        guard isRunning else {
            throw .needsRestart("the node is stopping", fix: "try again after it has started")
        }
        let former = options
        let new = try accept(requested)
        if new.exitNode != nil, former.exitNode == nil || new.exitFallback != former.exitFallback {
            try await tryExit(of: new)
        }
        try await switchOptions(to: new)
    }

    private func beginChange() async {
        if optionChanges.tryBegin() { return }
        await withCheckedContinuation { turn in optionChanges.wait { turn.resume() } }
    }

    /// Returns the current options with the live ones of `requested`.
    private func accept(_ requested: DaemonOptions) throws(NodeServiceError) -> DaemonOptions {
        var requested = requested
        if CopiedState.takenHostnames(in: state.directory).contains(requested.hostname) {
            requested.hostname = CopiedState.substitute(
                for: requested.hostname, node: node.configuration.identity.node)
        }
        let new = options.updated(to: requested)
        guard new.hostname == requested.hostname else {
            throw .needsRestart(
                "cannot change the hostname to \(requested.hostname) while this machine is in the "
                    + "cluster, because the datastore's certificates contain it",
                fix: "stop the node, run `edgevpn-swift set --hostname \(requested.hostname)`, and "
                    + "start the node again")
        }
        let isRouting =
            new.offersExit || new.exitNode != nil || !new.offeredNetworks.isEmpty
            || !new.acceptedNetworks.isEmpty
        guard interface != nil || !isRouting else {
            throw .needsRestart(
                "routes and exit nodes require a mesh interface, and this node has none",
                fix: "restart the node without --interface none")
        }
        return new
    }

    private func tryExit(of new: DaemonOptions) async throws(NodeServiceError) {
        let former = options
        var trial = former
        (trial.exitNode, trial.exitFallback) = (new.exitNode, new.exitFallback)
        trial.offersExit = false
        try await switchOptions(to: trial)
        guard let failure = host?.status.exitFailure else { return }
        try? await switchOptions(to: former)
        throw .noExit(failure.text, fix: failure.remedy.text)
    }

    /// Throws only before it has changed anything.
    private func switchOptions(to new: DaemonOptions) async throws(NodeServiceError) {
        let former = options
        let guardFailure = await onHost { host -> SystemCallError? in
            do throws(SystemCallError) {
                try host.setCleansUpAfterCrash(new.cleansUpAfterCrash)
                return nil
            } catch {
                return error
            }
        }
        if let failure = guardFailure ?? nil { throw .system(failure) }
        // The mesh's own packets need their mark for as long as the policy rules exist.
        if new.exitNode != nil { await configureSockets(new) }
        if new.dnsIntegration != former.dnsIntegration || (new.dns == .off) != (former.dns == .off)
        {
            await replaceResolver(new)
        }
        adopt(new)
        await onHost { $0.converge() }
        if new.offeredNetworks != former.offeredNetworks || new.offersExit != former.offersExit {
            hostLink.noteChangedOffers()
        }
        hostChanged()
        await configureSockets(new)
    }

    /// Changes everything that the control thread owns, without suspending.
    private func adopt(_ new: DaemonOptions) {
        let former = options
        currentOptions.withLock { $0 = new }
        if new.logLevel != former.logLevel {
            var shared = logger
            shared.logLevel = new.logLevel
        }
        // The node announces itself on sockets that are open, and sends its goodbye before they close.
        if new.usesLocalDiscovery { updateMulticast() }
        step(.settings(new.settings))
        if !new.usesLocalDiscovery { updateMulticast() }
        if new.dns != former.dns {
            // The next listeners may conflict with the current ones.
            names.stop()
        }
        updateNameServer()
        listenForQueries(ipv4: node.ipv4, ipv6: node.ipv6)
        names.updateSystemResolver(node)
        publish()
        updateHost()
        meshChanges.continuation.yield()
        if new.peers != former.peers { lookups.peers.refresh() }
        if new.advertisedEndpoints != former.advertisedEndpoints { lookups.advertised.refresh() }
        if new.dhtBootstrap != former.dhtBootstrap { lookups.dht.refresh() }
    }

    private func configureSockets(_ options: DaemonOptions) async {
        underlay.setFirewallMark(options.firewallMark)
        updateUnderlay()
        await socketBridge.configure(options.bridgeSettings(port: node.configuration.listenPort))
    }

    private func replaceResolver(_ options: DaemonOptions) async {
        let settings = NodeService.resolverSettings(
            options, isEnabledByDefault: state.enablesDNSIntegrationByDefault, table: node.names,
            interface: interface?.name)
        await onHost { [logger] in $0.setResolver(settings, logger: logger) }
    }

    /// Runs a blocking call to the reconciler on another thread, while the node keeps running.
    ///
    /// - Returns: `nil` if the node has no reconciler.
    @discardableResult
    private func onHost<Result: Sendable>(
        _ call: @escaping @Sendable (any HostControl) -> Result
    ) async -> Result? {
        guard let host else { return nil }
        return await withCheckedContinuation { (done: CheckedContinuation<Result, Never>) in
            do throws(SystemCallError) {
                try WorkerThread(name: "evpn-options") { done.resume(returning: call(host)) }
                    .detach()
            } catch {
                done.resume(returning: call(host))
            }
        }
    }
}
