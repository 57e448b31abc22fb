import MeshBase
import MeshNode

/// The options that a running node follows, each with a function that copies its value.
private let liveOptions: [NodeOption: @Sendable (inout DaemonOptions, DaemonOptions) -> Void] = [
    // A datastore's certificates contain the hostname.
    .hostname: { if !$0.settings.runsDatastore { $0.hostname = $1.hostname } },
    .route: { ($0.offeredNetworks, $0.mappedNetworks) = ($1.offeredNetworks, $1.mappedNetworks) },
    .peer: { $0.peers = $1.peers },
    .advertiseEndpoint: { $0.advertisedEndpoints = $1.advertisedEndpoints },
    .transport: { $0.transport = $1.transport },
    .dhtBootstrap: { $0.dhtBootstrap = $1.dhtBootstrap },
    .mdns: { $0.usesLocalDiscovery = $1.usesLocalDiscovery },
    .acceptRoutes: { $0.acceptedNetworks = $1.acceptedNetworks },
    .routeMasquerade: { $0.masqueradesRoutes = $1.masqueradesRoutes },
    .routeDNS: { $0.networkResolvers = $1.networkResolvers },
    .offerExit: { $0.offersExit = $1.offersExit },
    .exitNode: { $0.exitNode = $1.exitNode },
    .exitFallback: { $0.exitFallback = $1.exitFallback },
    .clusterNetwork: { $0.routesClusterNetwork = $1.routesClusterNetwork },
    .loadBalancer: { $0.loadBalancer = $1.loadBalancer },
    .dns: { $0.dns = $1.dns },
    .dnsUpstream: { $0.dnsUpstreams = $1.dnsUpstreams },
    .dnsRoute: { $0.dnsRoutes = $1.dnsRoutes },
    .dnsClient: { $0.dnsClients = $1.dnsClients },
    .dnsQueryLog: { $0.logsDNSQueries = $1.logsDNSQueries },
    .dnsIntegration: { $0.dnsIntegration = $1.dnsIntegration },
    .relay: { $0.relay = $1.relay },
    .birthdayPunching: { $0.portGuessing = $1.portGuessing },
    .metered: { $0.isMetered = $1.isMetered },
    .site: { $0.site = $1.site },
    .keepBackups: { $0.keptBackups = $1.keptBackups },
    .logLevel: { $0.logLevel = $1.logLevel },
    .trustedNetwork: { $0.trustedNetworks = $1.trustedNetworks },
    .clusterPorts: { $0.clusterPorts = $1.clusterPorts },
]

extension NodeOption {
    /// Whether a running node follows a change of this option.
    package var isLive: Bool { liveOptions[self] != nil }

    /// Returns the errors in values that a policy would set.
    package func problems(inPolicyValues values: [String]) -> [ConfigError] {
        do throws(ConfigErrors) {
            let stored = try StoredOptions().applying(OptionChange(set: [rawValue: values]))
            var options = DaemonOptions(hostname: "node")
            return apply(
                Setting(
                    option: self, values: (stored.values[rawValue] ?? []).map(normalized), path: ""),
                &options, [])
        } catch {
            return error.problems
        }
    }
}

extension DaemonOptions {
    /// The defaults, with the valid ones of `values` for one option.
    package init(_ option: NodeOption, _ values: [String]) {
        self.init(hostname: "node")
        _ = option.apply(
            Setting(option: option, values: values.map(option.normalized), path: ""), &self, [])
    }

    /// Returns `requested`, except for the options that need a restart.
    package func updated(to requested: DaemonOptions) -> DaemonOptions {
        liveOptions.values.reduce(into: self) { options, copy in copy(&options, requested) }
    }
}
