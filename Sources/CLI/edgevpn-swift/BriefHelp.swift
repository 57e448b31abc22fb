import ArgumentParser

/// A command whose `--help` shows only the common items. `help COMMAND` shows all of them.
protocol BriefHelp: ParsableCommand {
    /// Fits a terminal of 80 by 24 characters, with the next prompt.
    static var briefHelp: String { get }
}

extension BriefHelp {
    /// - Parameter arguments: those after the command's name.
    static func isHelpRequest(_ arguments: ArraySlice<String>) -> Bool {
        let isFlag: (String) -> Bool = { $0 == "--help" || $0 == "-h" }
        return configuration.subcommands.isEmpty
            ? arguments.contains(where: isFlag) : arguments.allSatisfy(isFlag)
    }

    fileprivate static var nodeHelp: String {
        let name = configuration.commandName ?? ""
        return """
            \(configuration.abstract)

            USAGE: edgevpn-swift \(name) <options>

              sudo edgevpn-swift \(name) --token-file token --cluster k3s

            COMMON OPTIONS:
              --token-file <file>     Read the mesh's token from this file.
              --cluster <type>        Run a cluster: k3s (beta), etcd or kubeadm (beta).
              --role <role>           Join the cluster as a server or an agent.
              --hostname <name>       Use this name in the mesh.
              --peer <host:port>      Contact this machine directly. Can be repeated.
              --route <prefix>        Advertise a subnet to the mesh.
              --accept-routes all     Use the subnets that other machines advertise.
              --offer-exit            Forward other machines' Internet traffic (beta).
              --exit-node <name>      Send Internet traffic through that machine (beta).
              --config <file>         Read options from this YAML file.

            Run `edgevpn-swift help \(name)` to list all options.
            """
    }
}

extension EdgeVPNCommand: BriefHelp {
    static var briefHelp: String {
        """
        \(configuration.abstract)

        Create a token once, copy it to every machine, and start the service on each:
          edgevpn-swift token new --nodes 3 > token
          sudo edgevpn-swift install --token-file token --cluster k3s

        COMMON SUBCOMMANDS:
          token     Create or inspect a token.
          install   Join a mesh, and start the node at every boot.
          up        Run the node in the foreground.
          status    Show this node, its peers and its cluster.
          ip        Print a machine's mesh addresses.
          ping      Test the path to a machine.
          doctor    Find problems, and print how to fix them.
          ui        Open the web page (beta).
          set       Change an option.
          cluster   Get a kubeconfig, back up, restore or upgrade the cluster.
          invite    Let a machine join without the token.
          forget    Remove a retired or dead machine.
          revoke    Lock out a stolen machine.

        Run `edgevpn-swift help` to list all subcommands. Each one accepts --help.
        """
    }
}

extension UpCommand: BriefHelp {
    static var briefHelp: String {
        nodeHelp + "\nTo run the node as a service, use `edgevpn-swift install`."
    }
}

extension InstallCommand: BriefHelp {
    static var briefHelp: String { nodeHelp }
}
