import HTTPAPI
import MeshBase
import MeshNode

/// A guest and its connection status.
package struct GuestModel: Codable, Hashable, Sendable {
    /// The hostname in the mesh's zone.
    package var name: String
    package var ipv4: String?
    package var ipv6: String
    /// In standard base64, as WireGuard's tools write it.
    package var publicKey: String
    /// The hostname or ID of the node with the guest's latest handshake; absent before the first
    /// handshake.
    package var member: String?
    /// The node that added the guest.
    package var addedBy: String
    /// Whether it may use an exit node.
    package var allowExit: Bool
    /// This field and the following ones are reported only by the node that the guest is connected
    /// to.
    package var lastHandshakeSeconds: Double?
    /// `address:port`.
    package var endpoint: String?
    package var rxBytes: UInt64?
    package var txBytes: UInt64?

    /// - Parameter names: hostnames by node ID.
    init(_ status: GuestStatus, names: [NodeID: String]) {
        let name = { (machine: NodeID) in names[machine] ?? machine.short }
        self.name = status.name
        ipv4 = status.addresses.first(where: \.isIPv4).map { "\($0)" }
        ipv6 = "\(status.guest.ipv6)"
        publicKey = "\(status.guest.key)"
        member = status.server.map(name)
        addedBy = name(status.guest.host)
        allowExit = status.guest.allowsExit
        lastHandshakeSeconds = status.sinceHandshake?.inSeconds
        endpoint = status.endpoint.map { "\($0)" }
        rxBytes = status.receivedBytes
        txBytes = status.sentBytes
    }

    /// A one-line summary.
    package var words: String {
        let address = ipv4 ?? ipv6
        guard let member else { return "\(name) (\(address)) has not connected yet" }
        return "\(name) (\(address)) connects through \(member)"
    }
}

/// The settings for a guest's WireGuard client, except its private key, which no member ever has.
package struct GuestAccessModel: Codable, Hashable, Sendable {
    package var guest: GuestModel
    /// The hostname or ID of the node that the client connects to.
    package var member: String
    /// That node's public key.
    package var publicKey: String
    /// That node's endpoints as `address:port`, most widely reachable first.
    package var endpoints: [String]
    /// Whether the first endpoint is reachable only from its own network.
    package var isLocal: Bool
    /// The guest's allowed IPs, such as `10.1.0.0/16`.
    package var networks: [String]
    /// Empty if this node runs no DNS server.
    package var nameServers: [String]
    /// The mesh's zone.
    package var zone: String
    /// Always empty.
    package var unreached: [String] = []
    /// Whether the guest reaches the Internet through the machine; `networks` then has the default routes.
    package var usesExit: Bool?
    /// Always empty.
    package var openExits: [String]? = []
}

extension RunningNode {
    func guestAccess(_ guest: GuestStatus, via name: String?) async throws(APIError)
        -> GuestAccessModel
    {
        let hasNames = await dnsCounters() != nil
        let model = await runtime.read { node -> GuestAccessModel? in
            let member = name.flatMap { node.machines.member(named: $0) }
            guard name == nil || member != nil, let access = node.guestAccess(via: member) else {
                return nil
            }
            let names = node.hostnames
            let first = access.endpoints.first?.ip
            let usesExit = guest.guest.allowsExit && access.offersExit
            return GuestAccessModel(
                guest: GuestModel(guest, names: names),
                member: names[access.member] ?? access.member.short,
                publicKey: "\(access.publicKey)", endpoints: access.endpoints.map { "\($0)" },
                isLocal: first.map(\.isInternal) ?? true,
                // Both families, so that none bypasses an exit node that has only one.
                networks: usesExit ? ["0.0.0.0/0", "::/0"] : access.networks.map { "\($0)" },
                nameServers: hasNames ? access.nameServers.map { "\($0)" } : [], zone: zone,
                usesExit: usesExit)
        }
        guard let model else {
            throw APIError(
                .notFound, "unknown node \((name ?? "").prefix(80))",
                fix: "run `edgevpn-swift peers` to list the nodes")
        }
        return model
    }
}

extension APIError {
    /// Creates the API error for a failure to add or remove a guest.
    init(_ problem: GuestProblem) {
        self =
            switch problem {
            case .name(let name):
                APIError(
                    .invalid, "\(name.prefix(80)) is not a valid hostname",
                    fix: "use at most 63 letters, digits and hyphens")
            case .taken(let name):
                APIError(
                    .invalid,
                    "the name \(name) is already used by a node, a Service or another guest",
                    fix: "choose another name, or remove that guest first")
            case .key:
                APIError(
                    .invalid, "this public key cannot be used for a new guest",
                    fix: "generate a new key")
            case .full:
                APIError(
                    .unavailable, "the mesh has reached its guest limit",
                    fix: "remove a guest; `edgevpn-swift guest list` lists them")
            case .hostFull:
                APIError(
                    .unavailable, "this node has reached its guest limit",
                    fix: "add the guest on another node")
            case .noExit:
                APIError(
                    .invalid, "this machine is not an exit node, so a guest cannot use it as one",
                    fix:
                        "run `edgevpn-swift set --offer-exit`, or add the guest on an exit node "
                        + "(`edgevpn-swift peers` lists them)")
            case .missing(let name):
                APIError(
                    .notFound, "unknown guest \(name.prefix(80))",
                    fix: "run `edgevpn-swift guest list` to list the guests")
            case .ledger(let problem): APIError(problem)
            }
    }
}
