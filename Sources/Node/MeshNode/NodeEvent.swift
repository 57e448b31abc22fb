import ClusterPlan
import Cryptography
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// What one part of a node tells the others. Node+Events says who hears it.
enum NodeEvent: Sendable {
    // From several parts
    /// A control frame for a member.
    case frame(ControlFrame, to: NodeID)
    /// A member is needed and does not answer where it was. Forced, it introduces itself again also
    /// where it answers.
    case memberMissing(NodeID, isForced: Bool = false)
    /// Somebody is a member. What is heard is more than a name.
    case certificateFound(MembershipCertificate, isHeard: Bool)

    // From reachability
    /// A handshake message of WireGuard.
    case handshake([UInt8], from: SocketAddress)
    /// A message that a member sent outside of its tunnel.
    case messageReceived([UInt8], from: NodeID)
    /// Somebody showed its certificate.
    case introduced(PeerIntroduction)
    /// Somebody has the tunnel key in its certificate.
    case keyProven(NodeID)
    case pathSelected(SelectedPath, to: NodeID)
    case pathLost(to: NodeID)
    /// Paths are to be probed, chosen or given up now.
    case pathTimersDue
    /// The addresses of this machine's own networks may be others.
    case interfacesChanged
    /// Where a gateway listens for this machine.
    case mappedAddressChanged(SocketAddress?)
    case defaultRouteChanged

    // From the members
    /// Datagrams of a tunnel; see the actions of these names. The address may stand for a relay.
    case send([UInt8], to: SocketAddress)
    case sendUnfragmented([UInt8], to: SocketAddress)
    case sendJoined([[UInt8]], to: SocketAddress)
    /// A message for a member outside of its tunnel.
    case message([UInt8], to: NodeID)
    case frameReceived(ControlFrame, from: NodeID)
    case memberAdmitted(MembershipCertificate, isHeard: Bool)
    case memberForgotten(NodeID)
    /// The failure detector believes something else of a member.
    case memberStateChanged(NodeID, MemberState)
    /// The same, for those who do not keep sessions.
    case presenceChanged(NodeID, MemberState)
    /// Others call a machine alive that is no member here.
    case strangerAlive(NodeID)
    /// A session with a member may be had over its path.
    case handshakeNeeded(NodeID)
    /// A handshake or a timer changed the sessions of a tunnel, or where it leads.
    case tunnelChanged(TunnelAction)
    /// An authenticated packet of a member came from this address.
    case tunnelHeard(NodeID, from: SocketAddress)
    case sessionUsable(NodeID)
    /// The ledger and the founding may talk to a member now.
    case memberConnected(NodeID)
    case memberDisconnected(NodeID)
    /// A path is needed for longer.
    case pathNeeded(to: NodeID, candidates: [SocketAddress])
    /// Members without a session are searched again.
    case searchDue
    /// Somebody shows the tunnel key of a member that has not proven to have it.
    case keyContested(MembershipCertificate, holder: NodeID)
    /// It has proven it.
    case keyRivalWon(MembershipCertificate)
    /// These and earlier ones are void.
    case certificatesRevoked(RevocationList)
    /// This machine has another certificate.
    case certificateRenewed(MembershipCertificate)
    case leaving

    // From the records
    /// An entry of the ledger is new or changed.
    case entryChanged(LedgerEntry)
    /// An entry was read from the disk.
    case entryRestored(LedgerEntry)
    /// An entry left the ledger without a tombstone.
    case entryErased(LedgerKey)
    /// All entries of an exchange have had their effect.
    case entriesRead
    case clusterEntryChanged(LedgerEntry)
    case clusterEntryErased(LedgerKey)
    /// The root took certificates back.
    case revoked(RevocationList)
    /// What a member's machine says about itself.
    case machineRecord(NodeID, MachineRecord?)
    case machineFacts(NodeID, MachineFacts)
    /// Who has which IPv4 address was decided.
    case addressAssigned(NodeID, AssignedAddress?)
    /// Machines came or went, or have other addresses or names.
    case machinesChanged
    /// Networks of this machine are in the way of IPv4 plans, or not any more.
    case planObstaclesChanged
    /// Whether this machine has an IPv4 address in the mesh, or can have one.
    case addressable(Bool)

    // From the cluster
    /// The founding registers have handled an input.
    case foundingAdvanced
    /// The coordinator of the datastore has handled an input.
    case datastoreAdvanced
    /// An operator chose between two foundings.
    case foundingChosen
    /// This machine votes on the founding from now on.
    case voterRoleGained
    /// The datastore that this machine founded is healthy.
    case datastoreFounded(caHash: Bytes32, GenesisFacts)
    case datastoreFailed(String)
    /// The data of a datastore was moved away; nothing rests on this machine's address any more.
    case datastoreSetAside
    /// Something that everybody shall read in the ledger's bucket `cluster`.
    case clusterFact(key: String, value: [UInt8])
}
