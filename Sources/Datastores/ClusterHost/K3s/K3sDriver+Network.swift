import ClusterModel
import LinuxIO
import NetAddress

/// The cluster's networks as this machine needs them: for `node-ip`, for a route to Services, and for
/// `NO_PROXY`.
extension K3sDriver {
    /// What a server reported when this machine joined. A grant cannot carry these settings, because
    /// 0.1.0 rejects a grant with an unknown key.
    private var reportedConfigFile: String { directory + "/reported-config" }

    var coreDNS: CoreDNSZone? { k3s.podZone.map(CoreDNSZone.k3s) }

    var clusterConfig: K3sClusterConfig {
        K3sClusterConfig(K3sConfig(readableAmong: [reportedConfigFile, sharedSettings.file]))
    }

    /// Requests the cluster's settings, unless they are known. If no server responds, K3s starts with
    /// the defaults; should it exit on those, the next start tries again.
    func learnClusterConfig(_ record: HostRecord, servers: [IPAddress], secret: String)
        throws(HostFailure)
    {
        guard !fileExists(reportedConfigFile), let (server, shown) = fetchServerCA(servers),
            K3sServerCA(shown).hash(record) == record.cluster.caHash,
            let config = K3sSupervisor(address: server, interrupt: interrupt)
                .clusterConfig(secret: secret, authority: shown)
        else { return }
        try writeFile(reportedConfigFile, Array(config.text.utf8))
    }

    func hostSteps(_ record: HostRecord) -> [HostStep] {
        [
            HostStep(.serviceRoute, addServiceRoutes),
            HostStep(.serviceFlags) { () throws(HostFailure) in
                if !self.hasCheckedFlags { try self.k3s.checkFlags(of: self.unit(record.role)) }
                self.hasCheckedFlags = true
            },
            HostStep(.apiEndpoints) { () throws(HostFailure) in
                try self.removeStaleEndpoints(record)
            },
        ]
    }

    /// Gives a machine without a default route a route to Services. The kernel looks up a route before
    /// kube-proxy's rules translate a Service's address, so any route will do.
    private func addServiceRoutes() throws(HostFailure) {
        do throws(NetlinkError) {
            let netlink = try Netlink()
            guard let mesh = netlink.index(of: k3s.interface) else { return }
            for network in clusterConfig.serviceNetworks
            where netlink.interface(towards: network.address) == nil {
                try netlink.add(serviceRoute(network, mesh))
            }
        } catch {
            throw HostFailure("\(error)")
        }
    }

    func removeServiceRoutes() {
        guard let netlink = try? Netlink(), let mesh = netlink.index(of: k3s.interface) else {
            return
        }
        for network in clusterConfig.serviceNetworks {
            try? netlink.remove(serviceRoute(network, mesh))
        }
    }

    private func serviceRoute(_ network: IPPrefix, _ mesh: UInt32) -> KernelRoute {
        KernelRoute(network, hops: [KernelRoute.Hop(interface: mesh)], origin: .services)
    }

    func environment(_ record: HostRecord) -> [String] {
        let config = clusterConfig
        let interfaces = (try? Netlink().interfaces()) ?? []
        let mesh = interfaces.first { $0.name == k3s.interface }?.addresses.map(\.prefix) ?? []
        var direct = ["localhost", "127.0.0.0/8", "::1", ".svc", "." + config.domain]
        direct += (mesh + config.podNetworks + config.serviceNetworks).map(\.description)
        direct += ([record.address] + record.endpoints).map(\.description)
        // The mesh's DNS zone.
        direct.append(String(record.dnsName.drop { $0 != "." }))
        return k3s.proxy.environment(exempting: direct.filter { !$0.isEmpty })
    }
}
