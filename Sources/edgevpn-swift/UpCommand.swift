import ArgumentParser
import ClusterHost
import Configuration
import Glibc
import MeshBase
import MeshNode

struct UpCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "up", abstract: "Run this machine's node in the foreground.",
        discussion: """
            Set each option as a flag (--log-level debug), an environment variable \
            (EDGEVPN_LOG_LEVEL=debug) or a key in the configuration file (log-level: debug). \
            Flags override the environment, and the environment overrides the file.

            Examples:
              edgevpn-swift up --token-file token
              edgevpn-swift up --token-file token --cluster k3s
              edgevpn-swift up --config /etc/edgevpn/config.yaml
            """)

    @OptionGroup var token: TokenOptions

    // In the order of the help. Each option is described where it is defined.
    @Option(.stateDirectory) var stateDirectory: Setting?
    @Option(.interface) var interface: Setting?
    @Option(.address) var address: Setting?
    @Option(.hostname) var hostname: Setting?
    @Option(.listen) var listen: Setting?
    @Option(.peer) var peer: [Setting] = []
    @Option(.dht) var dht: Setting?
    @Option(.dhtBootstrap) var dhtBootstrap: [Setting] = []
    @Flag(.dhtAnnounce) var dhtAnnounce: Bool?
    @Flag(.dhtPlain) var dhtPlain: Bool?
    @Flag(.mdns) var mdns: Bool?
    @Option(.dns) var dns: Setting?
    @Option(.dnsZone) var dnsZone: Setting?
    @Option(.dnsUpstream) var dnsUpstream: [Setting] = []
    @Option(.dnsRoute) var dnsRoute: [Setting] = []
    @Option(.dnsClient) var dnsClient: [Setting] = []
    @Flag(.dnsQueryLog) var dnsQueryLog: Bool?
    @Option(.dnsIntegration) var dnsIntegration: Setting?
    @Option(.api) var api: Setting?
    @Option(.relay) var relay: Setting?
    @Option(.relayTLS) var relayTLS: Setting?
    @Option(.portMapping) var portMapping: Setting?
    @Option(.birthdayPunching) var birthdayPunching: Setting?
    @Flag(.openFirewall) var openFirewall: Bool?
    @Option(.route) var route: [Setting] = []
    @Option(.acceptRoutes, parsing: .upToNextOption) var acceptRoutes: [Setting] = []
    @Option(.routeMasquerade) var routeMasquerade: Setting?
    @Option(.routeDNS) var routeDNS: [Setting] = []
    @Flag(.offerExit) var offerExit: Bool?
    @Option(.exitNode) var exitNode: Setting?
    @Option(.exitFallback) var exitFallback: Setting?
    @Option(.proxy) var proxy: Setting?
    @Option(.proxyLogin) var proxyLogin: Setting?
    @Option(.forward) var forward: [Setting] = []
    @Option(.serve) var serve: [Setting] = []
    @Option(.shards) var shards: Setting?
    @Option(.packetCipher) var packetCipher: Setting?
    @Option(.cluster, choices: Datastore.choices) var cluster: Setting?
    @Option(.role) var role: Setting?
    @Option(.initSystem) var initSystem: Setting?
    @Option(.k3sBinary) var k3sBinary: Setting?
    @Option(.k3sDataDirectory) var k3sDataDirectory: Setting?
    @Option(.k3sConfigDirectory) var k3sConfigDirectory: Setting?
    @Option(.foundingLog) var foundingLog: Setting?
    @Option(.cloudConfig, parsing: .upToNextOption) var cloudConfig: [Setting] = []
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Read options from this YAML file. (default: $EDGEVPN_CONFIG, if set)",
            valueName: "file"))
    var config: String?
    @Option(.logLevel) var logLevel: Setting?

    func run() async throws {
        var (config, cloud) = try resolveAll()
        var token = try readToken(config)
        if let cloud {
            cloud.warn()
            cloud.restrain(&config)
            if cloud.boot != .installed { token = token.grown() }
            try cloud.storeSettings(for: config)
        }
        if let address = config.fixedIPv4 {
            guard token.ipv4Plan.contains(address),
                config.addressLength.map({ $0 >= token.ipv4Plan.length }) ?? true
            else {
                throw CommandFailure.mistake(
                    "--address",
                    "the address is outside the mesh's address range \(token.ipv4Plan)",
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
        if config.api == NodeConfig.defaultAPI { config.api = UsualAPI.ofNode }
        if let file = config.proxy.loginFile {
            let text = try readConfig(file, "--proxy-login")
            config.proxy.login = RedactedText(
                text.split(whereSeparator: \.isNewline).first.map(String.init) ?? "")
        }
        try await NodeLauncher.run(config, token: token)
    }

    /// What the flags, the environment and the files come to.
    func resolve() throws -> NodeConfig { try resolveAll().config }

    private func resolveAll() throws -> (config: NodeConfig, cloud: CloudConfigInput?) {
        let environment = ProcessInput.current.environment
        var sources = ConfigSources(environment: environment, flags: flags)
        var network: Setting?
        for (place, path) in [
            ("EDGEVPNCONFIG", environment["EDGEVPNCONFIG"]),
            (
                config == nil ? "EDGEVPN_CONFIG" : "--config",
                config ?? environment["EDGEVPN_CONFIG"]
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
        EdgeVPNCompatibility.warn(ofIdle: EnvironmentSettings(environment).idle)
        do throws(ConfigProblems) {
            let config = try NodeConfig.resolve(
                sources, machineHostname: machineHostname(), datastores: Datastore.kinds)
            return (config, cloud)
        } catch {
            throw CommandFailure.mistakes(error.problems)
        }
    }

    private func readConfig(_ path: String, _ place: String) throws -> String {
        do throws(ReadFailure) {
            let bytes = try readFile(path, limit: 1 << 20)
            return String(decoding: savedText(bytes), as: UTF8.self)
        } catch {
            throw CommandFailure.mistake(
                place, "cannot read \(path): \(error.reason)", fix: "specify a readable file")
        }
    }

    /// What stood on the command line.
    var flags: [NodeOption: [String]] {
        var result: [NodeOption: [String]] = [:]
        for (option, value) in [(.token, token.token), (.tokenFile, token.tokenFile)]
            as [(NodeOption, String?)]
        {
            if let value { result[option] = [value] }
        }
        for (option, isOn) in [
            (.dhtAnnounce, dhtAnnounce), (.dhtPlain, dhtPlain), (.mdns, mdns),
            (.dnsQueryLog, dnsQueryLog), (.openFirewall, openFirewall),
            (.offerExit, offerExit),
        ] as [(NodeOption, Bool?)] {
            if let isOn { result[option] = ["\(isOn)"] }
        }
        // The others say themselves which option they are.
        for property in Mirror(reflecting: self).children {
            let single = (property.value as? Option<Setting?>)?.wrappedValue
            let several = (property.value as? Option<[Setting]>)?.wrappedValue
            for setting in several ?? [single].compactMap({ $0 }) {
                result[setting.option, default: []] += setting.values
            }
        }
        return result
    }

    /// The token from the configuration, else from a systemd credential of the name
    /// `edgevpn-token` (systemd.exec(5), LoadCredential=), else the installed one: systemd before 247,
    /// and some containers, give a service no credentials.
    private func readToken(_ config: NodeConfig) throws -> NetworkToken {
        if let text = config.token { return try parseToken(text.text, path: "token") }
        if let file = config.tokenFile { return try parseToken(inFile: file, path: "token-file") }
        if let directory = ProcessInput.current.environment["CREDENTIALS_DIRECTORY"] {
            let file = "\(directory)/edgevpn-token"
            if access(file, F_OK) == 0 { return try parseToken(inFile: file, path: file) }
        }
        if access(Installation.token, F_OK) == 0 {
            return try parseToken(inFile: Installation.token, path: Installation.token)
        }
        throw CommandFailure.mistake(
            "--token-file", "no token was provided",
            fix: "pass --token-file FILE or set EDGEVPN_TOKEN; to create a token, run "
                + "`edgevpn-swift token new --nodes 3 > token`")
    }
}

/// What the kernel calls this machine (gethostname(2)); empty when it does not say.
func machineHostname() -> String {
    var name = [CChar](repeating: 0, count: 256)
    guard gethostname(&name, name.count - 1) == 0 else { return "" }
    let bytes = name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
    return String(decoding: bytes, as: UTF8.self)
}
