import ClusterHost
import Configuration
import Cryptography
import Daemon
import Dispatch
import FoundationEssentials
import Glibc
import HostNetwork
import LinuxIO
import NetAddress
import Runtime
import Storage
import Synchronization

extension RootHelper {
    private typealias Response = HelperChannel.Message

    private var own: OwnPrivileges { OwnPrivileges() }
    private var done: Response { Response(call: 0, body: Data()) }

    private func value(_ value: some Encodable) -> Response { Response(call: 0, value) }

    private func descriptor(_ descriptor: Int32) -> Response {
        Response(call: 0, body: Data(), descriptors: [descriptor])
    }

    /// Returns `value`, or rejects a request for something that this node does not have.
    private func require<Value>(_ value: Value?) throws(HelperFailure) -> Value {
        guard let value else { throw rejection("a request that does not apply to this node") }
        return value
    }

    func perform(_ request: HelperRequest, descriptors: [Int32]) throws -> HelperChannel.Message {
        switch request {
        case .host(let request): return try perform(request)
        case .datastore(let request): return try perform(request)
        case .checkDatastore: return value(launch.obstacle(setup.loader, setup.inputs))
        case .startDatastore(let key): try startDatastore(key: key)
        case .setAsideCopy:
            return value(
                try wait { [self] in
                    try await IdentityRenewal.setAside(at: setup.location, runner: launch.runner)
                })
        case .restrictInstalledToken(let meshID):
            InstalledToken.restrict(ofMesh: meshID, logger: logger)
        case .readConfiguration: return value(try setup.loader.readFiles(after: setup.inputs))
        case .readAddressRange: return value(try readAddressRange())
        case .apiToken(let isReadOnly):
            guard case .tcp? = options.api else { throw rejection("a request for the API token") }
            return value(
                try APIToken.forNode(stateDirectory: setup.statePath, isReadOnly: isReadOnly))
        case .bindAPISocket:
            let (path, permissions) = (try apiSocket(), APIListeners.usablePermissions(options))
            let socket = try wait { [logger] in
                try await APIListeners.bindSocket(at: path, permissions, logger)
            }
            session.withLock { $0.hasAPISocket = true }
            return descriptor(socket)
        case .removeAPISocket:
            if session.withLock({ exchange(&$0.hasAPISocket, with: false) }) {
                unlink(try apiSocket())
            }
        case .createBootstrapLog:
            return descriptor(try own.createBootstrapLog(require(options.bootstrapLog)))
        case .openTunDevice:
            _ = try require(options.interfaceName)
            return descriptor(try TunDevice.openControlDevice())
        case .openFlowFile:
            return descriptor(try own.openFlowFile(interface: require(options.interfaceName)))
        case .steerDNS(let address):
            guard descriptors.count == 2 else { throw rejection("a request without its sockets") }
            _ = try require(options.interfaceName)
            return descriptor(
                try SocketSteering.attach(
                    SocketAddress(ip: address, port: Self.dnsPort), datagrams: descriptors[0],
                    streams: descriptors[1]))
        case .startDeviceGuard:
            let release = try own.startDeviceGuard(
                require(options.interfaceName),
                pinFile: options.devicePinFile(stateDirectory: setup.statePath))
            session.withLock { $0.releaseDevice = release }
        case .releaseDeviceGuard: session.withLock { $0.releaseDevice.take() }?()
        case .hardwareFingerprint: return value(own.hardwareFingerprint())
        case .hardwareSecret(let isUUIDPublic):
            return value(own.hardwareSecret(isUUIDPublic: isUUIDPublic))
        case .podNetworks: return value(own.podNetworks(stateDirectory: setup.statePath))
        case .clusterAddress: return value(own.clusterAddress(stateDirectory: setup.statePath))
        case .firewallRemedies:
            return value(own.firewallRemedies(interface: try require(options.interfaceName)))
        case .multicastBlock: return value(own.multicastBlock(interface: options.interfaceName))
        case .outputBlock(let port):
            return value(own.outputBlock(interface: options.interfaceName, port: port))
        case .resolverReport: return value(own.resolverReport())
        case .isServiceRestarting: return value(own.isServiceRestarting)
        }
        return done
    }

    func perform(_ request: FileRequest) throws -> HelperChannel.Message {
        guard policy.allows(request) else { throw rejection("access to a file") }
        let files = own.fileSystem
        switch request {
        case .status(let path):
            return Response(call: 0, body: Data(try files.status(of: path)?.encoded ?? []))
        case .makeDirectory(let path, let mode): try files.makeDirectory(path, mode: mode)
        case .restrict(let path, let mode): try files.restrict(path, to: mode)
        case .names(let path): return value(try files.names(in: path))
        case .open(let path, let access):
            let file = try files.open(path, access).rawValue
            if path == "\(setup.statePath)/\(CrashRecord.fileName)" { CrashRecord.share(file) }
            return descriptor(file)
        case .rename(let source, let target): try files.rename(source, to: target)
        case .remove(let path): try files.remove(path)
        case .synchronizeDirectory(let path): try files.synchronizeDirectory(path)
        case .isDurable(let path): return value(try files.isDurable(at: path))
        }
        return done
    }

    private func perform(_ request: HostRequest) throws -> Response {
        guard request.isValid(interface: options.interfaceName) else {
            throw rejection("a change to the host's network")
        }
        if case .create(let intent) = request {
            let host = try own.makeHost(intent, logger: logger)
            session.withLock { $0.host = host }
            return done
        }
        let host = try require(session.withLock { $0.host })
        // The lock keeps an older status from overtaking a newer one.
        let sendStatus: @Sendable () -> Void = { [self] in
            session.withLock { _ in send(.hostStatus(host.status)) }
        }
        switch request {
        case .create: break
        case .start(let cleansUp):
            _ = try host.start(cleansUpAfterCrash: cleansUp)
            sendStatus()
        case .setCleansUpAfterCrash(let isEnabled): try host.setCleansUpAfterCrash(isEnabled)
        case .setResolver(let settings):
            host.setResolver(settings, logger: logger)
            return value(host.hasResolver)
        case .converge:
            host.converge()
            sendStatus()
        case .watch: try host.watch(onChange: sendStatus)
        case .update(let intent):
            host.update { current in
                let retired = current.retiredAddresses
                current = intent
                current.retiredAddresses = retired
            }
        case .setDNSServers(let servers, let suffixes):
            host.setDNSServers(servers, suffixes: suffixes)
        case .stop(let isRestart): host.stop(isRestart: isRestart)
        }
        return done
    }

    private func perform(_ request: DatastoreRequest) throws -> Response {
        let server = try require(session.withLock { $0.datastore })
        defer { if case .shutDown = request { session.withLock { $0.datastore = nil } } }
        return Response(call: 0, body: try server.respond(to: request))
    }

    private func startDatastore(key: [UInt8]) throws(HelperFailure) {
        let isStarted = session.withLock { session in
            guard options.clusterKind != .none, key.count == SecretBytes.count,
                session.datastore == nil
            else { return false }
            session.datastore = launch.start(
                in: setup.statePath, key: StaticPrivateKey(SecretBytes(copying: key)),
                logger: logger
            ) { [self] in send(.datastore($0)) }
            session.datastore?.inputPolicy = InputFilePolicy(
                user: setup.user, group: setup.group,
                sharedFiles: policy.writablePaths + setup.outputFiles
                    + [options.bootstrapLog].compactMap { $0 })
            return true
        }
        guard isStarted else { throw rejection("a request to start the datastore") }
    }

    /// The values of `set` are not read: they cannot select a token.
    private func readAddressRange() throws -> IPPrefix? {
        let settings = try setup.loader.readFiles(after: setup.inputs).sources.settings
        var options = options
        options.token = settings[.token]?.values.last.map(RedactedText.init)
        options.tokenFile = settings[.tokenFile]?.values.last
        return try setup.loader.addressRange(of: options)
    }

    /// The path of the node's unix socket. A node that listens on TCP also has the default one.
    private func apiSocket() throws(HelperFailure) -> String {
        for case .unix(let path) in [try require(options.api), DaemonOptions.defaultAPI] {
            return path
        }
        throw .rejected
    }

    /// Runs `body` and blocks the request's thread until it returns.
    private func wait<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> Value {
        let outcome = PendingResult<Value>()
        Task {
            do {
                let value = try await body()
                outcome.result.withLock { $0 = .success(value) }
            } catch {
                outcome.result.withLock { $0 = .failure(error) }
            }
            outcome.arrival.signal()
        }
        outcome.arrival.wait()
        return try outcome.result.withLock { $0 }.get()
    }
}

private final class PendingResult<Value: Sendable>: Sendable {
    let result: Mutex<Result<Value, any Error>> = Mutex(.failure(HelperFailure.rejected))
    let arrival = DispatchSemaphore(value: 0)
}
