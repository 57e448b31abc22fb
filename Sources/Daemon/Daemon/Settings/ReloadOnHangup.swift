import Glibc
import Runtime

/// Reloads the configuration on SIGHUP. The controller logs the result.
struct ReloadOnHangup: Service {
    private let controller: SettingsController
    private let listener: SignalListener

    /// Catches the signal from now on. Signals that arrive during a reload cause one more.
    init(_ controller: SettingsController) async {
        self.controller = controller
        listener = await SignalListener([SIGHUP])
    }

    func run() async {
        for await _ in listener.signals { _ = try? await controller.change(nil, by: nil) }
    }
}
