import Administration
import Configuration
import Cryptography
import Daemon
import Glibc
import Kairos
import MeshBase
import MeshNode
import ProcessSupport
import Storage

/// Creates a mesh. The properties are the unvalidated options of `token new`.
package struct NewToken {
    package var name = "mesh"
    package var nodes: String?
    package var noBootstrap = false
    package var stateDir: String?
    package var servers: String?
    package var diskLosses: String?
    package var takeover = "manual"
    package var genesis: String?
    package var cidr: String?
    package var mtu = "1420"
    package var dht = "public"
    package var peer: [String] = []
    package var adminKey: String?
    package var savesKey = true
    package var edgevpnToken: String?

    package init() {}

    /// Creates the token, saves the admin key, and prints notes to standard error.
    package func create() throws -> NetworkToken {
        var problems: [ConfigError] = []
        // Create nothing on this machine until all options are valid.
        let namesFounder = nodes == nil && genesis == nil && edgevpnToken == nil && !noBootstrap
        let request = request(&problems, isFounder: namesFounder && geteuid() == 0)
        if edgevpnToken != nil, adminKey != nil {
            problems.add(
                "--admin-key", "a mesh derived from an edgevpn token has no admin key",
                fix: "remove either --admin-key or --edgevpn-token")
        }
        if !savesKey, adminKey != nil {
            problems.add(
                "--no-save-key", "this option contradicts --admin-key", fix: "remove one of the two"
            )
        }
        guard problems.isEmpty else { throw CommandFailure.invalid(problems) }
        if let edgevpnToken {
            return try derived(from: edgevpnToken, request)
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
        try save(AdminKey(made.rootKey, meshID: made.token.meshID))
        if let founder { try announce(founder, of: made.token) }
        return made.token
    }

    private func derived(from file: String, _ request: TokenRequest) throws -> NetworkToken {
        var bytes = try readFile(file, limit: 65_536, option: "--edgevpn-token")
        defer { zeroize(&bytes) }
        let text = String(decoding: bytes, as: UTF8.self)
        guard let token = try EdgevpnToken.token(inAnyStyle: text, request: request) else {
            throw CommandFailure.usageError(
                "--edgevpn-token", "\(file) does not contain an edgevpn or Kairos token",
                fix: "specify a file with the output of `edgevpn -g -b` or `kairosctl "
                    + "generate-token`")
        }
        if EdgevpnToken.isTruncated(text) {
            printError("warning: \(EdgevpnToken.truncationProblem); \(EdgevpnToken.truncationFix)")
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
        let election =
            token.creationCommand(nodes: count, keepsRange: cidr != nil)
            + (servers.map { " --servers \($0)" } ?? "")
        printError(
            "note: this machine bootstraps the cluster and becomes its first server, so start a "
                + "node here with this token too. If it should not be a server, such as a laptop, "
                + "run `\(election)` instead, with the number of your servers")
        printError(
            "note: leave \(founder.directory.path) out of disk images: it holds the founder's key, "
                + "and copies that cannot reach each other would each bootstrap a cluster. For an "
                + "image, create the token with --nodes COUNT")
    }

    /// Saves the admin key to `--admin-key` or the key directory. Only the former must succeed.
    private func save(_ key: AdminKey) throws(CommandFailure) {
        if let adminKey { return try AdminKeyFile.create(adminKey, with: key) }
        guard savesKey else { return }
        do throws(CommandFailure) {
            let path = try AdminKeyStore.current.save(key)
            printError(
                "note: the admin key is saved in \(path); back it up, because you need it to "
                    + "revoke a machine or reset the cluster")
        } catch {
            printError(
                "warning: the admin key is not saved: \(error.problems.first?.message ?? ""); "
                    + "to be able to revoke a machine, create the token again with --admin-key FILE"
            )
        }
    }
}
