import ClusterHost
import ClusterModel
import Configuration
import Cryptography
import Daemon
import FoundationEssentials
import Glibc
import HTTPAPI
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import NetAddress
import ProcessSupport
import Runtime
import Storage

// The helper knows the paths and the interface from its setup, so those arguments are not sent.

extension HelperClient: NodeSandbox, KernelBroker {
    var fileSystem: any FileSystem { HelperFileSystem(self) }
    var isServiceRestarting: Bool { query(.isServiceRestarting) ?? false }

    func stateLocation(chosen: String?) -> StateLocation { setup.location }
    func hardwareFingerprint() -> Bytes32 { query(.hardwareFingerprint) ?? .zero }
    func podNetworks(stateDirectory: String) -> [IPPrefix] { query(.podNetworks) ?? [] }
    func clusterAddress(stateDirectory: String) -> IPAddress? { query(.clusterAddress) }
    func firewallRemedies(interface: String) -> [FirewallCommand]? { query(.firewallRemedies) }
    func multicastBlock(interface: String?) -> MulticastBlock? { query(.multicastBlock) }
    func resolverReport() -> ResolverReport? { query(.resolverReport) }
    func removeAPISocket(at path: String) { _ = try? call(.removeAPISocket) }
    func openTunDevice() throws(SystemCallError) -> Int32 { try descriptor(.openTunDevice) }

    func hardwareSecret(isUUIDPublic: Bool) -> Bytes32? {
        query(.hardwareSecret(isUUIDPublic: isUUIDPublic))
    }

    func outputBlock(interface: String?, port: UInt16) -> OutputBlock? {
        query(.outputBlock(port: port))
    }

    func openFlowFile(interface: String) throws(SystemCallError) -> Int32 {
        try descriptor(.openFlowFile)
    }

    func createBootstrapLog(_ path: String) throws(SystemCallError) -> Int32 {
        try descriptor(.createBootstrapLog)
    }

    func steer(
        _ address: SocketAddress, datagrams: Int32, streams: Int32
    ) throws(SystemCallError) -> Int32 {
        guard address.port == RootHelper.dnsPort else { throw HelperFailure.rejected.systemError }
        return try descriptor(.steerDNS(address.ip), sending: [datagrams, streams])
    }

    func startDeviceGuard(_ interface: String, pinFile: String?) throws(SystemCallError)
        -> PersistentDevice.Release
    {
        try systemCall(.startDeviceGuard)
        return { [self] in _ = try? call(.releaseDeviceGuard) }
    }

    func makeHost(_ intent: HostIntent?, logger: Logger) throws(SystemCallError) -> any HostControl
    {
        try HelperHost(self, intent)
    }

    func bindAPISocket(at path: String) throws -> Int32 {
        let response: HelperChannel.Message
        do throws(HelperFailure) {
            response = try call(.bindAPISocket)
        } catch {
            throw APIListenError(
                message: error.message, fix: error.fix, isTaken: error.code == EADDRINUSE)
        }
        guard let socket = response.descriptors.first else {
            throw APIListenError(message: "too many open files", fix: "raise the limit")
        }
        return socket
    }

    func apiToken(isReadOnly: Bool) throws(CommandFailure) -> String {
        do throws(HelperFailure) {
            guard let token: String = try call(.apiToken(isReadOnly: isReadOnly)).value() else {
                throw .rejected
            }
            return token
        } catch {
            throw .operating(error.message, fix: error.fix)
        }
    }

    func readFiles() throws(CommandFailure) -> SettingsLoader.Inputs {
        do throws(HelperFailure) {
            guard let inputs: SettingsLoader.Inputs = try call(.readConfiguration).value() else {
                throw .rejected
            }
            return inputs
        } catch {
            throw .invalid(error.problems)
        }
    }

    func readAddressRange() throws(CommandFailure) -> IPPrefix? {
        do throws(HelperFailure) {
            return try call(.readAddressRange).value()
        } catch {
            throw .invalid(error.problems)
        }
    }

    func setAsideCopy() throws(NodeServiceError) -> String {
        do throws(HelperFailure) {
            return try call(.setAsideCopy).value() ?? ""
        } catch {
            throw .needsRestart(error.message, fix: error.fix)
        }
    }

    func restrictInstalledToken(ofMesh meshID: [UInt8]) {
        _ = try? call(.restrictInstalledToken(meshID: meshID))
    }

    func datastoreObstacle() -> DatastorePreflightError? {
        do throws(HelperFailure) {
            return try call(.checkDatastore).value()
        } catch {
            return DatastorePreflightError(message: error.message, fix: error.fix)
        }
    }

    func startDatastore(
        key: StaticPrivateKey, report: @escaping @Sendable (HostReport) -> Void
    ) -> DatastoreAccess {
        handlers.withLock { $0.datastore = report }
        _ = try? call(.startDatastore(key: key.secret.exposedCopy()))
        return DatastoreAccess { [self] request throws(HostFailure) in try forward(request) }
    }

    private func forward(_ request: DatastoreRequest) throws(HostFailure) -> Data {
        if case .execute = request {
            post(.datastore(request))
            return Data()
        }
        // The handler retains the node.
        defer { if case .shutDown = request { handlers.withLock { $0.datastore = nil } } }
        do throws(HelperFailure) {
            return try call(.datastore(request)).body
        } catch {
            throw HostFailure(error.message)
        }
    }

    func query<Value: Decodable>(_ request: HelperRequest) -> Value? {
        try? call(request).value(as: Value.self)
    }

    @discardableResult
    func systemCall(
        _ request: HelperRequest, sending descriptors: [Int32] = []
    ) throws(SystemCallError) -> HelperChannel.Message {
        do throws(HelperFailure) {
            return try call(request, descriptors: descriptors)
        } catch {
            throw error.systemError
        }
    }

    private func descriptor(
        _ request: HelperRequest, sending descriptors: [Int32] = []
    ) throws(SystemCallError) -> Int32 {
        guard let result = try systemCall(request, sending: descriptors).descriptors.first else {
            throw SystemCallError("receive a descriptor from the root helper", code: EMFILE)
        }
        return result
    }
}
