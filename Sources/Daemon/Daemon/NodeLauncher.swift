import Configuration
import Glibc
import LinuxIO
import Logging
import MeshNode
import ProcessSupport
import Runtime

/// Runs a node as the process's only job: sets limits, handles signals, notifies the service
/// manager and restarts the process.
package enum NodeLauncher {
    package static func run(
        _ config: DaemonOptions, token: NetworkToken, settings: StartSettings? = nil
    ) async throws {
        var logger = Logger(label: "edgevpn") { _ in LineLogHandler() }
        logger.logLevel = config.logLevel
        ProcessLog.format = config.logFormat
        OpenFileLimit.raise()
        Heap.releaseLargeBlocks()
        // A reload must not terminate a node that is still starting.
        signal(SIGHUP, SIG_IGN)
        let ciphers = try choosePacketCiphers(config.cipherLibrary)
        do {
            let node = try await AssembledNode(
                config, token: token, ciphers: ciphers, settings: settings, logger: logger)
            try await supervise(node)
        } catch let problem as NodeServiceError {
            throw CommandFailure(problem)
        }
    }

    private static func supervise(_ node: AssembledNode) async throws {
        var services: [any Service] = [await SignalListener([SIGTERM, SIGINT])]
        if let settings = node.settings { services.append(await ReloadOnHangup(settings)) }
        let environment = ProcessInput.current.environment
        if let notification = ServiceNotification(socket: environment["NOTIFY_SOCKET"]) {
            services.append(
                NotificationService(
                    notification: notification, node: node,
                    pause: ServiceNotification.watchdogInterval(environment)))
        }
        Task {
            // The first peers have usually connected by then.
            try await Task.sleep(for: .seconds(10))
            StartupMemory.release()
        }
        try await node.run(alongside: services)
        if node.needsRestart { try restartProcess() }
    }
}

/// Sends readiness, watchdog and stopping notifications to the service manager.
private struct NotificationService: Service {
    let notification: ServiceNotification
    let node: AssembledNode
    /// The watchdog interval; `nil` if the watchdog is off.
    let pause: Duration?

    func run() async throws {
        notification.ready()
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
