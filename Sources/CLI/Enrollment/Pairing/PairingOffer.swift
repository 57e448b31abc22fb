import Administration
import Configuration
import Daemon
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import Pairing
import ProcessSupport

/// The token and the mesh-wide options that a member sends to a new machine.
package struct PairingOffer {
    private let code: PairingCode
    private var token: NetworkToken
    package let options: [PairingPackage.Option]

    /// - Parameter tokenFile: `nil` for `EDGEVPN_TOKEN` or the service's token.
    /// - Parameter config: `nil` for the service's configuration file, if it exists.
    /// - Parameter grow: whether to send a token that cannot vote.
    package init(code: String, tokenFile: String?, config: String?, grow: Bool)
        throws(CommandFailure)
    {
        do throws(PairingCodeError) {
            self.code = try PairingCode(parsing: code)
        } catch {
            throw .usageError("CODE", "\(error)", fix: "copy the code that the new machine shows")
        }
        let token = try Self.readToken(tokenFile)
        self.token = grow ? token.grown() : token
        options = try Self.sharedOptions(in: config)
    }

    /// Replaces the token with a new invitation if the token admits no machine: it is closed, or it
    /// is this machine's own invitation. Without a local node, the token is assumed to be open.
    package mutating func inviteIfNeeded(_ client: APIClient, keyFile: String?) async throws {
        guard let trust = try? await client.trust(), trust.meshID == token.meshID.hex
        else { return }
        let own = trust.members.first { $0.id == trust.node }?.credential
        let isSpent = token.invitationIssuer.map { "\($0)" == own } ?? !trust.tokenOpen
        guard isSpent else { return }
        writeLine("this token admits no more machines, so an admin key must sign an invitation")
        let invitation = try await AdminSession.open(client, keyFile: keyFile)
            .invite(from: token, uses: 1, lifetime: .seconds(3_600), sponsors: []).invitation
        token = try parseToken(invitation?.token ?? "", path: "invitation")
    }

    /// Returns when the new machine has received the offer.
    ///
    /// - Parameter address: the new machine's address; `nil` to find it by multicast.
    /// - Parameter nodePort: the UDP port of the node on this machine.
    package func send(to address: String?, nodePort: Int?) throws {
        var package = PairingPackage(token: Array(token.text.utf8), options: options)
        if let nodePort {
            package.options.append(.init(name: PairedFiles.portName, values: ["\(nodePort)"]))
        }
        guard
            let configurator = Configurator(
                code: code, host: machineHostname(), mesh: token.name, package: package)
        else {
            throw CommandFailure.operating(
                "the token and options are too large to send", fix: "shorten the options")
        }
        var dialogue = PairAcceptDialogue(
            configurator: configurator, network: try openNetwork(), mesh: token.name,
            destinations: try destinations(address))
        writeLine("looking for the machine that shows \(code.short)")
        try dialogue.run()
    }

    package static func readToken(_ tokenFile: String?) throws(CommandFailure) -> NetworkToken {
        let given = ProcessInput.current.environment["EDGEVPN_TOKEN"] ?? ""
        if tokenFile == nil, !given.isEmpty { return try parseToken(given, path: "EDGEVPN_TOKEN") }
        return try parseToken(inFile: tokenFile ?? InstalledService.tokenFile, path: "--token-file")
    }

    /// Returns the mesh-wide options from the configuration files and the values of `set`.
    private static func sharedOptions(in config: String?) throws(CommandFailure) -> [PairingPackage
        .Option]
    {
        let all = try SettingsLoader.sharedOptions(configFile: config)
        return NodeOption.allCases.compactMap { option in
            all[option].map { PairingPackage.Option(name: option.rawValue, values: $0) }
        }
    }

    private func openNetwork() throws(CommandFailure) -> PairingNetwork {
        do throws(SystemCallError) {
            return try PairingNetwork(port: 0)
        } catch {
            throw .operating("\(error)", fix: "pairing requires a network connection")
        }
    }

    /// An empty result means multicast on the local networks.
    private func destinations(_ address: String?) throws(CommandFailure) -> [SocketAddress] {
        guard let address else { return [] }
        let location = splitHostPort(address) ?? (address, PairingNetwork.port)
        let found =
            SocketAddress(address).map { [$0] }
            ?? HostResolver.addresses(of: location.host, port: location.port)
        guard !found.isEmpty else {
            throw .usageError(
                "--address", "\(address) is not an IP address or a resolvable hostname",
                fix: "use ADDRESS or ADDRESS:PORT")
        }
        return found
    }
}
