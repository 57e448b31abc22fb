import MeshBase

extension Remedy.Action {
    /// The command depends on how the release was installed, which only that machine knows.
    static func upgrade(_ machines: [Remedy.Machine]) -> Remedy.Action {
        .manual("upgrade edgevpn-swift on \(machines.names(joinedBy: "and"))")
    }
}
