import Bootstrap
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import NetAddress

/// The configuration of a ``Simulation``.
package struct SimulationOptions: Sendable {
    package var seed: UInt64
    package var machines: Int
    /// The token's bootstrap policy, or `nil` for a mesh without a cluster.
    package var policy: BootstrapPolicy?
    /// Whether the token designates the first machine as the founder, as `token new` does.
    /// Overrides ``policy``.
    package var namesFounder = false
    /// The number of machines, counted from the end, that are configured as agents. They never vote
    /// or bootstrap.
    package var agents = 0
    /// The number of machines, counted from the end, that have a token from `token grow`. They
    /// never vote or bootstrap.
    package var growth = 0
    /// The mesh's address range. A small range causes address conflicts.
    package var ipv4Range = TokenRequest().ipv4Range
    /// Without local discovery, every machine is given the address of the first one.
    package var usesLocalDiscovery = true
    /// Whether machines discover each other through the private DHT, with the first machine as its
    /// bootstrap node.
    package var usesDHT = false
    /// Whether machines discover each other through a public DHT, as with a default token.
    package var usesPublicDHT: Bool = false
    /// Seconds to add to every wall clock, which starts 13 minutes into an hour.
    package var wallClockOffset: Int64 = 0
    /// The NAT in front of each machine, by index; `nil` means a public address. If the list is
    /// empty, all machines share one LAN. Otherwise each has its own network.
    package var nats: [SimulatedNAT?] = []
    /// Machines that are on the LAN of an earlier machine, instead of their own network.
    package var sharedLANs: [Int: Int] = [:]
    /// Whether the routers accept unsolicited inbound packets themselves. Also lets machines open
    /// extra sockets.
    package var routersAcceptInput = false
    /// The ports into which each site's outermost router maps its flows; `nil` keeps their ports.
    package var portBlock: Range<UInt16>?
    /// Whether machines may open TCP streams to those with a public address.
    package var usesStreams = false
    /// Whether birthday hole punching is enabled.
    package var guessesPorts = false
    /// Machines start at random times within this period.
    package var startSpread: Duration = .seconds(3)
    /// The start delays of machines that start late.
    package var startDelays: [Int: Duration] = [:]
    /// Statically configured mesh addresses.
    package var fixedAddresses: [Int: IPAddress] = [:]
    /// The networks that each machine reaches outside the mesh.
    package var outsideNetworks: [Int: [OutsideNetwork]] = [:]
    /// The subnet routes that each machine advertises.
    package var offeredNetworks: [Int: [IPPrefix]] = [:]
    /// The prefixes within which each machine accepts subnet routes.
    package var acceptedNetworks: [Int: [IPPrefix]] = [:]
    /// Machines that are exit nodes.
    package var exits: Set<Int> = []
    /// The exit node that each machine selects.
    package var exitNodes: [Int: String] = [:]
    package var exitFallback: ExitFallback = NodeSettings(hostname: "").exitFallback
    /// The time to process one datagram, during which others queue.
    package var serviceTime: Duration = .zero
    package var faults = FaultPlan()
    /// Whether the trace hash covers the contents of all datagrams.
    package var hashesDatagrams = false
    /// Whether every node runs clone detection at each start, as a node with stored keys does.
    package var startsWithStoredKeys = false
    /// Whether the trace includes debug messages, such as every change of a path.
    package var tracesPaths = false
    /// Whether every node writes its bootstrap log.
    package var keepsLogs = false
    /// Whether the datastore is Kubernetes, so that machines are drained.
    package var hasPods: Bool = false
    /// The minimum size of datastore grants. Real grants span several messages.
    package var grantBytes = 0

    /// Whether more machines have the bootstrap token than may vote, so that every node must raise
    /// an alarm.
    package var expectsAlarm: Bool {
        policy.map { machines - growth - agents > $0.identityLimit } ?? false
    }

    var tokenRequest: TokenRequest {
        var request = TokenRequest()
        request.name = "sim"
        request.policy = policy
        request.ipv4Range = ipv4Range
        return request
    }

    static let traceLimit = 20_000

    package init(seed: UInt64, machines: Int, policy: BootstrapPolicy? = nil) {
        self.seed = seed
        self.machines = machines
        self.policy = policy
    }
}

/// The token of a simulated mesh, generated from the simulation's random source.
struct SimulationToken {
    private(set) var token: NetworkToken
    let rootKey: SigningKey

    /// - Parameter founder: if set, the only machine that can bootstrap a cluster.
    init(options: SimulationOptions, founder: NodeID? = nil, random: inout SeededGenerator) {
        let request = options.tokenRequest
        let made =
            if let founder {
                try? NetworkToken.make(request, founder: founder, random: &random)
            } else {
                try? NetworkToken.make(request, random: &random)
            }
        guard let made else { preconditionFailure("the simulation's token request is valid") }
        (token, rootKey) = made
    }

    /// Grants a machine the right to vote with the admin key, as mode `voters` requires.
    mutating func name(voter node: NodeID) {
        guard let granted = try? token.granting(voter: node, rootKey: rootKey) else {
            preconditionFailure("a policy's voters find room in its token")
        }
        token = granted
    }
}
