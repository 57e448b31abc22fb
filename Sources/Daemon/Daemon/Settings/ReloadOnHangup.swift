import Glibc
import Operations
import Runtime

/// Reloads the configuration on SIGHUP. The controller logs the result.
struct ReloadOnHangup: Service {
    private let controller: SettingsController
    private let node: RunningNode
    private let listener: SignalListener

    /// Catches the signal from now on. Signals that arrive during a reload cause one more.
    init(_ controller: SettingsController, of node: RunningNode) async {
        self.controller = controller
        self.node = node
        listener = await SignalListener([SIGHUP])
    }

    func run() async {
        for await _ in listener.signals {
            await node.retryFailedWork()
            _ = try? await controller.change(nil, by: nil)
        }
    }
}
