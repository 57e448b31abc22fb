import Administration
import ArgumentParser
import Daemon
import Glibc
import HTTPAPI
import Installer
import NodeClient
import ProcessSupport

struct InstallCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "install",
        abstract: "Join a mesh, and start the node now and at every boot.",
        discussion: """
            Saves the token and the options of `up` in /etc/edgevpn, starts the service, and \
            waits for the first contact with another machine. Without the edgevpn-swift package, \
            it also copies the binary to /usr/local/bin and creates a systemd or OpenRC service, \
            which `uninstall` removes.

            Running `install` again keeps the token and the options, adds new options, and \
            restarts a running service only if a file has changed. If the last start failed, it \
            tries again, and fails if the node still does not start. To change an option, use `set`.

            Example:

              edgevpn-swift install --token-file token --cluster k3s
            """)

    @OptionGroup var root: RootOptions
    @Flag(help: .hidden) var asPackage = false
    @Option(
        help: ArgumentHelp(
            "Copy this K3s binary to /usr/local/bin/k3s.", valueName: "file"))
    var k3s: String?
    @Option(
        help: ArgumentHelp(
            "Install this archive of container images from a K3s release (k3s-airgap-images-*). "
                + "Can be repeated.", valueName: "file"))
    var k3sImages: [String] = []
    @Option(
        help: ArgumentHelp(
            "Wait up to this long for the first contact. The node keeps searching afterward. "
                + "(default: 10, or 1 on the machine that created the token)",
            valueName: "seconds"))
    var wait: UInt16?
    @OptionGroup var node: StartOptions

    func run() async throws {
        let installation = Installation(
            root: try root.directory(), layout: asPackage ? .package : .local,
            documents: EdgeVPNCommand.documents)
        let isJoining = try installation.install(
            flags: node.flags, configFile: node.config,
            k3s: K3sFiles(k3s: k3s, k3sImages: k3sImages))
        guard isJoining, wait != 0 else { return }
        // The machine with the admin key is usually the first, and has no peer to wait for.
        let keys = installation.meshID.map(AdminKeyStore.current.keys) ?? []
        let wait = wait ?? (keys.isEmpty ? 10 : 1)
        fflush(nil)
        let address = installation.apiAddress
        let client = APIClient(
            address, timeout: .seconds(2), bearer: try? APIToken.forClient(of: address))
        for line in try await FirstContact.wait(for: client, within: .seconds(wait)) {
            writeLine(line)
        }
    }
}

struct UninstallCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "uninstall",
        abstract: "Stop the service and remove the files that `install` created.",
        discussion: """
            Also removes the routes and firewall rules that a crashed node left behind, including \
            the kill switch. Stops and disables the datastore's service, such as K3s. Keeps the \
            state directory, which holds the node's identity and the datastore's data. To \
            remove this machine from the cluster, run `cluster leave` first.
            """)

    @OptionGroup var root: RootOptions
    @Flag(help: .hidden) var asPackage = false

    func run() throws {
        let directory = try root.directory()
        let installation = Installation(root: directory, layout: asPackage ? .package : .local)
        try installation.uninstall()
    }
}

/// `--root`, for installing into an image or another offline system.
struct RootOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Operate on the system in this directory, such as an image, instead of the running "
                + "system. Starts no service.",
            valueName: "dir"))
    var root: String?

    func directory() throws(CommandFailure) -> String { try Installation.root(from: root) }
}

extension EdgeVPNCommand {
    /// The shell completions and the man page.
    fileprivate static var documents: [Installation.Document] {
        let manual = ManualPage.text(
            abstract: configuration.abstract, help: helpMessage(columns: 78),
            commands: helpTexts(below: self, name: "edgevpn-swift"))
        return [
            ("bash-completion/completions/edgevpn-swift", completionScript(for: .bash) + "\n"),
            ("zsh/site-functions/_edgevpn-swift", completionScript(for: .zsh) + "\n"),
            ("fish/vendor_completions.d/edgevpn-swift.fish", completionScript(for: .fish) + "\n"),
            ("man/man1/edgevpn-swift.1", manual),
        ]
    }

    private static func helpTexts(below parent: any ParsableCommand.Type, name: String)
        -> [ManualPage.Entry]
    {
        parent.configuration.subcommands.filter { $0.configuration.shouldDisplay }.flatMap {
            let name = "\(name) \($0.configuration.commandName ?? "")"
            return [(name, helpMessage(for: $0, columns: 78))] + helpTexts(below: $0, name: name)
        }
    }
}
