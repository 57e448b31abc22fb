import ArgumentParser
import Cryptography
import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import Pairing
import Runtime

struct PairCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pair",
        abstract: "Give a new machine the mesh's token without copying it by hand.",
        discussion: """
            `pair` on the new machine shows a code. `pair accept CODE` on a member, which is on the \
            same local network, sends it the token and the mesh's options.
            """,
        subcommands: [PairWaitCommand.self, PairAcceptCommand.self],
        defaultSubcommand: PairWaitCommand.self)
}

/// The new machine's side.
struct PairWaitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait",
        abstract: "Show a code on this new machine, and wait for a member that is given it.")

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Where to store the token.", valueName: "file"))
    var tokenFile = Installation.token

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Where to store the options.", valueName: "file"))
    var config = Installation.options

    @Option(
        name: .long,
        help: ArgumentHelp("How long the code counts, 1 to 1440.", valueName: "minutes"))
    var validFor = 10

    @Flag(
        name: .long,
        help: "For a service: show codes on this machine's console until a member has answered.")
    var atBoot = false

    func run() throws {
        guard (1...1440).contains(validFor) else {
            throw CommandFailure.mistake(
                "--valid-for", "\(validFor) minutes are no time that a code can count",
                fix: "give 1 to 1440")
        }
        let files = PairedFiles(token: tokenFile, options: config)
        try files.check()
        let network: PairingNetwork
        do throws(SystemCallError) {
            network = try PairingNetwork(port: PairingNetwork.port)
        } catch {
            throw CommandFailure.operating(
                "\(error)", fix: "end the program that uses the port; another `pair`, perhaps")
        }
        Interruption.watch()
        if atBoot {
            pause(until: SystemClock.boot() + Self.loginDelay, network)
            openConsole()
        }
        let firewall = openFirewall()
        let end = showCodes(network, files)
        firewall?.stop()
        Interruption.unwatch()
        if let end { try finish(end, files) }
    }

    /// A login prompt clears the screen when it comes up, as one of the last things at boot.
    private static let loginDelay = Duration.seconds(3)

    private func pause(until end: BootInstant, _ network: PairingNetwork) {
        while SystemClock.boot() < end, Interruption.signal == nil { _ = network.wait(until: end) }
    }

    /// Sends to the console what is written from now on. A terminal that is hung up, as logins do, has to be
    /// opened anew.
    private func openConsole() {
        let console = open("/dev/console", O_WRONLY | O_NOCTTY | O_CLOEXEC)
        guard console >= 0 else { return }
        for file in [STDOUT_FILENO, STDERR_FILENO] { dup2(console, file) }
        close(console)
    }

    /// Lets members in while the machine is to be found.
    private func openFirewall() -> HostReconciler? {
        let port = PairingNetwork.port
        let firewall = try? HostReconciler(HostIntent(openingPort: port))
        guard let status = try? firewall?.start(cleansUpAfterCrash: false) else { return nil }
        if let failure = status.failures.first {
            let commands = HostFirewall.read()?.remedies(for: .input(toUDPPort: port)) ?? []
            say(
                "warning: the firewall keeps members out: \(failure.text); "
                    + "run `\(commands.joined(separator: "; "))`")
        } else if status.hasOpenings {
            say("the firewall lets in UDP port \(port) while this runs")
        }
        try? firewall?.watch()
        return firewall
    }

    /// - Returns: how the last code ended; `nil` when a signal did it.
    private func showCodes(_ network: PairingNetwork, _ files: PairedFiles) -> EnrolleeEnd? {
        var random = SystemRandom.generator()
        while true {
            let key = SigningKey(seed: SecretBytes(SystemRandom.bytes32()))
            let code = PairingCode(key: key.publicKey, random: &random)
            let validity = Duration.seconds(60 * validFor)
            let expiry = SystemClock.boot() + validity
            var enrollee = Enrollee(
                code: code, key: key, host: kernelHostname(), validity: validity,
                at: SystemClock.boot())
            show(code)
            let end = wait(network, &enrollee, &random, files)
            guard atBoot, end == .expired || end == .guessesUsedUp, !files.hasToken else {
                return end
            }
            // Whoever guesses gets no more tries for it.
            pause(until: expiry, network)
            openConsole()
        }
    }

    private func show(_ code: PairingCode) {
        let isConsole = isatty(STDOUT_FILENO) == 1
        let picture = isConsole ? QRPicture(code.long)?.text : nil
        say(
            (picture ?? "")
                + """
                On a member of the mesh:  edgevpn-swift pair accept \(code.short)
                \(picture == nil
                    ? "or, without words to compare:\n  \(code.long)"
                    : "or scan the picture and give it that text, without words to compare.")
                The code counts for \(counted(validFor, "minute")).
                """)
    }

    /// Answers members until one has delivered, time or guesses have run out, or a signal comes.
    private func wait(
        _ network: PairingNetwork, _ enrollee: inout Enrollee, _ random: inout SeededGenerator,
        _ files: PairedFiles
    ) -> EnrolleeEnd? {
        while Interruption.signal == nil {
            // An interface may have come up since.
            network.joinGroups()
            var actions: [EnrolleeAction] = []
            for datagram in network.wait(until: enrollee.deadline).datagrams {
                enrollee.receive(
                    datagram.bytes, from: datagram.source, at: SystemClock.boot(),
                    random: &random, into: &actions)
            }
            enrollee.timeout(at: SystemClock.boot(), into: &actions)
            while !actions.isEmpty {
                switch actions.removeFirst() {
                case .send(let bytes, let address): network.send(bytes, to: address)
                case .show(let news): say(news.text)
                case .store(let package, let member):
                    var problem: String?
                    do throws(ReadFailure) {
                        try files.store(package, from: member.ip)
                    } catch {
                        problem = error.reason
                    }
                    if problem == nil { say("token and options are stored") }
                    enrollee.stored(problem: problem, at: SystemClock.boot(), into: &actions)
                case .end(let end): return end
                }
            }
        }
        return nil
    }

    private func finish(_ end: EnrolleeEnd, _ files: PairedFiles) throws(CommandFailure) {
        switch end {
        case .paired: break
        case .storingFailed(let reason):
            throw .operating("nothing is stored: \(reason)", fix: "mend that, and pair again")
        case .expired:
            throw .operating("nobody has used the code in time", fix: "pair again for a new one")
        case .guessesUsedUp:
            throw .operating(
                "wrong codes were tried too often: somebody guesses, or reads badly",
                fix: "pair again for a new one")
        }
        guard files.areUsual else {
            let options = "--config \(files.options) --token-file \(files.token)"
            return say("next: `edgevpn-swift up \(options)`, or `install` with the same options")
        }
        guard let manager = ServiceManager.present, manager.knowsService else {
            return say("next: `edgevpn-swift install` makes a service of it and starts that")
        }
        try manager.start(Installation.serviceName)
        say("the node runs and starts at boot; `edgevpn-swift status` shows it")
    }
}

extension EnrolleeNews {
    /// For the new machine's screen.
    fileprivate var text: String {
        switch self {
        case .member(let name, let mesh, let address, let words):
            """
            \(name.printable) of the mesh \(mesh.printable) answers at \(address.ip).
            Its screen must show the same words:

                \(words)

            """
        case .memberSilent: "it is silent now and has sent nothing; the code still counts"
        case .memberCancelled: "it was told not to go on; the code still counts"
        case .wrongCode(let address, let left):
            "\(address.ip) tried a wrong code; \(counted(left, "more try", "more tries"))"
        case .rivalRefused(let name, let mesh, let address):
            "warning: \(name.printable) of the mesh \(mesh.printable) at \(address.ip) has this code, "
                + "too, and was refused"
        }
    }
}

extension ServiceManager {
    /// Whether the service's files are there.
    fileprivate var knowsService: Bool {
        let name = Installation.serviceName
        let question =
            switch self {
            case .systemd: ["systemctl", "cat", name]
            case .openRC: ["rc-service", "--exists", name]
            }
        guard let program = ChildProgram.find(question[0]) else { return false }
        return (try? ChildProgram.run([program] + question.dropFirst())) == 0
    }
}

/// What the kernel calls this machine.
func kernelHostname() -> String {
    let name = (try? readFile("/proc/sys/kernel/hostname", limit: 256)) ?? []
    return String(decoding: name.prefix { $0 != 10 }, as: UTF8.self)
}

/// Writes lines to standard output at once.
func say(_ text: String) {
    write(bytes: Array("\(text)\n".utf8), to: STDOUT_FILENO)
}
