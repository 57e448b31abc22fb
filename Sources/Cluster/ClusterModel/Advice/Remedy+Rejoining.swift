import MeshBase

extension Remedy {
    /// The daemon replaces this action with its service manager's command.
    package static let stopNode: Action = .manual("stop the node")

    /// Gives a revoked machine a new identity, because its old one is never accepted again.
    package static func rejoinAsNewMachine(_ condition: String) -> Remedy {
        Remedy(stopNode, condition)
            .then(.local(.leaveMesh(stateDirectory: nil)))
            .then(.shell("rm -f /etc/edgevpn/token"))
            .then(.manual("save a new invitation as FILE")).then(.local(.install))
    }
}
