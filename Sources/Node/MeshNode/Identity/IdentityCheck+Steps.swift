import MeshBase
import NetAddress
import PathDiscovery

// Handles copies of an identity (docs/development/decisions/0014-copies-of-an-identity.md):
//     1. A node with stored keys starts quiet, sends claims, and defers votes and its datastore.
//     2. On the same hardware and address it contacts members at once, otherwise a second later.
//     3. If no clone outranks it, the check ends and the cluster component resumes.
//     4. If a clone ever outranks it, it concedes, and the interpreter replaces the identity.
extension IdentityCheck {
    func deadline(_ paths: borrowing PathFinder) -> BootInstant? {
        phase == .checking ? end(hasRival: paths.hasRival) : nil
    }

    /// Whether the check waits for the machine's first network, which may come long after the start.
    var awaitsNetwork: Bool { origin != .generated && networkSince == nil }

    func isAtSameAddress(_ addresses: [IPAddress]) -> Bool {
        previousEndpoints.contains { addresses.contains($0.ip) }
    }

    mutating func networkChanged(_ addresses: [IPAddress], at now: BootInstant) {
        guard !addresses.isEmpty else { return }
        networkSince = now
        isOrdinaryStart = isAtSameAddress(addresses) && origin == .stored
    }

    /// Whether ``Node/advanceIdentityCheck()`` has something to do.
    func isDue(_ paths: borrowing PathFinder, isConnected: Bool, at now: BootInstant) -> Bool {
        if paths.hasCloneEvents { return true }
        if let end = deadline(paths) { return end <= now }
        return paths.seniority.connectedSince == nil && isConnected
    }

    /// Ends the check if its time is over, and returns whether it did.
    mutating func passIfDue(_ paths: borrowing PathFinder, at now: BootInstant) -> Bool {
        guard let end = deadline(paths), end <= now else { return false }
        phase = .passed
        return true
    }

    /// Records and logs what an event means for the identity of `node`, which is this one.
    mutating func handle(
        _ event: CloneEvent, as node: NodeID, _ paths: PathFinder, _ context: inout StepContext
    ) {
        switch event {
        case .outranked(let clone):
            phase = .conceded(to: clone)
            context.log(
                .warning,
                "\(describe(clone, paths)) already runs with this machine's identity "
                    + "\(node.short); this machine is a copy and restarts with a new identity")
        case .conceded(let clone):
            context.log(
                .notice,
                "\(describe(clone, paths)) started from a copy of this machine's state; "
                    + "this machine keeps its identity, and the copy gets a new one")
        case .memberCopyConceded: break
        }
    }

    private func describe(_ clone: Clone, _ paths: PathFinder) -> String {
        let address = paths.remote(of: clone.address).ip
        let name = MachineRecord.isValidHostname(clone.hostname) ? "\(clone.hostname), " : ""
        return "another machine (\(name)reached via \(address))"
    }
}
