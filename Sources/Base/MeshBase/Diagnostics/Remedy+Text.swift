extension Remedy {
    /// The fix to print. Commands that can be pasted appear between backticks.
    package var text: String { instructions.joined(separator: "; ") }

    /// One clause for each step.
    package var instructions: [String] {
        steps.enumerated().map { position, step in
            let start = step.condition.map { "\($0), " } ?? (position == 0 ? "" : "otherwise, ")
            return start + step.text
        }
    }
}

extension Remedy.Step {
    /// The actions, without the condition.
    var text: String {
        actions.map { $0.text + ($0.loss.map { " (\($0))" } ?? "") }.joined(separator: ", then ")
    }
}

extension Remedy.Action {
    /// What the action discards; `nil` if it loses no data.
    package var loss: String? {
        switch self {
        case .run(let command, _): command.loss
        case .startOver: "this creates a new mesh with an empty cluster"
        case .wait, .start, .addMachines, .admitPending, .configure, .useToken, .restartDatastore,
            .addToAccessPolicy, .alignBootstrapPolicy, .shell, .restartNode, .changeMesh, .manual:
            nil
        }
    }

    fileprivate var text: String {
        switch self {
        case .wait(_, let reason): "no action is needed: \(reason)"
        case .start(let machines): "start or reconnect \(machines.names(joinedBy: "and"))"
        case .addMachines(let count):
            "add \(count == 1 ? "a machine" : "\(count) machines") to the cluster"
        case .run(.local(let command), .thisMachine): "run `\(Remedy.Command.local(command).line)`"
        case .run(let command, let target):
            "run `\(command.line)`\(command.needsOwnerKey ? " with the owner key" : "") on "
                + target.text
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
            "run `edgevpn-swift access show > policy.yaml` on \(Remedy.Target.admin.text), then add "
                + "\(machine.name) to \(list) in policy.yaml, then run "
                + "`edgevpn-swift access apply policy.yaml` on \(Remedy.Target.admin.text)"
        case .alignBootstrapPolicy(let machines):
            "use the same token, p2p.minimum_nodes and p2p.auto.ha on this machine and on "
                + "\(machines.names(joinedBy: "and")), and restart the nodes that you changed"
        case .startOver(let command):
            "create a token with `\(command)`, and start every machine with that token and an "
                + "empty state directory"
        case .admitPending:
            "run `edgevpn-swift peers --pending`, and admit only the IDs that you have verified"
        case .changeMesh(let neighbor): "copy the token from \(neighbor) to this machine"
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
        case .clusterKeep: "this discards every other history"
        case .clusterReset: "this discards any existing cluster"
        case .clusterRejoin: "this replaces its data with a copy from the other servers"
        case .doctor, .reload, .set, .admit, .forget, .clusterInit, .clusterTakeover,
            .clusterRemove,
            .clusterMove, .clusterAppoint, .local, .admin:
            nil
        }
    }

    fileprivate var needsOwnerKey: Bool {
        switch self {
        case .clusterRebuild, .clusterAppoint, .clusterReset(_, founder: _?): true
        default: false
        }
    }

    /// What the operator types.
    package var line: String { "edgevpn-swift \(words)" }

    private var words: String {
        switch self {
        case .local(let command): command.words
        case .admin(let command): command.words
        case .doctor: "doctor"
        case .reload: "reload"
        case .set(.additionalPeer): "set --add --peer HOST:PORT"
        case .set(.notMetered): "set --no-metered"
        case .set(let option): "set --\(option.setting.key) \(option.setting.value.shellWord)"
        case .admit(let node): "admit \(node)"
        case .forget(let machine, let replacement):
            "forget \(machine.name.shellWord)" + (replacement.map { " --replaced-by \($0)" } ?? "")
        case .clusterInit: "cluster init"
        case .clusterTakeover: "cluster takeover"
        case .clusterRejoin: "cluster rejoin"
        case .clusterRestoreSnapshot(let path): "cluster restore \(path?.shellWord ?? "SNAPSHOT")"
        case .clusterRebuild(let path): "cluster restore \(path?.shellWord ?? "BACKUP")"
        case .clusterAppoint: "cluster appoint"
        case .clusterReset(let evenIfReady, let founder):
            "cluster reset" + (evenIfReady ? " --even-if-ready" : "")
                + (founder.map { " --founder \($0.name.shellWord)" } ?? "")
        case .clusterKeep(let history): "cluster keep \(history)"
        case .clusterRemove(let name): "cluster remove \(name.shellWord)"
        case .clusterRestore(let lost):
            "cluster restore" + lost.map { " --without \($0.name.shellWord)" }.joined()
        case .clusterMove(let from, let to):
            "cluster move"
                + zip(from, to).map { " --from \($0.name.shellWord) --to \($1.name.shellWord)" }
                .joined()
        }
    }
}

extension Remedy.Option {
    /// The key and the value, as a configuration file has them.
    package var setting: (key: String, value: String) {
        switch self {
        case .cluster(let datastore): ("cluster", datastore)
        case .automaticRole: ("role", "auto")
        case .hostname(let name): ("hostname", name)
        case .exitNode(let name): ("exit-node", name)
        case .address(let address): ("address", address)
        case .additionalPeer: ("peer", "HOST:PORT")
        case .defaultRelay: ("relay", "unlimited")
        case .notMetered: ("metered", "off")
        }
    }
}

extension Remedy.Token {
    package var text: String {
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
        case .described(let words): words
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
