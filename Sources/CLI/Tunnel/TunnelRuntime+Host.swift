import Configuration
import HostNetwork
import LinuxIO

extension TunnelRuntime {
    /// Gives the interface its addresses, routes and DNS servers. The caller stops the result.
    static func configureHost(
        _ configuration: TunnelConfiguration, _ routes: TunnelRoutes, interface: String,
        _ report: (TunnelReport) -> Void
    ) throws(TunnelError) -> HostReconciler {
        let hasDNS = !configuration.nameServers.isEmpty || !configuration.searchDomains.isEmpty
        var intent = HostIntent(interface: interface)
        intent.isRunning = true
        intent.addresses = configuration.addresses
        intent.routes = routes.main
        intent.tunnel = TunnelIntent(
            routes: routes.others, table: routes.number, hasRules: routes.hasRules, hasDNS: hasDNS)
        let host = try TunnelError.wrapping { () throws(SystemCallError) in
            try HostReconciler(intent)
        }
        do throws(TunnelError) {
            let status = try TunnelError.wrapping { () throws(SystemCallError) in
                try host.start(cleansUpAfterCrash: routes.hasRules || hasDNS)
            }
            // As in wg-quick(8), the tunnel works without its firewall rules.
            for failure in status.failures {
                guard failure.concerns(.firewall) else { throw .host(failure) }
                report(.hostWarning(failure))
            }
            if hasDNS { try registerDNS(configuration, interface: interface, report) }
            // A PostUp command may change routes and addresses on purpose.
            if configuration.hooks.postUp.isEmpty {
                try TunnelError.wrapping { () throws(SystemCallError) in try host.watch() }
            }
        } catch {
            host.stop()
            throw error
        }
        return host
    }

    private static func registerDNS(
        _ configuration: TunnelConfiguration, interface: String, _ report: (TunnelReport) -> Void
    ) throws(TunnelError) {
        let servers = configuration.nameServers
        let isRegistered: Bool
        do throws(ChangeFailure) {
            isRegistered = try TunnelDNS.register(
                servers, domains: configuration.searchDomains, interface: interface)
        } catch {
            throw .resolver("\(error)")
        }
        if !isRegistered, !servers.isEmpty { report(.dnsNotRegistered(servers)) }
    }
}
