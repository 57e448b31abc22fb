import Dispatch
import Glibc
import ServiceLifecycle

/// Reloads the configuration on SIGHUP. The controller logs the result.
struct ReloadOnHangup: Service {
    private let controller: SettingsController
    private let signals: AsyncStream<Void>

    /// Catches the signal from now on. Signals that arrive during a reload cause one more.
    init(_ controller: SettingsController) {
        self.controller = controller
        signals = AsyncStream(bufferingPolicy: .bufferingNewest(1)) { continuation in
            nonisolated(unsafe) let source = DispatchSource.makeSignalSource(signal: SIGHUP)
            source.setEventHandler { continuation.yield() }
            continuation.onTermination = { _ in source.cancel() }
            source.activate()
        }
    }

    func run() async {
        await cancelWhenGracefulShutdown {
            for await _ in signals { _ = try? await controller.reload() }
        }
    }
}
