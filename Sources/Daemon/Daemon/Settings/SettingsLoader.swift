import ClusterHost
import Configuration
import Glibc
import MeshBase
import MeshNode
import ProcessSupport

/// Reads the options of `up` from the flags, the environment and the files.
package struct SettingsLoader: Sendable {
    private let flags: [NodeOption: [String]]
    private let configFile: String?

    package init(flags: [NodeOption: [String]], configFile: String?) {
        self.flags = flags
        self.configFile = configFile
    }

    /// Returns the options and the token to start a node with.
    package func prepareStart() throws -> (config: DaemonOptions, token: NetworkToken) {
        var (config, cloud) = try resolveAll()
        var token = try readToken(config)
        if let cloud {
            cloud.warn()
            cloud.restrictForLiveBoot(&config)
            if cloud.boot != .installed { token = token.grown() }
            try cloud.storeSettings(for: config)
        }
        if let address = config.fixedIPv4 {
            guard token.ipv4Range.contains(address),
                config.addressLength.map({ $0 >= token.ipv4Range.length }) ?? true
            else {
                throw CommandFailure.usageError(
                    "--address",
                    "the address is outside the mesh's address range \(token.ipv4Range)",
                    fix: "choose an address in that range, or remove --address")
            }
        }
        if config.interfaceName != nil, geteuid() != 0 {
            throw CommandFailure.operating(
                "creating a TUN interface requires root",
                fix:
                    "run as root, or pass --interface none --proxy 127.0.0.1:1080 to reach "
                    + "the mesh through a proxy"
            )
        }
        if config.api == DaemonOptions.defaultAPI { config.api = DefaultAPIAddress.forNode }
        if let file = config.proxy.loginFile {
            let text = try readConfig(file, "--proxy-login")
            config.proxy.login = RedactedText(
                text.split(whereSeparator: \.isNewline).first.map(String.init) ?? "")
        }
        return (config, token)
    }

    /// Resolves the configuration from the flags, the environment and the files.
    package func resolve() throws -> DaemonOptions { try resolveAll().config }

    private func resolveAll() throws -> (config: DaemonOptions, cloud: CloudConfigInput?) {
        let environment = ProcessInput.current.environment
        var sources = ConfigSources(environment: environment, flags: flags)
        var network: Setting?
        for (place, path) in [
            ("EDGEVPNCONFIG", environment["EDGEVPNCONFIG"]),
            (
                configFile == nil ? "EDGEVPN_CONFIG" : "--config",
                configFile ?? environment["EDGEVPN_CONFIG"]
            ),
        ] {
            guard let path, !path.isEmpty else { continue }
            let text = try readConfig(path, place)
            if let token = try EdgeVPNCompatibility.token(inFile: text, at: path) {
                network = Setting(option: .token, values: [token], path: path)
            } else {
                sources.file = (path, text)
            }
        }
        let cloud = try sources.cloudConfig.map { try CloudConfigInput($0) }
        sources.presets = cloud?.presets ?? [:]
        if let network { sources.presets[.token] = network }
        EdgeVPNCompatibility.warn(aboutIgnored: EnvironmentSettings(environment).idle)
        do throws(ConfigErrors) {
            let config = try DaemonOptions.resolve(
                sources, machineHostname: machineHostname(), datastores: Datastore.kinds)
            return (config, cloud)
        } catch {
            throw CommandFailure.mistakes(error.problems)
        }
    }

    private func readConfig(_ path: String, _ place: String) throws -> String {
        do throws(ReadFailure) {
            let bytes = try readFile(path, limit: 1 << 20)
            return String(decoding: normalizedText(bytes), as: UTF8.self)
        } catch {
            throw CommandFailure.usageError(
                place, "cannot read \(path): \(error.reason)", fix: "specify a readable file")
        }
    }

    /// Reads the token from the configuration, or else from the systemd credential `edgevpn-token`
    /// (systemd.exec(5), LoadCredential=), or else from the installed file. systemd before 247 and
    /// some containers do not provide credentials.
    private func readToken(_ config: DaemonOptions) throws -> NetworkToken {
        if let text = config.token { return try parseToken(text.text, path: "token") }
        if let file = config.tokenFile { return try parseToken(inFile: file, path: "token-file") }
        if let directory = ProcessInput.current.environment["CREDENTIALS_DIRECTORY"] {
            let file = "\(directory)/edgevpn-token"
            if access(file, F_OK) == 0 { return try parseToken(inFile: file, path: file) }
        }
        if access(InstalledService.tokenFile, F_OK) == 0 {
            return try parseToken(
                inFile: InstalledService.tokenFile, path: InstalledService.tokenFile)
        }
        throw CommandFailure.usageError(
            "--token-file", "no token was provided",
            fix: "pass --token-file FILE or set EDGEVPN_TOKEN; to create a token, run "
                + "`edgevpn-swift token new --nodes 3 > token`")
    }
}
