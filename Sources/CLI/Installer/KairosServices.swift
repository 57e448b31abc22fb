import Daemon
import LinuxIO
import ProcessSupport

/// Starts the image's services without waiting for them, because other services of the same boot
/// may have to start first.
enum KairosServices {
    /// Starts a service, or restarts it if its configuration changed.
    static func start(_ name: String, isChanged: Bool) throws(CommandFailure) {
        let words: [String]
        switch ServiceManager.present {
        case .systemd:
            words = ["systemctl", "--no-block", isChanged ? "restart" : "start", name]
        case .openRC:
            words =
                ["rc-service"] + (isChanged ? [name, "restart"] : ["--ifstopped", name, "start"])
        case nil:
            throw .operating(
                "neither systemd nor OpenRC is running", fix: "run `edgevpn-swift up` manually")
        }
        let program = ChildCommand.find(words[0]) ?? words[0]
        guard (try? ChildCommand.run([program] + words.dropFirst())) == 0 else {
            throw .operating(
                "`\(words.joined(separator: " "))` failed",
                fix: "check that the image includes the \(name) service")
        }
    }
}
