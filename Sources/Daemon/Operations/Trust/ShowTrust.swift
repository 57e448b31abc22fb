import AdminLog
import HTTPAPI
import Ledger
import LinuxIO
import MeshBase
import MeshNode

/// Shows the members, pending nodes, invitations and admin keys.
package struct ShowTrust: NodeOperation {
    package static let route: Route = "GET /v1/trust"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> TrustModel {
        await node.runtime.read { TrustModel($0, at: SystemClock.now()) }
    }
}

extension TrustModel {
    package init(_ node: Node, at now: Now) {
        let (report, log, view) = (node.trustReport, node.adminLog.state, node.status(at: now.boot))
        self.init(
            meshID: view.meshID.hex, node: "\(view.id)", root: "\(node.configuration.token.root)",
            owner: "\(log.owner)")
        status =
            switch report.ownStatus {
            case .member: .member
            case .pending, .unknownInvitation: .pending
            case .revoked: .revoked
            }
        admins = log.admins.sorted().map { "\($0)" }
        tokenOpen = log.isTokenOpen
        needsRotation = log.rotation == nil && !log.closings.isEmpty
        members = Self.members(of: node, report, view, at: now)
        pending = report.pending.map {
            PendingNodeModel(
                id: "\($0.id)", credential: $0.credential?.text,
                endpoint: $0.address.map { "\($0)" },
                firstSeenSeconds: max(0, now.wall.seconds &- $0.firstSeen.seconds),
                lastSeenSeconds: max(0, now.wall.seconds &- $0.lastSeen.seconds))
        }
        invitations = log.invitations.keys.compactMap { log.entries[$0] }
            .sorted { ($0.date, $0.hash) < ($1.date, $1.hash) }.compactMap {
                log.invitations[$0.hash]
            }
            .filter { log.invitation(issuer: $0.terms.issuer)?.hash == $0.hash }
            .map { InvitationModel($0, in: log, at: now.wall) }
        alarms = report.alarms.map(AdminAlarmModel.init)
        for case .awaitingOwner(let key) in report.alarms { awaitedOwner = "\(key)" }
        datastoreServers = view.cluster.members.map(\.name).sorted()
        datastoreAgents = view.cluster.agents.map(\.name).sorted()
        ownerObjects = report.ownerObjects.sorted().map { "\($0)" }
        datastore = node.cluster.datastoreName(node.records)
        for role in TrustMemberModel.Role.allCases {
            datastoreSecrets[role.rawValue] =
                datastore.map { Exposure(datastore: $0, wasServer: role == .server).secrets } ?? []
        }
        grantedRoles = Dictionary(
            node.cluster.grantedRoles(node.records).map {
                ("\($0)", $1 == .server ? .server : .agent)
            }
        ) { $1 }
        let exposures = log.openExposures
        revoked = report.revoked.map {
            RevokedNodeModel(
                id: "\($0.id)", credential: $0.credential?.text, inLedger: $0.isInLedger,
                secrets: exposures[$0.id]?.secrets)
        }
        let budget = AdminBudget(log)
        logPercent = budget.logPercent
        quotaPercent = Dictionary(log.admins.map { ("\($0)", budget.quotaPercent(of: $0)) }) { $1 }
        zone = node.configuration.zone
        contact = node.contactStage
        synchronizedSponsors = node.checkpointScope.confirmed.sorted().map(\.description)
        ledgerRevocations = node.ledgerEntries(bucket: LedgerBucket.policy).count
        unusedInvitation = node.configuration.unusedInvitation?.description
    }

    private static func members(
        of node: Node, _ report: TrustReport, _ view: NodeStatus, at now: Now
    ) -> [TrustMemberModel] {
        var locations: [NodeID: (role: TrustMemberModel.Role, name: String)] = [:]
        for agent in view.cluster.agents { locations[agent.node] = (.agent, agent.name) }
        for server in view.cluster.members {
            if let id = server.node { locations[id] = (.server, server.name) }
        }
        let lastSeen = Dictionary(view.peers.map { ($0.id, $0.lastSeen) }) { $1 }
        let configured = node.configuredPeers(at: now.boot)
        return report.members.map { member in
            var model = TrustMemberModel(id: "\(member.id)", hostname: view.names[member.id])
            var requested: String? = node.configuration.hostname
            if let peer = node.members[member.id] {
                requested = peer.record?.hostname
                model.online = node.isOnline(member.id)
                if !model.online, let seen = lastSeen[member.id] ?? nil {
                    model.lastSeenSeconds = (now.boot - seen).components.seconds
                }
            }
            if requested != model.hostname { model.requestedHostname = requested }
            let facts = node.machines.facts(of: member.id)
            model.addresses = node.machines.addresses(of: member.id).map(\.description)
            model.routes = facts.offeredNetworks.map(\.description)
            model.acceptedRoutes = facts.acceptedNetworks.map(\.description)
            model.offersExit = facts.offeredExit != nil
            model.visitor = facts.isVisitor
            model.configuredPeer = configured.contains(member.id)
            model.credential = member.credential.text
            model.role = locations[member.id]?.role
            model.datastoreName = locations[member.id]?.name
            model.firstContactUnixSeconds = member.firstContact.seconds
            model.release = member.release.rawValue
            model.certificateBase64 = member.certificate.encode().base64
            model.outdated = node.members[member.id]?.isOutdated == true
            model.confirmed = member.confirmedDigest == node.adminLog.state.digest
            model.ledgerVersion = node.records.ledger.version(of: member.id)
            return model
        }
    }
}
