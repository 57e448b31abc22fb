import ArgumentParser
import ClusterHost
import Configuration
import Daemon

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
        let (config, token) = try loader.prepareStart()
        try await NodeLauncher.run(config, token: token)
    }

    var loader: SettingsLoader { SettingsLoader(flags: flags, configFile: config) }

    /// The options that were passed on the command line.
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
        // The remaining settings identify their own option.
        for property in Mirror(reflecting: self).children {
            let single = (property.value as? Option<Setting?>)?.wrappedValue
            let several = (property.value as? Option<[Setting]>)?.wrappedValue
            for setting in several ?? [single].compactMap({ $0 }) {
                result[setting.option, default: []] += setting.values
            }
        }
        return result
    }
}
