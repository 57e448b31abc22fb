/// A fault or an operator command. Unless it overlaps, the deployment converges before the next event.
package struct DeploymentEvent: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: String, CaseIterable, Sendable {
        // Faults of a machine
        case powerCut, restart, slowCPU, newAddress
        /// The machine's DHCP server announces a route to the mesh's whole address range.
        case hostileRoute
        /// The machine restarts with an empty disk and the same configuration.
        case reinstall
        /// The same for all servers at once, and for one cluster machine after another.
        case reinstallServers, reinstallInTurn
        /// The machine never returns.
        case destroy
        // Operator mistakes
        case copyHostname, dropClusterOption
        // Faults of the machine's site
        case sitePowerCut, isolation, natForgets, secondUplink
        // Faults between the sites of two machines
        case cut, oneWayCut
        // Operator commands
        case setHostname, setAddress, setMetered, setRelay, addGuest, accessApply
        case revoke, withdraw, forget, clusterLeave, clusterRemove
        /// `cluster leave`, and then `cluster rejoin`.
        case clusterRejoin
        // Operator commands for which `machine` selects one of the current servers
        case clusterRestore, clusterUpgrade, clusterMove, rotateServerToken
        /// One of the current servers cannot write while a lease is requested and the admin log changes.
        case failingDisk
        /// The machine restarts with a read-only disk, or after files that it can replace were damaged.
        case readOnlyDisk, damagedFiles
        /// Short-lived machines join, and a checkpoint retires them while the machine is off.
        case history
        /// The cluster is recovered on the machine while it has no network, and it then joins the mesh.
        case abandonedDrill
        /// The cluster is recovered on the machine while the other servers are off, and they then return.
        case serversReturn
        /// If it overlaps, the next fault begins while machines change their roles.
        case clusterScale
        /// Machines return from disk images of any age; see ``DeploymentRun/returnFromImages(_:)``.
        case diskImages
        /// A value changes on the disk of one of the current servers.
        case damagedData
        /// The operator runs `forget` just after the quorum has failed.
        case forgetInOutage

        /// These are added after a seed's other choices.
        static let ofData: [Kind] = [.diskImages, .damagedData, .forgetInOutage]

        var removesFromMesh: Bool {
            [.revoke, .withdraw, .forget, .clusterRemove, .destroy].contains(self)
        }
        var mayLoseVoters: Bool {
            removesFromMesh
                || [
                    .reinstall, .reinstallServers, .reinstallInTurn, .abandonedDrill,
                    .serversReturn, .diskImages,
                ].contains(self)
        }
        /// Whether the command needs a deployment that works, so that no fault overlaps it.
        var isPlanned: Bool {
            needsAdminKey || isMaintenance || Self.ofData.contains(self)
                || [
                    .forget, .clusterRemove, .addGuest, .reinstallInTurn, .failingDisk,
                    .abandonedDrill, .serversReturn, .clusterScale,
                ].contains(
                    self)
        }
        /// Whether no node may log a warning about the cluster.
        var isMaintenance: Bool {
            [
                .clusterLeave, .clusterRejoin, .clusterRestore, .clusterUpgrade, .clusterMove,
                .rotateServerToken,
            ]
            .contains(self)
        }
        var needsAdminKey: Bool { [.revoke, .withdraw, .accessApply, .history].contains(self) }
        var hasDuration: Bool {
            [
                .powerCut, .restart, .slowCPU, .sitePowerCut, .isolation, .cut, .oneWayCut,
                .readOnlyDisk,
            ].contains(
                self)
        }
    }

    package var kind: Kind
    package var machine: Int
    /// The second machine of a cut, the bits of an ``AccessMatrix``, or one bit for each damaged file.
    /// For a revocation, any value switches the machine off. For a recovery, a ``DeploymentRun/Drill``.
    /// For `clusterScale`, the number of servers.
    package var argument: Int?
    package var seconds: Int
    /// Whether the next event begins before this one has ended or has been repaired.
    package var overlaps: Bool

    package init(
        _ kind: Kind, _ machine: Int, _ argument: Int? = nil, seconds: Int = 0,
        overlaps: Bool = false
    ) {
        self.overlaps = overlaps
        (self.kind, self.machine, self.argument, self.seconds) = (kind, machine, argument, seconds)
    }

    package var description: String {
        "\(kind) n\(machine)" + (argument.map { " \($0)" } ?? "")
            + (seconds > 0 ? " for \(seconds) s" : "") + (overlaps ? ", overlapping" : "")
    }
}
