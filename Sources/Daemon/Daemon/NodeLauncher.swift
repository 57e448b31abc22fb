import ClusterHost
import Configuration
import Glibc
import LinuxIO
import Logging
import ProcessSupport
import Runtime

/// Runs a node as the process's only job: sets limits, handles signals, notifies the service
/// manager and restarts the process.
package enum NodeLauncher {
    /// How long a missing state directory delays the boot. Network mounts and logins wait for the
    /// service, and that directory may be on such a mount.
    private static let diskPatience: Duration = .seconds(10)

    /// - Throws: ``CommandFailure``.
    package static func run(_ loader: SettingsLoader, enteringSandbox enter: SandboxEntry)
        async throws
    {
        let isService = loader.usesInstalledFiles && ServiceCommands.current != .manual
        let record = isService ? StartRecord() : nil
        let notification = ServiceNotification(
            socket: ProcessInput.current.environment["NOTIFY_SOCKET"])
        do {
            let start = try await loader.prepareStart(recordingIn: record) { waited in
                guard waited >= diskPatience else { return }
                notification?.ready()
                notification?.alive()
            }
            try await run(start, record, notification, enter)
            // A second `up` may have failed meanwhile.
            record?.clear()
        } catch {
            record?.note(error)
            throw (error as? NodeServiceError).map(CommandFailure.init) ?? error
        }
    }

    private static func run(
        _ start: StartSettings, _ record: StartRecord?, _ notification: ServiceNotification?,
        _ enter: SandboxEntry
    ) async throws {
        let config = start.config
        var logger = Logger(label: "edgevpn") { _ in LineLogHandler(write: ProcessLog.log) }
        logger.logLevel = config.logLevel
        ProcessLog.format = config.logFormat
        CrashLog.setSubject("the node")
        OpenFileLimit.raise()
        Heap.releaseLargeBlocks()
        // A reload must not terminate a node that is still starting.
        signal(SIGHUP, SIG_IGN)
        let ciphers = try choosePacketCiphers(config.cipherLibrary, allowsAES: config.allowsAES)
        VMGenerationWatch.reserveKernelLog()
        let (sandbox, model) = try enter(start, logger)
        defer { sandbox?.stopHelper() }
        // The sandbox leaves this to the root helper.
        if sandbox == nil { LogRotation.rotateOwnLog(repeats: true) }
        var start = start
        if let sandbox { start.loader.reader = sandbox }
        var stop: SignalListener?
        while true {
            weak var previous: NodeRuntime?
            do {
                let node = try await AssembledNode(
                    start.config, token: start.token, ciphers: ciphers, settings: start,
                    sandbox: sandbox, sandboxModel: model, logger: logger)
                record?.clear()
                try await supervise(node, sandbox, notification, &stop)
                guard node.needsRestart else { return }
                guard sandbox != nil, let settings = node.settings else { try restartProcess() }
                // The sandbox cannot execute a program or regain root, so it assembles a new node.
                start = await settings.currentSettings()
                previous = node.service.runtime
            }
            // The previous node holds the interface, the port and the lock until its last task ends.
            for _ in 0..<100 {
                try await Task.sleep(for: .milliseconds(100))
                if previous == nil { break }
            }
        }
    }

    /// - Parameter stop: the listener of the previous node, which is replaced.
    private static func supervise(
        _ node: AssembledNode, _ sandbox: (any NodeSandbox)?, _ notification: ServiceNotification?,
        _ stop: inout SignalListener?
    ) async throws {
        let listener = await SignalListener([SIGTERM, SIGINT], after: stop)
        stop = listener
        var services: [any Service] = [listener]
        if let sandbox { services.append(sandbox) }
        if let settings = node.settings {
            services.append(await ReloadOnHangup(settings, of: node.running))
            let lasting = LastingSettingsService(settings: settings, runtime: node.service.runtime)
            // A start that fails must leave the protection of the boot in place.
            await lasting.publish(policy: node.service.initialPolicy)
            services.append(lasting)
        }
        let environment = ProcessInput.current.environment
        if let notification {
            services.append(
                NotificationService(
                    notification: notification, node: node,
                    pause: ServiceNotification.watchdogInterval(environment)))
        }
        try await node.run(alongside: services)
    }
}

/// Sends readiness, watchdog and stopping notifications to the service manager.
private struct NotificationService: Service {
    let notification: ServiceNotification
    let node: AssembledNode
    /// The watchdog interval; `nil` if the watchdog is off.
    let pause: Duration?

    func run() async throws {
        if (try? await node.readiness.wait()) != nil { notification.ready() }
        while (try? await Task.sleep(for: pause ?? .seconds(86_400))) != nil {
            guard pause != nil else { continue }
            // Blocks if the control thread is hung, which trips the watchdog.
            _ = await node.service.runtime.status()
            notification.alive()
        }
        // The service manager would kill a process that announces its stop and then restarts.
        if !node.needsRestart { notification.stopping() }
    }
}
