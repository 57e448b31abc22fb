import ArgumentParser
import Enrollment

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

    @Option(help: "Set the mesh name, which is the first label of its DNS zone.")
    var name = NewToken().name

    @Option(
        help: ArgumentHelp(
            "Elect the founder among this many machines, instead of using this machine.",
            valueName: "count"))
    var nodes: String?

    @Flag(
        help: "Do not make this machine the founder. Without --nodes, the mesh has no cluster.")
    var noBootstrap = false

    @Option(
        help: ArgumentHelp(
            "Store the founder's identity in this state directory. Pass the same one to `up`.",
            valueName: "dir"))
    var stateDir: String?

    @Option(
        help: ArgumentHelp(
            "Set the number of datastore servers, which must be odd. (default: 3, or 1 "
                + "with --nodes 1 or 2)"))
    var servers: String?

    @Option(
        help: ArgumentHelp(
            "Tolerate this many voters losing their disk, in total, before the cluster is "
                + "bootstrapped. (default: 1, or 0 with --nodes 1)", valueName: "count"))
    var diskLosses: String?

    @Option(
        help: ArgumentHelp(
            "Replace an unresponsive founder manually, or automatically after this many minutes.",
            valueName: "manual|minutes"))
    var takeover = NewToken().takeover

    @Option(
        help: ArgumentHelp(
            "Select which nodes can bootstrap the cluster: count, voters, designated:ID, "
                + "single or external.",
            valueName: "mode"))
    var genesis: String?

    @Option(
        help: ArgumentHelp(
            "Set the mesh's IPv4 address range. (default: a rarely used range in 10.0.0.0/8)",
            valueName: "prefix"))
    var cidr: String?

    @Option(help: ArgumentHelp("Set the mesh's MTU, from 1280 to 9000.", valueName: "bytes"))
    var mtu = NewToken().mtu

    @Option(
        help: """
            Select the DHT for discovering nodes on other networks: off, private or public (the \
            BitTorrent DHT; beta).
            """)
    var dht = NewToken().dht

    @Option(
        help: ArgumentHelp(
            "Add the address of a known member to the token. Can be repeated.",
            valueName: "host:port"))
    var peer: [String] = []

    @Option(
        help: ArgumentHelp(
            "Save the admin key to this new file. (default: a file in ~/.config/edgevpn)",
            valueName: "file"))
    var adminKey: String?

    @Flag(help: "Discard the admin key instead of saving it.")
    var noSaveKey = false

    @Option(
        help: ArgumentHelp(
            "Derive the mesh from the edgevpn or Kairos token in this file. The same token "
                + "always gives the same mesh.",
            valueName: "file"))
    var edgevpnToken: String?

    func run() throws {
        var new = NewToken()
        new.name = name
        new.nodes = nodes
        new.noBootstrap = noBootstrap
        new.stateDir = stateDir
        new.servers = servers
        new.diskLosses = diskLosses
        new.takeover = takeover.lowercased()
        new.genesis = genesis?.lowercased()
        new.cidr = cidr
        new.mtu = mtu
        new.dht = dht.lowercased()
        new.peer = peer
        new.adminKey = adminKey
        new.savesKey = !noSaveKey
        new.edgevpnToken = edgevpnToken
        print(try new.create().text)
    }
}
