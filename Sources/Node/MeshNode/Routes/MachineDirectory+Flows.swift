import Cryptography
import MeshBase
import NetAddress
import WireGuard

/// Decides how long open flows stay with their machine. The packet threads apply the result.
extension MachineDirectory {
    /// An absent machine keeps its flows for this long, because its daemon may be restarting.
    private static let returnTime: Duration = .seconds(10)
    /// A next hop takes over other machines' flows once it has been alive for this long. After a
    /// start or an outage of this machine, the others may just be slower to reconnect.
    private static let settlingTime: Duration = .seconds(30)

    /// Returns the keys of the machines that keep their flows, sorted.
    func keepers(among machines: some Sequence<NodeID>, at now: BootInstant) -> [StaticPublicKey] {
        machines.compactMap { members[$0] }.filter { keepsFlows($0, at: now) }
            .map(\.certificate.staticKey).sorted()
    }

    func keepsFlows(_ member: Member, at now: BootInstant) -> Bool {
        !member.isGone || now - member.lastPresent < Self.returnTime
    }

    func anycastRoute(
        _ prefix: IPPrefix, via hop: RouteNextHop?, keepers: [StaticPublicKey], at now: BootInstant
    ) -> AnycastRoute {
        let isLocal = hop?.machine == id
        let member = hop.flatMap { members[$0.machine] }
        let isSettled = member.map {
            $0.state == .alive && now - $0.lastPresent >= Self.settlingTime
        }
        return AnycastRoute(
            prefix, keepers: keepers, movesFlows: isSettled ?? isLocal, isLocal: isLocal)
    }

    /// When time alone can next change one of these decisions.
    func nextFlowChange(after now: BootInstant) -> BootInstant? {
        members.values.map { $0.lastPresent + ($0.isGone ? Self.returnTime : Self.settlingTime) }
            .filter { $0 > now }.min()
    }
}

extension Member {
    fileprivate var isGone: Bool { state == .dead || state == .left }
}
