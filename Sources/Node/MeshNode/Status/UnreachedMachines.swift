import MeshBase
import NetAddress
import PathDiscovery

extension MachineFacts {
    /// Only a site's representative reads the DHT, so the other machines there report these.
    var unreachedMachines: [UnreachedMachine] {
        get {
            var reader = ByteReader(self[.unreachedMachines] ?? [])
            return Array(AnyIterator { try? UnreachedMachine(from: &reader) })
        }
        set {
            var writer = ByteWriter()
            for machine in newValue.prefix(3) { machine.encode(into: &writer) }
            self[.unreachedMachines] = newValue.isEmpty ? nil : writer.bytes
        }
    }
}

/// The machines that a node has found in the DHT, and has no path to.
struct UnreachedMachines: Sendable {
    /// They reply through the DHT, and hole punching has failed.
    private var failed: [(machine: Remedy.Machine, unreached: UnreachedMachine)] = []
    /// Hole punching is running, or only a record was found.
    private var tried: [IPAddress] = []
    private var port: UInt16 = 0
    private var isBehindCarrier: Bool = false

    init() {}

    init(_ node: Node, _ status: NodeStatus) {
        let (paths, now) = (node.reachability.paths, status.takenAt)
        port = node.reachability.listenPort
        isBehindCarrier = paths.isBehindCarrier
        var unreached = node.reachability.unreachedMachines(at: now)
        if unreached.isEmpty { unreached = Self.reportedOnLAN(to: node) }
        // A revoked machine may keep calling, but no member would accept it.
        failed = unreached.filter { !node.isRevoked($0.node) }.map { unreached in
            let name = status.names[unreached.node] ?? "the machine"
            return (Remedy.Machine(nil, name: "\(name) at \(unreached.address)"), unreached)
        }
        // A record at this machine's own address may be from its previous installation.
        let own = node.reachability.observedAddresses.map(\.ip)
        let sighted = node.reachability.dht?.sightings.addresses(at: now).subtracting(own) ?? []
        tried = sighted.union(paths.answeredMeetings).sorted()
    }

    private static func reportedOnLAN(to node: Node) -> [UnreachedMachine] {
        let reports = node.peering.links.local.sorted().compactMap { node.members[$0] }
            .filter(\.isPresent).map(\.facts.unreachedMachines)
        return reports.first { !$0.isEmpty }?.filter { node.members[$0.node]?.isPresent != true }
            ?? []
    }

    /// Hole punching to a running machine has failed.
    var problem: Diagnostic? {
        guard let first = failed.first else { return nil }
        let machines = failed.filter { $0.unreached.failure == first.unreached.failure }.map(
            \.machine)
        let hub = Remedy(.manual("add a member that has a public address and an open UDP port"))
        let forward = forwarding(to: first.machine, first.unreached)
        let (cause, remedy): (String, Remedy) =
            switch first.unreached.failure {
            case .noHairpinning:
                (
                    "this machine has the same public address, and the shared NAT, such as a "
                        + "carrier's, does not support hairpinning",
                    hub.or(.manual("enable IPv6 at both sites"), "if the provider offers it")
                )
            case .bothHaveRandomPorts:
                ("both routers give each connection a random port", forward?.or(hub) ?? hub)
            case .guessingIsOff:
                (
                    "one router gives each connection a random port, and birthday punching is off",
                    Remedy(
                        .set("birthday-punching", "auto", on: .described("both machines"))
                    ).or(forward ?? hub)
                )
            case .noResponse:
                (
                    "hole punching got no response, although the routers' port mappings allow it",
                    Remedy(
                        .manual("allow outbound UDP to any port"),
                        "if either network has a firewall"
                    ).or(forward ?? hub)
                )
            }
        return Diagnostic(
            .peerNotReached,
            "found \(machines.names(joinedBy: "and")) in the DHT, but cannot connect: \(cause)",
            remedy: remedy)
    }

    /// `nil` if neither machine has a router of its own.
    private func forwarding(to machine: Remedy.Machine, _ other: UnreachedMachine) -> Remedy? {
        guard isBehindCarrier else {
            return Remedy(
                .manual(
                    "forward UDP port \(port) on the router to this machine, or enable UPnP there, "
                        + "and restart the node"))
        }
        guard !other.isBehindCarrier else { return nil }
        return Remedy(
            .manual(
                "forward the node's UDP port on the router of \(machine.name), or enable UPnP "
                    + "there, and restart that node"))
    }

    /// What a node without peers is waiting for.
    ///
    /// - Parameter admission: the fix if the token may be closed.
    func progress(level: Diagnostic.Level, admission: Remedy?) -> Diagnostic? {
        guard !tried.isEmpty else { return nil }
        let addresses = tried.prefix(4).map { Remedy.Machine(nil, name: "\($0)") }
        // A running node would reply, and `problem` would report why it cannot connect.
        let start = Remedy(.manual("check that the node there is running, and upgrade it"))
        return Diagnostic(
            .noPeers, level,
            "no peer is connected; the DHT lists \(addresses.names(joinedBy: "and")), and this "
                + "node is trying to connect",
            remedy: admission.map { start.or($0) } ?? start)
    }
}
