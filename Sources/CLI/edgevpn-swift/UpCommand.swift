import ArgumentParser
import ClusterHost
import Configuration
import Daemon
import Sandbox

struct UpCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "up", abstract: "Run this machine's node in the foreground.",
        discussion: """
            Set each option as a flag (--log-level debug), an environment variable \
            (EDGEVPN_LOG_LEVEL=debug) or a key in the configuration file (log-level: debug). \
            In order of precedence, the node uses values stored with `set`, flags, the \
            environment, drop-in files (config.d/*.yaml beside config.yaml) and the file. \
            Without a token and a file, the node uses those in /etc/edgevpn.

            Examples:
              edgevpn-swift up --token-file token
              edgevpn-swift up --token-file token --cluster k3s
              edgevpn-swift up --config /etc/edgevpn/config.yaml
            """)

    @OptionGroup var node: StartOptions

    func run() async throws {
        // OpenRC restarts a node that cannot start every two seconds.
        LogRotation.rotateOwnLog(repeats: false)
        let loader = SettingsLoader.forStart(flags: node.flags, configFile: node.config)
        try await NodeLauncher.run(loader, enteringSandbox: Sandbox.enter)
    }
}

/// The options that `up` and `install` share.
struct StartOptions: ParsableArguments {
    @OptionGroup var token: TokenOptions

    @Option(
        help: ArgumentHelp(
            "Read options from this YAML file and its drop-in files. (default: $EDGEVPN_CONFIG, "
                + "if set)",
            valueName: "file"))
    var config: String?
    @Option(.stateDirectory) var stateDirectory: Setting?
    @OptionGroup var settable: SettableOptions
    @OptionGroup var startOnly: StartOnlyOptions
    @Option(.api) var api: Setting?

    /// The options that were passed on the command line.
    var flags: [NodeOption: [String]] {
        var result = passedSettings.merging(settable.flags) { $1 }
            .merging(startOnly.flags) { $1 }
        result[.token] = token.token.map { [$0] }
        result[.tokenFile] = token.tokenFile.map { [$0] }
        return result
    }
}
