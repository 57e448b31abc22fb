import ArgumentParser
import Configuration
import Consensus
import Cryptography
import Daemon
import Glibc
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Runtime
import Storage

struct TokenNewCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "new", abstract: "Create a mesh and print its token on one line.",
        discussion: """
            Pass --nodes COUNT to let the machines elect the founder, which is the node that \
            bootstraps the cluster. You can then run this command anywhere.

            Without --nodes, run it as root on a machine that will join the mesh. That machine \
            becomes the founder, and any number of other machines can join with the same token.

            Examples:

              edgevpn-swift token new --nodes 3 > token
              edgevpn-swift token new --nodes 3 --admin-key admin.key > token
              edgevpn-swift token new --no-bootstrap --dht off > token
            """)

    @Option(name: .long, help: "Set the mesh name, which is the first label of its DNS zone.")
    var name = "mesh"

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Elect the founder among this many machines, instead of using this machine.",
            valueName: "count"))
    var nodes: String?

    @Flag(
        name: [.customLong("no-bootstrap"), .customLong("no-found")],
        help: "Do not make this machine the founder. Without --nodes, the mesh has no cluster.")
    var noFound = false

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Store the founder's identity in this state directory. Pass the same one to `up`.",
            valueName: "dir"))
    var stateDir: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Set the number of datastore servers, which must be odd. (default: 3, or 1 "
                + "with --nodes 1 or 2)"))
    var servers: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Tolerate this many voters losing their disk, in total, before the cluster is "
                + "bootstrapped. (default: 1, or 0 with --nodes 1)", valueName: "count"))
    var diskLosses: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Replace an unresponsive founder manually, or automatically after this many minutes.",
            valueName: "manual|minutes"))
    var takeover = "manual"

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Select which nodes can bootstrap the cluster: count, voters, designated:ID, "
                + "single or external.",
            valueName: "mode"))
    var genesis: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Set the mesh's IPv4 address range. (default: a rarely used range in 10.0.0.0/8)",
            valueName: "prefix"))
    var cidr: String?

    @Option(
        name: .long,
        help: ArgumentHelp("Set the mesh's MTU, from 1280 to 9000.", valueName: "bytes"))
    var mtu = "1420"

    @Option(
        name: .long,
        help: """
            Select the DHT for discovering nodes on other networks: off, private or public (the \
            BitTorrent DHT).
            """)
    var dht = "public"

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Add the address of a known member to the token. Can be repeated.",
            valueName: "host:port"))
    var peer: [String] = []

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Save the admin key to this new file (mode 0600).", valueName: "file"))
    var adminKey: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Derive the mesh from the edgevpn or Kairos token in this file. The same token "
                + "always gives the same mesh.",
            valueName: "file"))
    var edgevpnToken: String?

    mutating func validate() {
        takeover = takeover.lowercased()
        genesis = genesis?.lowercased()
        dht = dht.lowercased()
    }

    func run() throws {
        var problems: [ConfigError] = []
        // Create nothing on this machine until all options are valid.
        let namesFounder = nodes == nil && genesis == nil && edgevpnToken == nil && !noFound
        let request = request(&problems, isFounder: namesFounder && geteuid() == 0)
        if edgevpnToken != nil, adminKey != nil {
            problems.append(
                ConfigError(
                    path: "--admin-key",
                    message: "a mesh derived from an edgevpn token has no admin key",
                    fix: "remove either --admin-key or --edgevpn-token"))
        }
        guard problems.isEmpty else { throw CommandFailure.mistakes(problems) }
        if let edgevpnToken {
            return print(try derived(from: edgevpnToken, request).text)
        }
        let founder = namesFounder ? try founder() : nil
        var random = SystemRandomNumberGenerator()
        let made: (token: NetworkToken, rootKey: SigningKey)
        do throws(TokenProblem) {
            made =
                if let founder {
                    try NetworkToken.make(request, founder: founder.node, random: &random)
                } else {
                    try NetworkToken.make(request, random: &random)
                }
        } catch {
            throw CommandFailure.usageError(
                "token new", "\(error)", fix: "see `edgevpn-swift token new --help`")
        }
        try keep(made.rootKey, of: made.token)
        if let founder { try announce(founder, of: made.token) }
        print(made.token.text)
    }

    private func derived(from file: String, _ request: TokenRequest) throws -> NetworkToken {
        var bytes: [UInt8]
        do throws(ReadFailure) {
            bytes = try readFile(file, limit: 65_536)
        } catch {
            throw CommandFailure.usageError(
                "--edgevpn-token", "\(file) cannot be read: \(error.reason)",
                fix: "specify a readable file")
        }
        defer { zeroize(&bytes) }
        let text = String(decoding: bytes, as: UTF8.self)
        guard let token = try EdgevpnToken.token(from: text, request: request) else {
            throw CommandFailure.usageError(
                "--edgevpn-token", "\(file) does not contain an edgevpn or Kairos token",
                fix: "specify a file with the output of `edgevpn -g -b` or `kairosctl "
                    + "generate-token`")
        }
        return token
    }

    /// Returns this machine as the founder, or `nil` if it cannot be one.
    private func founder() throws -> LocalFounder? {
        do throws(LocalFounder.Obstacle) {
            return try LocalFounder.find(stateDirectory: stateDir)
        } catch {
            let problem = "this token cannot bootstrap a cluster, because \(error.text)"
            let fix =
                "add --nodes COUNT, or create the token as root on a machine that will "
                + "join the mesh"
            guard servers == nil else {
                throw CommandFailure.usageError("--servers", problem, fix: fix)
            }
            printError("note: \(problem); if you need a cluster, \(fix)")
            return nil
        }
    }

    /// Stores the server count, which the token cannot hold, and explains the founder role.
    private func announce(_ founder: LocalFounder, of token: NetworkToken) throws {
        let count = servers.flatMap { Int($0) } ?? NetworkToken.defaultServerCount
        do throws(StorageError) {
            try ServerCountFile.store(count, meshID: token.meshID, in: founder.directory)
        } catch {
            throw CommandFailure.operating("\(error)", fix: error.fix)
        }
        printError(
            "note: this machine bootstraps the cluster, so start a node here with this "
                + "token too. If you reinstall this machine before the cluster is ready, create "
                + "a new token")
        printError(
            "note: leave \(founder.directory.path) out of disk images: it holds the founder's key, "
                + "and copies that cannot reach each other would each bootstrap a cluster. For an "
                + "image, create the token with --nodes COUNT")
    }

    private func request(_ problems: inout [ConfigError], isFounder: Bool) -> TokenRequest {
        var request = TokenRequest()
        func refuse(_ option: String, _ message: String, _ fix: String) {
            problems.append(ConfigError(path: option, message: message, fix: fix))
        }
        request.name = name
        if !NetworkToken.isValidName(name) {
            refuse(
                "--name", "this is not a valid DNS label of at most 32 characters",
                "use lowercase letters, digits and hyphens, with no hyphen at either end")
        }
        if let cidr {
            request.ipv4Range = IPPrefix(cidr).flatMap {
                NetworkToken.isValidAddressRange($0) ? $0 : nil
            }
            if request.ipv4Range == nil {
                refuse(
                    "--cidr", "this is not an IPv4 range from /8 to /28",
                    "use a range such as 10.1.0.0/16")
            }
        } else if edgevpnToken == nil {
            // A mesh derived from an edgevpn token must be deterministic.
            var random = SystemRandomNumberGenerator()
            request.ipv4Range = MeshAddressRanges.draw(
                besides: (try? OutsideNetwork.current()) ?? [], random: &random)
        }
        if let number = UInt16(mtu), (1_280...9_000).contains(number) {
            request.mtu = number
        } else {
            refuse("--mtu", "this is not a number from 1280 to 9000", "1420 works on most networks")
        }
        if let mode = DHTMode.allCases.first(where: { "\($0)" == dht }) {
            request.dht = mode
        } else {
            refuse("--dht", "this is not a valid mode", "use off, private or public")
        }
        request.peerHints = peer
        for hint in peer where splitHostPort(hint) == nil || hint.utf8.count > 255 {
            refuse(
                "--peer", "\(hint.prefix(60)) is not HOST:PORT",
                "use a value such as vpn.example.org:7777")
        }
        if peer.count > 16 {
            refuse("--peer", "a token can list at most 16 peers", "remove some; a few are enough")
        }
        request.policy = isFounder ? nil : policy(&problems)
        if isFounder { checkFounderOptions(&problems) }
        return request
    }

    /// Rejects the election options, which do not apply to a sole founder.
    private func checkFounderOptions(_ problems: inout [ConfigError]) {
        if let servers, Int(servers).map({ [1, 3, 5, 7].contains($0) }) != true {
            problems.append(
                ConfigError(
                    path: "--servers", message: "this is not an odd number up to 7",
                    fix: "use 1, 3 or 5"))
        }
        for (option, isGiven) in [
            ("--disk-losses", diskLosses != nil), ("--takeover", takeover != "manual"),
        ] where isGiven {
            problems.append(
                ConfigError(
                    path: option,
                    message: "this option applies only when the machines elect the founder",
                    fix: "add --nodes COUNT, or remove the option"))
        }
    }

    private func policy(_ problems: inout [ConfigError]) -> GenesisPolicy? {
        func number(_ option: String, _ text: String?) -> Int? {
            guard let text else { return nil }
            if let value = Int(text) { return value }
            problems.append(
                ConfigError(
                    path: option, message: "this is not a number", fix: "use a number such as 3"))
            return nil
        }
        let before = problems.count
        let limit = number("--nodes", nodes) ?? (genesis == "single" ? 1 : nil)
        let losses = number("--disk-losses", diskLosses)
        let serverCount = number("--servers", servers)
        let areNumbers = problems.count == before
        let mode = mode(&problems)
        var giveUp = GenesisPolicy.Takeover.manual
        if takeover != "manual" {
            if let minutes = Int(takeover), (1...GenesisPolicy.takeoverMaximum).contains(minutes) {
                giveUp = .minutes(minutes)
            } else {
                problems.append(
                    ConfigError(
                        path: "--takeover",
                        message: "this is neither manual nor a number of minutes up to "
                            + "\(GenesisPolicy.takeoverMaximum)",
                        fix: "use manual, or a number such as 30"))
            }
        }
        guard areNumbers else { return nil }
        guard let limit else {
            let given = [
                ("--servers", servers), ("--disk-losses", diskLosses), ("--genesis", genesis),
                ("--takeover", takeover == "manual" ? nil : takeover),
            ].filter { $0.1 != nil }
            for (option, _) in given {
                problems.append(
                    ConfigError(
                        path: option, message: "a bootstrap policy needs the number of machines",
                        fix: "add --nodes COUNT"))
            }
            return nil
        }
        let policy = GenesisPolicy(
            mode: mode, voterLimit: limit, diskLosses: losses, servers: serverCount,
            takeover: giveUp)
        if giveUp != .manual, policy.problems.isEmpty, policy.quorum >= policy.voterLimit {
            problems.append(
                ConfigError(
                    path: "--takeover",
                    message: "a takeover would need all \(limit) voters, including the "
                        + "unresponsive founder",
                    fix: "lower --disk-losses, raise --nodes, or use --takeover manual"))
        }
        if mode == .voters, adminKey == nil {
            problems.append(
                ConfigError(
                    path: "--admin-key",
                    message: "--genesis voters needs an admin key to authorize each voter",
                    fix: "add --admin-key FILE"))
        }
        for problem in policy.problems {
            problems.append(
                ConfigError(
                    path: problem.option, message: problem.text,
                    fix: "see `edgevpn-swift token new --help`"))
        }
        return policy
    }

    private func mode(_ problems: inout [ConfigError]) -> GenesisPolicy.Mode {
        guard let genesis, genesis != "count" else { return .count }
        if genesis.hasPrefix("designated:") {
            let digits = genesis.dropFirst("designated:".count)
            if let bytes = [UInt8](hex: String(digits)), let id = Bytes32(bytes) {
                return .designated(NodeID(id))
            }
            problems.append(
                ConfigError(
                    path: "--genesis", message: "a node ID must have 64 hexadecimal digits",
                    fix: "run `edgevpn-swift id` on that machine"))
            return .count
        }
        switch genesis {
        case "voters": return .voters
        case "single": return .single
        case "external": return .external
        default:
            problems.append(
                ConfigError(
                    path: "--genesis", message: "this is not a valid mode",
                    fix: "use count, voters, designated:ID, single or external"))
            return .count
        }
    }

    /// Saves the admin key to `--admin-key`, or warns that it is discarded.
    private func keep(_ rootKey: SigningKey, of token: NetworkToken) throws {
        guard let adminKey else {
            printError(
                "warning: the admin key is not saved without --admin-key; to reset the "
                    + "cluster or revoke a machine or an issuer, you will have to create a new "
                    + "mesh")
            return
        }
        let descriptor = open(adminKey, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw CommandFailure.operating(
                "\(adminKey) cannot be created: \(String(cString: strerror(errno)))",
                fix: "specify a file that does not exist yet, in a directory that you can write to")
        }
        defer { close(descriptor) }
        var text = Array(AdminKeyFile.text(rootKey: rootKey, meshID: token.meshID).utf8)
        defer { zeroize(&text) }
        write(bytes: text, to: descriptor)
        guard fsync(descriptor) == 0 else {
            throw CommandFailure.operating(
                "\(adminKey) cannot be written: \(String(cString: strerror(errno)))",
                fix: "choose another disk")
        }
    }
}

/// The file that `--admin-key` creates; docs/development/protocols/token.md has its layout.
enum AdminKeyFile {
    private static let prefix = "evpnadmin1"

    /// Reads the admin key and the ID of its mesh.
    static func read(_ path: String, option: String = "--admin-key") throws(CommandFailure)
        -> (rootKey: SigningKey, meshID: [UInt8])
    {
        var bytes: [UInt8]
        do throws(ReadFailure) {
            bytes = try readFile(path, limit: 1_024)
        } catch {
            throw .usageError(
                option, "\(path) cannot be read: \(error.reason)", fix: "specify a readable file")
        }
        defer { zeroize(&bytes) }
        let words = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 1, words[0].hasPrefix(prefix),
            var layout = [UInt8](base64URL: words[0].dropFirst(prefix.count)), layout.count == 53
        else {
            throw .usageError(
                option, "\(path) does not contain an admin key",
                fix: "specify the file that `token new --admin-key` created")
        }
        defer { zeroize(&layout) }
        guard layout[0] == 1, sha256(Array(layout[..<49])).bytes.prefix(4) == layout[49...] else {
            throw .usageError(
                option, "\(path) is corrupt or truncated", fix: "restore it from a backup")
        }
        let key = SigningKey(seed: SecretBytes(copying: Array(layout[17..<49])))
        return (key, Array(layout[1..<17]))
    }

    static func text(rootKey: SigningKey, meshID: [UInt8]) -> String {
        var layout: [UInt8] = [1] + meshID + rootKey.seed.exposedCopy()
        defer { zeroize(&layout) }
        let checksum = sha256(layout).bytes.prefix(4)
        return prefix + (layout + checksum).base64URL + "\n"
    }
}
