/// The subcommands that discard no data.
extension Remedy {
    /// One argument of `set`.
    package enum Edit: Codable, Hashable, Sendable {
        case flag(String)
        case value(String, String)

        var words: String {
            switch self {
            case .flag(let name): "--\(name)"
            case .value(let name, let value): "--\(name) \(value.shellWord)"
            }
        }
    }

    /// A command that acts on one machine. A word in capitals is a value that the operator chooses.
    package enum LocalCommand: Codable, Hashable, Sendable {
        case set([Edit])
        case unset(String)
        case up, install, installImages, pair, bypassExit, listNames, removeName
        case leaveMesh(stateDirectory: String?)
        case logs(matching: String?)
        case showGuest(String), addGuest(String), removeGuest(String)
        case closePort(String)
        case cancelReboots
        case explain, adopt, leave, cancelLeave, resume, upgrade, listSnapshots, saveSnapshot

        var words: String {
            switch self {
            case .set(let edits): (["set"] + edits.map(\.words)).joined(separator: " ")
            case .unset(let name): "unset \(name)"
            case .up: "up --token-file FILE"
            case .install: "install --token-file FILE"
            case .installImages: "install --k3s-images FILE"
            case .pair: "pair"
            case .bypassExit: "exit-node bypass"
            case .listNames: "dns"
            case .removeName: "dns rm NAME"
            case .leaveMesh(let path):
                "leave-mesh" + (path.map { " --state-dir \($0.shellWord)" } ?? "")
            case .logs(let word): "logs" + (word.map { " | grep \($0.shellWord)" } ?? "")
            case .showGuest(let name): "guest show \(name.shellWord)"
            case .addGuest(let name): "guest add \(name.shellWord)"
            case .removeGuest(let name): "guest remove \(name.shellWord)"
            case .closePort(let port): "expose rm \(port.shellWord)"
            case .explain: "cluster explain"
            case .adopt: "cluster adopt"
            case .leave: "cluster leave"
            case .cancelLeave: "cluster rejoin"
            case .cancelReboots: "cluster reboot --cancel --on all"
            case .resume: "cluster resume"
            case .upgrade: "cluster upgrade --k3s FILE"
            case .listSnapshots: "cluster snapshot list"
            case .saveSnapshot: "cluster snapshot save"
            }
        }
    }

    /// A command that needs an admin key. Nodes, keys and invitations are given by their IDs.
    package enum AdminCommand: Codable, Hashable, Sendable {
        case admit(String, groups: [String])
        case revoke(NodeID)
        case rotate, closeToken, checkpoint, newOwner, addAdmin, showPolicy, applyPolicy
        case proveOwnerKey
        case closeInvitation(String)
        case dismiss(NodeID)
        case moveOwner(keepsSome: Bool)
        case acknowledge(String, isDryRun: Bool)
        case grantBackups(String)
        case scale(servers: Int)

        var words: String {
            switch self {
            case .admit(let node, let groups):
                "admit \(node.shellWord)"
                    + (groups.isEmpty ? "" : " --group \(groups.joined(separator: ",").shellWord)")
            case .revoke(let node): "revoke \(node)"
            case .rotate: "rotate"
            case .closeToken: "token close"
            case .checkpoint: "admin checkpoint"
            case .newOwner: "admin new"
            case .proveOwnerKey: "admin prove --admin-key FILE"
            case .addAdmin: "admin add FILE"
            case .showPolicy: "access show > policy.yaml"
            case .applyPolicy: "access apply policy.yaml"
            case .closeInvitation(let issuer): "invite close \(issuer.shellWord)"
            case .dismiss(let key): "admin dismiss \(key)"
            case .moveOwner(let keepsSome): "admin move FILE" + (keepsSome ? " --keep ENTRIES" : "")
            case .acknowledge(let node, let isDryRun):
                "admin acknowledge \(node.shellWord)" + (isDryRun ? " --dry-run" : "")
            case .grantBackups(let name): "access grant \(name.shellWord) backup"
            case .scale(let count): "cluster scale --servers \(count)"
            }
        }
    }
}

extension Remedy.Action {
    package static func local(
        _ command: Remedy.LocalCommand, on target: Remedy.Target = .thisMachine
    ) -> Remedy.Action {
        .run(.local(command), on: target)
    }

    package static func admin(_ command: Remedy.AdminCommand) -> Remedy.Action {
        .run(.admin(command), on: .admin)
    }

    /// - Parameter value: `nil` for a flag.
    package static func set(
        _ option: String, _ value: String? = nil, on target: Remedy.Target = .thisMachine
    ) -> Remedy.Action {
        .local(.set([value.map { .value(option, $0) } ?? .flag(option)]), on: target)
    }

    /// Extends a list, and keeps its current values.
    package static func add(
        _ value: String, to option: String, on target: Remedy.Target = .thisMachine
    ) -> Remedy.Action {
        .local(.set([.flag("add"), .value(option, value)]), on: target)
    }
}
