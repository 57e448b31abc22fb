import MeshBase

/// An event in a bootstrap simulation. Events contain all random choices, so a run can be logged,
/// edited and replayed.
enum BootstrapEvent: Hashable, Sendable {
    case start(machine: Int, reboots: Bool, clock: ClockParameters)
    /// Machines are identified by index, and identities by number.
    case deliver(machine: Int, number: Int, from: Int, BootstrapWire, [UInt8])
    case wake(machine: Int, life: Int)
    case hostDone(machine: Int, life: Int, ticket: Int, fails: Bool)
    case hostReport(machine: Int, life: Int, number: Int)
    case crash(machine: Int, BootstrapCrash)
    /// Bit b of element a is set if a can send to b.
    case links([UInt64])
    case wallJump(machine: Int, seconds: Int64)
    case sleep(machine: Int)
    case awake(machine: Int)
    case clone(machine: Int)
    case introduce(machine: Int, voter: Int)
    case gossip(machine: Int, partner: Int)
    case say(machine: Int, OperatorAction)
    case heal
    /// An operator inspects the cluster and follows the advice in its messages.
    case assist
}

enum BootstrapWire: String, Hashable, Sendable { case bootstrapping = "founding", cluster }

enum OperatorAction: String, Hashable, Sendable { case takeover, initialise = "init", reset }

/// The boot clock parameters and wall clock error for a machine's next run.
struct ClockParameters: Hashable, Sendable {
    /// The initial boot clock value, in milliseconds.
    var origin: Int
    /// Machine seconds per million simulated seconds.
    var rate: Int
    var wallError: Int64
}

/// How a machine goes down, and what its disk holds afterwards.
enum BootstrapCrash: Hashable, Sendable {
    /// Only the daemon crashes. The boot clock keeps running.
    case daemon
    case power
    /// The disk is lost, and the machine restarts with a new identity.
    case wiped
    /// The record is corrupted.
    case torn
    /// The disk is rolled back by this many writes.
    case rolledBack(Int)

    var text: String {
        switch self {
        case .daemon: "daemon"
        case .power: "power"
        case .wiped: "wiped"
        case .torn: "torn"
        case .rolledBack(let count): "back:\(count)"
        }
    }

    init?(_ text: some StringProtocol) {
        switch text {
        case "daemon": self = .daemon
        case "power": self = .power
        case "wiped": self = .wiped
        case "torn": self = .torn
        default:
            guard text.hasPrefix("back:"), let count = Int(text.dropFirst(5)), count > 0 else {
                return nil
            }
            self = .rolledBack(count)
        }
    }
}

/// A crash in the middle of the actions that an event caused.
struct MidStepCrash: Hashable, Sendable {
    /// The number of actions completed before the crash.
    var actions: Int
    /// The write in progress reached the disk but was not acknowledged.
    var keepsWrite: Bool
}

/// One line of a log.
struct LoggedEvent: Hashable, Sendable {
    var time: BootInstant
    var event: BootstrapEvent
    var midStepCrash: MidStepCrash?
}

// MARK: - Text format

extension LoggedEvent {
    /// `NANOSECONDS [!ACTIONS+|-] NAME WORDS...`
    var text: String {
        let trouble = midStepCrash.map { "!\($0.actions)\($0.keepsWrite ? "+" : "-") " } ?? ""
        return "\(time.nanoseconds) \(trouble)\(event.text)"
    }

    init?(_ line: some StringProtocol) {
        var words = line.split(separator: " " as Character).map { String($0) }
        guard words.count >= 2, let nanoseconds = UInt64(words.removeFirst()) else { return nil }
        time = BootInstant(nanoseconds: nanoseconds)
        if words[0].hasPrefix("!") {
            let word = words.removeFirst().dropFirst()
            guard let actions = Int(word.dropLast()), actions >= 0,
                word.last == "+" || word.last == "-"
            else { return nil }
            midStepCrash = MidStepCrash(actions: actions, keepsWrite: word.last == "+")
        }
        guard let event = BootstrapEvent(words) else { return nil }
        self.event = event
    }
}

extension BootstrapEvent {
    var text: String {
        switch self {
        case .start(let machine, let reboots, let clock):
            "start \(machine) \(reboots ? 1 : 0) \(clock.origin) \(clock.rate) \(clock.wallError)"
        case .deliver(let machine, let number, let from, let wire, let bytes):
            "deliver \(machine) \(number) \(from) \(wire.rawValue) \(bytes.hex)"
        case .wake(let machine, let life): "wake \(machine) \(life)"
        case .hostDone(let machine, let life, let ticket, let fails):
            "host-done \(machine) \(life) \(ticket) \(fails ? 1 : 0)"
        case .hostReport(let machine, let life, let number):
            "host-report \(machine) \(life) \(number)"
        case .crash(let machine, let crash): "crash \(machine) \(crash.text)"
        case .links(let links):
            "links " + links.map { String($0, radix: 16) }.joined(separator: " ")
        case .wallJump(let machine, let seconds): "wall-jump \(machine) \(seconds)"
        case .sleep(let machine): "sleep \(machine)"
        case .awake(let machine): "awake \(machine)"
        case .clone(let machine): "clone \(machine)"
        case .introduce(let machine, let voter): "introduce \(machine) \(voter)"
        case .gossip(let machine, let partner): "gossip \(machine) \(partner)"
        case .say(let machine, let word): "say \(machine) \(word.rawValue)"
        case .heal: "heal"
        case .assist: "assist"
        }
    }

    init?(_ words: [String]) {
        guard let name = words.first else { return nil }
        let numbers = words.dropFirst().map { Int($0) }
        func number(_ index: Int) -> Int? { index < numbers.count ? numbers[index] : nil }
        switch (name, words.count) {
        case ("links", 2...):
            let links = words.dropFirst().compactMap { UInt64($0, radix: 16) }
            guard links.count == words.count - 1 else { return nil }
            self = .links(links)
        case ("deliver", 6):
            guard let machine = number(0), let addressee = number(1), let from = number(2),
                let wire = BootstrapWire(rawValue: words[4]), let bytes = [UInt8](hex: words[5])
            else { return nil }
            self = .deliver(machine: machine, number: addressee, from: from, wire, bytes)
        case ("crash", 3):
            guard let machine = number(0), let crash = BootstrapCrash(words[2]) else { return nil }
            self = .crash(machine: machine, crash)
        case ("say", 3):
            guard let machine = number(0), let word = OperatorAction(rawValue: words[2]) else {
                return nil
            }
            self = .say(machine: machine, word)
        default:
            guard let event = BootstrapEvent(plain: name, numbers.compactMap { $0 }),
                numbers.allSatisfy({ $0 != nil })
            else { return nil }
            self = event
        }
    }

    /// Parses the events whose arguments are all numbers.
    private init?(plain name: String, _ numbers: [Int]) {
        switch (name, numbers.count) {
        case ("heal", 0): self = .heal
        case ("assist", 0): self = .assist
        case ("start", 5) where numbers[2] >= 0 && numbers[3] > 0:
            let clock = ClockParameters(
                origin: numbers[2], rate: numbers[3], wallError: Int64(numbers[4]))
            self = .start(machine: numbers[0], reboots: numbers[1] != 0, clock: clock)
        case ("host-done", 4):
            self = .hostDone(
                machine: numbers[0], life: numbers[1], ticket: numbers[2], fails: numbers[3] != 0)
        case ("wake", 2): self = .wake(machine: numbers[0], life: numbers[1])
        case ("host-report", 3):
            self = .hostReport(machine: numbers[0], life: numbers[1], number: numbers[2])
        case ("wall-jump", 2):
            self = .wallJump(machine: numbers[0], seconds: Int64(numbers[1]))
        case ("sleep", 1): self = .sleep(machine: numbers[0])
        case ("awake", 1): self = .awake(machine: numbers[0])
        case ("clone", 1): self = .clone(machine: numbers[0])
        case ("introduce", 2): self = .introduce(machine: numbers[0], voter: numbers[1])
        case ("gossip", 2): self = .gossip(machine: numbers[0], partner: numbers[1])
        default: return nil
        }
    }
}
