import Cryptography
import DNS
import MeshBase
import NetAddress
import PathDiscovery

/// Discovers members on the local links with multicast DNS.
extension Reachability {
    /// Any host on the LAN can announce addresses, and one of a member is enough.
    private static let unrecognizedLimit: Int = 256

    mutating func receiveMulticast(
        _ bytes: [UInt8], from source: SocketAddress, interface: UInt32, toGroup: Bool,
        _ context: inout StepContext
    ) {
        let results = context.run {
            localDiscovery?.receive(
                bytes, from: source, interface: interface, toGroup: toGroup, &$0)
        }
        apply(results, &context)
    }

    mutating func runLocalDiscoveryTimers(_ context: inout StepContext) {
        if context.isDue(localContacts.deadline) {
            for addresses in localContacts.take(members: linkMemberCount, random: &context.random) {
                contact(addresses, &context)
            }
        }
        guard context.isDue(localDiscovery?.deadline) else { return }
        let results = context.run { localDiscovery?.timeout(&$0) }
        apply(results, &context)
    }

    /// Handles this machine's networks, at startup and after every change.
    mutating func networksChanged(_ networks: LocalNetworks, _ context: inout StepContext) {
        interfaces = networks.interfaces
        ipv6Source = networks.ipv6Source
        paths.setOnLinkPrefixes(interfaces.filter(\.isMulticast).flatMap(\.prefixes))
        paths.setDetours(standbyUplinks: networks.standbyUplinks, tunnels: networks.otherTunnels)
        let lost = context.run { paths.setOverlay(networks.overlay, &$0) }
        apply(lost, &context)
        updateRendezvous(&context)
    }

    /// Starts or stops local discovery. Members that it has found stay connected.
    mutating func setLocalDiscovery(isEnabled: Bool, _ context: inout StepContext) {
        guard isEnabled != (localDiscovery != nil) else { return }
        if isEnabled {
            localDiscovery = LocalDiscovery(secrets, port: listenPort, random: &context.random)
            updateLocalDiscovery(&context)
        } else {
            stopLocalDiscovery(&context)
            (localDiscovery, nonMember) = (nil, nil)
            unrecognizedAddresses = []
        }
    }

    /// Passes the current interfaces to local discovery.
    mutating func updateLocalDiscovery(_ context: inout StepContext) {
        let links = interfaces.filter(\.isMulticast).map {
            DiscoveryInterface(index: $0.index, addresses: $0.addresses, prefixes: $0.prefixes)
        }
        let results = context.run { localDiscovery?.setInterfaces(links, &$0) }
        apply(results, &context)
    }

    /// The local addresses that this machine advertises to peers.
    var announcedAddresses: [IPAddress] {
        interfaces.filter(\.isAnnounced).flatMap(\.addresses)
            .filter { !$0.isLoopback && !$0.isLinkLocal }
    }

    private mutating func apply(_ results: [LocalDiscoveryAction], _ context: inout StepContext) {
        guard localDiscovery != nil else { return }
        for result in results {
            switch result {
            case .send(let bytes, let target):
                context.countSent(bytes.count, as: "multicast")
                context.act(.sendMulticast(bytes, to: target))
            case .found(let service):
                if isMember(service) { considerContacting(service, &context) }
            case .lost:
                break
            case .dropped(let reason):
                context.drop("multicast \(reason)")
            }
        }
    }

    private var linkMemberCount: Int { localDiscovery?.memberCount ?? 0 }
    var isLinkCrowded: Bool { linkMemberCount > MulticastDNS.crowdSize }

    private mutating func considerContacting(_ service: LocalService, _ context: inout StepContext)
    {
        // The ledger cannot hold link-local addresses, so it would not lead to the other members.
        guard !announcedAddresses.isEmpty else { return contact(service.addresses, &context) }
        localContacts.add(service.addresses, members: linkMemberCount, at: context.now.boot)
    }

    private mutating func contact(_ announced: [SocketAddress], _ context: inout StepContext) {
        // A second path to the same link is not worth its probes in a large mesh.
        let routable = announced.first { !$0.ip.isLinkLocal && paths.isOnLink($0) }
        let addresses =
            isLinkCrowded || !isFullMesh ? routable.map { [$0] } ?? announced : announced
        for address in addresses { paths.addCandidate(address, source: .lan, at: context.now.boot) }
        context.emit(.pathTimersDue)
    }

    /// Whether a service's MAC proves that the sender holds a discovery secret. If not, the service
    /// is rejected.
    private mutating func isMember(_ service: LocalService) -> Bool {
        let texts = service.texts.map { String(decoding: $0, as: UTF8.self) }
        let marks = texts.filter { $0.hasPrefix("h=") || $0.hasPrefix("r=") }
        guard let nonceText = texts.first(where: { $0.hasPrefix("n=") })?.dropFirst(2),
            !marks.isEmpty,
            let nonce = [UInt8](hex: nonceText), nonce.count == 8
        else {
            localDiscovery?.reject(service.instance)
            return false
        }
        let isMember = LocalDiscovery.marks(nonce, secrets, includingToken: true).contains { own in
            marks.contains { constantTimeEquals(Array($0.utf8), own) }
        }
        guard isMember else {
            nonMember = service.addresses.map(\.ip).min { !$0.isLinkLocal && $1.isLinkLocal }
            if unrecognizedAddresses.count < Self.unrecognizedLimit {
                unrecognizedAddresses.formUnion(service.addresses)
            }
            localDiscovery?.reject(service.instance)
            return false
        }
        unrecognizedAddresses.subtract(service.addresses)
        return true
    }

    /// Once a token is closed, its members look like another mesh to a new machine.
    func differentMeshProblem(_ hostname: String, node: NodeID) -> Diagnostic? {
        nonMember.map {
            Diagnostic(
                .differentMesh, "\(hostname) has no peers, and \($0) is in a different mesh",
                remedy: Remedy(
                    .run(.admit(node), on: .admin),
                    "if this machine has that mesh's token, but the token is closed"
                ).or(.changeMesh(neighbor: "\($0)"), "if this machine belongs in that mesh"))
        }
    }

    /// Sends an extra query on all links, and contacts some members that may have been skipped.
    mutating func queryLocalLinks(_ context: inout StepContext) {
        localDiscovery?.queryNow(at: context.now.boot)
        guard isLinkCrowded, let services = localDiscovery?.memberServices else { return }
        for service in services.shuffled(using: &context.random).prefix(LocalContacts.firstCount) {
            contact(service.addresses, &context)
        }
    }

    /// Sends an mDNS goodbye on all links.
    mutating func stopLocalDiscovery(_ context: inout StepContext) {
        let results = context.run { localDiscovery?.shutDown(&$0) }
        apply(results, &context)
    }
}

extension LocalDiscovery {
    /// In the TXT record, `n` is a per-run nonce, `h` is its MAC under the token's secret, and `r`
    /// its MAC under the rotated secret. Members thus recognize each other without a clock.
    init?(_ secrets: DiscoverySecrets, port: UInt16, random: inout SeededGenerator) {
        guard let type = DNSName("_edgevpn._udp.local") else { return nil }
        let nonce = random.bytes(8)
        let texts =
            [Array("v=1".utf8), Array("n=\(nonce.hex)".utf8)]
            + Self.marks(nonce, secrets, includingToken: secrets.publishesUnderToken)
        self.init(
            configuration: LocalDiscoveryConfiguration(serviceType: type, port: port, texts: texts),
            random: &random)
    }

    /// Returns the TXT strings `h=...` and `r=...`.
    fileprivate static func marks(
        _ nonce: [UInt8], _ secrets: DiscoverySecrets, includingToken: Bool
    ) -> [[UInt8]] {
        [("h", includingToken ? secrets.token : nil), ("r", secrets.rotated)].compactMap {
            name, secret in secret.map { Array("\(name)=\(mark(nonce, $0))".utf8) }
        }
    }

    private static func mark(_ nonce: [UInt8], _ secret: SecretBytes) -> String {
        var bytes = deriveKey(from: secret, label: "local discovery").exposedCopy()
        defer { zeroize(&bytes) }
        return Array(hmacSHA256(key: bytes, nonce).bytes.prefix(8)).hex
    }
}
