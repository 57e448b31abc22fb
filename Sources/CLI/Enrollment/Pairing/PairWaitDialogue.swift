import Cryptography
import Daemon
import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import Pairing
import ProcessSupport
import Runtime

/// The new machine's side of pairing: shows codes and stores what a member sends.
package struct PairWaitDialogue {
    private let files: PairedFiles
    /// In minutes.
    private let validFor: Int
    /// Whether to show one code after another on the console.
    private let atBoot: Bool

    package init(files: PairedFiles, validFor: Int, atBoot: Bool) {
        self.files = files
        self.validFor = validFor
        self.atBoot = atBoot
    }

    package func run() throws {
        try files.check()
        let network: PairingNetwork
        do throws(SystemCallError) {
            network = try PairingNetwork(port: PairingNetwork.port)
        } catch {
            throw CommandFailure.operating(
                "\(error)", fix: "stop the process that uses the port, such as another `pair`")
        }
        Interruption.watch()
        if atBoot {
            pause(until: SystemClock.boot() + Self.loginDelay, network)
            openConsole()
        }
        let firewall = openFirewall()
        let end = showCodes(network)
        firewall?.stop()
        Interruption.unwatch()
        if let end { try finish(end) }
    }

    /// The login prompt starts late in the boot and clears the screen.
    private static let loginDelay = Duration.seconds(3)

    private func pause(until end: BootInstant, _ network: PairingNetwork) {
        while SystemClock.boot() < end, Interruption.signal == nil { _ = network.wait(until: end) }
    }

    /// Redirects output to the console. A login hangs up the terminal, which must then be reopened.
    private func openConsole() {
        // An installer has a terminal of its own, and the console may be a serial port.
        var console = open("/dev/tty", O_WRONLY | O_CLOEXEC)
        if console < 0 { console = open("/dev/console", O_WRONLY | O_NOCTTY | O_CLOEXEC) }
        guard console >= 0 else { return }
        for file in [STDOUT_FILENO, STDERR_FILENO] { dup2(console, file) }
        close(console)
    }

    /// Opens the pairing port in the firewall for the duration of pairing.
    private func openFirewall() -> HostReconciler? {
        let port = PairingNetwork.port
        let firewall = try? HostReconciler(HostIntent(openingPort: port))
        guard let status = try? firewall?.start(cleansUpAfterCrash: false) else { return nil }
        if let failure = status.failures.first {
            let commands = HostFirewall.read()?.remedies(for: .input(toUDPPort: port)) ?? []
            writeLine(
                "warning: the firewall blocks pairing: \(failure.text); "
                    + "run `\(commands.map(\.line).joined(separator: "; "))`")
        } else if status.hasOpenings {
            writeLine("opened UDP port \(port) in the firewall until pairing ends")
        }
        try? firewall?.watch()
        return firewall
    }

    /// - Returns: the outcome of the last code; `nil` if a signal interrupted it.
    private func showCodes(_ network: PairingNetwork) -> EnrolleeResult? {
        var random = SystemRandom.generator()
        while true {
            let key = SigningKey(seed: SecretBytes(SystemRandom.bytes32()))
            let code = PairingCode(key: key.publicKey, random: &random)
            let validity = Duration.seconds(60 * validFor)
            let expiry = SystemClock.boot() + validity
            var enrollee = Enrollee(
                code: code, key: key, host: machineHostname(), validity: validity,
                at: SystemClock.boot())
            show(code)
            let end = wait(network, &enrollee, &random)
            guard atBoot, end == .expired || end == .guessesUsedUp, !files.hasToken else {
                return end
            }
            // Wait out the old code, so that guessing does not earn more attempts.
            pause(until: expiry, network)
            openConsole()
        }
    }

    private func show(_ code: PairingCode) {
        let isConsole = isatty(STDOUT_FILENO) == 1
        let picture = isConsole ? TerminalQRCode(code.long)?.text : nil
        writeLine(
            (picture ?? "")
                + """
                On a member of the mesh:  edgevpn-swift pair accept \(code.short)
                \(picture == nil
                    ? "or use the long code to skip comparing words:\n  \(code.long)"
                    : "or scan the QR code and pass its text to skip comparing words.")
                The code is valid for \(counted(validFor, "minute")).
                """)
    }

    /// Serves members until one delivers the token, the code expires, the attempts run out or a
    /// signal arrives.
    private func wait(
        _ network: PairingNetwork, _ enrollee: inout Enrollee, _ random: inout SeededGenerator
    ) -> EnrolleeResult? {
        while Interruption.signal == nil {
            // An interface may have come up since.
            network.joinGroups()
            var actions: [EnrolleeAction] = []
            for datagram in network.wait(until: enrollee.deadline).datagrams {
                withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                    enrollee.receive(datagram.bytes, from: datagram.source, &$0)
                }
            }
            withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                enrollee.timeout(&$0)
            }
            while !actions.isEmpty {
                switch actions.removeFirst() {
                case .send(let bytes, let address): network.send(bytes, to: address)
                case .show(let news): writeLine(news.text)
                case .store(let package, let member):
                    var problem: String?
                    do throws(ReadFailure) {
                        try files.store(package, from: member.ip)
                    } catch {
                        problem = error.reason
                    }
                    if problem == nil { writeLine("saved the token and the options") }
                    withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                        enrollee.stored(problem: problem, &$0)
                    }
                case .end(let end): return end
                }
            }
        }
        return nil
    }

    private func finish(_ end: EnrolleeResult) throws(CommandFailure) {
        switch end {
        case .paired: break
        case .storingFailed(let reason):
            throw .operating("nothing was saved: \(reason)", fix: "fix that error, then pair again")
        case .expired:
            throw .operating("the code expired", fix: "run `pair` again for a new code")
        case .guessesUsedUp:
            throw .operating(
                "too many wrong codes were tried, by mistake or by an attacker",
                fix: "run `pair` again for a new code")
        }
        guard files.areDefaultPaths else {
            if atBoot { return }
            let options = "--config \(files.options) --token-file \(files.token)"
            return writeLine(
                "next: run `edgevpn-swift up \(options)`, or `install` with the same options")
        }
        guard let manager = ServiceManager.present, manager.isServiceInstalled else {
            return writeLine("next: run `edgevpn-swift install` to install and start the service")
        }
        try manager.start(InstalledService.name)
        writeLine("the service is running and starts at boot; check it with `edgevpn-swift status`")
    }
}

extension EnrolleeEvent {
    /// The message for the new machine's screen.
    fileprivate var text: String {
        switch self {
        case .member(let name, let mesh, let address, let words):
            """
            \(name.printable) (mesh \(mesh.printable)) connected from \(address.ip).
            Its screen must show the same words:

                \(words)

            """
        case .memberTimedOut:
            "the member stopped responding and sent nothing; the code is still valid"
        case .memberCancelled: "pairing was canceled on the member; the code is still valid"
        case .wrongCode(let address, let left):
            "\(address.ip) tried a wrong code; \(counted(left, "attempt")) left"
        case .secondMemberRejected(let name, let mesh, let address):
            "warning: \(name.printable) (mesh \(mesh.printable)) at \(address.ip) also used this "
                + "code and was rejected"
        }
    }
}

extension ServiceManager {
    /// Whether the service is installed.
    fileprivate var isServiceInstalled: Bool {
        let name = InstalledService.name
        let question =
            switch self {
            case .systemd: ["systemctl", "cat", name]
            case .openRC: ["rc-service", "--exists", name]
            }
        guard let program = ChildCommand.find(question[0]) else { return false }
        return (try? ChildCommand.run([program] + question.dropFirst())) == 0
    }
}
