import ArgumentParser
import Cryptography
import HTTPAPI
import MeshBase
import MeshNode
import ProcessSupport

struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create, inspect and restrict tokens.",
        discussion: """
            Examples:

              edgevpn-swift token new --nodes 3 > token
              edgevpn-swift token show --token-file token
            """,
        subcommands: [TokenNewCommand.self, Show.self, Grow.self, Voter.self])

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show a token's settings and permissions, without its secrets.")

        @OptionGroup var token: TokenOptions
        @OptionGroup var output: OutputOptions

        func run() throws {
            let summary = TokenSummary(try token.read())
            try output.show(summary) { summary.text }
        }
    }

    struct Grow: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grow",
            abstract: "Print a token that lets additional machines join but not vote.",
            discussion: """
                The bootstrap policy limits how many machines can ever vote. Use the original \
                token on the first machines, and the token that this command prints on every \
                machine that you add later.
                """)

        @OptionGroup var token: TokenOptions

        func run() throws {
            print(try token.read().grown().text)
        }
    }
}

extension TokenCommand {
    struct Voter: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "voter",
            abstract: "Print a token that makes one machine a voter. Requires the admin key.",
            discussion: """
                With `--genesis voters`, the token alone cannot make a machine a voter: you \
                authorize each voter with the admin key. Run `edgevpn-swift id` on the machine, \
                then run this command where you keep the admin key, and copy the printed token to \
                the machine.

                You can also add all voters in turn, passing each printed token to the next \
                command, and copy the last token to every machine. Only the listed machines can \
                vote with it.
                """)

        @Argument(help: ArgumentHelp("The machine's node ID.", valueName: "id"))
        var id: String

        @Option(
            name: .long,
            help: ArgumentHelp(
                "Read the admin key from this file, which `token new --admin-key` created.",
                valueName: "file"))
        var adminKey: String

        @OptionGroup var token: TokenOptions

        func run() throws {
            guard let bytes = [UInt8](hex: id), let key = Bytes32(bytes) else {
                throw CommandFailure.usageError(
                    "ID", "a node ID must have 64 hexadecimal digits",
                    fix: "run `edgevpn-swift id` on that machine")
            }
            let token = try token.read()
            guard token.policy?.mode == .voters else {
                throw CommandFailure.usageError(
                    "--token-file", "this token does not use a list of voters",
                    fix: "create one with `edgevpn-swift token new --genesis voters --nodes "
                        + "COUNT --admin-key FILE`")
            }
            let admin = try AdminKeyFile.read(adminKey)
            let granted: NetworkToken
            do throws(TokenProblem) {
                granted = try token.granting(voter: NodeID(key), rootKey: admin.rootKey)
            } catch .badField {
                throw CommandFailure.refused(
                    "the token already lists the maximum number of voters",
                    fix: "start again from the token that `edgevpn-swift token new` printed")
            } catch {
                throw CommandFailure.usageError(
                    "--admin-key", "this admin key belongs to a different mesh",
                    fix: "use the admin key that was created with this mesh's token")
            }
            if let policy = token.policy, granted.voterGrants.count > policy.identityLimit {
                throw CommandFailure.refused(
                    "the bootstrap policy allows \(policy.identityLimit) voters, including "
                        + "replaced machines",
                    fix: "list fewer voters; exceeding the limit would stop the bootstrap "
                        + "with an alarm")
            }
            print(granted.text)
        }
    }
}

/// A token's settings, without its secrets.
struct TokenSummary: Codable {
    struct Policy: Codable {
        var mode: String
        var nodes: Int
        var diskLosses: Int
        var servers: Int
        var quorum: Int
        var takeover: String
        var foundsFromTokenAlone: Bool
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
    /// The public keys of the token's issuers, most privileged first, in the format that `revoke`
    /// accepts.
    var issuers: [String]
    /// The node IDs that the admin key authorized as voters; absent unless the mode is `voters`.
    var voters: [String]?
    var policy: Policy?
    /// The node ID of the sole founder; absent if the founder is elected.
    var founder: String?
    /// Present for a token of edgevpn or Kairos.
    var isPredecessors: Bool?

    init(_ token: NetworkToken) {
        name = token.name
        meshID = token.meshID.hex
        root = "\(token.root)"
        ipv4Plan = "\(token.ipv4Range)"
        mtu = Int(token.mtu)
        dht = "\(token.dht)"
        epoch = Int(token.epoch)
        if token.isDerived { isPredecessors = true }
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

    var text: String {
        var rows = [
            ["mesh", "\(name) (\(meshID))"], ["admin public key", root],
            ["address range", ipv4Plan],
            ["mtu", "\(mtu)"], ["dht", dht], ["epoch", "\(epoch)"],
            ["peers", peers.isEmpty ? "none" : peers.joined(separator: ", ")],
            ["grants", grants.joined(separator: ", ")],
        ]
        for issuer in issuers { rows.append(["issuer", issuer]) }
        if let founder {
            rows.append([
                "bootstrap",
                "node \(founder.prefix(8)) bootstraps the cluster, and all other nodes join it",
            ])
        } else if let policy {
            rows.append([
                "bootstrap",
                "\(policy.mode), \(counted(policy.nodes, "voter")) of which "
                    + "\(policy.quorum) must agree, "
                    + "\(policy.diskLosses) may lose their disk, "
                    + counted(policy.servers, "server"),
            ])
        } else {
            rows.append([
                "bootstrap", "disabled: the token has no bootstrap policy (see token new --nodes)",
            ])
        }
        if let voters {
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
