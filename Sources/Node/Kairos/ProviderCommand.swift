import Configuration
import MeshBase

/// A command line of `kairos provider`, which passes its arguments to the installed provider.
package enum ProviderCommand: Hashable, Sendable {
    /// The equivalent arguments of edgevpn-swift.
    case run([String])
    /// Print a new edgevpn token, alone or in a cloud-config.
    case newToken(isInConfig: Bool)
    case validate(file: String)
    case help

    package static let usage: String = """
        USAGE: kairos provider <command>

        COMMANDS:
          get-kubeconfig          Print the cluster's kubeconfig.
          role list               List the cluster's machines and their roles.
          generate-token, g       Print a new network token.
          create-config, c        Print a cloud-config with a new network token.
          validate <file>         Check the mesh and Kubernetes sections of a cloud-config.
          version                 Show the provider's version.

        For all other tasks, run `edgevpn-swift --help`.
        """

    /// - Throws: what to do instead of a command that has no equivalent. The error repeats no
    ///   argument, which may be a token.
    package init(_ arguments: [String]) throws(ConfigError) {
        let rest = Array(arguments.dropFirst())
        switch arguments.first ?? "help" {
        case "help", "h", "--help", "-h": self = .help
        case _ where rest.contains("--help") || rest.contains("-h"): self = .help
        case "version", "--version", "-v": self = .run(["--version"])
        case "get-kubeconfig": self = .run(["cluster", "kubeconfig"] + Self.translate(flags: rest))
        case "role" where rest.first == "list":
            self = .run(["cluster", "status"] + Self.translate(flags: Array(rest.dropFirst())))
        case "generate-token", "g": self = .newToken(isInConfig: false)
        case "create-config", "c": self = .newToken(isInConfig: true)
        case "validate" where rest.count == 1: self = .validate(file: rest[0])
        case let name:
            guard let fix = Self.replacements[name] else {
                throw ConfigError(
                    path: "kairos provider", message: "unknown command or wrong arguments",
                    fix: "run `kairos provider --help` to list the commands")
            }
            throw ConfigError(
                path: "kairos provider \(name)", message: "edgevpn-swift does this differently",
                fix: fix)
        }
    }

    private static let replacements: [String: String] = [
        "role": "set p2p.role in the cloud-config of a new machine, or run `edgevpn-swift cluster "
            + "move` for a member; `kairos provider role list` shows the roles",
        "rotate-token": "another token would select another mesh; to lock out the holders of this "
            + "one, create an owner key with `edgevpn-swift admin new`, then run `edgevpn-swift token "
            + "close`",
        "register":
            "run `edgevpn-swift pair accept CODE` with the code on the new machine's console",
        "bridge": "on your workstation, run `edgevpn-swift up --cloud-config FILE --role none`",
        "recovery-ssh-server": "run `edgevpn-swift up --cloud-config /oem`, and connect with ssh",
    ]

    /// A node is in one mesh, so `--network-id` selects nothing. Kairos writes `--api` as a URL.
    private static func translate(flags: [String]) -> [String] {
        var words = flags.flatMap { $0.split(separator: "=", maxSplits: 1).map(String.init) }[...]
        var result: [String] = []
        while let word = words.popFirst() {
            if word == "--network-id" {
                _ = words.popFirst()
            } else {
                result.append(String(word.trimmingPrefix("http://")))
            }
        }
        return result
    }
}
