import HTTPAPI
import MeshNode
import Runtime

extension EdgevpnAPI {
    package struct ShowSummary: NodeOperation {
        package static let route: Route = "GET /api/summary"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> Summary {
            let machines = await node.edgevpnMachines()
            let peers = machines.dropFirst()
            return await Summary(
                files: node.announcements(in: "files").count,
                machines: machines.count { !$0.address.isEmpty },
                users: node.runtime.ledgerEntries(bucket: "users").count,
                services: node.edgevpnServices().count,
                revision: node.runtime.ledgerRevision(after: nil, timeout: .zero),
                onlinePeers: peers.count(where: \.isOnline), peers: peers.count,
                id: machines.first?.id ?? "")
        }
    }

    package struct ListMachines: NodeOperation {
        package static let route: Route = "GET /api/machines"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [Machine] {
            await node.edgevpnMachines().filter { !$0.address.isEmpty }
        }
    }

    package struct ListNodes: NodeOperation {
        package static let route: Route = "GET /api/nodes"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [Peer] {
            await ListPeerstore(arguments).perform(on: node).filter(\.isOnline)
        }
    }

    package struct ListPeerstore: NodeOperation {
        package static let route: Route = "GET /api/peerstore"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [Peer] {
            await node.edgevpnMachines().map { Peer(id: $0.id, isOnline: $0.isOnline) }
        }
    }

    package struct Summary: Codable, Hashable, Sendable {
        var files: Int
        var machines: Int
        var users: Int
        var services: Int
        var revision: UInt64
        var onlinePeers: Int
        var peers: Int
        var id: String

        enum CodingKeys: String, CodingKey {
            case files = "Files"
            case machines = "Machines"
            case users = "Users"
            case services = "Services"
            case revision = "BlockChain"
            case onlinePeers = "OnChainNodes"
            case peers = "Peers"
            case id = "NodeID"
        }
    }

    package struct Machine: Codable, Hashable, Sendable {
        var id: String
        var hostname: String
        /// Empty until the machine has an IPv4 address.
        var address: String
        var system: String = "linux"
        /// Empty for peers, which publish neither this nor their version.
        var architecture: String = ""
        var version: String = ""
        var isConnected: Bool
        var sharesLedger: Bool
        var isOnline: Bool

        enum CodingKeys: String, CodingKey {
            case id = "PeerID"
            case hostname = "Hostname"
            case address = "Address"
            case system = "OS"
            case architecture = "Arch"
            case version = "Version"
            case isConnected = "Connected"
            case sharesLedger = "OnChain"
            case isOnline = "Online"
        }
    }

    package struct Peer: Codable, Hashable, Sendable {
        var id: String
        var isOnline: Bool

        enum CodingKeys: String, CodingKey {
            case id = "ID"
            case isOnline = "Online"
        }
    }
}

extension RunningNode {
    /// This machine, then its peers.
    func edgevpnMachines() async -> [EdgevpnAPI.Machine] {
        #if arch(arm64)
            let architecture = "arm64"
        #else
            let architecture = "amd64"
        #endif
        let status = await runtime.status()
        let own = EdgevpnAPI.Machine(
            id: "\(status.id)", hostname: status.hostname, address: status.ipv4?.description ?? "",
            architecture: architecture, version: version, isConnected: true, sharesLedger: true,
            isOnline: true)
        return [own]
            + status.peers.map { peer in
                let isOnline = peer.state == .alive || peer.state == .suspect
                return EdgevpnAPI.Machine(
                    id: "\(peer.id)", hostname: peer.hostname ?? "",
                    address: peer.ipv4?.description ?? "",
                    isConnected: isOnline && peer.suite != nil, sharesLedger: isOnline,
                    isOnline: isOnline)
            }
    }
}
