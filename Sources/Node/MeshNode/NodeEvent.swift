import ClusterPlan
import Cryptography
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// An event that one node component sends to the others. Node+Events lists the handlers.
enum NodeEvent: Sendable {
    // From several components
    /// Send a control frame to a member.
    case frame(ControlFrame, to: NodeID)
    /// A needed member is not reachable at its last address. If `isForced` is set, request a new
    /// introduction even where it does respond.
    case memberMissing(NodeID, isForced: Bool = false)
    /// A member's certificate was found. `isHeard` means that some node has seen it running.
    case certificateFound(MembershipCertificate, isHeard: Bool)
    /// A node that is not a member made contact, or a member lost its membership.
    case nodeRejected(MembershipCertificate, at: SocketAddress?)

    // From `Trust`
    /// The admin log's state or the discovery secret changed.
    case adminLogChanged
    /// ``Trust/rules`` changed, so any node may have gained or lost its membership.
    case rulesChanged
    /// A transfer changed the owner, or what counts of the previous owners' signatures.
    case ownerChanged
    /// A rejected node has become a member.
    case memberRegained(NodeID, at: SocketAddress?)

    // From `Reachability`
    /// A WireGuard handshake message.
    case handshake([UInt8], from: SocketAddress)
    /// A message that a member sent outside of its tunnel.
    case messageReceived([UInt8], from: NodeID)
    /// A peer presented its certificate.
    case introduced(PeerIntroduction)
    /// A node that this node does not accept sent a hello, or responded to one.
    case helloRejected(RejectedContact)
    case welcomeRejected(RejectedContact)
    /// A member reported why this node has not joined yet.
    case joinNotice(JoinNotice)
    /// A peer proved possession of the tunnel key in its certificate.
    case keyProven(NodeID)
    case pathSelected(SelectedPath, to: NodeID)
    case pathLost(to: NodeID)
    /// The selected path to a member stopped responding.
    case pathBroke(to: NodeID)
    /// Data was sent to a member in the last second.
    case dataSent(to: NodeID)
    /// Packets wait for a session or a path.
    case packetsQueued(for: NodeID)
    /// A member has advertised other capabilities.
    case capabilitiesChanged
    /// Paths are due to be probed, selected or expired.
    case pathTimersDue
    /// This machine's local addresses may have changed.
    case interfacesChanged
    /// The external address of the gateway's port mapping changed.
    case mappedAddressChanged(SocketAddress?)
    case defaultRouteChanged

    // From `Members`
    /// Tunnel datagrams; see the actions with the same names. The address may represent a relay.
    case send([UInt8], to: SocketAddress)
    case sendUnfragmented([UInt8], to: SocketAddress)
    case sendSegmented([[UInt8]], to: SocketAddress)
    /// A message for a member outside of its tunnel.
    case message([UInt8], to: NodeID)
    case frameReceived(ControlFrame, from: NodeID)
    /// A payload arrived in a restricted session.
    case restrictedFrameReceived([UInt8], from: StaticPublicKey)
    case memberAdmitted(MembershipCertificate, isHeard: Bool)
    case memberForgotten(NodeID)
    /// The failure detector changed a member's state.
    case memberStateChanged(NodeID, MemberState)
    /// The same change, for the components that do not manage sessions.
    case presenceChanged(NodeID, MemberState)
    /// Peers report a node as alive that this node has not admitted.
    case unadmittedNodeAlive(NodeID)
    /// Start a handshake over the member's current path.
    case handshakeNeeded(NodeID)
    /// A handshake or a timer changed a tunnel's sessions or endpoint.
    case tunnelChanged(TunnelAction)
    /// An authenticated packet of a member came from this address.
    case tunnelPacketReceived(NodeID, from: SocketAddress)
    case sessionUsable(NodeID)
    /// The ledger and bootstrap protocols can now send to a member.
    case memberConnected(NodeID)
    case memberDisconnected(NodeID)
    /// Keep the path to a member alive.
    case pathNeeded(to: NodeID, candidates: [SocketAddress])
    /// It is time to search for members without a session.
    case searchDue
    /// A certificate contests a member's unproven tunnel key.
    case keyContested(MembershipCertificate, holder: NodeID)
    /// The contesting node proved possession of the key.
    case keyClaimProven(MembershipCertificate)
    /// This machine has a new certificate.
    case certificateRenewed(MembershipCertificate)
    case leaving
    /// The operator changed ``Node/settings``.
    case settingsChanged

    // From `Records`
    /// A ledger entry was added or changed.
    case entryChanged(LedgerEntry)
    /// An entry was read from the disk.
    case entryRestored(LedgerEntry)
    /// An entry was removed from the ledger without a tombstone.
    case entryErased(LedgerKey)
    /// All entries of an exchange have been applied.
    case entriesRead
    /// A peer rejected this machine's entries because it has forgotten the machine.
    case forgottenByPeer(NodeID)
    case clusterEntryChanged(LedgerEntry)
    case clusterEntryErased(LedgerKey)
    /// A revocation list was read from the ledger.
    case revoked(RevocationList)
    /// A member's machine record changed.
    case machineRecord(NodeID, MachineRecord?)
    case machineFacts(NodeID, MachineFacts)
    /// Conflict resolution changed a member's IPv4 address.
    case addressAssigned(NodeID, AssignedAddress?)
    /// Machines joined, left, or changed their addresses or names.
    case machinesChanged
    /// The local networks that conflict with candidate address ranges changed.
    case rangeConflictsChanged
    /// Whether this machine has an IPv4 address in the mesh, or can have one.
    case addressable(Bool)

    // From `Cluster`
    /// The bootstrap state machine handled an input.
    case foundingAdvanced
    /// The datastore coordinator handled an input.
    case datastoreAdvanced
    /// An operator resolved a split brain by choosing a cluster.
    case foundingChosen
    /// This machine became a bootstrap voter.
    case voterRoleGained
    /// The datastore that this machine bootstrapped is healthy.
    case datastoreFounded(caHash: Bytes32, GenesisFacts)
    case datastoreFailed(String)
    /// The datastore's data was moved to a backup, so nothing depends on this machine's address.
    case datastoreSetAside
    /// Publish a value in the ledger's `cluster` bucket.
    case clusterFact(key: String, value: [UInt8])
}
