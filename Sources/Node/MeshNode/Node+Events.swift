import Bootstrap
import ClusterModel
import Cryptography
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// Delivers messages to components, with the state that they need from other components.
extension Node {
    mutating func handle(_ event: NodeEvent) {
        let now = context.now.boot
        switch event {
        case .send(let datagram, let address): reachability.send(datagram, to: address, &context)
        case .sendUnfragmented(let datagram, let address):
            reachability.sendUnfragmented(datagram, to: address, &context)
        case .sendSegmented(let datagrams, let address):
            reachability.sendSegmented(datagrams, to: address, &context)
        case .message(let body, let member): reachability.sendMessage(body, to: member, &context)
        case .memberMissing(let member, let isForced, let hint):
            guard members[member]?.isAway != true || isForced || hint != nil else { return }
            reachability.search(
                for: member, among: members, isForced: isForced, hint: hint, &context)
        case .pathNeeded(let member, let candidates):
            reachability.paths.keepAlive(member, candidates: candidates, at: now)
        case .reachedIndirectly(let member):
            reachability.paths.verifyIdlePaths(to: member, at: now)
        case .dataQueued(let member):
            reachability.paths.recordTraffic(with: member, sent: now)
        case .dataSent(let member):
            guard let found = members[member] else { return }
            reachability.dataSent(to: member, found, at: now)
            guard let restart = reachability.paths.restartTime(of: member) else { return }
            peering.replaceSession(with: found, lostAt: restart, &context)
        case .tunnelPacketReceived(let member, let address):
            guard reachability.exclusion(of: address) == nil else { return }
            let former = reachability.paths.address(of: member)
            reachability.tunnelPacketReceived(
                member, from: address, members[member], &context)
            // Undo the tunnel's own roaming. A new selection has its own event.
            guard let former, former == reachability.paths.address(of: member) else { return }
            peering.setEndpoint(of: member, to: former, &context)
        case .tunnelFailed(let member): reachability.paths.tunnelFailed(to: member, at: now)
        case .rendezvousFound(let records):
            reachability.contact(records, among: peering, &context)
        case .pathTimersDue:
            reachability.runPathTimers(among: members, grace: peering.swim.lag.grace, &context)

        case .path(let action): handle(action)
        case .introduced(let introduction):
            let member = introduction.peer.node
            guard members[member] != nil else { return }
            reachability.addMemberNode(introduction, at: now)
            peering.recordIntroduction(
                introduction, path: reachability.selectedPath(to: member), &context)
        case .handshake(let datagram, let source):
            peering.receiveHandshake(datagram, from: source, &context)
        case .handshakeNeeded(let member):
            reachability.paths.keepAlive(member, candidates: [], at: now)
            let isConfirmed = reachability.paths.isConfirmed(member, at: now)
            peering.beginHandshake(with: member, isPathConfirmed: isConfirmed, &context)
        case .tunnel(let change):
            peering.tunnelChanged(change, &context)
            guests.tunnelChanged(change, &context)
            guard let peer = restricted.tunnelChanged(change) else { return }
            trust.update(&context) { $0.connect(peer, isForced: true, at: $1.boot, into: &$2) }
        case .frame(let frame, let member):
            peering.send(frame, to: member, &context)
            restricted.send(frame, to: member, &context)
        case .frames(let frames, let member): peering.send(frames, to: member, &context)
        case .frameReceived(let frame, let member, let path): receive(frame, from: member, on: path)
        case .certificateFound(let certificate, let isHeard):
            guard trust.rules.accepts(certificate),
                peering.admit(certificate, isHeard: isHeard, &context)
            else { return }
            if isHeard { records.ledger.markSeenAlive(certificate.nodeID) }
        case .keyContested(let certificate, let holder):
            guard !reachability.paths.hasProvenKey(holder) else { return }
            if let former = peering.keys.addClaimant(certificate) {
                reachability.forget(former, &context)
            }
            // The claimant's messages can now be decrypted, if it really holds that key.
            reachability.acceptMessages(of: certificate)

        case .nodeRejected(let certificate, let address):
            // A member can also present a certificate that does not count.
            guard members[certificate.nodeID] == nil else { return }
            trust.rejected.add(certificate, from: address, at: context.now.wall)
        case .unadmittedNodeAlive(let nonMember): records.findCertificate(of: nonMember, &context)
        case .entry(let entry, let isNew):
            if isNew, entry.owner != id { configuration.onApplyEntry?(sha256(entry.encode())) }
            switch entry.bucket {
            case MachineRecord.bucket: peering.read(entry, &context)
            case LedgerBucket.cluster where entry.key.hasPrefix(ServiceShard.keyPrefix):
                context.revisions.services &+= 1
            case LedgerBucket.cluster where entry.key == ClusterEvidence.key: readEvidence(entry)
            case LedgerBucket.cluster:
                if trust.rules.mayHaveFormerMembers {
                    cluster.registerFormerVoters(in: entry, among: members, &context)
                }
                cluster.entryChanged(entry, &context)
            case LedgerBucket.policy: trust.read(entry)
            default: records.read(entry, &context)
            }
        case .entryErased(let key):
            records.forget(key, &context)
            if key.bucket == MachineRecord.bucket, key.key == MachineRecord.key {
                peering.recordChanged(of: key.owner, nil, &context)
            } else if key.bucket == LedgerBucket.cluster, key.owner != id {
                if key.key == HistoryFact.key {
                    cluster.historyChanged(of: key.owner, to: nil, &context)
                }
                cluster.stepCoordinator(.fact(owner: key.owner, key: key.key, value: nil), &context)
            }
        case .clusterFact(let key):
            guard let value = context.takeFact(key) else { return }
            records.publish(bucket: LedgerBucket.cluster, key: key, value: value, &context)
            if key == ClusterFactKey.members { cluster.recordServers(records, &context) }
        case .bootstrapChosen:
            for key in cluster.voidKeys(in: records.entries(bucket: LedgerBucket.cluster)) {
                // The supersession voids an entry that cannot be deleted.
                try? records.delete(bucket: LedgerBucket.cluster, key: key, &context)
            }
            let entries = records.ledger.entries(bucket: LedgerBucket.cluster)
            if cluster.bootstrapping.readyCAHash == nil {
                cluster.rereadOrders(in: entries, &context)
            }
            cluster.readDecisions(in: entries, &context)
        case .voterRoleGained:
            guard let renewed = trust.voterCertificate(for: configuration, &context) else { return }
            configuration.certificate = renewed
            reachability.paths.setCredential(renewed.encode())
            records.publish(renewed, &context)
        case .datastoreFounded(let caHash, let facts):
            cluster.datastoreFounded(
                caHash: caHash, facts, addressPlan: records.plans.index, &context)
        case .datastoreFailed(let reason):
            cluster.stepBootstrap(.datastoreFailed(reason: reason), &context)
        }
    }

    private mutating func handle(_ action: PathAction) {
        switch action {
        case .selected(let member, let address):
            let path = SelectedPath(
                address: address, remote: reachability.paths.remote(of: address))
            peering.pathSelected(path, for: member, &context)
        case .pathLost(let member): peering.pathLost(to: member, &context)
        case .pathBroke(let member):
            context.revisions.paths &+= 1
            peering.swim.probeSoon(member, at: context.now.boot)
            peering.peerLinks.doubt(member, in: peering.known, at: context.now.boot)
        case .pathRecovered(let member):
            peering.resumeHandshake(with: member, at: context.now.boot)
        case .pathFiltered(let member, let address):
            context.revisions.paths &+= 1
            let path = address.isRelayed ? "a relay" : "\(reachability.paths.remote(of: address))"
            context.log(
                .notice,
                "the path to member \(peering.label(of: member)) through \(path) responds to "
                    + "probes but drops the tunnel's packets; looking for another path")
        case .probeTunnel(let member, let address, let id):
            peering.probeTunnel(to: member, at: address, id: id, &context)
        case .message(let member, let body): peering.receiveMessage(body, from: member, &context)
        case .keyProven(let member):
            peering.keyProven(by: member, at: reachability.paths.address(of: member), &context)
        case .restarted(let member): peering.forgetHandshakeTimestamp(of: member)
        case .helloRejected(let hello):
            acceptAdmission(in: hello)
            greetIfIsolated(hello)
            reportCluster(to: hello)
            guard let (notice, request) = joins.receive(hello, trust, members, &context) else {
                return
            }
            if let request, trust.sponsor(request, key: joins.key, &context) { return }
            reachability.send(notice, for: hello, &context)
        case .welcomeRejected(let welcome):
            acceptAdmission(in: welcome)
            guard restricted.open(welcome, trust.rules, peering, &context) else { return }
            peering.connectRestrictedTunnel(welcome, &context)
        case .joinNotice(.clusterExists): foundCluster(.rejection)
        case .joinNotice(let notice): joins.receive(notice, &context)
        case .send, .sendWithTTL, .socket, .channelsChanged, .introduced, .rejected, .dropped,
            .observeSocket, .resolveConfigured, .signal:
            break
        }
    }

    private mutating func receive(
        _ frame: ControlFrame, from sender: NodeID, on path: SocketAddress?
    ) {
        let body = frame.body
        switch frame.kind {
        case .ledger:
            if peering.resumeReplication(for: sender) { updateReplication(with: sender) }
            records.receive(body, from: sender, &context)
            forgetting.forgottenByPeers.formUnion(records.ledger.takeForgottenByPeers())
        case .bootstrapping: cluster.stepBootstrap(.message(body, from: sender), &context)
        case .cluster: cluster.stepCoordinator(.message(body, from: sender), &context)
        case .adminLog: trust.receive(body, from: sender, among: members, &context)
        case .lease: cluster.receiveLease(body, from: sender, &context)
        case .join:
            let request = joins.receiveForwarded(body, reachability.paths, trust, members, &context)
            if let request { trust.sponsor(request, key: joins.key, &context) }
        case .call:
            calls.receive(body, from: sender, access: machines.machineAccess(of: sender), &context)
        case .ping: peering.send(frame.response(.pong, body), to: sender, &context)
        case .pathProbe:
            peering.respond(toProbe: frame, of: sender, on: path, &context)
            guard let path else { return }
            reachability.paths.tunnelProbed(by: sender, on: path, at: context.now.boot)
        case .pathAnswer:
            peering.receivePathAnswer(frame.requestID, from: sender, &context)
            reachability.tunnelResponded(sender, to: frame.requestID, &context)
        case .pong where frame.requestID == RollCall.pingID:
            cluster.receiveRollCallResponse(from: sender, &context)
        case .pong: peering.receivePong(frame.requestID, from: sender, &context)
        }
    }
}
