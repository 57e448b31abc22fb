import ClusterHost
import ClusterModel
import Configuration
import Glibc
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Runtime

/// Everything besides a ``FileRequest`` that the network process can request of root. The helper treats
/// each request as hostile.
package enum HelperRequest: Codable, Sendable {
    case host(HostRequest)
    case datastore(DatastoreRequest)
    case checkDatastore
    /// The key decrypts join grants.
    case startDatastore(key: [UInt8])
    case setAsideCopy
    case restrictInstalledToken(meshID: [UInt8])

    case readConfiguration
    case readAddressRange
    case apiToken(isReadOnly: Bool)
    case bindAPISocket
    case removeAPISocket
    case createBootstrapLog

    case openTunDevice
    case openFlowFile
    /// Carries a UDP and a TCP socket, which then get port 53 of the address.
    case steerDNS(IPAddress)
    case startDeviceGuard
    case releaseDeviceGuard

    case hardwareFingerprint
    case hardwareSecret(isUUIDPublic: Bool)
    case podNetworks
    case clusterAddress
    case firewallRemedies
    case multicastBlock
    case outputBlock(port: UInt16)
    case resolverReport
    case isServiceRestarting

    /// Whether the helper finishes the request before it reads the next one. These requests must
    /// take effect in order.
    var isOrdered: Bool {
        switch self {
        case .datastore(.execute), .host(.update), .host(.setDNSServers): true
        default: false
        }
    }
}

/// The calls of ``HostControl``. An intent has addresses and flags, never rules or commands.
package enum HostRequest: Codable, Sendable {
    case create(HostIntent?)
    case start(cleansUpAfterCrash: Bool)
    case setCleansUpAfterCrash(Bool)
    case setResolver(ResolverSettings?)
    case converge
    case watch
    case update(HostIntent)
    case setDNSServers([IPAddress], suffixes: [String])
    case stop(isRestart: Bool)

    /// Whether the request concerns only the node's own interface, and its names are safe in
    /// resolv.conf.
    package func isValid(interface: String?) -> Bool {
        switch self {
        case .create(let intent): intent?.interface == interface && intent?.isWellFormed != false
        case .update(let intent): intent.interface == interface && intent.isWellFormed
        case .setResolver(let settings?):
            settings.interface == interface
                && ([settings.zone] + settings.reverseZones).allSatisfy(isSafeName)
        case .setDNSServers(_, let suffixes): suffixes.allSatisfy(isSafeName)
        case .setResolver(nil), .start, .setCleansUpAfterCrash, .converge, .watch, .stop: true
        }
    }
}

extension HostIntent {
    /// Checks what initializers guarantee, which decoding bypasses.
    fileprivate var isWellFormed: Bool {
        (addresses + retiredAddresses).allSatisfy {
            InterfaceAddress($0.ip, prefixLength: $0.prefixLength) != nil
        }
    }
}

/// What the helper sends without a request.
enum HelperEvent: Codable, Sendable {
    case log(Logger.Level, String)
    case hostStatus(HostStatus)
    case datastore(HostReport)
}

/// Why a request failed.
struct HelperFailure: Error, Codable, Sendable {
    var problems: [ConfigError]
    /// An `errno` value.
    var code: Int32 = EIO

    static let rejected = HelperFailure("the root helper rejected the request", code: EPERM)
    static let unreachable = HelperFailure("the root helper has exited", code: EPIPE)

    init(_ problems: [ConfigError]) {
        self.problems = problems
    }

    init(_ message: String, fix: String = "restart the node", code: Int32 = EIO) {
        problems = [ConfigError(path: "", message: message, fix: fix)]
        self.code = code
    }

    var message: String { problems.first?.message ?? "" }
    var fix: String { problems.first?.fix ?? "" }
    var systemError: SystemCallError { SystemCallError(message, code: code) }
}
