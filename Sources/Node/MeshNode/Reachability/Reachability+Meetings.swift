import Kademlia
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// Carries the requests of hole punching through the DHT, where no member can relay them.
extension Reachability {
    /// Adapts this node's work in the DHT to the members that it reaches and misses.
    mutating func updateDHTWork(
        _ peering: Peering, _ settings: NodeSettings, at now: BootInstant
    ) {
        guard let former = dht?.work else { return }
        let needs = PathNeeds(peering, paths, at: now)
        var situation = situation(in: peering, settings, at: now)
        situation.lacksPath = !needs.online.isEmpty
        let work = DHTWork(situation)
        let formerNeeds = dht?.needs ?? PathNeeds()
        paths.setNeedDirectPaths(needs.direct)
        dht?.adapt(to: work, needs, at: now)
        let unreached = work.role.contains(.representsSite) ? unreachedMachines(at: now) : []
        dht?.unreached = unreached

        let isMissingMore = needs.exceeds(formerNeeds)
        if !work.listens {
            dht?.requests.stop()
        } else if !former.listens, work.role.contains(.representsSite) || isIsolated {
            dht?.requests.restart(for: .ownAddress, at: now)
        } else if isMissingMore || !former.listens {
            dht?.requests.restart(for: .missingMember, at: now)
        }

        // A node that does not poll learns of a new address late, and hole punching needs it.
        if situation.canSignal, !work.listens, !situation.hasReachableRelay,
            isMissingMore || !needs.relayed.isSubset(of: formerNeeds.relayed)
        {
            dht?.agent.refreshExternalAddress(at: now)
        }
    }

    private func situation(
        in peering: Peering, _ settings: NodeSettings, at now: BootInstant
    ) -> DHTWork.Situation {
        let present = peering.known.all.filter(\.value.isPresent)
        let isRepresentative = dht?.work.role.contains(.representsSite) == true
        var situation = DHTWork.Situation()
        situation.canSignal = dht?.envelope == nil && settings.transport == .auto
        situation.isOnline = dht?.agent.node.isOnline == true
        situation.isMetered = isMetered
        situation.isVisitor = settings.isVisitor
        situation.isIsolated = isIsolated
        situation.localMembers = peering.links.local.count { present[$0] != nil }
        situation.isReachableRelay =
            settings.relayBudget != .off && paths.isReachedByNonMembers(at: now)
        situation.hasReachableRelay = present.contains {
            $1.facts.discoveryRole.contains(.reachableRelay)
        }
        situation.hasUnmeteredConnection = peering.connected.contains {
            !paths.isMetered($0) && peering.known[$0]?.facts.isVisitor == false
        }
        situation.isRepresented = present.contains { id, member in
            guard member.facts.discoveryRole.contains(.representsSite),
                peering.links.local.contains(id), isMetered || !paths.isMetered(id)
            else { return false }
            return !isRepresentative || id < node
                || member.facts.discoveryRole.contains(.reachableRelay)
        }
        return situation
    }

    /// The machines that reply through the DHT, but that this node cannot connect to although it should.
    func unreachedMachines(at now: BootInstant) -> [UnreachedMachine] {
        guard dht?.work.listens == true else { return [] }
        return paths.unreachedMachines(at: now).filter {
            !paths.hasUsablePath(to: $0.node, at: now)
                && dht?.needs.others.contains($0.node) == false
        }
    }

    // MARK: - Extra sockets

    /// Asks DHT nodes for the external address of an extra socket. Its random ID is the transaction.
    func observeSocket(_ id: UInt32, _ context: inout StepContext) {
        guard let dht, dht.envelope == nil, !dht.work.isPaused else { return }
        for (query, target) in dht.agent.node.addressQueries(transaction: id) {
            context.countSent(query.count, as: "dht")
            context.act(.socket(.send(query, socket: id, to: target, hops: nil)))
        }
    }

    /// Returns `false` if the datagram is no response to ``observeSocket(_:_:)``.
    mutating func receiveObservation(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) -> Bool {
        guard bytes.first == UInt8(ascii: "d"), let id = paths.extraSocket(of: source),
            let address = DHTNode.observedAddress(in: bytes, transaction: id)
        else { return false }
        paths.recordObserved(address, ofSocket: id, at: context.now.boot)
        context.emit(.pathTimersDue)
        return true
    }

    // MARK: - Requests

    mutating func runRequestTimer(_ context: inout StepContext) {
        let now = context.now.boot
        guard let requests = dht?.requests, context.isDue(requests.deadline) else { return }
        guard dht?.agent.node.isOnline == true else {
            // The first response of a DHT node starts over.
            dht?.requests.stop()
            return
        }
        guard requests.isUrgent || !paths.isBusyWithMeetings else {
            dht?.requests.postpone(at: now)
            return
        }
        let needs = dht?.needs ?? PathNeeds()
        let isMissingMembers = !needs.areMet(paths, at: now) || !unreachedMachines(at: now).isEmpty
        guard
            dht?.requests.beginRequest(
                isMissingMembers: isMissingMembers, at: now, random: &context.random) == true
        else { return }
        dht?.sought = needs.membersToSeek(paths, at: now)
        let results = context.run { paths.requestMeetings(seeking: needs.online, &$0) }
        apply(results, &context)
    }

    mutating func requestMeetings(for cause: RequestSchedule.Cause, at now: BootInstant) {
        if dht?.work.listens == true { dht?.requests.restart(for: cause, at: now) }
    }

    mutating func publish(_ request: MeetingRequest, _ context: inout StepContext) {
        context.log(.debug, "writing a punch request to the DHT: \(request)")
        if dht?.needs.online.isEmpty == false { dht?.gossipedRequest = request }
        // A node that has found nobody after two requests may have a wrong clock.
        let coversAdjacentHours = isIsolated && dht?.requests.count ?? 0 > 2
        dht?.agent.sendSignal(
            request.encoded, coversAdjacentHours: coversAdjacentHours, at: context.now.boot)
    }

    /// Handles the requests that members gossip. Many sites overflow the DHT's one slot for them.
    mutating func readRequests(of known: MemberTable, _ context: inout StepContext) {
        for request in dht?.takeNewRequests(of: known) ?? [] {
            // These two need a relay, and their meeting would only delay the one with that relay.
            if request.hasRandomPorts, paths.hasRandomPorts { continue }
            context.log(.debug, "received a punch request of \(request.node.short): \(request)")
            let results = context.run { paths.receive(request, isUnderRotatedSecret: true, &$0) }
            apply(results, &context)
        }
    }

    mutating func receiveSignal(
        _ payload: [UInt8], isUnderRotatedSecret: Bool, _ context: inout StepContext
    ) {
        guard let request = try? MeetingRequest(decoding: payload) else {
            return context.drop("dht \(DHTDropReason.foreignSlot.rawValue)")
        }
        guard dht?.needs.others.contains(request.node) == false else { return }
        context.log(.debug, "read a punch request of \(request.node.short) in the DHT: \(request)")
        let results = context.run {
            paths.receive(request, isUnderRotatedSecret: isUnderRotatedSecret, &$0)
        }
        apply(results, &context)
    }
}
