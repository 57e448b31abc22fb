import Configuration
import Glibc
import LinuxIO
import Synchronization

/// Runs a tunnel's hook commands in order in a shell, as wg-quick(8) does.
///
/// They run on a separate thread, so that `wg` can query the tunnel meanwhile.
final class TunnelHookRunner: Sendable {
    /// Signaled when all commands have finished, or one has failed.
    let bell: Doorbell
    private let problem = Mutex<TunnelError?>(nil)

    init(_ lines: [String], interface: String) throws(TunnelError) {
        bell = try TunnelError.wrapping { () throws(SystemCallError) in try Doorbell() }
        try TunnelError.wrapping { () throws(SystemCallError) in
            try WorkerThread(name: "evpn-commands") { [self] in
                do throws(TunnelError) {
                    try TunnelHookRunner.run(lines, interface: interface)
                } catch {
                    problem.withLock { $0 = error }
                }
                bell.ring()
            }.detach()
        }
    }

    /// Throws if a command failed. Call it after ``bell`` is signaled.
    func check() throws(TunnelError) {
        if let problem = problem.withLock({ $0 }) { throw problem }
    }

    static func run(_ lines: [String], interface: String) throws(TunnelError) {
        guard !lines.isEmpty else { return }
        guard let shell = ChildCommand.find("bash") ?? ChildCommand.find("sh") else {
            throw .noProgram("bash")
        }
        for line in lines {
            let command = line.replacing("%i", with: interface)
            let code = try TunnelError.wrapping { () throws(SystemCallError) in
                try ChildCommand.run([shell, "-c", command], output: STDERR_FILENO)
            }
            guard code == 0 else { throw .commandFailed(command, code) }
        }
    }
}
