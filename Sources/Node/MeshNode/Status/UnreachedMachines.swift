import MeshBase
import NetAddress
import PathDiscovery

/// The machines that a node has found in the DHT, and has no path to.
struct UnreachedMachines: Sendable {
    /// They reply through the DHT, and hole punching has failed.
    private var failed: [(machine: Remedy.Machine, failure: MeetingFailure)] = []
    /// Hole punching is running, or only a record was found.
    private var tried: [IPAddress] = []
    private var port: UInt16 = 0

    init() {}

    init(_ node: Node, _ status: NodeStatus) {
        let (paths, now) = (node.reachability.paths, status.takenAt)
        port = node.reachability.listenPort
        let unreached = node.reachability.unreachedMachines(at: now)
        // A revoked machine may keep calling, but no member would accept it.
        failed = unreached.filter { !node.isRevoked($0.node) }.map { unreached in
            let name = status.names[unreached.node] ?? "the machine"
            return (Remedy.Machine(nil, name: "\(name) at \(unreached.address)"), unreached.failure)
        }
        // A record at this machine's own address may be from its previous installation.
        let own = node.reachability.observedAddresses.map(\.ip)
        let sighted = node.reachability.dht?.sightings.addresses(at: now).subtracting(own) ?? []
        tried = sighted.union(paths.answeredMeetings).sorted()
    }

    /// Hole punching to a running machine has failed.
    var problem: Diagnostic? {
        guard let failure = failed.first?.failure else { return nil }
        let machines = failed.filter { $0.failure == failure }.map(\.machine)
        let forward = Remedy(
            .manual("forward UDP port \(port) on the router to this machine, and restart the node")
        )
        .or(.manual("enable UPnP, NAT-PMP or PCP on one of the two routers"))
        .or(.manual("add a member that has a public address and an open UDP port"))
        let (cause, remedy): (String, Remedy) =
            switch failure {
            case .bothHaveRandomPorts:
                ("both routers give each connection a random port", forward)
            case .guessingIsOff:
                (
                    "one router gives each connection a random port, and birthday punching is off",
                    Remedy(
                        .set("birthday-punching", "auto", on: .described("both machines"))
                    ).or(forward)
                )
            case .noResponse:
                (
                    "hole punching got no response",
                    forward.or(
                        .manual("allow outbound UDP to any port"),
                        "if either network has a firewall"
                    )
                )
            }
        return Diagnostic(
            .peerNotReached,
            "found \(machines.names(joinedBy: "and")) in the DHT, but cannot connect: \(cause)",
            remedy: remedy)
    }

    /// What a node without peers is waiting for.
    func progress(level: Diagnostic.Level, remedy: Remedy) -> Diagnostic? {
        guard !tried.isEmpty else { return nil }
        let addresses = tried.prefix(4).map { Remedy.Machine(nil, name: "\($0)") }
        return Diagnostic(
            .noPeers, level,
            "no peer is connected; the DHT lists \(addresses.names(joinedBy: "and")), and this "
                + "node is trying to connect",
            remedy: Remedy(.manual("check that the node there is running, and upgrade it"))
                .or(.manual("forward UDP port \(port) on the router to this machine")).or(remedy))
    }
}
