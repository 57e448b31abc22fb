/// A fault or an operator command. The deployment converges before the next event begins.
package struct DeploymentEvent: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: String, CaseIterable, Sendable {
        // Faults of a machine
        case powerCut, restart, slowCPU, newAddress
        // Faults of the machine's site
        case sitePowerCut, isolation, natForgets, secondUplink
        // Faults between the sites of two machines
        case cut, oneWayCut
        // Operator commands
        case setHostname, setMetered, setRelay, addGuest, accessApply
        case revoke, withdraw, forget, clusterLeave, clusterRemove
        // Operator commands for which `machine` selects one of the current servers
        case clusterRestore, clusterUpgrade, clusterMove

        var removesFromMesh: Bool { [.revoke, .withdraw, .forget, .clusterRemove].contains(self) }
        var removesFromCluster: Bool { removesFromMesh || self == .clusterLeave }
        var needsAdminKey: Bool { [.revoke, .withdraw, .forget, .accessApply].contains(self) }
        var hasDuration: Bool {
            [.powerCut, .restart, .slowCPU, .sitePowerCut, .isolation, .cut, .oneWayCut].contains(
                self)
        }
    }

    package var kind: Kind
    package var machine: Int
    /// The second machine of a cut, or the bits of an ``AccessMatrix``.
    package var argument: Int?
    package var seconds: Int

    package init(_ kind: Kind, _ machine: Int, _ argument: Int? = nil, seconds: Int = 0) {
        (self.kind, self.machine, self.argument, self.seconds) = (kind, machine, argument, seconds)
    }

    package var description: String {
        "\(kind) n\(machine)" + (argument.map { " \($0)" } ?? "")
            + (seconds > 0 ? " for \(seconds) s" : "")
    }
}
