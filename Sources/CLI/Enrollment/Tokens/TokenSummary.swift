import MeshBase
import MeshNode
import ProcessSupport

/// A token's settings, without its secrets.
package struct TokenSummary: Codable {
    struct Policy: Codable {
        var mode: String
        var nodes: Int
        var diskLosses: Int
        var servers: Int
        var quorum: Int
        var takeover: String
        var foundsFromTokenAlone: Bool
    }

    struct Invitation: Codable {
        /// The public key that identifies the invitation in the admin log.
        var issuer: String
        /// The owner's public key when the invitation was created.
        var owner: String
    }

    var name: String
    var meshID: String
    var root: String
    var ipv4Plan: String
    var mtu: Int
    var dht: String
    var epoch: Int
    var peers: [String]
    /// The roles that the token grants: `member` and `voter`.
    var grants: [String]
    /// The public keys of the token's issuers, most privileged first, in the format that `withdraw`
    /// accepts.
    var issuers: [String]
    /// The node IDs that the admin key authorized as voters; absent unless the mode is `voters`.
    var voters: [String]?
    var policy: Policy?
    /// The node ID of the sole founder; absent if the founder is elected.
    var founder: String?
    /// Present for a token of edgevpn or Kairos.
    var isPredecessors: Bool?
    /// Present for an invitation. Its uses and its expiry are in the admin log.
    var invitation: Invitation?

    package init(_ token: NetworkToken) {
        name = token.name
        meshID = token.meshID.hex
        root = "\(token.root)"
        ipv4Plan = "\(token.ipv4Range)"
        mtu = Int(token.mtu)
        dht = "\(token.dht)"
        epoch = Int(token.epoch)
        if token.isDerived { isPredecessors = true }
        if let issuer = token.invitationIssuer, let owner = token.invitationOwner {
            invitation = Invitation(issuer: "\(issuer)", owner: "\(owner)")
        }
        peers = token.peerHints
        grants = token.grantsVoters ? ["member", "voter"] : ["member"]
        issuers = token.issuers.map { "\($0.delegation.issuer)" }
        founder = token.soleFounder.map { "\($0)" }
        if token.policy?.mode == .voters { voters = token.voterGrants.map { "\($0.issuer)" } }
        policy = token.policy.map { policy in
            let mode =
                switch policy.mode {
                case .count: "count"
                case .voters: "voters"
                case .designated(let node): "designated:\(node)"
                case .single: "single"
                case .external: "external"
                }
            let takeover =
                switch policy.takeover {
                case .manual: "manual"
                case .minutes(let minutes): "\(minutes)"
                }
            return Policy(
                mode: mode, nodes: policy.voterLimit, diskLosses: policy.diskLosses,
                servers: policy.servers, quorum: policy.quorum, takeover: takeover,
                foundsFromTokenAlone: policy.foundsFromTokenAlone)
        }
    }

    package var text: String {
        var rows = [
            ["mesh", "\(name) (\(meshID))"], ["admin public key", root],
            ["address range", ipv4Plan],
            ["mtu", "\(mtu)"], ["dht", dht], ["epoch", "\(epoch)"],
            ["peers", peers.isEmpty ? "none" : peers.joined(separator: ", ")],
            ["grants", grants.joined(separator: ", ")],
        ]
        for issuer in issuers {
            rows.append([invitation == nil ? "issuer" : "invitation", issuer])
        }
        if let invitation {
            rows.append(["owner", invitation.owner])
            rows.append(["bootstrap", "never: an invited node only joins an existing cluster"])
        } else if let founder {
            rows.append([
                "bootstrap",
                "node \(founder.prefix(8)) bootstraps the cluster, and all other nodes join it",
            ])
        } else if let policy {
            rows.append([
                "bootstrap",
                "\(policy.mode): \(policy.quorum) of \(counted(policy.nodes, "voter")) elect the founder; "
                    + "\(counted(policy.servers, "server")); tolerates "
                    + "\(counted(policy.diskLosses, "lost disk")) during the bootstrap",
            ])
        } else {
            rows.append([
                "bootstrap", "disabled: the token has no bootstrap policy (see token new --nodes)",
            ])
        }
        if let voters, invitation == nil {
            rows.append(["voters", voters.isEmpty ? "none listed" : voters.joined(separator: ", ")])
        }
        if isPredecessors == true {
            rows.append([
                "derived from",
                "an edgevpn token; there is no admin key, because any token holder could derive it",
            ])
        }
        rows.append(["secrets", "discovery, admission, issuer keys (not shown)"])
        return table(["", ""], rows).split(separator: "\n").dropFirst().joined(separator: "\n")
    }
}
