import MeshBase

// A step runs its handlers, then those of all resulting events, and then reconciles derived state.

extension Node {
    package typealias Handler = @Sendable (inout Node) -> Void

    /// The counter in ``drops`` of the steps whose derived state kept changing.
    package static let unsettledReason: String = "unsettled state"
    /// Two decisions that keep reversing each other must not hang the node. The next step continues.
    private static let derivationLimit: Int = 1_024

    private enum Work {
        case output(StepOutput)
        case handler(Handler)
    }

    /// Runs a request as one step and appends the resulting actions, even if the request throws.
    package mutating func perform<Answer, Refusal: Error>(
        at now: Now, into output: inout [NodeAction], then handlers: [Handler] = [],
        _ request: (inout Node) throws(Refusal) -> Answer
    ) throws(Refusal) -> Answer {
        context.now = now
        swap(&actions, &output)
        defer {
            step(handlers)
            swap(&actions, &output)
        }
        return try request(&self)
    }

    /// Handles the queued events, and runs each handler after all events of the previous one.
    mutating func step(_ handlers: [Handler] = []) {
        let start = actions.count
        drain()
        for handler in handlers {
            handler(&self)
            drain()
        }
        var remaining = Self.derivationLimit
        while let state = nextStaleState() {
            guard remaining > 0 else {
                stale.insert(state)
                context.drop(Self.unsettledReason)
                break
            }
            remaining -= 1
            reconcile(state)
            drain()
        }
        // A session must be installed before a response to this step's datagrams can arrive.
        if actions.count > start, case .forwardingChanged? = actions.last {
            let index = actions[start...].firstIndex {
                if case .persist = $0 { false } else { true }
            }
            actions.insert(actions.removeLast(), at: index ?? start)
        }
    }

    private mutating func drain() {
        guard context.hasOutputs || peering.known.hasChanges || trust.hasChanges else { return }
        var stack: [Work] = []
        while true {
            while let output = context.popOutput() { stack.append(.output(output)) }
            while case .output(.action(let action))? = stack.last {
                overhead.count(action, reachability.paths, at: context.now.boot)
                actions.append(action)
                stack.removeLast()
            }
            while peering.known.hasChanges || trust.hasChanges {
                for handler in membershipWork().reversed() { stack.append(.handler(handler)) }
            }
            switch stack.popLast() {
            case .output(.event(let event))?: handle(event)
            case .handler(let handler)?: handler(&self)
            case .output(.action)?, nil: if !context.hasOutputs { return }
            }
        }
    }

    /// The state that address and DNS decisions depend on.
    var mesh: RecordInputs {
        RecordInputs(members: members, cluster: cluster, guests: guests, services: services)
    }

    // MARK: - Startup and timers

    mutating func start(_ restored: RestoredState) {
        reachability.beginIdentityCheck(
            identityCheck, configuration, records.ledger, at: context.now.boot)
        if identityCheck.phase == .checking { cluster.beginHold() }
        cluster.beginLog(configuration, record: restored.bootstrapping, &context)
        cluster.adoptOwner(trust.rules, rereading: [], &context)
        updateClusterSearch()
        access.logPolicy(&context)
        configuration.logUnusedInvitation(&context)
        updateFounders()
        updateAdmissions()
        for alarm in trustAlarms { context.log(.error, "alarm: \(alarm.message)") }
        reachability.addCached(restored.peerCache ?? [], at: context.now.boot)

        // Revocations come before the certificates that they may invalidate.
        let buckets = [
            LedgerBucket.policy, LedgerBucket.members, MachineRecord.bucket, LedgerBucket.cluster,
            LedgerBucket.names,
        ]
        let reading: [Handler] = buckets.map { bucket in
            { $0.records.readEntries(of: bucket, &$0.context) }
        }
        step(reading + [{ $0.publishOwnEntries() }])
        peering.trustRestoredAddresses(at: context.now.boot)
    }

    private mutating func publishOwnEntries() {
        reconcile(.guests)
        reconcile(.guestRemovals)
        records.publish(configuration.certificate, &context)
        // An ephemeral node has nothing to hand over, and may share its host with a member.
        let hardwareSecret = settings.isEphemeral ? nil : configuration.hardwareSecret
        records.publishHardware(secret: hardwareSecret, &context)
        records.restoreHostnameClaim(at: context.now.wall)
        records.restoreAddressRange(mesh)
        records.chooseAddress(isNew: trust.firstContacts.isNodeNew, mesh, &context)
        records.facts.isVoterCandidate = cluster.bootstrapping.isEligible
        records.declareEphemeral(settings.isEphemeral, &context)
        reconcile(.ownFacts)
        publishTokenEvidence()
        context.act(.addressesChanged(ipv4: ipv4, ipv6: ipv6))
        if configuration.certificate.roles.contains(.voter) {
            cluster.stepBootstrap(.voterSeen(id), &context)
        }
        saveFirstContacts()
    }

    /// All timer handlers. Each checks its own deadline.
    static let timers: [Handler] = [
        { $0.peering.runTunnelTimers(&$0.context) },
        { $0.peering.pollTraffic(&$0.context) },
        { $0.reachability.checkPathTimers(&$0.context) },
        { $0.reachability.runLocalDiscoveryTimers(&$0.context) },
        { $0.reachability.runPortMappingTimers(&$0.context) },
        { $0.reachability.runDHTTimers(&$0.context) },
        { $0.trust.runTimers(&$0.context) },
        { $0.records.runLedgerTimers(&$0.context) },
        { $0.peering.runLivenessTimers(&$0.context) },
        { $0.cluster.runBootstrapTimers(&$0.context) },
        { $0.cluster.runLeaseTimers(&$0.context) },
        { $0.cluster.runDatastoreTimers(&$0.context) },
        { $0.runRollCall() },
        { $0.runMaintenanceTimers() },
        { $0.peering.runPathMTUTimers(&$0.context) },
        { $0.peering.runSegmentationTimers(&$0.context) },
        { $0.peering.pings.expire(at: $0.context.now.boot) },
        { $0.closeFinishedRestrictedSessions() },
        { $0.runRouteTimer() },
        { $0.runGuestTimer() },
        { $0.calls.runTimers(&$0.context) },
        { $0.runExitTimer() },
        { $0.runPeriodicWork() },
    ]

    mutating func runMaintenanceTimers() {
        guard context.isDue(cluster.maintenanceDeadline) else { return }
        cluster.runMaintenanceTimers(machines, records, &context)
    }

    mutating func runRouteTimer() {
        guard context.isDue(routes.deadline) else { return }
        routes.selectNextHops(
            names: names, services, cluster, machines, reachability.paths, &context)
    }

    mutating func runExitTimer() {
        if context.isDue(routes.exit.deadline) { routes.updateExit(machines, &context) }
    }

    private mutating func runPeriodicWork() {
        stale.invalidateDue(records.zoneContent, forgetting, services, context)
        if context.isDue(clusterSearch.deadline) { stale.insert(.clusterSearch) }
        if context.isDue(records.claimReview.deadline) { reviewClaims() }
        guard peering.beginSearch(at: context.now.boot) else { return }
        reviewClaims()
        endPastVisits()
        peering.savePeerCache(&context)
        records.endAddressProbation(mesh, &context)
        if records.address.isSettled { trust.firstContacts.completeProbation() }
        saveFirstContacts()
    }
}
