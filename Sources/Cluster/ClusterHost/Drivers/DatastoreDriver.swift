import ClusterPlan
import Cryptography
import MeshBase
import NetAddress

/// A kind of datastore as ``DrivenHost`` uses it: what differs between K3s, k0s, an operator's
/// program and whatever comes next. Nothing here decides anything; everything may be asked again
/// after a crash.
protocol DatastoreDriver: AnyObject {
    /// For people.
    var name: String { get }
    /// What a joiner says and an admitting server compares, so that machines with different kinds
    /// do not mix.
    var kind: String { get }
    var logName: String { get }
    /// What an init system calls it.
    func unit(_ role: DatastoreRole) -> String
    var place: any JoinersPlace { get }
    /// Who keeps the process: `child` does it on any machine.
    func service(child: SupervisedService) -> any InitSystem
    /// Whether the authority of a new cluster is valid from the clock's present time on, and not for
    /// ever.
    var datesAuthority: Bool { get }
    /// How long a machine that the cluster has accepted may take to become ready before its first
    /// start is aborted. The executor's `joinTimeout` applies if that is longer.
    var firstStartLimit: Duration { get }
    /// Whether this machine has a server or an agent that no node set up. Checked only while there is
    /// no record; such an installation is never gated, configured, stopped or moved.
    var isForeign: Bool { get }

    /// Whether a datastore's data is on this machine.
    func holdsData() throws(HostFailure) -> Bool
    /// Why the member that this machine was cannot go on, if so: it joins anew.
    func lossOfMember(_ record: HostRecord) throws(HostFailure) -> String?
    /// Why the agent that this machine is cannot go on, if so: it joins anew. `nil` also while nobody
    /// can tell.
    func lossOfAgent(_ record: HostRecord) -> String?
    /// Whether this machine was seen in the cluster already, as the server or agent that it is.
    func hasJoined(_ record: HostRecord) -> Bool
    /// Whether nothing rests on this machine's grant yet, and a later one may have replaced it.
    func mayHoldVoidGrant(_ record: HostRecord) -> Bool
    /// What identifies the cluster on this server, its authority's certificate: the hash of it is
    /// certified. Without a record: of data that is here nevertheless.
    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8]
    /// The certified hash where `authority` is the certified one or follows from it.
    func hash(of authority: [UInt8], _ record: HostRecord?) -> Bytes32
    /// What the record remembers of an authority that was renewed since READY.
    func renewedAuthority(_ record: HostRecord) -> Bytes32?
    /// Makes what a new cluster of one needs; it is not started yet.
    ///
    /// - Parameter identity: of this machine, as the founder.
    func prepareFounding(_ record: HostRecord, _ identity: HostIdentity) throws(HostFailure)
    /// Configures this machine to join `record.endpoints` with what ``grant(_:to:role:)`` gave.
    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure)
    /// Writes what the next start reads; `servers` are likely to answer, best first.
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure)
    /// READY is certified, or this machine has joined: from here on a start with an empty directory
    /// must found nothing.
    func settle(_ record: HostRecord) throws(HostFailure)
    /// What a founder has certified of the settings that all servers share; `nil` when there are none.
    func settingsHash() throws(HostFailure) -> Bytes32?
    /// - Throws: when a start would read other settings than the record's certified ones.
    func checkSettings(_ record: HostRecord) throws(HostFailure)
    /// The program that is the datastore, in the foreground, and its arguments; no secrets.
    func command(_ record: HostRecord) throws(HostFailure) -> [String]
    /// Additional variables (`NAME=value`) for a supervised process. They may contain secrets.
    func environment(_ record: HostRecord) -> [String]
    /// Provides what the datastore needs from the host. Called before each start and at each probe.
    func maintainHost(_ record: HostRecord)
    /// Runs the setup steps that need the started process, such as `kubeadm join`. Called after
    /// every start.
    func completeStart(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure)
    /// Clears away what a failed join left, so that a new grant can be used. The process has stopped.
    func discardJoin() throws(HostFailure)
    /// Brings this machine's pod network up to date, if the datastore does not do that itself.
    func connectPods(of nodes: [K3sNode], _ record: HostRecord) throws(HostFailure)
    /// The end of etcd's log, if etcd is not part of the started process.
    func etcdOutput(_ record: HostRecord) -> String?
    /// - Throws: with the reason while this machine's part does not serve yet.
    func checkReadiness(_ record: HostRecord) throws(HostFailure)
    /// Why the member that runs here is none any more, if so: it joins anew.
    func removal(_ record: HostRecord) -> String?
    /// The servers' authority may have been renewed since this machine joined: brings up to date what
    /// the next start shows them. `servers` are likely to answer.
    func followAuthority(_ record: HostRecord, servers: [IPAddress])
    /// - Throws: with the reason while it does not serve any more.
    func checkHealth(_ record: HostRecord) throws(HostFailure)
    /// All servers and agents; the read needs a quorum of the datastore.
    func nodes(_ record: HostRecord) throws(HostFailure) -> [K3sNode]
    func isOwn(_ node: K3sNode, _ record: HostRecord) -> Bool
    /// Whether somebody is there, whatever the datastore thinks.
    func takesConnections(_ node: K3sNode) -> Bool
    /// Whether its kubelet has stopped, though Kubernetes still calls it ready.
    func isSilent(_ node: K3sNode, at now: BootInstant) -> Bool
    /// Why this cluster can never take a machine, if so.
    func refusal(of joiner: HostIdentity) -> RefusalReason?
    /// Secret: what `joiner` needs; at most ``DatastoreGrant/secretLimit`` bytes. `nil` for not now.
    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8]?
    /// Removes a member or an agent; it may be gone already.
    func remove(_ node: K3sNode, _ record: HostRecord) throws(HostFailure)
    /// Stops the pods that outlive the datastore's process, and removes their mounts and network.
    ///
    /// - Returns: a message for each step that failed.
    func stopWorkloads(_ record: HostRecord?) -> [String]
    /// Renames the data; the datastore has stopped.
    func setDataAside(_ record: HostRecord?, generation: UInt32) throws(HostFailure)
}

extension DatastoreDriver {
    var logName: String { "datastore.log" }
    var datesAuthority: Bool { false }
    var firstStartLimit: Duration { .zero }
    var isForeign: Bool { false }
    func environment(_ record: HostRecord) -> [String] { [] }
    func maintainHost(_ record: HostRecord) {}
    func unit(_ role: DatastoreRole) -> String { name }
    func service(child: SupervisedService) -> any InitSystem { child }

    func lossOfMember(_ record: HostRecord) throws(HostFailure) -> String? {
        try holdsData() ? nil : "the datastore's data is missing on this machine"
    }

    func lossOfAgent(_ record: HostRecord) -> String? { nil }
    func refusal(of joiner: HostIdentity) -> RefusalReason? { nil }
    func removal(_ record: HostRecord) -> String? { nil }
    func followAuthority(_ record: HostRecord, servers: [IPAddress]) {}
    func hash(of authority: [UInt8], _ record: HostRecord?) -> Bytes32 { sha256(authority) }
    func renewedAuthority(_ record: HostRecord) -> Bytes32? { nil }
    func hasJoined(_ record: HostRecord) -> Bool { record.role == .server }
    func mayHoldVoidGrant(_ record: HostRecord) -> Bool { false }
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {}
    func completeStart(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure) {}
    func discardJoin() throws(HostFailure) {}
    func stopWorkloads(_ record: HostRecord?) -> [String] { [] }
    func etcdOutput(_ record: HostRecord) -> String? { nil }
    func connectPods(of nodes: [K3sNode], _ record: HostRecord) throws(HostFailure) {}
    func settingsHash() throws(HostFailure) -> Bytes32? { nil }
    func checkSettings(_ record: HostRecord) throws(HostFailure) {}
    func checkHealth(_ record: HostRecord) throws(HostFailure) { try checkReadiness(record) }
    func isOwn(_ node: K3sNode, _ record: HostRecord) -> Bool { node.ipv4 == record.address }
    func takesConnections(_ node: K3sNode) -> Bool { true }
    func isSilent(_ node: K3sNode, at now: BootInstant) -> Bool { false }
}

extension HostRecord {
    /// What this machine is or becomes.
    var role: DatastoreRole { phase == .agent ? .agent : .server }
}
