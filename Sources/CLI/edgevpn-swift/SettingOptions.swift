import ArgumentParser
import ClusterHost
import Configuration

// The flags of `up`, in the order of the help. Each option is described where it is defined.
// The groups are classes, because the code that copies such large structs takes 0.7 MB.

/// The options that `set` can store.
final class SettableOptions: ParsableArguments {
    @Option(.address) var address: Setting?
    @Option(.hostname) var hostname: Setting?
    @Option(.site) var site: Setting?
    @Option(.keepBackups) var keepBackups: Setting?
    @Option(.renewCertificates) var renewCertificates: Setting?
    @Option(.listen) var listen: Setting?
    @Option(.peer) var peer: [Setting] = []
    @Option(.advertiseEndpoint) var advertiseEndpoint: [Setting] = []
    @Option(.transport) var transport: Setting?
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
    @Option(.relay) var relay: Setting?
    @Option(.relayTLS) var relayTLS: Setting?
    @Option(.portMapping) var portMapping: Setting?
    @Option(.birthdayPunching) var birthdayPunching: Setting?
    @Flag(.metered) var metered: Bool?
    @Flag(.openFirewall) var openFirewall: Bool?
    @Option(.trustedNetwork) var trustedNetwork: [Setting] = []
    @Option(.clusterPorts) var clusterPorts: Setting?
    @Option(.route) var route: [Setting] = []
    @Option(.acceptRoutes, parsing: .upToNextOption) var acceptRoutes: [Setting] = []
    @Option(.routeMasquerade) var routeMasquerade: Setting?
    @Option(.routeDNS) var routeDNS: [Setting] = []
    @Flag(.clusterNetwork) var clusterNetwork: Bool?
    @Option(.loadBalancer) var loadBalancer: Setting?
    @Flag(.offerExit) var offerExit: Bool?
    @Option(.exitNode) var exitNode: Setting?
    @Option(.exitFallback) var exitFallback: Setting?
    @Option(.proxy) var proxy: Setting?
    @Option(.forward) var forward: [Setting] = []
    @Option(.serve) var serve: [Setting] = []
    @Option(.shards) var shards: Setting?
    @Option(.aes) var aes: Setting?
    @Option(.packetCipher) var packetCipher: Setting?
    @Option(.logLevel) var logLevel: Setting?
    @Option(.logFormat) var logFormat: Setting?

    var flags: [NodeOption: [String]] {
        var result = passedSettings
        for (option, isOn) in [
            (.dhtAnnounce, dhtAnnounce), (.dhtPlain, dhtPlain), (.mdns, mdns),
            (.dnsQueryLog, dnsQueryLog), (.openFirewall, openFirewall),
            (.offerExit, offerExit), (.metered, metered), (.clusterNetwork, clusterNetwork),
        ] as [(NodeOption, Bool?)] {
            if let isOn { result[option] = ["\(isOn)"] }
        }
        return result
    }
}

/// The options that `set` rejects.
final class StartOnlyOptions: ParsableArguments {
    @Option(.owner) var owner: Setting?
    @Option(.interface) var interface: Setting?
    @Flag(.ephemeral) var ephemeral: Bool?
    @Flag(.visitor) var visitor: Bool?
    @Option(.proxyLogin) var proxyLogin: Setting?
    @Option(.cluster, choices: Datastore.choices) var cluster: Setting?
    @Option(.role) var role: Setting?
    @Option(.initSystem) var initSystem: Setting?
    @Option(.k3sBinary) var k3sBinary: Setting?
    @Option(.k3sDataDirectory) var k3sDataDirectory: Setting?
    @Option(.k3sConfigDirectory) var k3sConfigDirectory: Setting?
    @Option(.bootstrapLog) var bootstrapLog: Setting?
    @Option(.cloudConfig, parsing: .upToNextOption) var cloudConfig: [Setting] = []
    @Option(.apiSocketGroup) var apiSocketGroup: Setting?
    @Option(.apiSocketMode) var apiSocketMode: Setting?
    @Option(.remoteAccess) var remoteAccess: Setting?
    @Option(.sandbox) var sandbox: Setting?

    var flags: [NodeOption: [String]] {
        var result = passedSettings
        result[.ephemeral] = ephemeral.map { ["\($0)"] }
        result[.visitor] = visitor.map { ["\($0)"] }
        return result
    }
}

extension ParsableArguments {
    /// The values of the `Setting` properties that were passed on the command line.
    var passedSettings: [NodeOption: [String]] {
        var result: [NodeOption: [String]] = [:]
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
