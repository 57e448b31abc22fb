import AccessPolicy
import MeshBase
import MeshNode
import PolicyFile

/// The access policy that a node enforces, and what it applies to.
package struct AccessModel: Codable, Hashable, Sendable {
    /// Absent if there is no policy, in which case all traffic is allowed.
    package var policy: AccessPolicyModel?
    /// The responding node, followed by the other members.
    package var machines: [AccessMachineModel] = []
    package var guests: [AccessGuestModel] = []
    /// The flows that this node denied under the current policy, newest first.
    package var denials: [AccessDenialModel] = []

    package init(machines: [AccessMachineModel]) {
        self.machines = machines
    }
}

/// A policy with the names of its file. A machine without a unique hostname appears as its ID.
package struct AccessPolicyModel: Codable, Hashable, Sendable {
    package struct Network: Codable, Hashable, Sendable {
        package var ranges: [String]
        package var via: [String]
    }

    package struct Rule: Codable, Hashable, Sendable {
        /// The line in the file that was applied.
        package var line: Int
        package var from: [String]
        package var to: [String]
        package var allow: [String]
    }

    package var version: UInt64
    /// Whether this release can decode the policy. If not, the node denies all traffic.
    package var readable: Bool
    /// The machines that each group lists. Invitations can add others.
    package var groups: [String: [String]]
    package var networks: [String: Network]
    package var servers: [String]
    package var agents: [String]
    package var exits: [String]
    package var rules: [Rule]
    /// The policy as a file, without its tests.
    package var yaml: String
    /// The signed content, in standard base64.
    package var contentBase64: String

    package init(_ explainer: AccessExplainer, version: UInt64, content: [UInt8]) {
        let (policy, scope) = (explainer.evaluator.policy, explainer.scope)
        self.version = version
        readable = explainer.evaluator.failure == nil
        groups = policy.groups.mapValues { scope.names(of: $0.map { .machine($0) }).sorted() }
        networks = policy.networks.mapValues {
            Network(ranges: $0.ranges.map(\.description), via: scope.names(of: $0.via))
        }
        servers = scope.names(of: policy.servers)
        agents = scope.names(of: policy.agents)
        exits = scope.names(of: policy.exits)
        rules = policy.rules.map {
            Rule(
                line: $0.line, from: scope.names(of: $0.from), to: scope.names(of: $0.to),
                allow: $0.allow.map(\.description))
        }
        yaml = scope.text(of: policy)
        contentBase64 = content.base64
    }
}

package struct AccessMachineModel: Codable, Hashable, Sendable {
    package var id: String
    package var hostname: String?
    /// The name that the machine requested, if another machine has that name too.
    package var requestedHostname: String?
    package var addresses: [String]
    /// Its pod ranges, and the cluster's API address if it is routed there.
    package var workloads: [String] = []
    /// Its groups under the current policy.
    package var groups: [String] = []
    /// The groups of its invitation, which apply unless the policy lists the machine in a group.
    package var invitedGroups: [String] = []
    /// Always true.
    package var enforces: Bool = true
    package var online: Bool = true
    /// What `access grant` allows it on all machines; absent if nothing.
    package var granted: [String]?

    package init(id: String, hostname: String?, addresses: [String]) {
        self.id = id
        self.hostname = hostname
        self.addresses = addresses
    }

    package var label: String { hostname ?? String(id.prefix(8)) }
}

package struct AccessGuestModel: Codable, Hashable, Sendable {
    /// In standard base64.
    package var publicKey: String
    package var name: String?
    package var requestedName: String?
    package var addresses: [String]
    /// The ID of the member that serves the guest, or that added it if it has never connected.
    package var member: String
    package var groups: [String]
}

package struct AccessDenialModel: Codable, Hashable, Sendable {
    package enum Direction: String, Codable, Hashable, Sendable, CaseIterable {
        case inbound, outbound, forwarded
    }

    package var direction: Direction
    /// IP addresses.
    package var source: String
    package var destination: String
    /// The machines or guests that have those addresses.
    package var sourceName: String?
    package var destinationName: String?
    /// Such as `tcp/22`. Absent for a response, a fragment, an ICMP error or an invalid packet.
    package var service: String?
    /// The number of sampled packets. The drop counters have the exact totals.
    package var samples: UInt64
    package var lastSeenSeconds: Int64
    package var text: String
    package var fix: String?

    init(_ recent: RecentDenial, _ explainer: AccessExplainer, at now: BootInstant) {
        let (denial, roster) = (recent.denial, explainer.scope.roster)
        direction =
            switch denial.direction {
            case .inbound: .inbound
            case .outbound: .outbound
            case .forwarded: .forwarded
            }
        (source, destination) = ("\(denial.source)", "\(denial.destination)")
        sourceName = roster.name(at: denial.source)
        destinationName = roster.name(at: denial.destination)
        service = denial.service?.description
        samples = recent.samples
        lastSeenSeconds = (now - recent.lastSeen).components.seconds
        let explanation = denial.service.map {
            explainer.explain(
                from: [explainer.party(at: denial.source)],
                to: [explainer.party(at: denial.destination)], $0)
        }
        if let explanation, !explanation.isAllowed {
            (text, fix) = (explanation.text, explanation.fix)
        } else {
            text = "the access policy denied \(roster.describe(denial))"
            fix = explanation.map { _ in
                "a rule allows it, so check that the router is listed in the network's via or "
                    + "under exits"
            }
        }
    }
}

/// Whether the access policy allows a request, and why.
package struct AccessExplanationModel: Codable, Hashable, Sendable {
    package var allowed: Bool
    /// The rule that allows the request, counted from 1. Absent if it is allowed without a rule.
    package var rule: Int?
    package var text: String
    /// How to allow a denied request.
    package var fix: String?

    init(_ explanation: AccessExplanation) {
        (allowed, rule) = (explanation.isAllowed, explanation.rule)
        (text, fix) = (explanation.text, explanation.fix)
    }

    init(allowedBecause text: String) {
        allowed = true
        self.text = text
    }
}
