/// What an operator does about a finding. The printed fix derives from it, and the simulator's
/// operator carries it out.
package struct Remedy: Codable, Hashable, Sendable {
    package struct Machine: Codable, Hashable, Sendable {
        /// `nil` for a datastore member that is not in the mesh.
        package var id: NodeID?
        package var name: String

        package init(_ id: NodeID?, name: String) { (self.id, self.name) = (id, name) }
    }

    /// Where to act.
    package enum Target: Codable, Hashable, Sendable {
        /// The machine that reports the finding.
        case thisMachine
        case oneOf([Machine])
        case server
        case voter
        /// A member on which the admin key is available.
        case admin
        /// Machines that the operator must identify, such as "a public peer".
        case described(String)

        package static func machine(_ machine: Machine) -> Target { .oneOf([machine]) }
    }

    /// A subcommand of `edgevpn-swift`.
    package enum Command: Codable, Hashable, Sendable {
        case doctor, reload
        case set(Option)
        case admit(NodeID)
        case forget(Machine, replacement: NodeID? = nil)
        case clusterInit, clusterTakeover, clusterRejoin, clusterAppoint
        /// The value is the file's path, if this machine has one.
        case clusterRestoreSnapshot(String?)
        case clusterRebuild(backup: String?)
        case clusterReset(evenIfReady: Bool, founder: Machine? = nil)
        case clusterKeep(history: String)
        /// The value is the machine's name in the datastore.
        case clusterRemove(String)
        case clusterRestore(without: [Machine])
        case clusterMove(from: [Machine], to: [Machine])
        case local(LocalCommand)
        case admin(AdminCommand)
    }

    /// An option of `up`, with its new value.
    package enum Option: Codable, Hashable, Sendable {
        case cluster(String)
        case automaticRole
        case hostname(String)
        case address(String)
        case exitNode(String)
        /// The address of a member that every site can reach.
        case additionalPeer
        case defaultRelay, notMetered
    }

    package enum Token: Codable, Hashable, Sendable {
        /// The token that `token new` printed.
        case original
        /// A token that makes this node a voter.
        case voter(NodeID)
        case newInvitation
    }

    package enum Action: Codable, Hashable, Sendable {
        /// The finding ends by itself within this time.
        case wait(Duration, because: String)
        case start([Machine])
        case addMachines(Int)
        /// Admits the pending nodes that the operator recognizes.
        case admitPending
        case run(Command, on: Target)
        /// A command line for root that works as printed, without placeholders.
        case shell(String, on: Target = .thisMachine)
        case restartNode(on: Target = .thisMachine)
        /// Changes an option that needs a restart.
        case configure(Option, on: Target)
        case useToken(Token, on: Target)
        case restartDatastore([Machine])
        case addToAccessPolicy(Machine, list: String)
        /// Gives these machines and this one the same bootstrap policy.
        case alignBootstrapPolicy([Machine])
        /// Replaces the mesh with the one that this `token new` command creates.
        case startOver(tokenCommand: String)
        /// Moves this machine to the mesh of the neighbor at this address.
        case changeMesh(neighbor: String)
        /// Work that needs a person, such as plugging in a cable or choosing a value.
        case manual(String)
    }

    package struct Step: Codable, Hashable, Sendable {
        /// When the step applies, as a clause that starts with "if" or "unless".
        package var condition: String?
        package var action: Action
        /// What completes the action, in order.
        package var followUps: [Action] = []

        package var actions: [Action] { [action] + followUps }
    }

    /// Alternatives, safest first. Each is for when the previous ones are impossible or have failed.
    package var steps: [Step] = []

    package init() {}

    package init(_ action: Action, _ condition: String? = nil) {
        steps = [Step(condition: condition, action: action)]
    }

    /// Whether the first choice is to do nothing.
    package var isWaiting: Bool { if case .wait? = steps.first?.action { true } else { false } }

    /// Replaces each action with one or more others.
    package func replacingActions(_ replacement: (Action) -> [Action]) -> Remedy {
        var result = self
        result.steps = steps.compactMap { step in
            let actions = step.actions.flatMap(replacement)
            return actions.first.map {
                Step(condition: step.condition, action: $0, followUps: Array(actions.dropFirst()))
            }
        }
        return result
    }

    /// Extends the last step.
    package func then(_ action: Action) -> Remedy {
        guard let last = steps.indices.last else { return Remedy(action) }
        var result = self
        result.steps[last].followUps.append(action)
        return result
    }

    package func or(_ action: Action, _ condition: String? = nil) -> Remedy {
        or(Remedy(action, condition))
    }

    package func or(_ other: Remedy) -> Remedy {
        var result = self
        result.steps += other.steps
        return result
    }
}

extension Remedy.Action {
    /// Returns the same action for another target, if it has one.
    package func retargeted(_ change: (Remedy.Target) -> Remedy.Target) -> Remedy.Action {
        switch self {
        case .run(let command, let target): .run(command, on: change(target))
        case .shell(let line, let target): .shell(line, on: change(target))
        case .restartNode(let target): .restartNode(on: change(target))
        case .configure(let option, let target): .configure(option, on: change(target))
        case .useToken(let token, let target): .useToken(token, on: change(target))
        case .wait, .start, .addMachines, .admitPending, .restartDatastore, .addToAccessPolicy,
            .alignBootstrapPolicy, .startOver, .changeMesh, .manual:
            self
        }
    }
}
