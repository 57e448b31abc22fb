import Bootstrap
import ClusterModel

/// The work that is deferred while the node checks whether it is a clone of a running machine.
struct ClusterHold: Sendable {
    /// The coordinator issues one command at a time, so deferring the first pauses the datastore.
    var commands: [HostCommand] = []
    /// `nil` if the cluster exists already, so that the node has no vote to cast.
    var bootstrapInputs: [BootstrapInput]?
}

extension Cluster {
    mutating func beginHold() {
        hold = ClusterHold(bootstrapInputs: bootstrapping.readyCAHash == nil ? [] : nil)
    }

    mutating func endHold(_ context: inout StepContext) {
        guard let held = hold else { return }
        hold = nil
        for input in held.bootstrapInputs ?? [] { stepBootstrap(input, &context) }
        for command in held.commands { context.act(.host(command)) }
    }

    var holdsBootstrap: Bool { hold?.bootstrapInputs != nil }

    /// Defers or drops `input` during a hold. Returns `false` if the caller must handle it now.
    mutating func deferIfHeld(_ input: BootstrapInput) -> Bool {
        guard holdsBootstrap else { return false }
        switch input {
        case .owner, .operatorInit, .operatorTakeover, .operatorOrder, .operatorFollow, .stake,
            .split, .priorCluster:
            return false
        case .message, .timeout:
            // Senders retransmit their messages.
            break
        case .certificate, .order, .objection, .voterSeen, .reachable,
            .datastoreReady,
            .datastoreFailed, .datastoreFenced, .addressable, .runnable, .founders:
            hold?.bootstrapInputs?.append(input)
        }
        return true
    }
}
