import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Pairing
import ProcessSupport

/// Executes the actions of the member's pairing state machine, and prompts the user.
struct PairAcceptDialogue {
    var configurator: Configurator
    let network: PairingNetwork
    let mesh: String
    /// If empty, multicast on the local networks is used.
    let destinations: [SocketAddress]

    private var random = SystemRandom.generator()
    /// The pairing words, while the user is being prompted.
    private var words: String?
    private var typed: [UInt8] = []
    private var isInputClosed = false
    private var isInterrupted = false
    /// Without a terminal, the user cannot see this side's words and must type the other side's.
    private let hasTerminal = isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1

    /// The maximum length of an input line.
    private static let lineLimit = 256

    init(
        configurator: Configurator, network: PairingNetwork, mesh: String,
        destinations: [SocketAddress]
    ) {
        self.configurator = configurator
        self.network = network
        self.mesh = mesh
        self.destinations = destinations
    }

    /// Returns when the new machine has received the token and options.
    mutating func run() throws(CommandFailure) {
        Interruption.watch()
        var actions: [ConfiguratorAction] = []
        withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
            configurator.start(&$0)
        }
        while true {
            for action in actions {
                if let end = perform(action) { return try finish(end) }
            }
            actions = []
            let (datagrams, hasInput) = network.wait(
                until: configurator.deadline, input: words == nil ? nil : STDIN_FILENO)
            for datagram in datagrams {
                withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                    configurator.receive(datagram.bytes, from: datagram.source, &$0)
                }
            }
            let isInterruptedNow = !isInterrupted && Interruption.signal != nil
            if isInterruptedNow {
                isInterrupted = true
                guard words != nil else {
                    throw .operating(
                        "interrupted",
                        fix: "check the new machine's screen to see whether it received the token")
                }
            }
            if let answer = isInterruptedNow ? false : hasInput ? readAnswer() : nil {
                words = nil
                withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                    configurator.decide(answer, &$0)
                }
            }
            withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                configurator.timeout(&$0)
            }
        }
    }

    private mutating func perform(_ action: ConfiguratorAction) -> ConfiguratorResult? {
        switch action {
        case .find(let bytes):
            if destinations.isEmpty { network.sendToGroups(bytes) }
            for address in destinations { network.send(bytes, to: address) }
        case .send(let bytes, let address): network.send(bytes, to: address)
        case .compare(let words, let host, let address):
            self.words = words
            if hasTerminal { discardTypeAhead() }
            ask(host, address)
        case .warn(let rivals):
            writeLine(
                "warning: \(counted(rivals, "other machine has", "other machines have")) used "
                    + "this code and received nothing; compare the words carefully")
        case .end(let end): return end
        }
        return nil
    }

    private func ask(_ host: String, _ address: SocketAddress) {
        let found = "found \(host.printable) at \(address.ip)"
        guard hasTerminal, let words else {
            return writeLine("\(found); type the four words that its screen shows:")
        }
        writeLine(
            """
            \(found). Its screen must show the same words:

                \(words)

            If the words match, type yes to send the token for mesh \(mesh):
            """)
    }

    /// Returns whether the user confirmed; `nil` until a line is complete.
    private mutating func readAnswer() -> Bool? {
        var chunk = [UInt8](repeating: 0, count: PairAcceptDialogue.lineLimit)
        let count = read(STDIN_FILENO, &chunk, chunk.count)
        if count > 0 { typed += chunk.prefix(count) }
        isInputClosed = count == 0
        guard let end = typed.firstIndex(of: 10) else {
            return count <= 0 || typed.count > PairAcceptDialogue.lineLimit ? false : nil
        }
        let answer = String(decoding: typed[..<end], as: UTF8.self).lowercased()
            .split { !$0.isLetter }.joined(separator: " ")
        return answer == words || hasTerminal && answer == "yes"
    }

    private func finish(_ end: ConfiguratorResult) throws(CommandFailure) {
        switch end {
        case .delivered(let host): writeLine("\(host.printable) received the token and the options")
        case .notFound:
            throw .operating(
                "no machine on the local networks shows this code",
                fix:
                    "run `edgevpn-swift pair` on the new machine and allow inbound UDP port "
                    + "\(PairingNetwork.port) there; without multicast, pass --address HOST")
        case .wrongCode(let left):
            throw .usageError(
                "CODE",
                "wrong code (\(counted(left, "attempt")) left)",
                fix: "compare it with the new machine's screen")
        case .taken(let name):
            throw .refused(
                "\(name.printable) is already pairing with that machine; nothing was sent",
                fix: "if you did not expect this, restart `pair` on the new machine")
        case .impostor:
            throw .refused(
                "the machine that responded does not match this code; nothing was sent",
                fix: "copy the whole code again; if that fails too, look for an impostor on "
                    + "this network")
        case .cancelled where isInputClosed:
            throw .usageError(
                "CODE", "input ended before the words were confirmed, so nothing was sent",
                fix: "in scripts, use the long code from the new machine's QR code")
        case .cancelled:
            throw .refused(
                "pairing was canceled and nothing was sent",
                fix: "if the words differ, someone else has the code: restart `pair` on the "
                    + "new machine")
        case .refused(let reason):
            throw .operating(
                "the new machine could not save the token: \(reason.printable)",
                fix: "fix that error on the new machine, then pair again")
        case .silent(let wasSent):
            throw .operating(
                "the new machine stopped responding",
                fix: wasSent
                    ? "check its screen to see whether it saved the token; if not, run "
                        + "this command again"
                    : "it received nothing; run this command again")
        }
    }
}
