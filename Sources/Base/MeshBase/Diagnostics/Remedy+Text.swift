extension Remedy {
    /// The fix to print. Commands that can be pasted appear between backticks.
    package var text: String { instructions.joined(separator: "; ") }

    /// One clause for each step.
    package var instructions: [String] {
        steps.enumerated().map { position, step in
            let start = step.condition.map { "\($0), " } ?? (position == 0 ? "" : "otherwise, ")
            let actions = ([step.action] + step.followUps).map { action in
                action.text + (action.loss.map { " (\($0))" } ?? "")
            }
            return start + actions.joined(separator: ", then ")
        }
    }
}

extension Remedy.Action {
    /// What the action discards; `nil` if it loses no data.
    package var loss: String? {
        switch self {
        case .run(let command, _): command.loss
        case .startOver: "this creates a new mesh with an empty cluster"
        case .wait, .start, .addMachines, .admitPending, .configure, .useToken, .restartDatastore,
            .addToAccessPolicy, .alignBootstrapPolicy, .shell, .restartNode, .manual:
            nil
        }
    }

    fileprivate var text: String {
        switch self {
        case .wait(_, let reason): "no action is needed: \(reason)"
        case .start(let machines): "start or reconnect \(machines.names(joinedBy: "and"))"
        case .addMachines(let count):
            "add \(count == 1 ? "a machine" : "\(count) machines") to the cluster"
        case .run(let command, let target):
            "run \(command.text) on \(target.text)"
                + (command.needsRestart ? " and restart its node" : "")
        case .shell(let line, let target):
            "run `\(line)`" + (target == .thisMachine ? "" : " on \(target.text)")
        case .restartNode(let target):
            "restart the node" + (target == .thisMachine ? "" : " on \(target.text)")
        case .configure(let option, let target):
            "set \"\(option.setting.key): \(option.setting.value)\" in the configuration of "
                + "\(target.text) and restart its node"
        case .useToken(let token, let target): "restart \(target.text) with \(token.text)"
        case .restartDatastore(let machines):
            "restart the datastore on \(machines.names(joinedBy: "and"))"
                + (machines.count > 1 ? ", one at a time" : "")
        case .addToAccessPolicy(let machine, let list):
            "add \(machine.name) to \(list) in the policy file and run "
                + "`edgevpn-swift access apply FILE`"
        case .alignBootstrapPolicy(let machines):
            "use the same token, p2p.minimum_nodes and p2p.auto.ha on this machine and on "
                + "\(machines.names(joinedBy: "and")), and restart the nodes that you changed"
        case .startOver(let count):
            "create a token with `edgevpn-swift token new --nodes \(count)`, and start every "
                + "machine with that token and an empty state directory"
        case .admitPending:
            "run `edgevpn-swift peers --pending`, and admit only the IDs that you have verified"
        case .manual(let text): text
        }
    }
}

extension Remedy.Command {
    package var needsRestart: Bool { if case .set(.address) = self { true } else { false } }

    fileprivate var loss: String? {
        switch self {
        case .clusterRestore: "this discards the writes that only the other servers have"
        case .clusterRestoreSnapshot: "this discards the writes since the snapshot"
        case .clusterRebuild: "this discards the writes since the backup"
        case .clusterKeep: "this discards the other cluster"
        case .clusterReset: "this discards any existing cluster"
        case .clusterRejoin: "this replaces its data with a copy from the other servers"
        case .doctor, .set, .admit, .forget, .clusterInit, .clusterTakeover, .clusterRemove,
            .clusterMove, .clusterAppoint:
            nil
        }
    }

    fileprivate var text: String {
        switch self {
        case .doctor: "`edgevpn-swift doctor`"
        case .set(let option): option.command
        case .admit(let node): "`edgevpn-swift admit \(node)`"
        case .forget(let machine): "`edgevpn-swift forget \(machine.name)`"
        case .clusterInit: "`edgevpn-swift cluster init`"
        case .clusterTakeover: "`edgevpn-swift cluster takeover`"
        case .clusterRejoin: "`edgevpn-swift cluster rejoin`"
        case .clusterRestoreSnapshot: "`edgevpn-swift cluster restore SNAPSHOT`"
        case .clusterRebuild: "`edgevpn-swift cluster restore BACKUP` with the owner key"
        case .clusterAppoint: "`edgevpn-swift cluster appoint` with the owner key"
        case .clusterReset(let evenIfReady, let founder):
            "`edgevpn-swift cluster reset" + (evenIfReady ? " --even-if-ready" : "")
                + (founder.map { " --founder \($0.name)" } ?? "") + "`"
        case .clusterKeep(let founder): "`edgevpn-swift cluster keep \(founder.name)`"
        case .clusterRemove(let name): "`edgevpn-swift cluster remove \(name)`"
        case .clusterRestore(let lost):
            "`edgevpn-swift cluster restore" + lost.map { " --without \($0.name)" }.joined() + "`"
        case .clusterMove(let from, let to):
            "`edgevpn-swift cluster move"
                + zip(from, to).map { " --from \($0.name) --to \($1.name)" }.joined() + "`"
        }
    }
}

extension Remedy.Option {
    fileprivate var setting: (key: String, value: String) {
        switch self {
        case .cluster(let datastore): ("cluster", datastore)
        case .automaticRole: ("role", "auto")
        case .hostname(let name): ("hostname", name)
        case .exitNode(let name): ("exit-node", name)
        case .address(let address): ("address", address)
        case .additionalPeer: ("peer", "HOST:PORT")
        case .defaultRelay: ("relay", "10M")
        case .notMetered: ("metered", "off")
        }
    }

    fileprivate var command: String {
        switch self {
        case .additionalPeer(let current): setCommand(setting.key, current + [setting.value])
        case .notMetered: "`edgevpn-swift set --no-metered`"
        case .cluster, .automaticRole, .hostname, .address, .exitNode, .defaultRelay:
            setCommand(setting.key, [setting.value])
        }
    }
}

extension Remedy.Token {
    fileprivate var text: String {
        switch self {
        case .original: "the token that `token new` printed"
        case .voter(let node): "the token that `edgevpn-swift token voter \(node)` prints"
        case .newInvitation: "a new invitation from `edgevpn-swift invite`"
        }
    }
}

extension Remedy.Target {
    package var text: String {
        switch self {
        case .thisMachine: "this machine"
        case .oneOf(let machines): machines.names(joinedBy: "or")
        case .server: "a server"
        case .voter: "a voter"
        case .admin: "a member that has the admin key"
        }
    }
}

extension [Remedy.Machine] {
    /// Returns a list such as `a, b and c`, with at most six names.
    package func names(joinedBy conjunction: String) -> String {
        var names = count > 6 ? prefix(5).map(\.name) + ["\(count - 5) others"] : map(\.name)
        let last = names.popLast() ?? ""
        return names.isEmpty ? last : "\(names.joined(separator: ", ")) \(conjunction) \(last)"
    }
}

/// Returns the backticked `set` command that gives a list option exactly these values. `set`
/// replaces a list as a whole, so `values` must include the ones to keep.
package func setCommand(_ option: String, _ values: [String]) -> String {
    // A shell would expand the brackets of an IPv6 address.
    let words = values.map { "--\(option) " + ($0.contains("[") ? "'\($0)'" : $0) }
    return "`edgevpn-swift set \(words.joined(separator: " "))`"
}
