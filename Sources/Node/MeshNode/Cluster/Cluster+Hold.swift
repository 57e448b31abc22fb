import ClusterPlan
import Consensus

/// What waits while the node checks whether it is a copy of a running machine.
struct ClusterHold: Sendable {
    /// The coordinator orders one command at a time, so holding its first one holds the datastore.
    var commands: [HostCommand] = []
    /// `nil` if the cluster exists already, so that the node has no vote to cast.
    var foundingInputs: [FoundingInput]?
}

extension Cluster {
    mutating func beginHold() {
        hold = ClusterHold(foundingInputs: founding.readyAuthority == nil ? [] : nil)
    }

    mutating func endHold(_ context: inout StepContext) {
        guard let held = hold else { return }
        hold = nil
        for input in held.foundingInputs ?? [] { stepFounding(input, &context) }
        for command in held.commands { context.act(.host(command)) }
    }

    var holdsFounding: Bool { hold?.foundingInputs != nil }

    /// Returns `false` if `input` is to be handled now.
    mutating func holdBack(_ input: FoundingInput) -> Bool {
        guard holdsFounding else { return false }
        switch input {
        case .operatorInit, .operatorTakeover, .operatorReset:
            return false
        case .message, .timeout:
            // Senders repeat their messages.
            break
        case .certificate, .reset, .voterSeen, .namesVoters, .reachable, .datastoreReady,
            .datastoreFailed, .datastoreFenced, .addressable:
            hold?.foundingInputs?.append(input)
        }
        return true
    }
}
