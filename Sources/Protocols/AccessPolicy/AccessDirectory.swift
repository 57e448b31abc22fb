import MeshBase
import NetAddress

/// The owners of addresses, as one node routes them.
///
/// The filter identifies a sender by its source address, after the forwarding table has tied that
/// address to the session. Every prefix of the forwarding table must therefore appear here, under
/// the same peer. Standby routers need no entry.
package struct AccessDirectory: Hashable, Sendable {
    package struct Machine: Hashable, Sendable {
        package var id: NodeID
        /// The groups of the invitation that the machine joined with.
        package var invitedGroups: Set<String>
        /// Its own mesh addresses.
        package var addresses: [IPAddress]
        /// The other prefixes that count as the machine: its pods and the cluster's API address.
        package var workloads: [IPPrefix]
        /// The subnets that are routed through a peer, or that the local machine advertises.
        package var subnets: [IPPrefix]
        /// The prefixes that are routed through a peer as the exit node, or that the local machine
        /// forwards as an exit node.
        package var exitPrefixes: [IPPrefix]

        package init(
            id: NodeID, invitedGroups: Set<String> = [], addresses: [IPAddress],
            workloads: [IPPrefix] = [], subnets: [IPPrefix] = [], exitPrefixes: [IPPrefix] = []
        ) {
            self.id = id
            self.invitedGroups = invitedGroups
            self.addresses = addresses
            self.workloads = workloads
            self.subnets = subnets
            self.exitPrefixes = exitPrefixes
        }
    }

    package struct Guest: Hashable, Sendable {
        /// The WireGuard public key.
        package var key: Bytes32
        package var addresses: [IPAddress]
        /// The machine that serves the guest, which may be the local one.
        package var server: NodeID

        package init(key: Bytes32, addresses: [IPAddress], server: NodeID) {
            self.key = key
            self.addresses = addresses
            self.server = server
        }
    }

    package struct Service: Hashable, Sendable {
        /// As in a rule.
        package let name: String
        package let prefix: IPPrefix
        /// One port each. They tell apart the Services that share an address.
        package let ports: [AccessService]
        /// Whether the local machine may receive its packets. A peer always may.
        package let isLocal: Bool

        package init(name: String, prefix: IPPrefix, ports: [AccessService] = [], isLocal: Bool) {
            (self.name, self.prefix, self.ports, self.isLocal) = (name, prefix, ports, isLocal)
        }
    }

    package var services: [Service] = []
    package var local: Machine
    package var peers: [Machine]
    package var guests: [Guest]
    /// Prefixes that are not the Internet even if they are public: the mesh's ranges, the pod
    /// ranges, and the networks that the local machine is attached to.
    package var reserved: [IPPrefix]

    package init(
        local: Machine, peers: [Machine], guests: [Guest] = [], reserved: [IPPrefix] = []
    ) {
        self.local = local
        self.peers = peers
        self.guests = guests
        self.reserved = reserved
    }
}

/// The owners of the addresses on one side of the packet threads: the interface or the tunnels.
struct AddressOwners: Sendable {
    enum Owner: Hashable, Sendable {
        case endpoint(AccessEndpoint)
        /// A router that may advertise the prefix.
        case router
        case exitNode
    }

    private(set) var owners: [IPPrefix: Owner] = [:]
    /// The prefix lengths in use, longest first.
    private var lengths: [Int] = []

    init(
        _ machines: [AccessDirectory.Machine], guests: [(IPAddress, AccessEndpoint)],
        services: [ServiceGroup],
        _ evaluator: AccessEvaluator
    ) {
        var exits: [IPPrefix: Owner] = [:]
        for machine in machines {
            let own = evaluator.machine(machine.id, invitedGroups: machine.invitedGroups)
            let workload = AccessEndpoint(selectors: own.selectors)
            for address in machine.addresses { assign(IPPrefix(host: address), to: .endpoint(own)) }
            for prefix in machine.workloads { assign(prefix, to: .endpoint(workload)) }
            for subnet in machine.subnets {
                assign(subnet, to: evaluator.mayAdvertise(subnet, own) ? .router : Self.nobody)
            }
            let exit = own.matches(evaluator.policy.exits) ? .exitNode : Self.nobody
            for prefix in machine.exitPrefixes { exits[prefix] = exit }
        }
        for (address, guest) in guests { assign(IPPrefix(host: address), to: .endpoint(guest)) }
        for group in services { assign(group.prefix, to: .endpoint(group.endpoint)) }
        owners.merge(exits) { specific, _ in specific }
        lengths = Set(owners.keys.map(\.length)).sorted(by: >)
    }

    private static let nobody = Owner.endpoint(.unknown)

    /// A prefix with two owners identifies neither.
    private mutating func assign(_ prefix: IPPrefix, to owner: Owner) {
        owners[prefix] = owners[prefix, default: owner] == owner ? owner : Self.nobody
    }

    /// Returns the owner of the longest matching prefix.
    func owner(of address: IPAddress) -> Owner? {
        for length in lengths {
            if let prefix = IPPrefix(address, length: length), let owner = owners[prefix] {
                return owner
            }
        }
        return nil
    }
}
