import ClusterModel
import Kademlia
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// A message from one node component to another. A change of state needs none; see ``DerivedState``.
enum NodeEvent: Sendable {
    // To `Reachability`

    /// Tunnel datagrams; see the actions with the same names. The address may represent a relay.
    case send([UInt8], to: SocketAddress)
    case sendUnfragmented([UInt8], to: SocketAddress)
    case sendSegmented([[UInt8]], to: SocketAddress)
    /// A message for a member outside of its tunnel.
    case message([UInt8], to: NodeID)
    /// Search for a member, also at `hint`. If `isForced` is set, request a new introduction even
    /// where it responds.
    case memberMissing(NodeID, isForced: Bool = false, hint: SocketAddress? = nil)
    /// Keep the path to a member alive.
    case pathNeeded(to: NodeID, candidates: [SocketAddress])
    /// A member responded to a liveness probe only through another member.
    case reachedIndirectly(NodeID)
    /// Data was sent to a member in the last second.
    case dataSent(to: NodeID)
    /// A packet, a ping or a call waits for a session, so the path must not count as idle.
    case dataQueued(for: NodeID)
    /// An authenticated packet of a member came from this address.
    case tunnelPacketReceived(NodeID, from: SocketAddress)
    /// The packets inside a member's tunnel get no response on the selected path.
    case tunnelFailed(NodeID)
    case rendezvousFound([RendezvousRecord])
    case pathTimersDue

    // To `Peering`

    /// A result of the path finder that concerns another component.
    case path(PathAction)
    /// A peer presented its certificate, which `certificateFound` has just reported.
    case introduced(PeerIntroduction)
    case handshake([UInt8], from: SocketAddress)
    case handshakeNeeded(NodeID)
    /// A handshake or a timer changed a tunnel's sessions or endpoint.
    case tunnel(TunnelAction)
    case frame(ControlFrame, to: NodeID)
    /// Frames of one size, which can share a system call.
    case frames([ControlFrame], to: NodeID)
    case frameReceived(ControlFrame, from: NodeID, on: SocketAddress?)
    /// `isHeard` means that some node has seen the certificate's holder running.
    case certificateFound(MembershipCertificate, isHeard: Bool)
    /// A certificate contests a member's unproven tunnel key.
    case keyContested(MembershipCertificate, holder: NodeID)

    // To and from `Records`, `Trust` and `Cluster`

    /// A node that is not a member made contact, or a member lost its membership.
    case nodeRejected(MembershipCertificate, at: SocketAddress?)
    /// Peers report a node as alive that this node has not admitted.
    case unadmittedNodeAlive(NodeID)
    /// Apply a ledger entry. Unless `isNew` is set, it was stored before.
    case entry(LedgerEntry, isNew: Bool = false)
    /// An entry was removed from the ledger without a tombstone.
    case entryErased(LedgerKey)
    /// Publish a value in the ledger's `cluster` bucket.
    case clusterFact(key: String)
    /// The owner chose a cluster or appointed a machine, so entries that were rejected may count now.
    case bootstrapChosen
    case voterRoleGained
    /// The datastore that this machine bootstrapped is healthy.
    case datastoreFounded(caHash: Bytes32, BootstrapFacts)
    case datastoreFailed(String)
}
