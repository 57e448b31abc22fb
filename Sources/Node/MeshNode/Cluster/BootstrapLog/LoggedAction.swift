import Bootstrap
import ClusterModel
import MeshBase

/// Formats actions for the bootstrap log, with enough detail to compare a replay but no secrets.
extension BootstrapAction {
    package var logText: String {
        switch self {
        case .persist(let record): "persist \(digest(record))"
        case .send(let peer, let message): "send \(peer) \(digest(message))"
        case .startDatastore(let generation, let deadline):
            "start-datastore \(generation) \(deadline.nanoseconds)"
        case .stopDatastore(let reason): "stop-datastore \(quoted(reason))"
        case .fenceDatastore(let generation): "fence-datastore \(generation)"
        case .decided(let certificate): "decided \(digest(certificate.encoded))"
        case .reset(let reset): "reset \(digest(reset.encoded))"
        case .becomeVoter: "become-voter"
        case .choice(let choice): "choice \(digest(choice.encoded))"
        case .appointed(let order): "appointed \(digest(order.encoded))"
        case .superseded(let statement): "superseded \(digest(statement.encoded))"
        case .objection(let objection): "objection \(digest(objection?.encoded ?? []))"
        case .voterUnknown(let voter): "voter-unknown \(voter)"
        case .alarm(_, let text): "alarm \(quoted(text))"
        case .dropped(let reason): "dropped \(quoted("\(reason)"))"
        }
    }
}

extension ClusterAction {
    package var logText: String {
        switch self {
        case .host(let command): "host \(command.logText)"
        case .send(let node, let bytes):
            "send \(node) "
                + digest((try? JoinMessage(decoding: bytes))?.withoutSecrets.encoded ?? bytes)
        case .publish(let key, let value): "publish \(quoted(key)) \(digest(value))"
        case .bootstrapReady(let caHash, let facts): "founding-ready \(word(caHash))\(facts.word)"
        case .bootstrapFailed(let reason): "founding-failed \(quoted(reason))"
        case .alarm(let text): "alarm \(quoted(text))"
        case .dropped(let reason): "dropped \(reason.rawValue)"
        }
    }
}

extension HostCommand {
    var logText: String {
        switch self {
        case .inspect: "inspect"
        case .found(let identity, let generation, let deadline, _):
            "found \(identity.logText) \(generation) \(deadline.nanoseconds)"
        case .extendDeadline(let deadline): "extend-deadline \(deadline.nanoseconds)"
        case .release(let cluster): "release \(cluster.text)"
        case .stop(let reason): "stop \(quoted(reason))"
        case .setAside(let generation, _): "set-aside \(generation)"
        case .adopt(let isFounder): "adopt \(word(isFounder))"
        case .makeRequest(let identity): "make-request \(identity.logText)"
        case .admit(let admission):
            "admit \(admission.joiner.logText) \(word(admission.nonce)) "
                + "\(admission.preference.rawValue) \(admission.serverLimit) \(admission.replaces) "
                + words(admission.livePredecessors.sorted()) { quoted($0) }
        case .startJoined(let grant): "start-joined \(grant.logText)"
        case .startAgent(let grant): "start-agent \(grant.logText)"
        case .restartExisting(let servers): "restart \(words(servers) { "\($0)" })"
        case .probe: "probe"
        case .step(let step): "step \(step.logText)"
        case .evict(let memberID): "evict \(memberID)"
        case .expel(let identity, let nonce, _): "expel \(identity.logText) \(word(nonce))"
        case .retire(let generation): "retire \(generation)"
        case .moveLeader(let move): "move-leader \(words(move.from) { "\($0)" }) \(move.to)"
        case .shareSecret(let recipients): "share-secret \(words(recipients) { "\($0.node)" })"
        case .acceptSecret(let sealed): "accept-secret \(sealed.count)"
        }
    }
}

extension HostIdentity {
    fileprivate var logText: String { "\(quoted(name)) \(ipv4)" }
}

extension GrantDelivery {
    /// Only the length of the sealed grant is logged.
    fileprivate var logText: String {
        "\(identity.logText) \(word(nonce)) \(sealed.count) \(cluster.text)\(facts.word)"
    }
}

extension ChangeStep {
    fileprivate var logText: String {
        switch self {
        case .snapshot: "snapshot"
        case .drain(let scope, _): "drain-\(scope.rawValue)"
        case .uncordon: "uncordon"
        case .reboot: "reboot"
        }
    }
}
