import MeshNode
import NetAddress

/// Networks behind members, as the kernel sees them.
extension NodeRuntime {
    /// This machine's own pod networks.
    var podNetworks: [IPPrefix] { LocalPods.ownNetworks(stateDirectory: store.directory.path) }

    /// Has the kernel send what is for these networks into the mesh. By then the packet threads know
    /// whom to give it.
    func setNetworks() {
        for problem in interface?.setNetworks(node.carriedNetworks) ?? [] {
            logger.error("\(problem)")
        }
    }

    /// Has the kernel send what no more specific route covers where the node wants it, and names asked for
    /// there.
    func setInternetPath() {
        guard let exit else { return }
        let path = node.internetPath
        exit.set(ExitRouting.Order(path: path, ipv4: node.ipv4, ipv6: node.ipv6))
        switch path {
        case .direct: nameServer?.setExit(nil)
        case .nowhere: nameServer?.setExit([])
        case .mesh(_, let addresses):
            nameServer?.setExit(addresses.map { SocketAddress(ip: $0, port: 53) })
        }
    }

    /// Tells the node in which families this machine has default routes of its own, and mends that to the exit
    /// node.
    func checkInternet(_ found: NetworkView, _ former: NetworkView?) {
        if former?.defaultRoutes != found.defaultRoutes {
            step(.internet(InternetFamilies(found.defaultRoutes)))
        }
        exit?.check(routes: found.exitRoutes)
    }

    /// What is wrong with the routes to the exit node; `nil` when nothing is.
    package nonisolated var exitProblem: String? { exit?.problem }
}
